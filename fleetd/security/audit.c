/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/security/audit.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "base/utf8.h"
#include "fleetd/journal/message_ids.h"
#include "raftstore/registry/registry.h"

bool audit_allows(struct audit_budget *budget, uint64_t now_ms, uint64_t *ret_left_out)
{
    uint64_t from_ms = budget->full_ms > now_ms ? budget->full_ms : now_ms;

    if (from_ms - now_ms >= (uint64_t)AUDIT_REFUSALS_BURST * AUDIT_REFUSAL_MS) {
        budget->left_out++;
        return false;
    }
    budget->full_ms = from_ms + AUDIT_REFUSAL_MS;
    *ret_left_out = budget->left_out;
    budget->left_out = 0;
    return true;
}

/* Makes one word of a text, because blanks separate the parts of the line. */
static char *word(const char *text, size_t max)
{
    char *copy = xstrndup(text, max);

    utf8_replace(copy, '?');
    return copy;
}

static char *request_id_text(const uint8_t *id)
{
    struct strbuf text = {0};

    for (size_t i = 0; id != NULL && i < REQUEST_ID_SIZE; i++)
        strbuf_addf(&text, "%02x", id[i]);
    return strbuf_take(&text);
}

/* "client laptop (operator) from 10.0.0.7:41234", "uid 0 pid 412 (admin)". */
static char *who_text(const struct audit_event *event, const char *peer)
{
    _cleanup_(freep) char *who = access_describe(event->caller);
    const char *role = pki_role_name(event->caller->role);

    if (event->caller->kind == ACCESS_LOCAL && event->caller->unit[0] == '\0')
        return xasprintf("%s (%s)", peer, role);
    return xasprintf("%s (%s) from %s", who, role, peer);
}

static void add_field(struct strlist *fields, const char *name, const char *value)
{
    if (value != NULL && value[0] != '\0')
        strlist_take(fields, xasprintf("%s=%s", name, value));
}

static void write_event(int priority, const char *message_id, const struct audit_event *event,
                        uint64_t left_out)
{
    _cleanup_(freep) char *who = access_describe(event->caller),
                          *peer = utf8_plain(event->peer, AUDIT_WORD_MAX), *from = who_text(event, peer),
                          *path = word(event->path, AUDIT_TEXT_MAX),
                          *method = word(event->method, AUDIT_WORD_MAX),
                          *outcome = utf8_plain(event->outcome, AUDIT_TEXT_MAX),
                          *request_id = request_id_text(event->request_id),
                          *status = xasprintf("%u", event->status), *left = NULL;
    struct strlist fields = {0};

    if (left_out > 0)
        left = xasprintf(" (%" PRIu64 " earlier refusals were not logged)", left_out);
    strlist_add(&fields, message_id);
    add_field(&fields, "FLEET_CALLER", who);
    add_field(&fields, "FLEET_ROLE", pki_role_name(event->caller->role));
    add_field(&fields, "FLEET_SERIAL", event->caller->serial);
    add_field(&fields, "FLEET_PEER", peer);
    add_field(&fields, "FLEET_MACHINE", event->via);
    add_field(&fields, "FLEET_METHOD", method);
    add_field(&fields, "FLEET_PATH", path);
    add_field(&fields, "FLEET_REQUEST_ID", request_id);
    add_field(&fields, "FLEET_STATUS", status);
    add_field(&fields, "FLEET_REASON", outcome);
    strlist_take(&fields, NULL); /* The end of the list. */
    log_message(priority, (const char *const *)fields.items, "%s %s by %s%s%s: %s%s", method, path, from,
                event->via != NULL ? " through machine " : "", event->via != NULL ? event->via : "", outcome,
                left != NULL ? left : "");
    strlist_done(&fields);
}

void audit_change(const struct audit_event *event)
{
    write_event(LOG_INFO, MESSAGE_API_CHANGE, event, 0);
}

void audit_refusal(struct audit_refusals *refusals, const struct quota_client *client,
                   const struct audit_event *event, uint64_t now_ms)
{
    static const struct budget_rate rate = {AUDIT_REFUSALS_BURST, AUDIT_REFUSALS_BURST * AUDIT_REFUSAL_MS};
    struct quota_meter *meter =
        client->class == QUOTA_UNPRIVILEGED ? &refusals->unprivileged : &refusals->privileged;

    if (!quota_meter_take(meter, rate, client, now_ms)) {
        refusals->left_out++;
        return;
    }
    write_event(LOG_NOTICE, MESSAGE_API_REFUSED, event, refusals->left_out);
    refusals->left_out = 0;
}
