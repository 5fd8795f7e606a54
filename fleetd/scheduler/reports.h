/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's copy of a machine's report of a unit. Only copy_state.h interprets its states and generations;
 * other code may print them or pass them on. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/runs.h"
#include "units/active_state.h"
#include "units/health/url_response.h"

/* Limits on what is kept of a report: a machine may be compromised. Longer texts are cut. */
#define REPORT_WORD_MAX  64u   /* Bytes of a state, a hash or a result: systemd's words are shorter. */
#define REPORT_EXIT_MAX  160u  /* Bytes of the way in which a process has ended. */
#define REPORT_PATH_MAX  320u  /* Bytes of the path of a unit file. */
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

/* The fields that are empty in most reports. Those reports share one instance. All texts but 'surge_hash'
 * share one allocation, which 'preparing' owns. */
struct report_details {
    uint64_t deferred;          /* This generation waits only for the end of the present run; 0: none does. */
    uint64_t late_surge;        /* The surge copy for this generation has not served a port in time. */
    char *preparing;            /* The progress of the preparation of a newer generation, or "". */
    uint64_t restarted_wall_ms; /* The latest restart, by the machine's clock; 0: unknown. */
    char *last_exit;            /* How its main process has last ended: "exit status 1"; "": unknown. */
    uint64_t credentials_since; /* The newest "since" among the credentials that the unit has; 0: none. */
    uint32_t credential_count;  /* As in UnitReport. */
    char *absent_credentials;   /* Names that neither the cluster nor the host had at its start, or "". */
    char *warning;              /* About its container, for people; or "". */
    char *refused;              /* As in UnitReport. */
    char *host_file;            /* As in UnitReport. */
    char *serving_fault;        /* Why the active copy does not serve, or "". */
    char *relaunch;             /* As in UnitReport. */
    char *leak;                 /* As in UnitReport. */
    struct reported_ports ports;
    char *surge_hash; /* The revision of the surge copy, which serves the unit's clients; NULL: none does. */
    struct reported_ports surge_ports;
    bool surge_lacks_url;
    struct url_response *urls; /* As in UnitReport. */
    size_t url_count;
    uint64_t url_order;
    struct scheduler_run present_run;
    struct registry_timer timer; /* Of a timer: its last run there, */
    uint64_t timer_next_wall_ms; /* when it elapses next, */
    uint64_t timer_held_wall_ms; /* and before which time it is not started, because the clock is behind. */
};

#define REPORT_NO_DETAILS                                                                               \
    {                                                                                                   \
        .preparing = "", .last_exit = "", .absent_credentials = "", .warning = "", .serving_fault = "", \
        .refused = "", .host_file = "", .relaunch = "", .leak = ""                                      \
    }

/* A text or number with the name of a field of UnitReport has a row in reports.c, also in the details. The
 * texts share one allocation, which 'load_state' owns. */
struct scheduler_report {
    char *load_state, *active_state, *sub_state, *hash, *result, *error; /* Never NULL. */
    uint64_t generation;
    uint64_t asked; /* The newest generation for which the unit was started or found running; 0: that fleetd
                       is too old to report it. */
    protobuf_c_boolean launched;
    /* The parsed 'active_state', 'sub_state' and 'result'. */
    enum active_state parsed_active : 8;
    enum sub_state parsed_sub : 8;
    enum job_result parsed_result : 8;
    uint64_t run;  /* Another one for each start of the unit; 0: unknown. */
    char *skipped; /* The condition that kept systemd from starting the unit ("ConditionPathExists=/x"), or
                      "". */
    uint32_t restarts; /* By Restart=. */
    Fleet__Serving serving;
    uint32_t serving_ports;               /* Of the revision 'hash' (units/port_set.h). */
    const struct report_details *details; /* Never NULL. */
};

/* Copies the message into 'report', which is zero or holds an older report. */
void report_set(struct scheduler_report *report, const Fleet__UnitReport *message);
bool report_equals(const struct scheduler_report *report, const Fleet__UnitReport *message);
void report_done(struct scheduler_report *report);
