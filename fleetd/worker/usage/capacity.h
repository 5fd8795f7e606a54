/* SPDX-License-Identifier: Apache-2.0 */
/* What this host tells the leader of its room for units: how much memory and CPU it has, and what everything
 * uses that fleet did not place. That is smoothed over about a minute, so that a short peak does not matter.
 * Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fleetd/config/config.h"
#include "fleetd/worker/usage/measure.h"
#include "protocol/fleet.pb-c.h"

#define CAPACITY_SAMPLES 7u

/* The latest measurements of everything else. All zero: there is none yet. */
struct capacity_samples {
    uint64_t memory[CAPACITY_SAMPLES]; /* In bytes. */
    uint64_t cpu[CAPACITY_SAMPLES];    /* In percent of one CPU. */
    size_t memory_count, cpu_count;    /* Of all that were added. */
};

/* 'before': the measurement before, for the use of the CPU; NULL: there is none. */
void capacity_add(struct capacity_samples *samples, const struct measurement *before,
                  const struct measurement *now);

/* What to tell the leader. 'samples' has at least one measurement, and 'now' is the latest one. */
Fleet__HostCapacity capacity_get(const struct capacity_samples *samples, const struct measurement *now,
                                 const struct config *config);

/* Whether the leader, which was told 'told', should be told 'now'. */
bool capacity_matters(const Fleet__HostCapacity *told, const Fleet__HostCapacity *now);
