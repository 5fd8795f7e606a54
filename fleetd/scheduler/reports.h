/* SPDX-License-Identifier: Apache-2.0 */
/* What a machine reports of a unit, and what that means for the unit. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/runs.h"
#include "units/state.h"

/* Limits on what is kept of a report: a machine may be compromised. Longer texts are cut. */
#define REPORT_WORD_MAX  64u   /* Bytes of a state, a hash or a result: systemd's words are shorter. */
#define REPORT_EXIT_MAX  160u  /* Bytes of the way in which a process has ended. */
#define REPORT_ERROR_MAX 4096u /* Bytes of an error message. */

/* The run of a job, or of a service that a timer starts. Times are of the machine's clock; 0: unknown. */
struct scheduler_run {
    uint8_t invocation[INVOCATION_SIZE]; /* All zero: no run goes on. */
    uint64_t planned_wall_ms, begin_wall_ms;
};

/* The ports of its machine that a copy with DynamicPort=yes has. */
struct reported_ports {
    struct reported_port {
        unsigned announced, port;
    } * items;
    size_t count;
};

/* The machine's port for an announced one; 0: it is not known. */
unsigned reported_port(const struct reported_ports *ports, unsigned announced);

/* All texts but 'surge_hash' share one allocation, which 'load_state' owns. */
struct scheduler_report {
    char *load_state, *active_state, *sub_state, *hash, *result, *error; /* Never NULL. */
    uint64_t generation;
    uint64_t asked; /* The newest generation for which the unit was started or found running; 0: that fleetd
                       is too old to report it. */
    bool launched;
    uint64_t run;  /* Another one for each start of the unit; 0: unknown. */
    char *skipped; /* The condition that kept systemd from starting the unit ("ConditionPathExists=/x"), or
                      "". */
    uint64_t deferred;          /* This generation waits only for the end of the present run; 0: none does. */
    char *preparing;            /* The progress of the preparation of a newer generation, or "". */
    uint32_t restarts;          /* By Restart=. */
    uint64_t restarted_wall_ms; /* The latest of them, by the machine's clock; 0: unknown. */
    char *last_exit;            /* How its main process has last ended: "exit status 1"; "": unknown. */
    uint64_t credentials_since; /* The newest "since" among the credentials that the unit has; 0: none. */
    char *absent_credentials;   /* Names that neither the cluster nor the host had at its start, or "". */
    char *warning;              /* About its container, for people; or "". */
    struct reported_ports ports;
    char *surge_hash; /* The revision of the surge copy, which serves the unit's clients; NULL: none does. */
    struct reported_ports surge_ports;
    struct scheduler_run present_run;
    struct registry_timer timer; /* Of a timer: its last run there, */
    uint64_t timer_next_wall_ms; /* when it elapses next, */
    uint64_t timer_held_wall_ms; /* and before which time it is not started, because the clock is behind. */
};

/* The state of a unit, compared with what is wanted. */
enum unit_outcome {
    OUTCOME_WAITING,  /* Not there yet: the status' 'reason' says what the unit waits for. */
    OUTCOME_ACTIVE,   /* Launched, and active. */
    OUTCOME_FINISHED, /* Launched, and done: a oneshot. */
    OUTCOME_LOADED,   /* Loaded on its machine, as wanted. */
    OUTCOME_INACTIVE, /* On no machine, as wanted. */
    OUTCOME_FAILED,   /* Its machine has tried, and the unit failed: 'reason' says how. */
    OUTCOME_UNPLACED, /* No machine fits: the status' 'machines' says why each does not. */
    OUTCOME_GONE,     /* The registry has no such unit, and no machine has anything of it. */
};

const char *unit_outcome_to_string(enum unit_outcome outcome); /* "waiting", "active", ... */

/* What a report of the wanted generation means for a unit that is to be in state 'desired'. */
enum unit_outcome report_outcome(enum unit_state desired, const struct scheduler_report *report);

bool report_has_run(const struct scheduler_report *report); /* A command with Type=oneshot runs. */
bool report_is_up(const struct scheduler_report *report);   /* Active, activating or reloading. */
bool report_is_down(const struct scheduler_report *report); /* Inactive or failed. */

/* report_has_failed(): the unit is in the state "failed". report_is_failing(): that, or systemd is about to
 * restart the unit after a failure. */
bool report_has_failed(const struct scheduler_report *report);
bool report_is_failing(const struct scheduler_report *report);

/* Copies the message into 'report', which is zero or holds an older report. */
void report_set(struct scheduler_report *report, const Fleet__UnitReport *message);
bool report_equals(const struct scheduler_report *report, const Fleet__UnitReport *message);
void report_done(struct scheduler_report *report);
