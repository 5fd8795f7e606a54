/* SPDX-License-Identifier: Apache-2.0 */
/* Rollouts in responses. */
#pragma once

#include <stdbool.h>

#include "fleetd/api/request.h"

bool api_rollout_is_open(const struct registry_unit *unit); /* It is running or paused. */

/* An item of GET /rollouts, for a unit that has a revision. */
json_t *api_rollout_json(const struct api_request *request, const struct registry_unit *unit);
