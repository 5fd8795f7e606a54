/* SPDX-License-Identifier: Apache-2.0 */
/* Drives the rollouts of the registry (raftstore/registry/revisions.h): observes their instances
 * (instance_watch.h), and proposes the next step of each (step.h). A rollout that gets no further for
 * a while pauses (deadline.h). */
#pragma once

#include "fleetd/scheduler/state.h"

/* How long an update waits for others to go with it, if other instances are still being updated. If they need
 * a reload of systemd, one serves all of them. */
#define ROLLOUT_GATHER_MS 200u

#define ROLLOUT_FAILED_MAX 5u /* How many failed instances the registry notes. */

/* What has become of the cause of a rollout's pause. */
enum pause_outlook {
    PAUSE_STANDS,     /* The cause lasts, the pause is planned, or the rollout is not paused. */
    PAUSE_UNTRIED,    /* All instances are up, but only another update can show whether the cause is gone. */
    PAUSE_CAUSE_GONE, /* The instances that caused the pause are healthy with the new revision. */
};

/* What the scheduler remembers of a rollout. */
struct rollout_view {
    const char *unit;
    unsigned revision;
    uint64_t since;              /* registry_revision.since. */
    struct update_policy policy; /* Of the new content. */
    uint64_t prepare_ms;         /* Its PrepareTimeoutSec=; 0: it needs no preparation. */
    size_t count, updated,
        good;            /* All instances; those with the new content; and those of them that are good. */
    uint64_t ready_ms;   /* Since when some instance could be updated; 0: none can. */
    size_t best;         /* The largest 'good' since one of the other two has changed. */
    uint64_t changed_ms; /* When the rollout last got further, or when this leader began: an instance that
                            fails now and then does not count. */
    uint64_t before_ms;  /* How long it had got no further then: under earlier leaders. */
    bool counted;        /* The numbers above are known. */
    bool has_pulled_ahead;
    unsigned url_stage;                      /* Of the revision, at the last review. */
    uint64_t urls_begin_ms, urls_ordered_ms; /* The first and the last orders of urls_before.h; 0: none. */
    char *waits_for;                         /* What the rollout waits for; "": nothing. */
    enum pause_outlook outlook;
    struct instance_watch *watches;
    bool all_stale;      /* A global unit has changed on all machines. */
    bool unplaced_stale; /* The instances without a machine must be observed again. */
};

void scheduler_drive_rollouts(struct scheduler *scheduler, struct effects *out);
/* The proposed steps were applied, or refused. */
void scheduler_end_rollout_steps(struct scheduler *scheduler, bool applied, struct effects *out);
uint64_t scheduler_rollouts_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
void scheduler_init_rollouts(struct scheduler *scheduler);
void scheduler_forget_rollouts(struct scheduler *scheduler);

enum pause_outlook scheduler_pause_outlook(const struct scheduler *scheduler, const char *unit);
