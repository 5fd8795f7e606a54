/* SPDX-License-Identifier: Apache-2.0 */
/* An announced port (Announce=) is taken on its machine, by number and protocol. That counts when a unit is
 * placed; no unit leaves a machine for it. Internal to constraints/.
 *
 * Units that belong together may announce the same port: those whose names differ only in the type, as a
 * socket and its service, and a unit and its MachineOf=. So may a unit and one that it replaces. */
#pragma once

#include "base/str.h"
#include "constraints/planner_state.h"

void ports_init(struct planner *p);

/* Calls 'found' for each other unit that has one of the unit's ports. 'machine': where a copy of that unit
 * has the port; NONE: wherever the unit itself is. */
void ports_find_rivals(struct planner *p, uint32_t unit,
                       void (*found)(struct planner *p, uint32_t rival, uint32_t machine));

/* Appends the reason, and returns true, if another unit has one of the unit's ports on the machine. */
bool ports_explain(const struct planner *p, uint32_t unit, uint32_t machine, struct strbuf *why);
