/* SPDX-License-Identifier: Apache-2.0 */
/* The near end of a client's stream (docs/design/streams.md). When the leader has granted POST /streams, the
 * gateway dials the machine, and joins the client's connection to the stream. */
#pragma once

#include "fleetd/http/server.h"
#include "fleetd/worker/worker.h"

struct gateway_client;

/* The owner sets 'worker'. The streams end when the cluster port closes. */
struct stream_gateway {
    struct worker *worker;
    struct gateway_client *clients;
    uint64_t client_count; /* Of all that there were. */
};

/* Responds to the request, now or later. 'grant' is the leader's response to it. */
void stream_gateway_open(struct stream_gateway *gateway, struct http_request *request,
                         const Fleet__ApiReply *grant);

/* For http_callbacks.on_gone. */
void stream_gateway_client_gone(struct stream_gateway *gateway, const struct http_request *request);

/* The first asks the leader every few seconds whether each client still has its role. The second takes any
 * response of the leader, and breaks the stream if the client has not. */
void stream_gateway_tick(struct stream_gateway *gateway);
void stream_gateway_reply(struct stream_gateway *gateway, const Fleet__ApiReply *reply);
