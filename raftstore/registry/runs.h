/* SPDX-License-Identifier: Apache-2.0 */
/* The runs of jobs and of services that a timer starts, and what the cluster remembers of timers. Pure.
 *
 * A job (RunOnce=yes) runs until it has ended for good:
 *
 *      launched --> placed --> runs --succeeded, no more tries, time limit--> finished
 *                     ^          |
 *                     '----------'  failed, or interrupted: tried again
 *
 * A finished unit is inactive, and keeps its result until somebody starts it anew or it gets new content. The
 * leader decides which run is the last one (fleetd/scheduler/jobs/runs.h). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A run of a timer that is further ahead of the leader's clock was by a wrong clock. */
#define TIMER_AHEAD_MS (UINT64_C(3600) * 1000)

#define RUNS_MAX        10u /* For each unit. */
#define INVOCATION_SIZE 16

/* The reason of a run that another one has followed at once. Leaders rely on it, so it must not change. */
#define RUN_REASON_RESTARTED "it was restarted"

#define RUN_REASON_UNSEEN_STOP "it was stopped while fleetd was not running"

struct registry_unit;

enum run_result {
    RUN_NONE,
    RUN_SUCCEEDED,
    RUN_FAILED,
    RUN_INTERRUPTED, /* Its machine was lost or drained, or somebody has stopped it. */
    RUN_EXPIRED,     /* It has reached its time limit. */
    RUN_RESULT_COUNT,
};

/* One run, which has ended. Times are of its machine's clock. */
struct registry_run {
    uint32_t number; /* From 1 for each unit, in the order in which the cluster heard of them. */
    enum run_result result;
    uint8_t invocation[INVOCATION_SIZE]; /* systemd's InvocationID; all zero: the machine has not told it. */
    char *machine_id;
    char *hash;                                           /* Of the content that has run. */
    uint64_t generation;                                  /* For which it was started. */
    uint64_t planned_wall_ms, begin_wall_ms, end_wall_ms; /* Planned: 0 if no timer has started it. */
    unsigned exit_status; /* As a shell says it: 128 more than the signal that has ended the process. */
    char *reason;         /* Why it has not succeeded; "": it has. */
    uint64_t cpu_usec;
    uint64_t memory_peak; /* In bytes; 0: unknown. */
};

struct registry_timer {
    uint64_t planned_wall_ms; /* The newest planned time that was carried out; 0: none was. */
    /* When that was. If there was none: from where the timer goes on; 0: from its first start. */
    uint64_t triggered_wall_ms;
};

struct registry_runs {
    struct registry_run *items; /* The newest one last. */
    uint32_t count, capacity;
    uint32_t all; /* The number of the newest one. */
    /* How the unit has ended for good; RUN_NONE: it has not, or it is no job. */
    enum run_result finished;
    uint64_t finished_wall_ms; /* When the leader heard of it, by its clock. */
    /* The registry's version when the unit got new content, or a user has started it. A run for an older
     * generation says nothing about this launch. */
    uint64_t launch;
    /* The registry's version when a user last started the job. It is set only if a new revision has replaced
     * that launch before the job finished; otherwise it is 0. */
    uint64_t edited_launch;
    /* The registry's version when a user last stopped the unit; 0: never. Other changes of a loaded unit
     * leave its present run alone. */
    uint64_t stop;
    unsigned failures;            /* The runs of this launch that have failed. */
    uint64_t first_start_wall_ms; /* For ExpireSec=; 0: it was never started. */
    /* Of a timer: when its OnCalendar= was last changed; 0: never. Earlier times are no missed runs. */
    uint64_t calendar_wall_ms;
};

const char *run_result_to_string(enum run_result result); /* "succeeded"; "" for RUN_NONE. */

/* Whether a timer's run, which a machine reports, is newer than the last one, and was not forgotten. */
bool registry_timer_is_new(const struct registry_unit *unit, const struct registry_timer *run);
/* The timer goes on from 'run'. Its last run is kept, so that a late report of it is not taken for a new one.
 */
void registry_timer_set(struct registry_unit *unit, struct registry_timer run);

/* NULL: there is none. */
const struct registry_run *registry_last_run(const struct registry_unit *unit);
const struct registry_run *registry_run(const struct registry_unit *unit, uint32_t number);
const struct registry_run *registry_run_of(const struct registry_unit *unit,
                                           const uint8_t invocation[INVOCATION_SIZE]);

/* Whether "run --pipe" has made the job. It parses the unit file. */
bool registry_job_has_pipe(const struct registry_unit *job);
