/* SPDX-License-Identifier: Apache-2.0 */
/* The instances of one rollout, with their present states: replicas, the unit itself, or the machines of a
 * global unit. */
#pragma once

#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/rollouts/step.h"

/* What is known of a rollout in one turn. */
struct review {
    struct scheduler *scheduler;
    const struct registry_unit *unit;
    const struct registry_revision *rollout;
    struct rollout_view *view;
    struct rollout_instance *instances; /* Their order is that of the replicas' numbers. */
    size_t count, capacity;
    struct strlist texts; /* Owned texts of the instances. */
};

/* Observes the instances, and adds them. */
void review_instances(struct review *r);
/* Makes those wait that are updated together with others (tied_updates.h). These must have been observed. */
void review_ties(struct review *r);
void review_again_at(const struct review *r, uint64_t due_ms); /* At the latest. */
void review_done(struct review *r);
