/* SPDX-License-Identifier: Apache-2.0 */
/* Answers a question of the leader (message HostRequest) from systemd and the journal. Blocks: for the
 * threads of unit_queries.h. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

#define UNIT_QUERY_MS 5000u /* Less than the leader's timeout, so that the leader gets at least a part. */

/* *ret is the answer, at most *ret_max bytes long as text; the caller owns it. 'user': the units belong to
 * the user's service manager. When 'cancel_fd' is readable, the answer is not needed any more: returns
 * -ECANCELED, or what was read so far. */
int unit_answer(const Fleet__HostRequest *request, bool user, int cancel_fd, json_t **ret, size_t *ret_max,
                struct err *err);
