/* SPDX-License-Identifier: Apache-2.0 */
/* Needs= in the API: what a waiting unit tells its client. */
#pragma once

#include <jansson.h>

#include "fleetd/api/units/rules.h"
#include "fleetd/scheduler/need_cause.h"

/* Whether the unit, or one of its replicas, has not started because of its needs. */
bool api_waits_for_needs(const struct registry *registry, const struct scheduler *scheduler,
                         const struct registry_unit *unit);

/* Adds the member "need" (docs/api) for a unit that waits for a service or a job. 'unit' may be NULL. */
void api_need_set(json_t *json, const struct scheduler *scheduler, const struct registry_unit *unit);
/* The same for the unit's rollout. */
void api_need_set_of_rollout(json_t *json, const struct scheduler *scheduler,
                             const struct registry_unit *unit);
