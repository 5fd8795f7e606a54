/* SPDX-License-Identifier: Apache-2.0 */
/* What the planner (constraints/plan.h) gets to know of the registry and the machines. */
#pragma once

#include "constraints/plan.h"

struct decision;
struct registry_machine;
struct registry_unit;
struct scheduler;

/* All facts, for a forecast (constraints/forecast.h). Each call reads them again, because freed
 * memory outdates no plan while no unit waits. Borrowed until the next call or change. */
const struct plan_facts *scheduler_facts(const struct scheduler *scheduler);

/* All facts, in the registry's order. The caller frees them with scheduler_free_decision(). */
struct decision *scheduler_gather_facts(const struct scheduler *scheduler);

/* These append the facts of one unit or machine to the decision, and return them until the next call. */
struct plan_unit *facts_add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                 struct decision *to);
struct plan_machine *facts_add_machine(const struct scheduler *scheduler,
                                       const struct registry_machine *machine, struct decision *to);
