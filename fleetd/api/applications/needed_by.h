/* SPDX-License-Identifier: Apache-2.0 */
/* The dependents of a unit or application in a response. */
#pragma once

#include <jansson.h>

#include "fleetd/scheduler/checks/dependents.h"

/* Sets the member "neededBy" to those that depend by Needs=. */
void needed_by_set(json_t *json, const struct registry *registry, const struct dependents *dependents);
/* Adds to "warnings" who depends on each of these units, which the request interrupts. */
void needed_by_warn(json_t *json, const struct registry *registry, const struct strlist *units);
