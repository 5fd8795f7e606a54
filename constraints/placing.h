/* SPDX-License-Identifier: Apache-2.0 */
/* Whether one more unit fits on a machine of the plan, and putting it there. Internal to constraints/. */
#pragma once

#include "constraints/planner_state.h"

/* Whether fleet may move the unit without regard to others: none is tied to it (MachineOf=, Replaces=), and
 * it is not moving already. */
bool planner_moves_alone(const struct planner *p, uint32_t unit);

/* Whether the unit is a timer whose service has no machine, or a lost one. systemd would refuse to start the
 * timer alone. A started job without MachineOf= is different: its timer goes first. */
bool planner_awaits_service(const struct planner *p, uint32_t unit);

/* A unit whose kept or held back copy is on the machine, and conflicts with 'unit'; or NONE. */
uint32_t planner_old_rival(const struct planner *p, const struct plan_unit *unit, uint32_t machine);

/* Puts the unit, which is on no machine, on this one, or takes it off its machine. The machine's list of
 * units keeps it until settle.c sweeps that. */
void planner_put(struct planner *p, uint32_t unit, uint32_t machine);
void planner_take(struct planner *p, uint32_t unit);

/* Takes the unit off its machine, and off the machine's list. */
void planner_lift(struct planner *p, uint32_t unit);

struct rival {
    enum fit fit;  /* FIT_CONFLICTS, FIT_REPLACES or FIT_PORT; FIT_YES: there is no rival. */
    uint32_t unit; /* The first one by name. */
};

/* The unit on the machine that replaces this one, or NONE. */
uint32_t planner_replacer(const struct planner *p, uint32_t unit, uint32_t machine);
/* Another unit on the machine that excludes this one. */
struct rival planner_rival(const struct planner *p, uint32_t unit, uint32_t machine);

/* planner_mark() reads the rules of a unit. planner_fit() then says whether that unit fits on a machine. */
void planner_mark(struct planner *p, uint32_t unit);
enum fit planner_fit(const struct planner *p, uint32_t unit, uint32_t machine);
/* The same, but a machine may be cordoned or drained. */
enum fit planner_fit_cordoned(const struct planner *p, uint32_t unit, uint32_t machine);
