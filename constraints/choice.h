/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses among the machines where a unit fits (docs/design/placement.md). Internal to constraints/. */
#pragma once

#include "constraints/index/prospect.h"
#include "constraints/planner_state.h"

#define CHOICE_SPREAD 2 /* The first item of a score that is about SpreadBy=. */

/* How good a machine is for a unit: the first number that differs decides, and less is better. They are:
 * whether the unit avoids it; what it prefers and the machine does not have; for each key of SpreadBy= the
 * other instances; what is reserved there with the unit, in percent; the other instances there; the other
 * units. In a start-first update, the other instances there count before what is reserved. */
struct choice_score {
    uint32_t items[SPREAD_KEYS_MAX + 5];
    size_t count, spread_count;
};

/* The item about what is reserved. */
static inline size_t choice_share_item(const struct choice_score *score)
{
    return CHOICE_SPREAD + score->spread_count;
}

/* After planner_mark(), spread_begin() and room_begin(). */
void choice_score(const struct planner *p, uint32_t id, uint32_t machine, struct choice_score *ret);

/* Returns the unit's own machine if it fits there again; otherwise the best one, or NONE. After
 * planner_mark(). *ret_dormant: it is certain that no machine has the right state, id and metadata, or that a
 * peer has no machine. 'prospect' is that of the unit's class, and is updated. */
uint32_t choice_machine(struct planner *p, uint32_t id, struct prospect *prospect, bool *ret_dormant);

/* Lists the machines to which a MachineOf= or MachineID= confines the unit. False: it has no such option. */
bool choice_confines(const struct planner *p, uint32_t id, struct id_list *ret);
