/* SPDX-License-Identifier: Apache-2.0 */
/* The failure limit (docs/design/liveness.md): a unit that keeps failing on a machine avoids that machine,
 * and is tried on another one.
 *
 *      counted --limit--> avoided --time is over--> remembered --as long again--> forgotten
 *                            ^                          |
 *                            '--limit, twice as long----'
 *
 * So a unit that fails everywhere moves ever more slowly, in the end once a day. While a unit lies failed on
 * a machine, that machine stays avoided, and the unit leaves as soon as another one may be tried again.
 *
 * systemd (252) also reports "failed" for a moment before it restarts a unit: only a unit that stays "failed"
 * has failed for good. */
#pragma once

#include <uthash.h>

#include "fleetd/scheduler/state.h"

#define FAILURES_MAX 32u /* The largest burst. */

/* systemd does not restart a unit that has been reported as failed for that long. */
#define FAILED_FOR_GOOD_MS 1000u

struct failure_limit {
    unsigned burst; /* 0: no limit. */
    bool own;       /* The burst comes from the unit, not from the cluster's settings. */
    uint64_t interval_ms;
};

/* The failures of a unit on one machine. */
struct failing {
    char machine_id[MACHINE_ID_SIZE];
    uint64_t times_ms[FAILURES_MAX]; /* A ring of the latest failures. */
    size_t count;                    /* All failures since the record was made. */
    uint64_t judge_ms; /* The unit was reported as failed: if it still is at this time, it has failed for
                          good; 0: it was not. */
    bool avoided;
    uint64_t avoid_ms; /* How long the machine is, or was last, avoided; 0: it never was. */
    uint64_t until_ms; /* When the machine is not avoided any more, or the record is forgotten. */
    /* Why the machine is avoided: so many failures have reached this limit, or systemd gave up. */
    struct failure_limit limit;
    unsigned failures;
    bool gave_up;
    unsigned tries; /* Of a job: the runs that had failed anywhere; 0: it is none. */
    char *other;    /* Of a job: what else has happened to it there, in words; NULL: it has failed. */
    char *peer;     /* The machine is avoided only as long as this co-located unit avoids it; or NULL. */
    struct failing *prev, *next;
};

struct failing_unit {
    char hash[UNIT_HASH_SIZE]; /* Of the content that has failed. */
    enum unit_state desired;
    struct failing *machines; /* In the order of the first failure. */
};

/* ---- counting ---- */

/* The host reports a new failure of the unit. Adds an EFFECT_LOG if the unit avoids the machine from now on.
 */
void scheduler_count_failure(struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *unit, struct effects *out);
/* A run of the job has failed on its machine, which it avoids from now on. */
void scheduler_avoid_after_run(struct scheduler *scheduler, const struct registry_unit *unit,
                               struct effects *out);
/* A job's machine cannot start it, which is no failure of the job; or a unit that has moved cannot run
 * on its new machine. It avoids the machine from now on. 'what' is for people: "could not start", "was
 * interrupted"; 'why' is the reason. */
void scheduler_avoid_unable(struct scheduler *scheduler, const struct registry_unit *unit, const char *what,
                            const char *why, struct effects *out);
/* The unit leaves its machine together with 'peer', which avoids it. */
void scheduler_avoid_with_peer(struct scheduler *scheduler, const struct registry_unit *unit,
                               const char *peer, struct effects *out);
/* If a service is active on such a machine after all, it has no reason to leave it any more. One that is
 * arriving must be healthy first (arrival.h). */
void scheduler_forget_unable(struct scheduler *scheduler, const char *name);
/* Counts the units that lie failed on the host: they had failed before there was a limit, or before this
 * leader began, and are not reported again. */
void scheduler_find_failures(struct scheduler *scheduler, const struct host *host, struct effects *out);

/* ---- reviewing ---- */

/* Finds the units that systemd has given up. Forgets failures that are old, and those of units that were
 * stopped, changed or destroyed since. */
void scheduler_review_failures(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_failures_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
/* Units have changed: the next review is due at the end of this turn. */
void scheduler_want_review(struct scheduler *scheduler);
/* The cluster's limit has changed: forgets the failures of units that have no limit any more. */
void scheduler_forget_unlimited(struct scheduler *scheduler);
void scheduler_forget_failures(struct scheduler *scheduler);

/* ---- questions ---- */

/* Whether the unit, which is no job, is down on its machine because that has failed to prepare it. */
bool scheduler_cannot_prepare(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the unit has just failed on its machine, and it is not known yet whether systemd restarts it. */
bool scheduler_may_restart(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The record because of which the unit avoids the machine; NULL: it does not avoid it. */
const struct failing *scheduler_avoids(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const char *machine_id);
/* Whether it may help that a unit without an old copy begins to avoid its machine. */
bool scheduler_may_avoid_target(const struct scheduler *scheduler, const struct registry_unit *unit);
/* That record in words: "has failed 3 times within 10min on host-a (...)". The caller owns the text. */
char *scheduler_failing_text(const struct scheduler *scheduler, const struct failing *failing);

/* Whether the unit avoids its present machine, or follows a unit there that does (MachineOf). */
bool scheduler_leaves_failing(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The machines where the unit has failed lately, as a list; NULL: none. Borrowed until the end of the turn.
 */
const struct failing *scheduler_failures(const struct scheduler *scheduler, const char *unit);
