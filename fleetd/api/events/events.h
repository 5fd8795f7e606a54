/* SPDX-License-Identifier: Apache-2.0 */
/* GET /events: a page of the cluster's events, perhaps after a wait for the next one. The leader keeps only
 * the position of a waiting reader. */
#pragma once

#include <stdint.h>

#include "fleetd/api/request.h"

#define API_EVENTS_MAX 1000u /* In one response. */

void api_events_tick(struct api *api, uint64_t now_ms);
uint64_t api_events_deadline_ms(const struct api *api); /* UINT64_MAX: none. */
