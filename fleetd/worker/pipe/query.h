/* SPDX-License-Identifier: Apache-2.0 */
/* Passes a request of the leader to a job's relay (relay.c). Blocks: for the threads of
 * fleetd/worker/queries/unit_queries.h. */
#pragma once

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

/* 'directory' is PIPE_DIRECTORY. A request without a key waits for the relay to appear. The caller frees *ret
 * with decode_free(). Returns -ECANCELED as soon as 'cancel_fd' is readable. */
int pipe_query(const char *directory, const Fleet__PipeRequest *request, int cancel_fd,
               Fleet__PipeReply **ret, struct err *err);
