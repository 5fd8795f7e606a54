/* SPDX-License-Identifier: Apache-2.0 */
/* The dashboard's connections to fleetd. There are few, because a tunnel starts one ssh for each.
 *
 * A request with "waitMs" is a wait. Equal waits of several tabs share one request to fleetd. One connection
 * never waits, so that other requests pass at once. If all the others wait, a further wait pauses here, and
 * then asks fleetd without waiting. Any thread may call dashboard_upstream_pass(). */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "fleetctl/dashboard/reply.h"
#include "fleetctl/options.h"

#define DASHBOARD_WAIT_KEY "waitMs"

struct dashboard_call {
    const char *method;
    const char *path;   /* Below /fleet/v1/, escaped, with the query but without waitMs. */
    const json_t *body; /* Without waitMs; NULL: none. */
    uint64_t wait_ms;   /* 0: the request does not wait. */
};

struct dashboard_upstream;

/* Creates the clients, which connect when they are needed. 'options' must outlive them. All requests end
 * when 'stop_fd', which is borrowed, becomes readable. The caller owns *ret. */
int dashboard_upstream_new(const struct ctl_options *options, int stop_fd, struct dashboard_upstream **ret,
                           struct err *err);
/* No request may be in progress. */
void dashboard_upstream_free(struct dashboard_upstream *upstream);
DEFINE_FREEP(struct dashboard_upstream, dashboard_upstream)

/* Fails like ctl_api_call() if fleetd does not answer, or refuses the user. To be called before any request.
 */
int dashboard_upstream_check(struct dashboard_upstream *upstream, struct err *err);

/* Blocks until there is a response or an error. The caller owns the result. */
struct dashboard_reply dashboard_upstream_pass(struct dashboard_upstream *upstream,
                                               const struct dashboard_call *call);
