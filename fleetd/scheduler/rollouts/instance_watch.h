/* SPDX-License-Identifier: Apache-2.0 */
/* Observes an instance of a rollout (rollouts.h): whether it is healthy, fails, or needs more time.
 *
 * An updated instance is healthy when its start has succeeded and it has been up since then, without another
 * start, for UpdateWatchSec=. Each further start, or another machine, begins the watch anew, and the third
 * one is a failure. So every instance becomes healthy, or fails. A new leader begins to watch anew, too. */
#pragma once

#include "fleetd/scheduler/rollouts/step.h"
#include "fleetd/scheduler/state.h"

#define INSTANCE_ATTEMPTS_MAX 3u

struct instance_watch {
    char *key;   /* The unit's name; for a global unit, "NAME MACHINE". */
    bool stale;  /* The unit's state may have changed since it was observed. */
    bool wanted; /* Some rollout has the instance; for the removal of the others. */
    enum instance_state state;
    char *why;                         /* Of the state, for people; "": it is good. */
    bool placed;                       /* A machine has carried out the new content. */
    bool outdated;                     /* The rollout has not updated the instance. */
    bool was_active;                   /* It was active with the old content. */
    struct plan_recheck recheck;       /* See placement/recheck.h. */
    char recheck_hash[UNIT_HASH_SIZE]; /* The content that 'recheck' is about. */
    uint64_t due_ms;                   /* When the state changes if nothing happens; UINT64_MAX: never. */
    /* With the new content, since the rollout began or was resumed: */
    uint64_t since;      /* registry_revision.since. */
    uint64_t generation; /* The watched one; 0: none. */
    uint64_t run;        /* Its start; 0: unknown. */
    uint64_t up_ms;      /* It is up since then; 0: it is not. */
    unsigned attempts;   /* Further starts and machines. */
    UT_hash_handle hh;
};

/* One instance of a rollout. A global unit has one on each machine. */
struct instance {
    const struct registry_unit *unit;
    const struct host *host; /* NULL: the instance is on no machine. */
    uint64_t generation;     /* That its machine is to have. */
    bool outdated;           /* The rollout has not updated it yet. */
    bool had_it; /* It had the new content before the rollout, and need not show that it is good. */
};

/* 'machine_id': of a global unit; otherwise "". A new watch is stale. */
struct instance_watch *instance_watch_get(struct scheduler *scheduler, const char *unit,
                                          const char *machine_id);
const struct instance_watch *instance_watch_find(const struct scheduler *scheduler, const char *unit,
                                                 const char *machine_id);
void instance_watch_remove(struct scheduler *scheduler, struct instance_watch *watch);

/* Whether some machine runs the unit: during a handover that need not be its own one. */
bool instance_runs(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Brings the watch up to date. 'watch_ms': the new content's UpdateWatchSec=. */
void instance_watch_update(const struct scheduler *scheduler, const struct registry_revision *rollout,
                           uint64_t watch_ms, const struct instance *instance, struct instance_watch *watch);

/* The watch of a unit that is not global; NULL: no rollout has it. */
static inline struct instance_watch *scheduler_watch_of(const struct scheduler *scheduler, const char *unit)
{
    struct instance_watch *watch;

    HASH_FIND_STR(scheduler->watches, unit, watch);
    return watch;
}
