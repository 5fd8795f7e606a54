/* SPDX-License-Identifier: Apache-2.0 */
/* The far end of a client's stream. */
#pragma once

#include "fleetd/worker/streams/streams.h"
#include "fleetd/worker/uplink.h"

struct far_end;

/* {0} is a new one. It is empty when all streams have ended. */
struct stream_requests {
    struct far_end *all;
    uint64_t check_ms; /* When the leader is asked next. */
};

/* Expects the stream, and then joins it to the job's relay, or to a new instance of fleet-stream (main.c). */
void stream_request_expect(struct stream_requests *requests, struct streams *streams,
                           const Fleet__StreamRequest *request);

/* Asks the leader every few seconds whether each stream may go on. Only a refusal ends one. */
void stream_requests_check(struct stream_requests *requests, struct uplink *uplink, uint64_t now_ms);
void stream_requests_end(struct stream_requests *requests, const Fleet__StreamEnd *refusal);
