/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/open_ports.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/restore_points/driver.h"
#include "protocol/limits.h"
#include "units/privacy.h"

#define ASK_MS 5000u

struct asked {
    struct leader *leader;
    uint64_t request;
};

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    _cleanup_(freep) struct asked *asked = data;
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    uint64_t port;

    if (reply != NULL && reply->json.len <= UNIT_ANSWER_MAX)
        (void)http_json_parse_object(reply->json.data, reply->json.len, &json, NULL);
    if (!http_json_is_count(json_object_get(json, OPEN_PORT_KEY), &port) || port > UINT16_MAX + OPEN_PORT_UDP)
        points_take_port(asked->leader->scheduler, asked->request, -1);
    else
        points_take_port(asked->leader->scheduler, asked->request, (int)port);
}

void leader_ask_ports(struct leader *leader, const struct effect *effect)
{
    _cleanup_(freep) char *words = strlist_join(&effect->names, " "),
                          *name = xasprintf(OPEN_PORT_QUERY_PREFIX "%s", words);
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    struct asked *asked = NEW0(struct asked);
    struct err err = {0};

    *asked = (struct asked){leader, effect->request};
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_CREDSTORE;
    query.max_bytes = UNIT_ANSWER_MAX;
    query.credentials = &name;
    query.n_credentials = 1;
    if (downlink_ask(leader->downlink, effect->machine_id, &query, ASK_MS, on_reply, asked, &err) == 0)
        on_reply(NULL, err.text, asked);
}
