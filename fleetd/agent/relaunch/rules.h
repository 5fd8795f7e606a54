/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether the agent starts a service again that is down, although it is launched and has Restart=
 * (docs/design/agent.md, "Relaunches"). Pure. All times are of CLOCK_MONOTONIC; 0: never. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "units/active_state.h"

/* Longer than the leader needs to see a failure, and as long as systemd's default start limit counts. */
#define RELAUNCH_PAUSE_MIN_MS 10000u
#define RELAUNCH_PAUSE_MAX_MS 60000u

/* The state file has these numbers. */
enum relaunch_cause {
    RELAUNCH_NONE,
    RELAUNCH_START_LIMIT,
    RELAUNCH_REQUIREMENT,
    RELAUNCH_CAUSE_COUNT,
};

/* The last thing that systemd has signalled of the service. */
enum relaunch_trace {
    TRACE_UNSEEN,     /* Nothing, because fleetd was down, or not connected. */
    TRACE_RAN,        /* It was starting or active. */
    TRACE_RESTARTING, /* It waited for RestartSec=. */
    TRACE_DEPENDENCY, /* Its start job has ended, because a requirement did not start. */
    TRACE_STOPPED,    /* A stop job has ended, or a start was skipped. */
};

enum relation {
    RELATION_SELF,
    RELATION_REQUIRED, /* Requires= or Requisite=, also of a requirement. */
    RELATION_BOUND,    /* BindsTo= */
    RELATION_CONFLICT,
};

/* The service, or a unit that its start would start or stop. */
struct related_unit {
    char *name;
    enum relation relation;
    enum active_state active;
    enum sub_state sub;
    enum { RESULT_SUCCESS, RESULT_SIGNAL, RESULT_START_LIMIT, RESULT_OTHER } result;
    bool has_job;
    bool is_on_demand;   /* It is inactive without a stop: a oneshot, a skipped or an unneeded unit. */
    bool is_retried;     /* A mount, or a oneshot that is no job. After a failure, nothing else starts it. */
    uint32_t restarts;   /* By Restart=, since its last other start. */
    uint64_t began_us;   /* When it has last left "inactive" or "failed", */
    uint64_t entered_us; /* has become active, */
    uint64_t left_us;    /* and has ceased to be active. */
    uint64_t exit_us;    /* When the main process of its last start has ended. */
    uint64_t stopped_us; /* When fleet has last stopped it. */
};

struct relaunch_facts {
    struct related_unit *units; /* The service is the first one. */
    size_t count, capacity;
    bool restarts; /* It has Restart=, and is no oneshot. */
    bool has_own_limit;
    bool has_failed;
    enum relaunch_trace trace;
    enum relaunch_cause cause; /* As found before, if it has not been up since. */
    uint64_t up_us;            /* When it was last started. */
};

struct relaunch_verdict {
    enum relaunch_cause cause; /* RELAUNCH_NONE: it stays down. */
    const char *awaited;       /* The requirement that must run first; NULL: none. Borrowed from the facts. */
};

struct relaunch_verdict relaunch_judge(const struct relaunch_facts *facts);

/* The pause after one of 'last_ms'; 0: there was none. */
uint32_t relaunch_next_pause_ms(uint32_t last_ms);

void relaunch_facts_free(struct relaunch_facts *facts); /* Accepts NULL. */
