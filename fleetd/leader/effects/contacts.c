/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/contacts.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/restore_points/driver.h"
#include "protocol/contacts.h"
#include "protocol/limits.h"

#define ASK_MS 5000u

struct asked {
    struct leader *leader;
    uint64_t request;
};

static bool read_contact(const json_t *item, struct contact *ret)
{
    uint64_t kind, port;
    const struct http_json_member members[] = {
        {"kind", .count = &kind, .otherwise = CONTACT_KIND_COUNT},
        {"unit", .text = &ret->unit},
        {"other", .text = &ret->other},
        {"port", .count = &port},
        {"udp", .flag = &ret->udp},
    };

    if (!json_is_object(item) || http_json_read(item, members, ARRAY_SIZE(members), NULL) < 0)
        return false;
    if (kind >= CONTACT_KIND_COUNT || port > UINT16_MAX)
        return false;
    ret->kind = (enum contact_kind)kind;
    ret->port = (unsigned)port;
    return true;
}

/* The caller owns the array, which borrows its texts. NULL: the list is invalid. */
static struct contact *read_contacts(const json_t *list)
{
    _cleanup_(freep) struct contact *contacts = NULL;

    if (!json_is_array(list) || json_array_size(list) > CONTACTS_MAX)
        return NULL;
    contacts = xcalloc(json_array_size(list) + 1, sizeof *contacts);
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!read_contact(json_array_get(list, i), &contacts[i]))
            return NULL;
    return TAKE_PTR(contacts);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    _cleanup_(freep) struct asked *asked = data;
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    _cleanup_(freep) struct contact *contacts = NULL;
    const json_t *list;

    if (reply != NULL && reply->json.len <= UNIT_ANSWER_MAX)
        (void)http_json_parse_object(reply->json.data, reply->json.len, &json, NULL);
    list = json_object_get(json, CONTACTS_KEY);
    contacts = read_contacts(list);
    if (contacts != NULL)
        points_take_contacts(asked->leader->scheduler, asked->request, NULL, contacts, json_array_size(list));
    else
        points_take_contacts(asked->leader->scheduler, asked->request,
                             reply != NULL ? "its response is invalid" : why, NULL, 0);
}

void leader_ask_contacts(struct leader *leader, const struct effect *effect)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    struct asked *asked = NEW0(struct asked);
    struct err err = {0};

    *asked = (struct asked){leader, effect->request};
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_CONTACTS;
    query.max_bytes = UNIT_ANSWER_MAX;
    query.units = effect->names.items;
    query.n_units = effect->names.count;
    if (downlink_ask(leader->downlink, effect->machine_id, &query, ASK_MS, on_reply, asked, &err) == 0)
        on_reply(NULL, err.text, asked);
}
