/* SPDX-License-Identifier: Apache-2.0 */
/* POST /pipe: one exchange between a client and the relay of its job (docs/design/streams.md). The leader
 * keeps nothing between two requests, so a new leader continues the streams. */
#pragma once

#include <stdint.h>

#include "fleetd/api/request.h"

/* 'unit' ("": any) has changed. Requests stop waiting if their job has ended or moved. */
void api_pipe_check(struct api *api, const char *unit);

/* Answers the requests that have waited long enough for their job to be placed. */
void api_pipe_tick(struct api *api, uint64_t now_ms);
uint64_t api_pipe_deadline_ms(const struct api *api); /* When to call api_pipe_tick(); UINT64_MAX: never. */
