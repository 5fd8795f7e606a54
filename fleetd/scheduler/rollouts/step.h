/* SPDX-License-Identifier: Apache-2.0 */
/* The next step of a rollout (raftstore/registry/revisions.h), decided from the states of its instances.
 * Pure. The rules:
 *  - At most UpdateParallel= instances are away at any time, for whatever reason. An instance that is away
 *    already is updated first: that takes no other one away.
 *  - At most as many have the new content without having shown yet that they are healthy with it.
 *  - A failure with the new content ends the rollout as UpdateOnFailure= says. When an earlier content is
 *    brought back, a failure always pauses. With UpdateFailsOn=all, both hold only once no instance can work.
 *  - An instance that fits on no machine, as before its update, is away like any other. After a user has
 *    resumed the rollout, and when an earlier content is brought back, it holds nothing up.
 *  - Instances on machines whose fleetd does not answer run on, and hold nothing up. They are updated when it
 *    is back. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/cleanup.h"
#include "units/update_policy.h"

enum instance_state {
    INSTANCE_GOOD,     /* It is as wanted, with new content for long enough. */
    INSTANCE_STARTING, /* Not yet. */
    INSTANCE_FAILED,
    INSTANCE_AWAY,     /* Its machine cannot be heard: nobody knows. */
    INSTANCE_UNHEARD,  /* fleetd does not answer on its machine, which is up: the instance runs on. */
    INSTANCE_UNPLACED, /* It fits on no machine, and that is not because of the new content. */
};

struct rollout_instance {
    const char *name;   /* For people. */
    const char *target; /* What a step names: the unit, or the machine of a global unit. */
    bool outdated;      /* The rollout has not updated it yet. */
    bool blocked;       /* It cannot be updated now, and 'why' says why. */
    bool halted;        /* The same, and only a user can change that. */
    bool foreign;       /* It has neither the new content nor the one before: it is updated before others. */
    bool retried;       /* The instance failed on the new revision, and is outdated again for a retry. */
    bool is_primary;    /* Of replicated data: it is updated last, so that the primary changes once. */
    bool is_tied;       /* It has MachineOf=, or another unit names it. */
    bool partly_away;   /* A unit that is updated together with it is away already. */
    size_t parallel;    /* The lowest UpdateParallel= of those units; 0: they set none. */
    enum instance_state state;
    const char *why; /* Of its state, for people; "": it is good. */
};

struct rollout_facts {
    const struct rollout_instance *instances; /* In the order in which they are to be updated. */
    size_t count;
    const struct update_policy *policy;
    bool back;    /* The rollout brings an earlier content back. */
    bool resumed; /* A user has seen the first instances, and wants the rollout to go on. */
    bool alone;   /* Never update two instances at a time. */
};

enum rollout_verdict {
    ROLLOUT_WAITS,
    ROLLOUT_UPDATES,
    ROLLOUT_ENDS,
    ROLLOUT_PAUSES,
    ROLLOUT_GOES_BACK,
};

struct rollout_step {
    enum rollout_verdict verdict;
    size_t *update; /* The instances that get the new content now, by index. */
    size_t update_count;
    char *reason;    /* For people; never NULL. What a rollout that waits waits for. */
    bool healthy;    /* It ends, and all instances are healthy. */
    bool canary;     /* It pauses as planned, after the first instances. */
    bool halted;     /* It pauses for an instance with 'halted', and nothing has failed. */
    bool unfinished; /* It ends, but for instances on machines that do not answer. */
};

void rollout_step_decide(const struct rollout_facts *facts, struct rollout_step *ret);
void rollout_step_done(struct rollout_step *step);

/* Whether the other instances are updated after one has failed. */
bool rollout_passes_over_failures(const struct update_policy *policy, bool back);
