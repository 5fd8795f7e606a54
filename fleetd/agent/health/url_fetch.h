/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out one visit (units/health/visit.h) of a copy on this host, on the event loop. It connects only to
 * an address of this host. */
#pragma once

#include <uv.h>

#include "units/health/visit.h"

struct url_fetch;

/* 'status' is an HTTP status, or one of url_response.h. The request is gone. */
typedef void url_fetch_done(unsigned status, void *data);

/* Takes over the visit, which has begun. 'address' is the machine's; the loopback address takes its place if
 * no interface has it. 'done' is called from the loop, after URL_RESPONSE_MAX_MS at the latest. */
struct url_fetch *url_fetch_start(uv_loop_t *loop, const char *address, struct visit *visit,
                                  url_fetch_done *done, void *data);
/* 'done' will not be called. 'request' may be NULL. */
void url_fetch_cancel(struct url_fetch *request);

/* Returns a non-blocking TCP socket that is connecting to this port of the host, or a negative errno. */
int url_fetch_connect(const char *address, unsigned port);
