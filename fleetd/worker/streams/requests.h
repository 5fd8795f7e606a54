/* SPDX-License-Identifier: Apache-2.0 */
/* The far end of a client's stream. */
#pragma once

#include "fleetd/worker/streams/streams.h"

/* Expects the stream, and then joins it to the job's relay, or to a new instance of fleet-stream (main.c). */
void stream_request_expect(struct streams *streams, const Fleet__StreamRequest *request);
