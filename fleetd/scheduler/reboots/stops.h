/* SPDX-License-Identifier: Apache-2.0 */
/* The units that stop with a machine, because they cannot leave it: sticky and global units, and those that
 * fit nowhere else. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/str.h"
#include "raftstore/registry/registry.h"

struct host;
struct scheduler;

struct reboot_stop {
    const struct registry_unit *unit; /* Borrowed until the registry changes. */
    char *reason;                     /* Why it cannot leave; or why it is stranded. */
    bool is_stranded;                 /* It would not start again: a lost credential, or a disputed home. */
    bool is_downtime;                 /* No other instance is active meanwhile. */
};

struct reboot_stops {
    struct reboot_stop *items; /* By name. Only active units that are meant to run on. */
    size_t count, capacity;
};

/* Predicts them with a trial plan. */
void reboot_predict_stops(const struct scheduler *scheduler, const char *machine_id,
                          struct reboot_stops *ret);
/* The same for a machine whose drain has ended: every unit that is still there stops. */
void reboot_find_stops(const struct scheduler *scheduler, const char *machine_id, struct reboot_stops *ret);
void reboot_stops_done(struct reboot_stops *stops);

/* Adds the launched units that are active on the host, sorted by name. */
void reboot_add_active_units(const struct scheduler *scheduler, const struct host *host, struct strlist *to);
