/* SPDX-License-Identifier: Apache-2.0 */
/* Requests the published URLs from one copy, for as long as it is active (docs/design/rollouts.md). The
 * requests go to the copy's own ports, so no visitor's request and no other copy has a part in the result. */
#pragma once

#include <uv.h>

#include "fleetd/agent/agent.h"
#include "units/health/url_response.h"
#include "units/requirements.h"

struct url_watch;

struct url_watch_config {
    uv_loop_t *loop;
    const char *address;                     /* Of this machine. */
    const struct requirements *requirements; /* Of the copy's revision. */
    const struct agent_ports *ports;         /* Its dynamic ports. */
    const Fleet__UrlOrder *order;
    void (*on_change)(void *data); /* Called from the loop. It must not free the watch. */
    void *data;
};

/* The time to serve begins. The watch keeps nothing of 'config' but the loop and the callback. */
struct url_watch *url_watch_new(const struct url_watch_config *config);
void url_watch_free(struct url_watch *watch); /* 'watch' may be NULL. */

/* Requests each URL once more. Its response is stale until then. */
void url_watch_ask_again(struct url_watch *watch);
/* Forgets the responses, because a program behind the ports has started with this time to serve. */
void url_watch_restart(struct url_watch *watch, struct time_to_serve time);

size_t url_watch_count(const struct url_watch *watch);
struct url_response url_watch_response(const struct url_watch *watch, size_t index);

/* The worst standing among these URLs, which have a bit for each index. Unless it is URL_PASSED, *ret_why has
 * the URL and its status, and the caller owns it. 'ret_why' may be NULL. */
enum url_standing url_watch_standing(const struct url_watch *watch, uint64_t urls, char **ret_why);
