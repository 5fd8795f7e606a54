/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's state: struct agent, one struct local_unit for each unit, and the helpers that every other file
 * of this directory uses. Only files of this directory include it.
 *
 * Replies and signals of systemd only store facts and mark units dirty. reconcile.c runs once in each loop
 * turn in which a unit is dirty: it asks plan.c for the next operation of each dirty unit, and starts that
 * operation. A unit is busy while a call for it is under way, and cannot be freed then. After a failed
 * operation the unit waits for its retry pause. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <systemd/sd-bus.h>
#include <uthash.h>
#include <utlist.h>
#include <uv.h>

#include "base/name_map.h"
#include "base/name_set.h"
#include "fleetd/agent/agent.h"
#include "fleetd/agent/containers/host.h"
#include "fleetd/agent/files/dropin.h"
#include "fleetd/agent/files/environment.h"
#include "fleetd/agent/files/templates.h"
#include "fleetd/agent/files/unit_files.h"
#include "fleetd/agent/jobs/runs.h"
#include "fleetd/agent/jobs/timer_rules.h"
#include "fleetd/agent/lease/lease.h"
#include "fleetd/agent/plan.h"
#include "fleetd/agent/ports/port_pool.h"
#include "fleetd/agent/ports/private_ports.h"
#include "fleetd/agent/prepare/helper.h"
#include "fleetd/agent/revision.h"
#include "fleetd/agent/state_file.h"
#include "fleetd/agent/systemd/bus.h"
#include "units/active_state.h"

#define AGENT_RETRY_MIN_MS 1000
#define AGENT_RETRY_MAX_MS 60000

#define AGENT_STATE_SIZE 32 /* Of systemd's words for states. */

/* A timer on this host. All times are of its wall clock, in milliseconds since 1970; 0: there is none. */
struct unit_timer {
    struct agent_timer cluster;     /* The last run that the cluster knew of when it sent the unit. */
    struct agent_timer seen;        /* The last run here since then. */
    uint64_t stamp_ms;              /* From where the timer went on when it started here. */
    uint64_t calendar_ms;           /* When its OnCalendar= was last changed. */
    uint64_t signalled_ms;          /* A trigger that waits for its planned time. */
    uint64_t last_trigger_ms;       /* systemd's words: LastTriggerUSec, */
    uint64_t due_ms;                /* the OnCalendar= time that comes next, */
    uint64_t next_ms;               /* and when the timer elapses for it. */
    char *starts;                   /* The unit that it starts; NULL: it has no file. */
    bool outdated;                  /* Ask systemd for these again. */
    uint64_t held_ms;               /* The timer is not started before this time. */
    bool ahead;                     /* The clock was set back before the last run: start the timer again. */
    struct local_unit *prev, *next; /* In the agent's 'timers'. */
};

/* How a job, a timer or its service gets a new revision (run_update.h, timer_update.h). */
struct unit_update {
    bool waits;                  /* The file must not be written yet. */
    bool spares_run;             /* A loaded unit is not stopped for this generation. */
    bool reload_suffices;        /* The timer is not restarted. */
    uint64_t gate;               /* The number of the gate that holds the next run; 0: none does. */
    uint64_t generation;         /* For which a gate was closed, or the timer's trial has succeeded. */
    uint64_t stopped_generation; /* For which the timer was stopped. */
};

struct container_cleanup;
struct preparation;
struct surge;

/* The prepare phase (prepare/phase.h). */
struct agent_prepare {
    struct preparation *all;
    struct preparation *ahead; /* uthash by name. */
    uv_timer_t timer;
    uint64_t leftovers_due_ms; /* When the helpers of an earlier fleetd are stopped; 0: there are none. */
    bool changed;              /* A preparation may have something to do. */
    bool collect_due;          /* A token may have lost its last user. */
    bool has_all_assignments;
};

typedef void recorder_done(struct agent *agent, struct local_unit *unit);

/* The errors that the agent must tell apart. */
enum agent_error {
    AGENT_ERROR_OTHER,       /* Also: none. */
    AGENT_ERROR_UNEXPLAINED, /* It says nothing by itself: the reason from the journal replaces it. */
    AGENT_ERROR_AFTER_START, /* It ends when the unit leaves the state "failed". */
};

enum load_state {
    LOAD_STATE_NONE, /* systemd has not been asked since the file was written. */
    LOAD_STATE_LOADED,
    LOAD_STATE_NOT_FOUND,
    LOAD_STATE_BAD_SETTING,
    LOAD_STATE_ERROR,
    LOAD_STATE_OTHER,
};

/* systemd's view of a unit. Only state.c writes the states and their words. */
struct unit_view {
    enum load_state load;
    enum active_state active;
    enum sub_state sub;
    bool known;    /* The states are current. */
    bool outdated; /* Ask systemd for the states, even during a retry pause. */
    char load_word[AGENT_STATE_SIZE], active_word[AGENT_STATE_SIZE], sub_word[AGENT_STATE_SIZE];
    uint64_t run;  /* The first bytes of systemd's InvocationID; 0: unknown. */
    char *skipped; /* The condition for which systemd has skipped the start; NULL: none. */
};

/* How a new revision differs from the unit's file. */
enum file_change {
    FILE_CHANGE_PROCESS, /* A process would see the difference. */
    FILE_CHANGE_OUTSIDE, /* It needs no restart (units/restart.h). */
    FILE_CHANGE_X_FLEET, /* Only [X-Fleet] differs, so it needs no reload either. */
};

/* The unit's file (files/on_disk.c). */
struct unit_on_disk {
    uint64_t written_us;        /* CLOCK_MONOTONIC */
    enum agent_install install; /* Whether the file's [Install] section enables the unit. */
    enum file_change change;    /* Of the latest write. */
    bool is_missing;            /* The file is gone, but systemd may still run the cluster's unit. */
    bool has_environment;       /* There is a drop-in with the leader's variables (files/environment.h). */
};

/* Whether systemd has the unit's file. systemd/link.c establishes that; a change of a file revokes it. */
struct unit_link {
    enum agent_stale stale;
    bool exists;       /* systemd's search path has a link to the file. */
    bool is_new;       /* systemd has not missed the unit since it was linked. */
    bool must_disable; /* An older revision was enabled: disable the unit before it is linked. */
    bool untried;      /* No start or load of the file's present revision has succeeded yet. */
    bool not_found;    /* The unit's error is that systemd did not find its file. */
};

/* Local changes to the unit's files (files/edited_files.c). */
struct unit_edits {
    struct agent_file_id file_id, dropin_id; /* Their identities when they were last found intact. */
    bool must_check;                         /* systemd has reloaded since the files were last compared. */
    bool is_loaded;                          /* systemd may have loaded a changed file. */
    bool is_logged; /* The journal says that the changed file cannot be written again. */
};

/* A unit of the host that has the same name (files/claim.c).
 *
 *      CLEAR <--the host's unit gives way--.
 *        '--the host has such a unit--> CHECKING --it is in use--> REFUSED --retry--> CHECKING or CLEAR */
struct unit_claim {
    enum { CLAIM_CLEAR, CLAIM_CHECKING, CLAIM_REFUSED } state;
    bool is_same; /* The host's unit has the same content. */
};

/* The file from which systemd has begun the unit's latest run (systemd/loaded_file.c). */
struct unit_loaded_file {
    bool refuses_host_file; /* As in the assignment. */
    char *host_file;        /* NULL: it is the cluster's, or has the same content. */
    uint64_t run;           /* About which systemd was asked last. */
    bool was_asked;         /* Since fleetd began. */
    bool is_pending;        /* The answer is on its way: the unit's report waits. */
    bool judges_start;      /* The next run comes from the agent's start of a revision that refuses. */
    bool has_failed;        /* That run has come from 'host_file'. */
};

/* Earlier files of the unit, whose processes may still run (prepare/tokens.c). */
struct unit_retired {
    struct strlist tokens;
    uint64_t run;             /* The last run that may be of such a file. */
    uint64_t fixed_ports_run; /* The last run of a replaced file without dynamic ports. */
    bool is_unknown;          /* An earlier fleetd may have replaced the file of a running process. */
};

/* Of a unit with OnDisconnect=stop (lease/lease.c). */
struct unit_lease {
    bool is_missing; /* The unit needs a lease that this host does not hold: do not start it. */
    bool has_ended;  /* The end of the lease has stopped the unit: start it under the next lease. */
};

/* The error in the unit's report. state.c sets it, and systemd/failure_reason.c adds the reason. */
struct unit_error {
    char *text;            /* NULL: there is no error. */
    char *bare;            /* The text before it got its reason from the journal; NULL: it has got none. */
    enum agent_error kind; /* agent_unit_set_error() resets it for a new error. */
    bool is_pending;       /* The journal is being searched for the reason: the unit's report waits. */
};

/* The last exit of a service's main process (systemd/signals.c), and its cause (systemd/exit_cause.c). */
struct unit_exit {
    uint64_t id;          /* Tells one exit from the next. */
    char *text;           /* "exit status 1", "signal SEGV"; NULL: unknown. */
    char *cause;          /* NULL: none is known. */
    uint64_t unready_run; /* The last run whose health check did not pass in time. */
    int status;           /* The exit status, if that is the whole result; otherwise 0. */
    bool is_pending;      /* The journal is being searched for the cause: the unit's report waits. */
    bool ran_exec_stop;   /* ExecStop= has run since the last start. */
    bool needs_cleanup;   /* The unit has failed since its last cleanup began (containers/cleanup.h). */
};

/* systemd's job for the unit, and the agent's latest requests for one (systemd/jobs.c). */
struct unit_job {
    enum agent_job type;
    uint32_t id;
    uint64_t generation;                           /* The generation for which a start was requested. */
    uint64_t accepted_generation;                  /* That of the job; a later request may be on its way. */
    uint64_t asked_us;                             /* When that start was requested (CLOCK_MONOTONIC). */
    uint64_t stopped_generation;                   /* Its stop is done: leave alone what was started since. */
    uint64_t ending_generation;                    /* The generation for which a stop was requested. */
    char ending_invocation[AGENT_INVOCATION_SIZE]; /* The run that this stop ends; "": none. */
    bool is_requested;                             /* systemd has not answered the start yet. */
    bool signalled;                                /* systemd has signalled a state since the last start. */
    bool unstoppable;                              /* systemd has permanently refused to stop the unit. */
    bool has_other; /* The unit is down, and has a job from elsewhere, such as a timer's start. */
    bool is_queued; /* The inactive unit has a job from elsewhere, such as the restart of a unit that it
                       requires. */
};

/* Restarts that the agent has not requested (systemd/signals.c). */
struct unit_outside {
    bool is_own_start; /* The agent has requested a start, whose run has not begun. */
    bool is_stopping;  /* Another job is stopping the unit, and has not ended. */
    uint64_t run;      /* The last run that such a job has begun; 0: none. */
};

/* Of a launched service with Restart= (relaunch/relaunch.h). The record has the rest. */
struct unit_relaunch {
    enum relaunch_trace trace;
    bool is_outdated; /* The service has been up since the survey began. */
    enum agent_relaunch_step step;
    struct relaunch_facts *survey; /* NULL: none is under way, or waits to be judged. */
    char *awaited;                 /* The requirement that must run first; NULL: none. */
    uint64_t due_ms, due_wall_ms;  /* When the next survey begins; 0: that is not set yet. */
    uint64_t steady_ms;            /* When it will have been active for long enough; 0: it is not active. */
};

/* The update without a reload (systemd/unload.h). It begins when systemd has loaded an older revision.
 *
 *      UNEXAMINED --> EXAMINING --the last reply--> ALLOWED --stop; the record is "halfway"--> UNEXAMINED
 *                         '--a bad reply--> REJECTING --the last reply--> REJECTED --reload--> UNEXAMINED */
enum unload_state {
    UNLOAD_UNEXAMINED,
    UNLOAD_EXAMINING,
    UNLOAD_REJECTING,
    UNLOAD_REJECTED,
    UNLOAD_ALLOWED,
};

/* The running call, the retry pause, and the unit's entries in the agent's lists (state.c). */
struct unit_work {
    bool busy;      /* A call for the unit is under way. */
    bool preparing; /* That call prepares the unit's file: later reloads and starts wait for it. */
    bool dirty;     /* Facts have changed: plan the unit again. */
    bool unreported;
    uint64_t retry_at_ms, retry_ms; /* The end and the length of the retry pause; 0: there is none. */
    uint64_t wake_at_ms;            /* The unit is planned again then; 0: never. */
    struct local_unit *dirty_prev, *dirty_next;
    struct local_unit *unreported_prev, *unreported_next;
    struct local_unit *preparing_prev, *preparing_next;
};

struct local_unit {
    char *name;
    UT_hash_handle hh;

    /* The desired state, as the leader sent it (agent.c). */
    enum agent_desired desired;
    char hash[UNIT_HASH_SIZE];
    struct revision *wanted; /* The revision of 'hash', until it is written; then NULL. */
    uint64_t generation, token, stop_ms, restart, stop;
    uint64_t batch;       /* The batch that changed the desired state last. */
    uint64_t named_batch; /* The batch that named the unit last. */
    bool is_job;          /* RunOnce=yes */
    uint64_t launch;      /* Of a job: the generation since which a new run is wanted. */
    bool is_noted;        /* The job's drop-in has its success noted (dropin.h). */
    bool has_succeeded;   /* The job has succeeded for this launch: it is not started again. */
    bool may_run;         /* systemd may have loaded a file of this name that is no placeholder. */
    char *environment;    /* The variables that the leader has sent; NULL: none. */
    unsigned legacy;      /* The legacy rules of its revision (units/legacy.h). */
    struct strlist jobs;  /* The jobs in its Requires= and Wants= (jobs/placeholder.h). */

    struct preparation *pending; /* The assignment that waits to become the desired state; NULL: none. */
    struct surge *surge;         /* Its surge copy (ports/surge.h); NULL: none. */
    struct unit_retired retired;
    struct container_cleanup *cleanup; /* NULL: none is under way. */

    struct revision *written;   /* In the unit's file; NULL: there is no file. */
    struct agent_dropin dropin; /* The drop-in beside the file. */
    struct strlist templates;   /* The templates that its revisions need. */
    struct agent_record record; /* What the state file says of the unit. */
    struct unit_on_disk file;
    struct unit_edits edits;
    struct unit_claim claim;
    struct unit_loaded_file loaded;

    struct run_watch *watch;    /* Of a service that has runs (systemd_runs.h); NULL: it has none. */
    recorder_done *on_recorded; /* The job waits for its recorder (recorder.h); NULL: it does not. */
    struct unit_timer timer;    /* Of a .timer unit (timers.h). */
    struct unit_update update;

    struct unit_view state;
    struct unit_link link;
    enum unload_state unload;
    struct unit_job job;
    struct unit_outside outside;
    struct unit_relaunch relaunch;
    struct unit_exit exit;
    struct unit_error error;
    struct unit_lease lease;
    struct unit_work work;
};

/* The content that systemd has loaded under another name (systemd/unload.h). */
struct agent_trial {
    char hash[UNIT_HASH_SIZE]; /* "": none. */
    bool good;                 /* All answers so far are good. */
    size_t users;              /* The units with this content that are being examined. */
};

struct clock_watch;
struct systemd_call;
struct failure_reason;
struct run_question;

struct agent {
    uv_loop_t *loop;
    const struct agent_callbacks *callbacks;
    void *data;
    char *directory;             /* Of the unit files. */
    char *credentials_directory; /* NULL: this host gives units no credentials. */
    char *links;                 /* The directory in which systemd links them; NULL: unknown. */
    char *own_unit;              /* The unit that fleetd runs in; NULL: none. */
    int directory_fd;
    bool user; /* systemd is a user's manager. */
    char *dropin_directory;
    struct agent_lease lease;
    struct agent_records records;
    struct revisions revisions;
    struct agent_templates templates;
    struct trees *trees; /* NULL: this host takes no units with files. */
    struct agent_runs runs;
    struct agent_prepare prepare;
    struct agent_helpers helpers;
    struct agent_podman podman;
    unsigned first_port, last_port; /* dynamic_ports */
    struct port_pool port_pool;
    struct private_ports private_ports;
    struct surge *surges;
    struct serving *serving;                /* health/serving.h; NULL: this host probes no units. */
    struct name_map asked_units;            /* health/urls.h */
    const char *(*own_address)(void *data); /* As in struct agent_config. */
    struct run_question *run_questions;     /* systemd is asked how these runs have failed. */
    struct local_unit *units;               /* uthash by name. */
    struct local_unit *dirty, *unreported, *preparing;
    struct local_unit *timers; /* Those that have a file. */
    struct name_set awaited;   /* The requirements for which a relaunch may wait. */
    uint64_t last_stop_us;     /* The latest 'stopped_us' of any unit, also of one that is gone. */
    uint64_t gate_count;
    uint64_t batch;

    uv_idle_t idle;                  /* Active while there is work in this loop turn. */
    uv_idle_cb reconcile;            /* Does the work. */
    uv_timer_t retry;                /* Fires at the first end of a pause, or time to wake. */
    struct clock_watch *clock_watch; /* NULL: there is none. */
    bool closing;
    int open_parts;                         /* The parts of agent_close() that are still to end. */
    void (*on_closed)(struct agent *agent); /* Called when the last part has ended. */
    void (*done)(void *data);               /* Of agent_close(). */
    void *done_data;

    struct bus *bus;
    sd_bus *sd;             /* NULL: not connected. */
    bool direct;            /* The connection leads to systemd itself, not to a message bus. */
    bool attached;          /* systemd has answered on this connection. */
    bool reloading;         /* systemd is reloading. */
    char *owner;            /* systemd's unique name on a message bus. */
    uint64_t restart_count; /* The restarts by Restart= of all units, since fleetd began. */
    sd_bus_slot *matches[7];
    struct systemd_call *calls;
    struct agent_trial trial;
    uint64_t timer_trial; /* The generation of the timer that systemd is trying; 0: none. */
    size_t call_count;
    struct failure_reason *why;                         /* The next questions for the journal; NULL: none. */
    bool why_works;                                     /* A thread is searching the journal. */
    void (*stopping_answer)(bool stopping, void *data); /* Of agent_ask_stopping(). */
    void *stopping_data;
    /* One call of each kind at a time. Units that need another one wait and share the next. */
    bool linking, removing, checking, reload_asked;
};

/* Otherwise the unit is only to be loaded. */
static inline bool assignment_launches(const Fleet__ShareUnit *assignment)
{
    return assignment->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
}

/* A new reference; NULL if the leader has left the text out. */
struct revision *assignment_revision(struct agent *agent, const Fleet__ShareUnit *assignment);

struct local_unit *agent_find(const struct agent *agent, const char *name);
struct local_unit *agent_unit_new(struct agent *agent, const char *name);
void agent_unit_free(struct agent *agent, struct local_unit *unit);

/* Runs reconcile.c in this loop turn. */
void agent_wake(struct agent *agent);
void agent_wake_prepare(void *agent); /* Also runs the prepare phase. */

/* The unit's facts have changed: plan it again. */
void agent_unit_mark_dirty(struct agent *agent, struct local_unit *unit);
void agent_unit_clear_dirty(struct agent *agent, struct local_unit *unit);

/* The unit's report has changed: send it. */
void agent_unit_mark_unreported(struct agent *agent, struct local_unit *unit);
void agent_unit_clear_unreported(struct agent *agent, struct local_unit *unit);

/* The unit's record has changed: write it to the state file. */
void agent_unit_save_record(struct agent *agent, struct local_unit *unit);
/* If the unit is halfway: a run that is found later may have another content, so any run must end. */
void agent_unit_distrust_runs(struct agent *agent, struct local_unit *unit);

/* A call for the unit begins, or has ended. 'preparing': see struct unit_work. */
void agent_unit_set_busy(struct agent *agent, struct local_unit *unit, bool preparing);
void agent_unit_set_idle(struct agent *agent, struct local_unit *unit);
void agent_units_set_busy(struct agent *agent, struct local_unit *const *units, size_t count, bool preparing);

/* Whether systemd's states are those of the host's own unit of this name. */
bool agent_unit_is_foreign(const struct local_unit *unit);
bool agent_unit_is_down(const struct local_unit *unit); /* Inactive or failed. */

enum load_state load_state_from_string(const char *word);

/* Takes systemd's words for the unit's states; NULL: unchanged. */
void agent_unit_set_states(struct agent *agent, struct local_unit *unit, const char *load, const char *active,
                           const char *sub);
void agent_unit_forget_load_state(struct local_unit *unit);
void agent_unit_set_inactive(struct agent *agent, struct local_unit *unit);
void agent_unit_set_error(struct agent *agent, struct local_unit *unit, const char *error); /* NULL: none. */
void agent_unit_set_exit_cause(struct agent *agent, struct local_unit *unit, const char *cause);

/* An operation has failed: reports and logs the error, and starts the unit's retry pause, each twice as long
 * as the one before it. */
void agent_unit_fail(struct agent *agent, struct local_unit *unit, const char *verb, const char *why);
/* Starts a pause of 'ms' without an error. */
void agent_unit_pause(struct agent *agent, struct local_unit *unit, uint64_t ms);
/* Plans the unit again in 'ms'. Unlike a pause, that holds nothing back. */
void agent_unit_wake(struct agent *agent, struct local_unit *unit, uint64_t ms);
/* An operation has succeeded, or the desired state is new: ends the pause; the next one is short again. */
void agent_unit_reset_retry(struct local_unit *unit);

/* Logs a message about the unit, with its name and the journal field UNIT=. */
void agent_log(const char *unit, int priority, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* systemd's states may have changed without a signal: ask for the states of all units. */
void agent_check_all(struct agent *agent);

/* Makes the directory of the unit files again if somebody has removed it. */
void agent_renew_directory(struct agent *agent);

/* One part of agent_close() has ended. The 'data' is the agent. */
void agent_part_closed(void *data);
void agent_handle_closed(uv_handle_t *handle);
