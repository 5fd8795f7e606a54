/* SPDX-License-Identifier: Apache-2.0 */
/* The client's side of "run --pipe" (docs/design/streams.md): connects fleetctl's standard streams to the
 * relay of one job, by POST /pipe and a stream. It attaches to one relay only, so the command runs at most
 * once. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "fleetctl/client/api.h"

struct run_pipe;

/* The pointers are borrowed. 'stream_options' is NULL if the cluster has no streams. Without 'has_input',
 * standard input is left alone. */
struct run_pipe *run_pipe_new(struct ctl_api *api, const struct ctl_options *stream_options, const char *unit,
                              const char *id, bool has_input);
void run_pipe_free(struct run_pipe *pipe);
DEFINE_FREEP(struct run_pipe, run_pipe)

/* Moves bytes in both directions, and waits up to 'wait_ms' for output. 'body' has the members that name the
 * launch, and gets the others. *ret is like a response to POST /output without entries; "more" is true while
 * output remains. The caller owns it. Fails like ctl_api_call(), and with:
 *
 *   -EPIPE       the reader of the output is gone
 *   -EIO         a standard stream has failed
 *   -ECONNRESET  the run was interrupted, or its relay is gone */
int run_pipe_exchange(struct run_pipe *pipe, json_t *body, uint64_t wait_ms, json_t **ret, struct err *err);

/* Tells the relay to stop the job, if it still runs, and to exit. If that fails, the relay does the same
 * after its timeout. Returns whether it is done. */
bool run_pipe_close(struct run_pipe *pipe);
