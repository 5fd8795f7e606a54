/* SPDX-License-Identifier: Apache-2.0 */
/* The units that are to run and have no machine, and which of them a plan must examine
 * (docs/design/placement.md, "The kept plan"). Internal to constraints/.
 *
 *      candidate --finds no machine, or its class sleeps--> parked
 *          ^                                                  |
 *          '----- it is the next one of a class that is awake-'
 *
 * Units that fit on the same machines form a class. If one of them finds no machine, the class sleeps until
 * an event that could let it fit. Then its first unit becomes a candidate, and so does the next one whenever
 * one has got a machine. A unit with ties to certain other units has a class of its own. */
#pragma once

#include "constraints/index/prospect.h"
#include "constraints/planner_state.h"

struct unit_class {
    char *key;
    size_t member_count;
    struct ordered parked; /* In the order of placing. */
    bool asleep;
    bool dormant;     /* No machine has the right state, id and metadata. */
    unsigned events;  /* Those that wake it, besides WAKE_ALL. */
    uint32_t machine; /* For WAKE_OWN. */
    struct prospect prospect;
    /* Why its units wait, for the planner's version 'reason_version' (reasons.h); NULL: not known. */
    char *reason;
    bool comes;
    uint64_t reason_version;
    struct unit_class *prev, *next; /* While it sleeps. */
    UT_hash_handle hh;
};

/* The unit begins or ceases to wait. Its facts and its 'origin' stay the same in between. */
void waiting_add(struct planner *p, uint32_t unit);
void waiting_remove(struct planner *p, uint32_t unit);
/* Forgets the unit's class, or all classes, because the key may have changed. */
void waiting_renew(struct planner *p, uint32_t unit);
void waiting_renew_all(struct planner *p);
void waiting_done(struct planner *p);

/* The unit has come to a machine, or is about to leave its machine. The latter wakes nothing if the unit is
 * back before the next waiting_wake(). */
void waiting_note_arrival(struct planner *p, uint32_t unit);
void waiting_note_departure(struct planner *p, uint32_t unit);
/* The unit's options are about to change, so its departure counts in any case. */
void waiting_confirm_departure(struct planner *p, uint32_t unit);
/* The machine takes units again. */
void waiting_note_machine(struct planner *p, uint32_t machine);
/* Wakes the classes that the events and departures since the last call concern. */
void waiting_wake(struct planner *p);
/* A candidate with a Replaces= may make room for any unit in the middle of a round. So if there is one, this
 * makes all units candidates. */
void waiting_expect_evictions(struct planner *p);

/* The first candidate of this group or a later one, and the first one after any unit; NONE: there is none. */
uint32_t waiting_first(const struct planner *p, int group);
uint32_t waiting_next(const struct planner *p, uint32_t unit);
/* Whether the unit's class sleeps. Then the unit is parked. */
bool waiting_is_hopeless(struct planner *p, uint32_t unit);
/* The unit has found no machine. 'confines': the only machines that it could get; NULL: any. */
void waiting_park(struct planner *p, uint32_t unit, bool dormant, const struct id_list *confines);
/* Adds the candidates, and one unit of each class that other units may be in the way of. */
void waiting_find_examples(const struct planner *p, struct id_list *ret);

/* A job's place in the queue, from 1. */
size_t waiting_position(const struct planner *p, uint32_t job);
