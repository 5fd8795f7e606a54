/* SPDX-License-Identifier: Apache-2.0 */
/* Requests published URLs for a client. The URLs and the ports come from the registry, never from the client.
 */
#pragma once

#include "fleetd/api/request.h"
#include "units/publish.h"

#define URL_REQUESTS_MAX 64u

struct url_request {
    const struct registry_unit *unit; /* It has the history. */
    const struct published_url *url;  /* Of its newest revision. */
    uint64_t wait_ms;                 /* For this URL with its redirects. */
    json_t *item;                     /* Borrowed from the response. It gets the members of a URLProbe. */
};

/* Requests the URLs side by side, through a proxy and its redirects, and from an instance where the proxy
 * hides the response. Then it records the successes, and answers with 'response', which it takes over. It
 * uses the request's work, and needs FEATURE_LEVEL_URL_VERDICTS. */
int api_urls_probe(struct api_request *request, const struct url_request *requests, size_t count,
                   json_t *response);

/* The same for a request that only reads: neither the registry nor a machine's report changes. 'done'
 * completes the response before it is sent. Each URL is requested from several proxies, also while others do
 * not work. So an item gets only "tries": a URLProbe for each, with the "host" of its proxy. A try without a
 * "result" was not made. */
typedef void url_look_done(json_t *response);
int api_urls_look(struct api_request *request, const struct url_request *requests, size_t count,
                  json_t *response, url_look_done *done);

/* What the copies of the unit's newest revision have last responded to their machines; NULL: nothing. The
 * caller owns it. */
json_t *api_url_last_response(const struct api_request *request, const struct registry_unit *unit,
                              const struct published_url *url);
