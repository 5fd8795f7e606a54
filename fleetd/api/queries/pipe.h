/* SPDX-License-Identifier: Apache-2.0 */
/* POST /pipe: one exchange between a client and the relay of its job (docs/design/streams.md). The leader
 * keeps nothing between two requests, so a new leader continues the streams. */
#pragma once

#include "fleetd/api/request.h"

/* 'unit' ("": any) has changed. Requests stop waiting if their job has ended or moved. */
void api_pipe_check(struct api *api, const char *unit);
