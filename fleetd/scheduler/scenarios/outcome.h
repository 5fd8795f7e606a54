/* SPDX-License-Identifier: Apache-2.0 */
/* What a scenario (scenario.h) would do to the units and machines. Plain data that owns its texts. */
#pragma once

#include "base/cleanup.h"
#include "constraints/plan.h"
#include "raftstore/registry/registry.h"

enum prospect_kind {
    PROSPECT_MOVES,      /* The unit gets another machine, or its first one. */
    PROSPECT_UNPLACED,   /* It gets none, or stays on a drained machine. */
    PROSPECT_WAITING,    /* It has none at present, whatever the scenario. */
    PROSPECT_QUEUED,     /* A job that gets one when other jobs have ended. */
    PROSPECT_FINISHING,  /* A running job that a drain lets end where it is. */
    PROSPECT_UNKNOWN,    /* Another scheduler decides (Scheduler=). */
    PROSPECT_REPLICATED, /* It stays with its home, and the other instances keep its data available. */
    PROSPECT_COUNT,
};

/* Why a unit is unplaced or waiting. */
enum obstacle {
    OBSTACLE_NONE,
    OBSTACLE_ROOM,        /* A machine would take it with more memory or CPU. */
    OBSTACLE_RULES,       /* No machine would. */
    OBSTACLE_STICKY,      /* It stays with its state. */
    OBSTACLE_LEASE,       /* It has OnDisconnect=stop, and a copy without a lease may run. */
    OBSTACLE_UNREACHABLE, /* Its machine does not respond, so a drain cannot stop it. */
    OBSTACLE_BUDGET,      /* A drain does not stop it while other replicas have failed. */
    OBSTACLE_MISSING,     /* The cluster has lost something that another machine needs to start it. */
    OBSTACLE_COUNT,
};

struct prospect {
    char *unit;
    enum prospect_kind kind;
    enum obstacle obstacle;
    char from[MACHINE_ID_SIZE], to[MACHINE_ID_SIZE]; /* "": none. */
    char *reason;
    char *left_behind; /* From left_behind_describe(), or NULL. */
    char *
        data_unit; /* If its home is lost or drained: the unit with the data that binds it. Otherwise NULL. */
    char *no_failover; /* Why that unit would not fail over to its mirror. NULL: it would, or it has none. */
    bool is_on_lost;   /* 'from' is one of the scenario's lost machines. */
    bool reserves_memory;
    bool needs_mirror;     /* Its home is lost, so it can go only to its mirror. */
    uint64_t loss_ms;      /* If it does; or MOVE_LOSS_UNKNOWN. */
    struct plan_room room; /* Of 'to', afterwards. */
};

struct outage {
    char *unit;
    char *reason;
    char machine_id[MACHINE_ID_SIZE];
};

struct scenario_outcome {
    struct prospect *prospects;
    size_t prospect_count, prospect_capacity;
    size_t counts[PROSPECT_COUNT];
    struct outage *outages; /* Active units that stop while no other instance is active. */
    size_t outage_count, outage_capacity;

    /* The machine with the largest reserved share of its memory or CPU afterwards; "": none reserves any. */
    char fullest[MACHINE_ID_SIZE];
    struct plan_room fullest_room;
    unsigned fullest_percent;
    bool brakes; /* The mass-failure brake would keep the units of the lost machines from moving. */
};

/* Takes over 'reason'. 'from' may be NULL. The result is borrowed until the next one is added. */
struct prospect *scenario_outcome_add(struct scenario_outcome *outcome, enum prospect_kind kind,
                                      const char *unit, const char *from, char *reason);
void scenario_outcome_free(struct scenario_outcome *outcome);
DEFINE_FREEP(struct scenario_outcome, scenario_outcome)
