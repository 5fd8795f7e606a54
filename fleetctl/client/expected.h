/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that a command expects to make, and the responses that have come for them in a bundle
 * (ctl_api_expect()). Pure: api.c sends the bundles, and passes the time in.
 *
 *     expected_add() --> WANTED --a bundle--> FRESH --expected_take()--> (gone)
 *                           ^                   |
 *                           |                   | expected_outdate(), or EXPECTED_FRESH_MS
 *                           |                   v
 *                           +-------------- OUTDATED    when the command asks for an outdated one */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"

#define EXPECTED_FRESH_MS    5000u
#define EXPECTED_BUNDLES_MAX 3u             /* One request travels in at most so many. */
#define EXPECTED_BYTES_MAX   (1024u * 1024) /* Of the paths and bodies in one bundle. */

/* 'path' is below /fleet/v1/. 'body' is "" if there is none. */
struct expected_request {
    const char *method, *path, *body;
};

/* All zero is an empty one. */
struct expected {
    struct expected_item *items; /* In the order in which they are expected. */
    size_t count, capacity;
};

void expected_done(struct expected *expected);

/* 'lasts': a response with status 200 serves all such requests, and is never outdated. A request that is
 * expected already, or that fits into no bundle, is ignored. */
void expected_add(struct expected *expected, const struct expected_request *request, bool lasts);
bool expected_has(const struct expected *expected, const struct expected_request *request);

/* Returns the status of the request's fresh response, and appends its body; 0: it has none. 'keeps': the
 * response stays for another call. */
unsigned expected_take(struct expected *expected, const struct expected_request *request, bool keeps,
                       uint64_t now_ms, struct strbuf *body);

/* Returns the array "requests" of a bundle that begins with 'first', or NULL if it would have no other. The
 * caller owns it. */
json_t *expected_bundle(struct expected *expected, const struct expected_request *first, bool only_gets,
                        uint64_t now_ms);

/* Keeps the "responses" of that bundle, except for the first. If the bundle has met trouble, the wanted
 * requests are given up: each then meets it in its own time. */
void expected_receive(struct expected *expected, const json_t *responses, uint64_t now_ms);

/* The command has sent the request itself, and has got this response. 'keeps' as above. */
void expected_settle(struct expected *expected, const struct expected_request *request, bool keeps,
                     unsigned status, const char *body, uint64_t now_ms);

void expected_outdate(struct expected *expected);  /* The command waits for the cluster. */
void expected_drop(struct expected *expected);     /* It changes the cluster: only lasting requests stay. */
void expected_distrust(struct expected *expected); /* The responses may be from another cluster. */
