/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what takes the space of a disk. fleetd cannot enter the directories of other users, so it writes
 * a script for a temporary service, and reads its output. Pure. */
#pragma once

#include <stdint.h>

#include "base/str.h"
#include "protocol/disk_uses.h"

struct disk_use {
    enum disk_use_kind kind;
    char *unit;           /* "": none. */
    struct strlist words; /* Its directories, as words of the shell. */
    uint64_t bytes;
};

struct disk_uses {
    struct disk_use *items;
    size_t count, capacity;
};

void disk_uses_done(struct disk_uses *uses);

/* Adds the places that any host may have. */
void disk_uses_add_host(struct disk_uses *uses, const char *data_directory, const char *graph_root);
/* Adds the directories of a sticky unit, unless an earlier unit has them, and the copies beside them. */
void disk_uses_add_unit(struct disk_uses *uses, const char *unit, const struct strlist *paths);

/* The script prints one line for each use. It counts only what is on the disk of 'path'. The caller owns it.
 */
char *disk_uses_script(const struct disk_uses *uses, const char *path);

/* Takes the script's output, and leaves the largest uses, in order. The rest of 'used_bytes' is
 * DISK_USE_OTHER. None is left if the output is incomplete. */
void disk_uses_read(struct disk_uses *uses, const char *output, uint64_t used_bytes);

/* A script for /bin/sh that prints "BYTES\tPATH\0" for each of these data directories, and the same behind
 * "+" for each of its restore points. The caller owns it. */
char *disk_sizes_script(const struct strlist *paths);
