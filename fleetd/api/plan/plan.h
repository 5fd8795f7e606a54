/* SPDX-License-Identifier: Apache-2.0 */
/* POST /plan: what would happen if machines were lost or drained, or if units changed.
 *
 *      barrier --> measure the units' memory --> the scenario --> each loss of "loseAny" --> response
 *
 * A request makes one plan in each turn of the loop, in the queue of reads, until its time is over. */
#pragma once

#include "fleetd/api/request.h"

void api_plan_tick(struct api *api, uint64_t now_ms);
uint64_t api_plan_deadline_ms(const struct api *api);
