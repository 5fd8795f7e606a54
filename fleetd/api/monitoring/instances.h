/* SPDX-License-Identifier: Apache-2.0 */
/* Counts wanted and active instances: for each template, and for each unit that is no instance. Jobs have no
 * count, because they are not meant to stay active. */
#pragma once

#include "fleetd/scheduler/scheduler.h"

struct instance_count {
    char *name;
    size_t wanted; /* Started instances; of a global unit, the machines to which it applies. */
    size_t active; /* Those that are active, or are of Type=oneshot and have succeeded. */
};

struct instance_counts {
    struct instance_count *items;
    size_t count, capacity;
};

/* 'machine_id' is the unit's target, or any machine for a global unit. */
bool instance_is_wanted(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const char *machine_id);
bool instance_is_active(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const char *machine_id);

/* 'ret' is empty. */
void instance_counts_make(const struct registry *registry, const struct scheduler *scheduler,
                          struct instance_counts *ret);
void instance_counts_done(struct instance_counts *counts);
