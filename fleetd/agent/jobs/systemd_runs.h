/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out from systemd's signals how runs end: those of services with Type=oneshot, and of any service that
 * a timer starts. For a job, the note of fleet-job-done decides whether it has succeeded (job_done.c).
 *
 * systemd signals the unit's states first, and then that its job was removed:
 *
 *      succeeded    activating, inactive, job "done"
 *      stopped      activating, job "canceled", deactivating, inactive or failed, job "done"
 *      cleaned up   activating, deactivating, then as after a success, a stop or a failure
 *      failed       activating, failed, job "failed"
 *      not started  failed, job "failed"
 *      tried again  activating, failed, job "failed", auto-restart, another run
 *      restarted    activating, deactivating, inactive, another run
 *
 * With another Type=, the start job ends when the run has begun. Only the states tell of the end:
 *
 *      succeeded    active, inactive
 *      failed       active, failed
 *      stopped      active, deactivating with a job, inactive or failed */
#pragma once

#include "fleetd/agent/state.h"

/* What is known of the present run. */
struct run_watch {
    bool is_oneshot;
    bool has_timer;                       /* A timer on this host starts the unit. */
    bool restarts_always;                 /* Restart=always: the run never ends by itself. */
    uint64_t since_ms;                    /* When the agent began to watch the unit. */
    char invocation[RUN_INVOCATION_SIZE]; /* "": unknown. */
    uint64_t begin_ms;                    /* When the unit has left the state "inactive" last. */
    uint64_t generation;                  /* For which it was started; 0: unknown. */
    uint64_t planned_ms;  /* When a timer was to start it; 0: none has, or it is not known yet. */
    uint64_t memory_peak; /* As last sampled (run_peak.h); 0: unknown. */
    uint64_t cpu_usec;    /* When the commands had succeeded; 0: unknown. */
    bool is_sampled;
    bool has_begun;
    bool was_up; /* fleetd has seen it run. If not, the fleetd before this one may have told its end. */
    bool was_active;
    bool has_started; /* Its ExecStart= has. */
    bool has_ended;   /* Its end is known, and is told once. */
    bool is_stopped;
    bool is_in_commands;     /* It was last seen "activating", on this connection to systemd. */
    bool commands_succeeded; /* ExecStart= and ExecStartPost= have, possibly because of a stop request. */
    bool has_succeeded;      /* They have before any stop request: nothing can change the result any more. */
    bool is_retried;         /* systemd itself starts the next run. */
    bool is_asked;           /* See systemd_runs_is_asked(). */
    bool is_followed;        /* Signals have told of a run or a start, so they tell of its end, too. */
    bool is_adopted;         /* The recorder was checked on this connection to systemd. */
    bool was_unrecorded;     /* It had ended well without a recorder, before the unit was known as a job. */
    bool is_doubtful;        /* The connection to systemd was lost since: it may be another run by now. */
};

/* The unit's file has a new content, or a timer starts it from now on. */
void systemd_runs_new_content(struct agent *agent, struct local_unit *unit);

/* Whether a run is in progress that will end by itself. */
bool systemd_runs_is_in_progress(const struct agent *agent, const struct local_unit *unit);

/* The unit has a job in the states that are noted next. */
void systemd_runs_note_job(struct local_unit *unit);

/* The job has got its first recorder. An older version may have run it already, as an ordinary oneshot. */
void systemd_runs_add_recorder(struct local_unit *unit);

/* The unit's states are new. 'invocation' may be "" and 'begin_ms' 0: unchanged. */
void systemd_runs_note_states(struct agent *agent, struct local_unit *unit, const char *invocation,
                              uint64_t begin_ms);
/* The unit runs, and fleetd was started or had no connection to systemd since its run began: asks systemd
 * which run that is. The unit must be idle. */
void systemd_runs_identify(struct agent *agent, struct local_unit *unit);
bool systemd_runs_is_being_identified(const struct local_unit *unit);
/* Checks the recorder of a job, or the last run of a timer's service, that this fleetd has not followed. */
void systemd_runs_adopt(struct agent *agent, struct local_unit *unit);
void systemd_runs_job_removed(struct agent *agent, struct local_unit *unit, const char *result);

/* The present run is not restarted, and stands for this generation from now on. */
void systemd_runs_continue(struct local_unit *unit, uint64_t generation);

/* Whether a job went down unseen, and this fleetd has not told how its run has ended. An earlier fleetd may
 * have been killed before it could. */
bool systemd_runs_is_missed(const struct local_unit *unit);

/* The unit was started for its present generation, and nothing more is to be done. Finds out what it can
 * about a missed run. */
void systemd_runs_settle(struct agent *agent, struct local_unit *unit);

/* The present run, if it is to be restarted for another generation. */
struct earlier_run systemd_runs_earlier(const struct local_unit *unit);

/* Adds the run that goes on to the unit's report. */
void systemd_runs_fill_report(const struct agent *agent, const struct local_unit *unit,
                              struct unit_report *report);

/* Whether the unit's report waits for the reason of a failure, or for the note of a success. */
bool systemd_runs_is_asked(const struct local_unit *unit);

/* The connection to systemd is lost: open questions have no answers, and runs may end unseen. */
void systemd_runs_drop(struct agent *agent);

/* Records the failed runs that have waited for the cause of their exit (systemd/exit_cause.h). */
void systemd_runs_step(struct agent *agent);
void systemd_runs_doubt(struct local_unit *unit);

/* Whether a run goes on that nobody has identified. */
bool systemd_runs_is_unidentified(const struct local_unit *unit);
