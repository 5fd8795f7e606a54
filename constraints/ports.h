/* SPDX-License-Identifier: Apache-2.0 */
/* An announced port (Announce=) is taken on its machine, by number and protocol. That counts when a unit is
 * placed; no unit leaves a machine for it. Internal to constraints/.
 *
 * Units that belong together may announce the same port: those whose names differ only in the type, as a
 * socket and its service, and a unit and its MachineOf=. So may a unit and one that it replaces. */
#pragma once

#include "base/str.h"
#include "constraints/planner_state.h"

/* Another unit that has one of the unit's ports on the machine, or NONE. */
uint32_t ports_rival(const struct planner *p, uint32_t unit, uint32_t machine);

/* Appends the reason, and returns true, if another unit has one of the unit's ports on the machine. The ports
 * of 'except' (may be NULL) do not count. */
bool ports_explain(const struct planner *p, uint32_t unit, uint32_t machine,
                   const struct service_rules *except, struct strbuf *why);
