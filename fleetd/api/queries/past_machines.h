/* SPDX-License-Identifier: Apache-2.0 */
/* The machines that a unit has left, which still have its journal entries. The registry's events name them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "raftstore/registry/registry.h"

struct past_machine {
    char *unit; /* Borrowed from the caller. */
    char machine_id[MACHINE_ID_SIZE];
    uint64_t left_wall_ms; /* 0: unknown. */
    bool is_guess;         /* No event says where the unit was, so it may have been on any machine. */
};

/* {0} is an empty list. */
struct past_machines {
    struct past_machine *items;
    size_t count, capacity;
};

/* Whether the events name the unit's machines or its end. The unit may not exist any more. */
bool past_machines_knows(const struct registry *registry, const char *unit);

/* For each template in 'units' that has replicas or was destroyed, adds its instances that do not exist any
 * more, as far as one request can name them. The template itself is removed, unless it is the only unit. */
void past_machines_add_removed_replicas(const struct registry *registry, struct strlist *units);

/* Adds each machine that the unit has left since 'since_wall_ms', once. It may be there again. */
void past_machines_add(struct past_machines *past, const struct registry *registry, char *unit,
                       uint64_t since_wall_ms);
