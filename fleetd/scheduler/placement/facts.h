/* SPDX-License-Identifier: Apache-2.0 */
/* What the planner (constraints/plan.h) gets to know of the registry and the machines. */
#pragma once

#include "constraints/plan.h"

struct decision;
struct host;
struct registry_machine;
struct registry;
struct registry_unit;
struct forecast;
struct scheduler;

/* Makes the forecast's plan. The scheduler's own plan must not be used until forecast_end() or
 * forecast_done(). */
void scheduler_forecast(const struct scheduler *scheduler, struct forecast *forecast);

/* All facts, for a plan from scratch. Each call reads them again, because freed
 * memory outdates no plan while no unit waits. Borrowed until the next call or change. */
const struct plan_facts *scheduler_facts(const struct scheduler *scheduler);

/* All facts, in the registry's order. The caller frees them with scheduler_free_decision(). */
struct decision *scheduler_gather_facts(const struct scheduler *scheduler);

/* The host's copy of the unit, as the unit's facts have it. */
struct plan_copy facts_copy_on(const struct scheduler *scheduler, const struct host *host,
                               const struct registry_unit *unit);

/* The unit's machine is lost. If the unit has run apart from its data, it goes to that data now. */
void facts_bind_lost(const struct registry *registry, const struct registry_unit *unit,
                     struct plan_unit *facts);

/* These append the facts of one unit or machine to the decision, and return them until the next call. */
struct plan_unit *facts_add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                 struct decision *to);
struct plan_machine *facts_add_machine(const struct scheduler *scheduler,
                                       const struct registry_machine *machine, struct decision *to);
