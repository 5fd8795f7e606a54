/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the large files that the registry's units name. Pure. */
#pragma once

#include "fleetd/filestore/catalog/file_id.h"
#include "raftstore/registry/revision_ranks.h"

struct file_use {
    struct file_id id;
    const char *unit, *path; /* One of the units with this file, and its path there. */
    enum revision_rank rank; /* The highest one of its revisions. The file of a copy is needed. */
    uint64_t wall_ms;        /* When the newest revision with this list of files was stored. */
};

/* Calls 'visit' for each large file of each manifest, so a file may come several times. Walks all units. */
void file_uses_visit(const struct registry *registry, void (*visit)(const struct file_use *use, void *data),
                     void *data);
