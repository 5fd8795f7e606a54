/* SPDX-License-Identifier: Apache-2.0 */
/* Copies of the facts of a unit or a machine, which a kept plan owns. Internal to constraints/. */
#pragma once

#include "constraints/plan.h"

const struct plan_unit *facts_copy_unit(const struct plan_unit *unit);
const struct plan_machine *facts_copy_machine(const struct plan_machine *machine);
/* These accept NULL. */
void facts_free_unit(const struct plan_unit *copy);
void facts_free_machine(const struct plan_machine *copy);

/* Requirements are equal only if they are the same object. */
bool facts_units_equal(const struct plan_unit *a, const struct plan_unit *b);
bool facts_machines_equal(const struct plan_machine *a, const struct plan_machine *b);
