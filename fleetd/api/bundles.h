/* SPDX-License-Identifier: Apache-2.0 */
/* POST /bundle: several requests in one round trip, for a client that is far away.
 *
 * This host hands them to its router one after the other, as if the client had sent each on its connection.
 * So each has the client's identity and headers, is checked and logged by itself, and gains nothing from the
 * others. The leader does not know of bundles, and may have any version.
 *
 * The first request always gets its response. The others are only a saving: they are left out after trouble,
 * or at a limit, and the client then sends them again. */
#pragma once

#include <uv.h>

#include "fleetd/http/server.h"

struct bundle;

struct bundle_callbacks {
    void (*request)(struct http_request *part, void *data); /* Responds with http_reply(), now or later. */
    void (*gone)(struct http_request *part, void *data);    /* Nobody waits for that response any more. */
    bool (*has_leader)(void *data);
};

/* The open bundles of a host. The owner sets the first three members. */
struct bundles {
    uv_loop_t *loop;
    const struct bundle_callbacks *callbacks;
    void *data;
    struct bundle *open;
};

/* Responds to the request, now or later. */
void bundles_request(struct bundles *bundles, struct http_request *request);

/* For http_callbacks.on_gone. Ignores a request that is no bundle. */
void bundles_client_gone(struct bundles *bundles, const struct http_request *request);
