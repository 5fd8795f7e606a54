/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the large files that a command reads. Shows the progress, and refuses more than the file store
 * holds. */
#pragma once

#include "base/err.h"
#include "base/name_map.h"
#include "base/name_set.h"
#include "fleetctl/files/progress.h"

struct ctl_api;

/* Files that differ from each other. */
struct read_total {
    struct name_set keys;
    uint64_t bytes;
};

/* All zero is the initial state. */
struct read_meter {
    struct name_map hashes;            /* Real path -> SHA-256, so that a file is read once for all units. */
    struct read_total sampled, hashed; /* Told apart by their first bytes, and by all of them. */
    struct ctl_api *api;               /* NULL: there is no cluster to ask for the limit. */
    uint64_t limit;                    /* 0: the cluster is yet to be asked. */
    struct progress progress;
};

void read_meter_done(struct read_meter *meter);

/* Adds a file to one of the meter's totals. -E2BIG: the file store cannot hold that total. */
int read_meter_add(struct read_meter *meter, struct read_total *total, const char *hash, uint64_t size,
                   struct err *err);

/* The file is about to be read. */
void read_meter_show(struct read_meter *meter, const char *path);
