/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of rollouts. rollouts.c and instance_watch.c keep it up to date. Placement and the
 * status of units read it, so it lies below both and calls nothing. */
#pragma once

#include "fleetd/scheduler/rollouts/step.h"
#include "fleetd/scheduler/state.h"

/* What is known of one instance of a rollout (instance_watch.h). */
struct instance_watch {
    char *key;   /* The unit's name; for a global unit, "NAME MACHINE". */
    bool stale;  /* The unit's state may have changed since it was observed. */
    bool wanted; /* Some rollout has the instance; for the removal of the others. */
    enum instance_state state;
    char *why;       /* Of the state, for people; "": it is good. */
    bool placed;     /* A machine has carried out the new content. */
    bool outdated;   /* The rollout has not updated the instance. */
    bool was_active; /* It was active with the old content. */
    uint64_t due_ms; /* When the state changes if nothing happens; UINT64_MAX: never. */
    /* With the new content, since the rollout began or was resumed: */
    uint64_t since;      /* registry_revision.since. */
    uint64_t generation; /* The watched one; 0: none. */
    uint64_t run;        /* Its start; 0: unknown. */
    uint64_t up_ms;      /* It is up since then; 0: it is not. */
    unsigned attempts;   /* Further starts and machines. */
    UT_hash_handle hh;
};

struct rollouts {
    struct rollout_view *views;     /* One for each rollout, by unit name (rollouts.h). */
    struct instance_watch *watches; /* The instances of all rollouts, by key. */
    /* Instances that have started on a new machine, and must run there for UpdateWatchSec= before the old
     * machine stops them. */
    struct strlist unproven;
    bool has_proven; /* An instance has left 'unproven' since the handovers were reviewed. */
    uint64_t due_ms; /* When the rollouts must be reviewed. */
};

/* The watch of a unit that is not global; NULL: no rollout has it. */
static inline struct instance_watch *scheduler_watch_of(const struct scheduler *scheduler, const char *unit)
{
    struct instance_watch *watch;

    HASH_FIND_STR(scheduler->rollouts->watches, unit, watch);
    return watch;
}
