/* SPDX-License-Identifier: Apache-2.0 */
/* How much room each machine has, as it measures and reports itself. Not replicated: a new leader learns it
 * with the first message of each session, before it places anything. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "constraints/plan.h"

struct scheduler;

struct machine_capacity {
    bool known;            /* No: its fleet is older and does not tell, or it cannot measure. */
    uint64_t installed;    /* All its memory, in bytes. */
    uint64_t memory;       /* What all of its programs may use, in bytes. */
    unsigned cpu;          /* The same in percent of one CPU. */
    uint64_t other_memory; /* What everything uses that fleet has not placed there. */
    unsigned other_cpu;
};

struct machine_capacity scheduler_capacity(const struct scheduler *scheduler, const char *machine_id);

/* What is left for the units that fleet places. */
struct plan_capacity capacity_for_units(const struct machine_capacity *capacity);

/* Whether some unit waits for a place, or is to leave its machine. */
bool capacity_is_awaited(const struct scheduler *scheduler);

/* Whether a machine has more for units 'now' than 'before', while capacity is awaited. */
bool capacity_helps(const struct scheduler *scheduler, const struct plan_capacity *before,
                    const struct plan_capacity *now);
