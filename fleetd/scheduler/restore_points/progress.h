/* SPDX-License-Identifier: Apache-2.0 */
/* What this leader knows of the restore points (raftstore/registry/restore_points/points.h). driver.c keeps
 * it up to date. The status and the problems of units read it. */
#pragma once

#include "base/name_map.h"
#include "fleetd/scheduler/move/attempt.h"
#include "fleetd/scheduler/restore_points/looks.h"
#include "raftstore/registry/restore_points/points.h"

#define POINT_OVERRUN_MS (5 * 60000u) /* A longer stop is a problem. */

struct findings;

struct part_run {
    struct attempt attempt;
    unsigned failures;
    struct err error; /* Of the last failed attempt. */
};

/* One phase of one point. */
struct point_run {
    uint64_t id;
    enum point_phase phase;
    uint64_t begin_ms;
    uint64_t closed_ms;    /* Since when its routes are closed, in any phase; 0: they are open. */
    uint64_t absent_ms;    /* Since when it waits for a machine that does not respond; 0: it does not. */
    uint64_t waiting_ms;   /* Since when its trial is TRIAL_WAITING; 0: it is not. */
    uint64_t due_ms;       /* Of its next review. */
    struct name_map parts; /* struct part_run, by the id of the move. */
    struct looks looks;
    struct err doing;
    struct err remedy; /* The command that may end a wait which only a user or a machine's return ends. */
    bool is_overdue;
};

/* NULL: the leader has not reviewed the point in its present phase yet. */
struct point_run *point_run_find(const struct scheduler *scheduler, const struct registry_point *point);

/* "copying the data on node2". Borrowed until the next input. */
const char *point_doing(const struct scheduler *scheduler, const struct registry_point *point);
/* "updating wiki/ in one stop: copying the data on node2". The caller owns the text. */
char *point_describe(const struct scheduler *scheduler, const struct registry_point *point);

/* Adds the problem of a stop that overruns. Returns whether the unit is part of a planned stop, which causes
 * no other problem and ends none. 'out' may be NULL. */
bool point_find_problems(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct findings *out);
/* Whether the unit's sites are closed, and the stop does not overrun. */
bool point_excuses_outage(const struct scheduler *scheduler, const struct registry_unit *unit);
