/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for the files of a unit that a client wants to store. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "raftstore/registry/registry.h"
#include "units/file.h"
#include "units/files/manifest.h"

#define KNOWN_MANIFESTS_MAX 16u

/* The manifests that one request has read last: its units often share one. All zero is an empty one. */
struct known_manifests {
    struct known_manifest {
        char hash[FILE_HASH_SIZE]; /* "": none. */
        struct manifest manifest;
    } items[KNOWN_MANIFESTS_MAX];
    size_t read_count;
};

void known_manifests_done(struct known_manifests *known);

/* Refuses the unit if its manifest is invalid, lacks a path that the unit names, or has a file that the
 * cluster lacks: -EINVAL. A dry run uploads nothing, so for it the cluster may lack files. */
int api_files_check(const struct registry *registry, const char *name, const struct unit_file *file,
                    bool dry_run, struct known_manifests *known, struct err *err);

/* Refuses the size of a file if an older machine would reject its manifest: -EINVAL. */
int api_files_check_size(const struct registry *registry, uint64_t size, struct err *err);
