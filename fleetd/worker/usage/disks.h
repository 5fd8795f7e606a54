/* SPDX-License-Identifier: Apache-2.0 */
/* The disks that have this host's images and the data of its sticky units, and the size of that data.
 *
 * A thread reads the free space regularly. Sizes cost a walk of each tree, so they are measured only on
 * demand, for a small part of the time. A disk may hang, so nothing ever waits for these threads. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "protocol/fleet.pb-c.h"

struct disk {
    char *path;          /* NULL: there is no such disk. */
    uint64_t size, free; /* In bytes. */
};

struct disks;

struct disks *disks_new(const char *data_directory);
void disks_free(struct disks *disks);

/* Takes the names of the data from a share. The arguments are those of agent_want(). */
void disks_want(struct disks *disks, const Fleet__ShareUnit *wanted, size_t wanted_count,
                const char *const *removed, size_t removed_count, bool complete);

/* Takes over finished measurements, and begins those that are due. Returns whether one is under way that has
 * begun less than 'patience_ms' ago. */
bool disks_refresh(struct disks *disks, bool with_sizes, uint64_t patience_ms);

/* Adds a nearly full disk other than that of the data directory, and what takes the space. 'disk_low' must be
 * set. The message borrows from 'disks' until the next call of this header. */
void disks_fill_health(struct disks *disks, Fleet__HostHealth *health);

/* Adds the fullest disk, and the sizes by unit, to the response to HOST_QUESTION_USAGE. */
void disks_add_json(const struct disks *disks, json_t *json);

/* Whether less than a twentieth and less than 1 GiB is free. A disk that was low needs some more. Pure. */
bool disk_is_low(const struct disk *disk, bool was_low);
