/* SPDX-License-Identifier: Apache-2.0 */
/* The working state of a plan: where each unit is now. Internal to constraints/. */
#pragma once

#include <string.h>

#include "constraints/cluster.h"
#include "constraints/domains.h"
#include "constraints/fit.h"

struct place {
    uint32_t machine; /* The present machine, or NONE. */
    uint32_t origin;  /* The machine in the facts, if it exists and is not lost, or NONE. */
    uint32_t order;   /* The number of the placement. */
    size_t load;      /* The machine's load before the placement. */
    uint32_t share;   /* What was reserved there with it, in percent, if the unit 'weighs'. */
    unsigned tries;
    bool has_ports; /* Its ports are indexed (ports.h). */
    char *cause;    /* Why the unit had to leave its machine in the facts; NULL: it did not. */
    /* Notes for one walk over the units. */
    uint64_t seen_tick;
    uint32_t parent;
    enum { PLACE_NEW, PLACE_OPEN, PLACE_DONE } visit;
    bool near_circle; /* The unit's MachineOf leads into a circle, directly or through other units. */
    uint32_t need;    /* Of a job that waits: the index in 'needs' of the queue. */
};

struct room { /* What is on a machine. */
    struct id_list units;
    size_t global_count;
    struct id_list held; /* The global units that apply with a held back copy. */
};

struct global_place {             /* Of a global unit on a machine. */
    const struct plan_copy *held; /* NULL: the machine gets the newest revision. */
    bool fits;                    /* The newest revision applies. */
    bool applies;                 /* The revision that the machine gets does. */
};

struct reserved {                /* What all units on a machine have reserved. */
    int64_t memory, cpu;         /* Bytes, and percent of one CPU. */
    double per_byte, per_cpu;    /* What one of these is of the machine, in percent. */
    double least;                /* The machine counts as this full at least, in percent. */
    int64_t job_memory, job_cpu; /* What the jobs among them have reserved. */
    uint32_t jobs, plain_jobs;   /* All jobs there, and those that reserve nothing. */
};

struct need {               /* What the unit that is being placed reserves. */
    uint32_t unit, machine; /* Where it is now, or NONE. */
    int64_t memory, cpu;
    bool has_copies;
    bool relative; /* 'memory' differs between machines, and is not here. */
};

#define SPREAD_KEYS_MAX PLACEMENT_KEYS_MAX

struct spread_key {
    struct domain *domain;
    uint32_t number; /* MaxPer=: its limit. Prefer=: the value. GatherBy=: the value; 0: any. SpreadBy=: the
                        value that a unit with 'starts_first' should keep; 0: none. */
};

struct spread { /* See spread.h. */
    uint32_t unit;
    bool starts_first; /* It needs another machine than the one that still runs it. */
    struct domain *machines;
    struct spread_key limits[SPREAD_KEYS_MAX], spread[SPREAD_KEYS_MAX], gather[SPREAD_KEYS_MAX],
        preferred[SPREAD_KEYS_MAX];
    size_t limit_count, spread_count, gather_count, preferred_count;
};

struct mark { /* Why the unit that is being placed does not fit on a machine. Valid if 'tick' is the
                 planner's. */
    uint64_t tick;
    enum fit fit;
    uint32_t culprit;
};

struct queue {      /* See queue.h. */
    uint32_t *jobs; /* In the order of the queue. Those that got a place meanwhile do not count. */
    size_t count;
    struct queue_need *needs; /* What jobs wait for. */
    size_t need_count, need_capacity;
    struct queue_key *keys;
    uint32_t first, kept; /* A job, and the machine that is kept for it; NONE: none is. */
};

struct planner {
    struct cluster cluster;
    struct place *places;         /* One for each unit. */
    struct room *rooms;           /* One for each machine. */
    struct reserved *reserved;    /* One for each machine. */
    struct mark *marks;           /* One for each machine. */
    struct global_place *globals; /* See planner_global(). */
    bool any_held;
    struct id_list keeping; /* The units whose kept copy may conflict with another unit. */
    struct domains domains;
    struct spread spread;
    struct need need;
    struct queue queue;
    struct port *ports;           /* See ports.h. */
    double most_memory, most_cpu; /* Of any machine, in bytes and in percent; never 0. */
    uint64_t tick;
    uint32_t order;
    bool another_round; /* A placed unit had to leave in this round, or a job has come that others follow. */
    /* Options for together.c, set before planner_run(). */
    const struct id_list *first; /* New units that are placed before the other new ones; may be NULL. */
    bool without_new;            /* Neither new units nor jobs are placed. */
    bool packing;                /* The fullest machine is best, so that large units find room. */
};

/* For a unit 'a' that has 'b' in its Replaces: whether that counts, because they are not in the same circle.
 */
static inline bool planner_replaces(const struct planner *p, uint32_t a, uint32_t b)
{
    return p->cluster.units[a].circle != p->cluster.units[b].circle;
}

/* Of an active global unit. */
static inline struct global_place *planner_global(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return &p->globals[p->cluster.units[unit].global_index * p->cluster.machine_count + machine];
}

/* These accept any unit. */
static inline bool planner_global_fits(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return p->cluster.units[unit].global && p->cluster.units[unit].active &&
           planner_global(p, unit, machine)->fits;
}

static inline const struct plan_copy *planner_held(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return p->cluster.units[unit].global && p->cluster.units[unit].active
               ? planner_global(p, unit, machine)->held
               : NULL;
}

/* The number of active units on a machine, global ones included. */
static inline size_t planner_load(const struct planner *p, uint32_t machine)
{
    return p->rooms[machine].units.count + p->rooms[machine].global_count;
}

/* Whether the unit 'peer' is on the machine, or applies to it. False for NONE. */
static inline bool planner_has(const struct planner *p, uint32_t peer, uint32_t machine)
{
    const struct cluster_unit *unit;

    if (peer == NONE)
        return false;
    unit = &p->cluster.units[peer];
    if (unit->global)
        return unit->active && planner_global(p, peer, machine)->applies;
    return p->places[peer].machine == machine;
}

/* The order of the job queue (queue.h). */
static inline int queue_compare(const struct plan_unit *a, const struct plan_unit *b)
{
    return a->launch != b->launch ? (a->launch > b->launch ? 1 : -1) : strverscmp(a->name, b->name);
}

/* Whether the machine is kept for an earlier job. */
static inline bool queue_keeps_out(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    return p->queue.kept == machine && unit->job && unit->reserves &&
           queue_compare(unit->facts, p->cluster.units[p->queue.first].facts) > 0;
}
