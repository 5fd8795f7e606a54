/* SPDX-License-Identifier: Apache-2.0 */
/* The working state of a plan: where each unit is now. Internal to constraints/. */
#pragma once

#include <string.h>

#include "constraints/cluster.h"
#include "constraints/domains.h"
#include "constraints/fit.h"

struct global_place {             /* Of a global unit on a machine. */
    const struct plan_copy *held; /* NULL: the machine gets the newest revision. */
    bool fits;                    /* The newest revision applies. */
    bool applies;                 /* The revision that the machine gets does. */
};

struct place {
    uint32_t machine;             /* The present machine, or NONE. */
    uint32_t origin;              /* The machine in the facts, if it exists and is not lost, or NONE. */
    uint32_t order;               /* The number of the placement. */
    uint32_t share;               /* What was reserved there with it, in percent, if the unit 'weighs'. */
    uint32_t load;                /* The machine's load before the placement. */
    unsigned tries;               /* How often this plan has placed it. */
    bool attached;                /* Its facts count in the state (update.h). */
    bool moved;                   /* It is in the planner's list of that name. */
    char *cause;                  /* Why the unit had to leave its machine in the facts; NULL: it did not. */
    struct global_place *globals; /* Of an active global unit: one for each machine. */

    /* See waiting.h. */
    enum { WAIT_NONE, WAIT_APART, WAIT_CANDIDATE, WAIT_PARKED } wait : 8;
    bool is_replacer;         /* It was a candidate with a Replaces=. */
    uint32_t left;            /* The machine that it has just left, or NONE. */
    struct unit_class *class; /* NULL: it has none yet. */

    /* Notes for walks over the units. */
    uint64_t opened_round, done_round; /* The order of placing. */
    uint64_t seen_tick;
    uint64_t opened_version, done_version; /* The search for circles of MachineOf. */
    uint32_t parent;
    bool near_circle; /* The unit's MachineOf leads into a circle, directly or through other units. */
};

struct room {              /* What is on a machine. */
    struct id_list units;  /* By name. */
    struct id_list copies; /* The units with a previous copy there, by name. */
    size_t global_count;
    struct id_list held;       /* The global units that apply with a held back copy. */
    bool unsettled, regrouped; /* It is in the planner's list of that name. */
    /* New facts take a global unit off all machines, and mostly put it back. So a regrouped machine has the
     * unit's earlier place. NONE: more than one unit has changed there, or the machine itself has. */
    uint32_t regrouped_by;
    bool did_fit, did_apply;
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

struct queue {            /* See queue.h. */
    struct ordered jobs;  /* Those without a machine, in the order of the queue. */
    uint32_t first, kept; /* A job, and the machine that is kept for it; NONE: none is. */
};

/* What may let a unit fit that has found no machine (waiting.h). */
enum {
    WAKE_ROOM = 1 << 0,      /* A machine has more memory, CPU or job slots left. */
    WAKE_RIVALS = 1 << 1,    /* A unit with a port, or one that excludes others, has left a machine. */
    WAKE_INSTANCES = 1 << 2, /* An instance of a watched template has come or gone. */
    WAKE_QUEUE = 1 << 3,     /* The machine that is kept for a job is chosen again. */
    WAKE_MACHINES = 1 << 4,  /* Any machine takes units again. */
    WAKE_OWN = 1 << 5,       /* The only machine that the class could get does. */
    WAKE_ALL = 1 << 6,       /* Anything else, such as a new machine. This wakes every class. */
};

struct waiting {
    size_t count;                          /* All units that are to run and have no machine. */
    struct ordered candidates;             /* In the order of placing. */
    size_t replacer_count;                 /* The candidates with a Replaces=. */
    struct unit_class *classes;            /* By key. */
    struct unit_class *sleepers[WAKE_ALL]; /* Lists, by the set of events that wake them. */
    unsigned events;                       /* Since classes were last woken. */
    struct id_list departed;               /* Units whose 'left' is set. */
};

#define TOUCHED_MAX 4096u

struct planner {
    struct cluster cluster;
    struct place *places;      /* One for each unit. */
    struct room *rooms;        /* One for each machine. */
    struct reserved *reserved; /* One for each machine. */
    size_t place_capacity, room_capacity;
    struct domains domains;
    struct spread spread;
    struct need need;
    struct queue queue;
    struct waiting waiting;
    uint64_t most_memory, most_cpu; /* Of any machine, in bytes and in percent; never 0. */
    uint64_t tick;
    uint32_t order;
    bool another_round; /* A placed unit had to leave in this round, or a job has come that others follow. */
    uint64_t round;     /* Counted over all runs. */
    uint64_t version;   /* Changes whenever a unit may have come or gone. */

    /* What the next run has to look at. */
    struct id_list loose;     /* Units to attach. */
    struct id_list unsettled; /* Machines where a unit may have to leave. */
    bool globals_changed;     /* A global unit has changed. */
    bool homes_changed;       /* A machine has come or gone, is lost, or is back. */
    bool sizes_changed;       /* 'most_memory' or 'most_cpu' may have changed. */
    bool cordons_changed;     /* A machine has become cordoned. */
    struct ordered
        homeless; /* Units whose machine in the facts is not their 'origin'; by name, as the next ones. */
    struct ordered with_copies; /* Units with copies. */
    struct ordered rechecked;   /* Units with a plan_recheck. */
    struct ordered timers;      /* Timers that may be on another machine than their service. */

    struct id_list moved;     /* The units that the last run has placed or evicted. */
    struct id_list lingering; /* Pairs of a unit and a machine that it has left by plan_place(), and where it
                                 still reserves. */
    struct id_list
        regrouped; /* Machines whose set of global units has changed, until the caller takes them. */

    /* The latest machines whose load, reservations or facts have changed, as a ring (ranking.h). */
    uint32_t touched[TOUCHED_MAX];
    uint64_t touched_count;
    struct ranking *rankings;

    /* A run stops when its work, counted in checks of a unit on a machine, has reached the limit. */
    uint64_t work, work_max;
    bool incomplete;
    bool reference; /* It takes no short cuts: no classes, no rankings. For checks of the others. */

    /* Options for together.c, set before planner_run(). */
    const struct id_list *first; /* New units that are placed before the other new ones; may be NULL. */
    bool without_new;            /* Neither new units nor jobs are placed. */
    bool packing;                /* The fullest machine is best, so that large units find room. */
};

static inline void planner_touch(struct planner *p, uint32_t machine)
{
    p->touched[p->touched_count++ % TOUCHED_MAX] = machine;
}

/* The next run checks which units may stay on the machine. */
static inline void planner_unsettle(struct planner *p, uint32_t machine)
{
    if (!p->rooms[machine].unsettled)
        id_list_add(&p->unsettled, machine);
    p->rooms[machine].unsettled = true;
}

static inline bool planner_wants_place(const struct planner *p, uint32_t unit)
{
    return p->cluster.units[unit].active && !p->cluster.units[unit].global;
}

/* The order of placing: units that must leave a living machine, those whose machine is lost or unknown, new
 * ones, and jobs. */
enum { GROUP_EVICTED, GROUP_LOST, GROUP_NEW, GROUP_JOBS };

static inline int planner_group(const struct planner *p, uint32_t id)
{
    if (p->cluster.units[id].job)
        return GROUP_JOBS;
    if (p->places[id].origin != NONE)
        return GROUP_EVICTED;
    return p->cluster.units[id].facts->target != NULL ? GROUP_LOST : GROUP_NEW;
}

/* For a unit 'a' that has 'b' in its Replaces: whether that counts, because they are not in the same circle,
 * and 'b' can go elsewhere. */
static inline bool planner_replaces(const struct planner *p, uint32_t a, uint32_t b)
{
    return p->cluster.units[a].circle != p->cluster.units[b].circle &&
           p->cluster.units[b].facts->bound_to == NULL;
}

static inline bool planner_is_bound_elsewhere(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const char *home = p->cluster.units[unit].facts->bound_to;

    return home != NULL && !streq(home, p->cluster.machines[machine]->id);
}

/* Of an active global unit. */
static inline struct global_place *planner_global(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return &p->places[unit].globals[machine];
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

/* Whether the job cannot start yet, wherever it is. It keeps its place in the queue, and takes no machine. */
static inline bool queue_is_held(const struct planner *p, uint32_t id)
{
    /* A follower may be the service that the job waits for. */
    return p->cluster.units[id].job && p->cluster.units[id].facts->awaits != NULL &&
           p->cluster.units[id].ties->followers.count == 0;
}
