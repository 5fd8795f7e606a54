/* SPDX-License-Identifier: Apache-2.0 */
/* The facts of a plan, indexed: machines by id, units by name, and each pattern of Conflicts and Replaces
 * with the active units that have it and those that it matches. So the planner need not compare units pair by
 * pair. Constant once made, except for the planner's notes in the patterns. Internal to constraints/. */
#pragma once

#include <stdint.h>
#include <uthash.h>

#include "base/str.h"
#include "constraints/plan.h"

#define NONE UINT32_MAX

struct id_list { /* Indices of units or machines. */
    uint32_t *items;
    size_t count, capacity;
};

void id_list_add(struct id_list *list, uint32_t id);

struct pattern {
    const char *text;
    uint32_t index;
    struct id_list owners;  /* Active units that have the pattern, by name. */
    struct id_list matched; /* Active units whose names match it, by name. */
    /* The planner's notes about its current set of units, number 'tick': a unit of the set that has the
     * pattern, and one that the pattern matches. */
    uint64_t owner_tick, matched_tick;
    uint32_t owner, match;
    UT_hash_handle hh;
};

struct pattern_list {
    struct pattern **items;
    size_t count, capacity;
};

struct cluster_unit {
    const struct plan_unit *facts;
    bool active, global;
    bool external; /* Another scheduler places it (Scheduler=). */
    bool reserves; /* Memory or CPU. */
    bool job;      /* It runs once (RunOnce=yes), and is to run now. */
    bool weighs;   /* It is a job, reserves something, or has rules for the spread of its instances. */
    uint32_t global_index;     /* Its index in 'globals', if it is global. */
    struct strlist peer_names; /* The units of its MachineOf, except jobs that have ended. */
    struct id_list peers;      /* The same, in the same order; NONE if a unit does not exist. */
    struct id_list followers;  /* If it is active: active units that have it in their MachineOf. */
    /* Of a timer: the unit that it starts, if they are to share a machine where both fit (find_services()).
     * NONE: none. */
    uint32_t service;
    struct id_list timers;                        /* The timers that have it as their 'service'. */
    struct pattern_list conflicts, conflicted_by; /* Its own patterns, and those that match its name. */
    struct pattern_list replaces, replaced_by;    /* The same; empty for global units. */
    uint32_t circle; /* Replaces counts only from a unit with a greater number to one with a smaller:
                        find_circles(). */
};

struct cluster {
    const struct plan_machine **machines; /* By id. */
    size_t machine_count;
    struct cluster_unit *units; /* By name. */
    size_t unit_count;
    struct id_list globals; /* The active global units, by name. */
    struct id_list timers;  /* The units with a 'service', by name. */
    bool any_job;
    struct pattern *conflicts, *replaces;
};

void cluster_init(struct cluster *c, const struct plan_facts *facts);
void cluster_done(struct cluster *c);

/* These return an index, or NONE. */
uint32_t cluster_find_home(const struct cluster *c, uint32_t unit); /* plan_unit.home, or NONE. */
uint32_t cluster_find_machine(const struct cluster *c, const char *id);
uint32_t cluster_find_unit(const struct cluster *c, const char *name);

/* For people: the machine's host name, or its id. */
const char *cluster_machine_name(const struct cluster *c, uint32_t machine);
