/* SPDX-License-Identifier: Apache-2.0 */
/* POST /wait: a request that is answered when some of its units have settled, or at its deadline. A change of
 * a unit costs time only for the requests that wait for this unit. */
#pragma once

#include <stdint.h>

#include "fleetd/api/request.h"

void api_wait_check(struct api *api, const char *unit); /* 'unit' ("": any) has changed. */
void api_wait_tick(struct api *api, uint64_t now_ms);   /* Answers the requests that are due. */
uint64_t api_wait_deadline_ms(const struct api *api);   /* UINT64_MAX: none. */
