/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/stream_gateway.h"

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/streams/streams.h"
#include "fleetd/worker/uplink.h"
#include "protocol/channel.h"

#define STREAMS_MAX    512u
#define CHECK_MS       5000u
#define CHECKS_IN_TICK 32u                 /* They count as the clients' open requests. */
#define FIRST_CHECK_ID (UINT64_C(1) << 63) /* The router's ids begin at 1. */

struct gateway_client {
    struct stream_gateway *gateway;
    struct http_request *request; /* NULL: the stream has its connection. */
    struct access_caller caller;
    bool for_viewers;
    char *peer, *machine; /* For messages. */
    struct stream *stream;
    uint64_t check_id, check_ms;
    struct gateway_client *prev, *next;
};

static void refuse(struct http_request *request, unsigned status, const char *text)
{
    _cleanup_(http_json_decrefp) json_t *error = json_error(status, text);
    size_t size;
    _cleanup_(freep) char *body = http_json_print(error, &size);

    http_reply(request, status, "application/json", body, size);
}

static void client_free(struct gateway_client *client)
{
    if (client == NULL)
        return;
    DL_DELETE(client->gateway->clients, client);
    stream_close(client->stream);
    free(client->peer);
    free(client->machine);
    free(client);
}

static int on_open(void *data, struct err *err)
{
    struct gateway_client *client = data;
    const int fd = http_upgrade(client->request, CHANNEL_PROTOCOL);

    if (fd >= 0)
        client->request = NULL;
    return fd;
}

static void on_end(const char *why, void *data)
{
    struct gateway_client *client = data;
    _cleanup_(freep) char *text = xasprintf("cannot open a stream to %s: %s", client->machine, why);

    if (client->request != NULL)
        refuse(client->request, 502, text);
    client->stream = NULL;
    client_free(client);
}

static char *text_of(const json_t *object, const char *key)
{
    return (char *)(json_string_value(json_object_get(object, key)) ?: "");
}

static void dial(struct stream_gateway *gateway, struct http_request *request, const Fleet__ApiReply *grant)
{
    static const struct stream_callbacks callbacks = {.on_open = on_open, .on_end = on_end};
    _cleanup_(http_json_decrefp) json_t *json =
        json_loadb((char *)grant->body.data, grant->body.len, 0, NULL);
    struct gateway_client *client = NEW0(struct gateway_client);
    Fleet__StreamPeer peer = FLEET__STREAM_PEER__INIT;

    peer.id = text_of(json, "id");
    peer.machine_id = text_of(json, "machineID");
    peer.key = text_of(json, "key");
    peer.address = text_of(json, "address");
    *client = (struct gateway_client){
        .gateway = gateway,
        .request = request,
        .caller = *request->caller,
        .for_viewers = str_has_suffix(request->path, "/viewer-streams"),
        .peer = xstrdup(request->peer),
        .machine = xasprintf("%s at %s", text_of(json, "hostname"), peer.address),
        .stream = stream_dial(worker_streams(gateway->worker), &peer, &callbacks, client),
        .check_id = FIRST_CHECK_ID + gateway->client_count++,
        .check_ms = now_ms() + CHECK_MS,
    };
    DL_APPEND(gateway->clients, client);
}

void stream_gateway_open(struct stream_gateway *gateway, struct http_request *request,
                         const Fleet__ApiReply *grant)
{
    const struct gateway_client *client;
    unsigned count;

    DL_COUNT(gateway->clients, client, count);
    if (request->upgrade == NULL || !streq(request->upgrade, CHANNEL_PROTOCOL))
        refuse(request, 400,
               "a stream needs the header \"Upgrade: " CHANNEL_PROTOCOL "\"; a proxy must pass it on");
    else if (count >= STREAMS_MAX)
        refuse(request, 429,
               "the clients of this host have too many open streams; close some, or use another host");
    else
        dial(gateway, request, grant);
}

void stream_gateway_client_gone(struct stream_gateway *gateway, const struct http_request *request)
{
    struct gateway_client *client;

    DL_SEARCH_SCALAR(gateway->clients, client, request, request);
    client_free(client);
}

void stream_gateway_tick(struct stream_gateway *gateway)
{
    for (unsigned i = 0; i < CHECKS_IN_TICK && worker_is_connected(gateway->worker); i++) {
        struct gateway_client *client = gateway->clients; /* The list is ordered by 'check_ms'. */
        Fleet__ApiRequest check = FLEET__API_REQUEST__INIT;
        Fleet__Caller caller;

        if (client == NULL || client->check_ms > now_ms())
            return;
        client->check_ms = now_ms() + CHECK_MS;
        DL_DELETE(gateway->clients, client);
        DL_APPEND(gateway->clients, client);
        access_to_wire(&client->caller, &caller);
        check.id = client->check_id;
        check.method = (char *)"GET";
        check.path = (char *)(client->for_viewers ? "/fleet/v1/viewer-streams" : "/fleet/v1/streams");
        check.peer = client->peer;
        check.caller = &caller;
        uplink_send(worker_uplink(gateway->worker), SESSION_UP(API_REQUEST, .api_request = &check));
    }
}

void stream_gateway_reply(struct stream_gateway *gateway, const Fleet__ApiReply *reply)
{
    struct gateway_client *client = NULL;

    if (reply->status == 403)
        DL_SEARCH_SCALAR(gateway->clients, client, check_id, reply->id);
    if (client != NULL && client->request == NULL)
        client_free(client);
}
