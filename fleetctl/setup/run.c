/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/setup/run.h"

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/check_host/checks.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/retry.h"

#define RELAYED_LINES_MAX 20

void setup_relay(const char *name, const char *text)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    fflush(stdout);
    strlist_add_split(&lines, text, '\n');
    for (size_t i = lines.count > RELAYED_LINES_MAX ? lines.count - RELAYED_LINES_MAX : 0; i < lines.count;
         i++)
        print_error("%s: %s", name, lines.items[i]);
}

bool setup_finish(struct setup *s, size_t host)
{
    struct session *session = &s->sessions.items[host];

    sessions_wait(&s->sessions);
    setup_relay(survey_name(&s->hosts[host]), session->errors);
    session->errors[0] = '\0';
    return session->status == 0;
}

void setup_survey(struct setup *s, struct survey *into)
{
    for (size_t i = 0; i < s->count; i++)
        SESSION_REQUEST(&s->sessions.items[i], "survey");
    sessions_wait(&s->sessions);
    for (size_t i = 0; i < s->count; i++) {
        survey_parse(&into[i], s->sessions.items[i].status == 0 ? s->sessions.items[i].output : NULL);
        setup_finish(s, i);
    }
}

const struct survey *setup_refresh(struct setup *s)
{
    const uint64_t end_ms = now_ms() + SETUP_SETTLE_MS;
    const struct survey *contact, *dissenter;
    bool has_member;

    do {
        setup_survey(s, s->latest);
        contact = survey_contact(s->latest, s->count, s->cluster.id);
        dissenter = survey_dissenter(s->latest, s->count, s->cluster.id);
        if (contact != NULL && dissenter == NULL)
            return contact;
        has_member = false;
        for (size_t i = 0; i < s->count; i++)
            has_member |= s->latest[i].has_data;
    } while (has_member && now_ms() < end_ms && pause_ms(SETUP_POLL_MS) >= 0);
    if (contact != NULL && dissenter != NULL)
        print_error(SETUP_DISSENT, contact->destination, dissenter->destination);
    else
        print_error("No connected host reaches a leader");
    return NULL;
}

/* A host that has just joined is untrusted until the contact lists it. */
static bool is_untrusted(const struct setup *s, size_t host, const struct survey *contact)
{
    const json_t *member = members_find(contact->members, s->hosts[host].id);

    return s->hosts[host].is_untrusted ||
           (member != NULL ? ctl_api_flag(member, "untrusted") : s->hosts[host].is_named);
}

bool setup_remember(struct setup *s, const struct survey *contact)
{
    struct err err = {0};

    strlist_done(&s->cluster.hosts);
    strlist_done(&s->cluster.untrusted);
    if (contact == NULL)
        strlist_add(&s->cluster.hosts, s->destinations.items[0]);
    else if (s->cluster.id == NULL)
        s->cluster.id = xstrdup(contact->cluster);
    for (size_t i = 0; i < s->count && contact != NULL; i++)
        if (host_is_new(&s->plan.hosts[i]) ? s->latest[i].has_data || !s->hosts[i].is_named
                                           : s->plan.hosts[i].part != PART_NONE)
            strlist_add(&s->latest[i] != contact && is_untrusted(s, i, contact) ? &s->cluster.untrusted
                                                                                : &s->cluster.hosts,
                        s->destinations.items[i]);
    for (size_t i = 0; i < s->count; i++)
        if (s->hosts[i].responds)
            remembered_identify(&s->cluster, s->destinations.items[i], s->hosts[i].id, s->hosts[i].hostname);
    if (remembered_write(&s->cluster, &err) >= 0)
        return true;
    print_error("Cannot remember the cluster: %s", err.text);
    return false;
}

static void report_check(const char *name, const json_t *check, json_t *warnings)
{
    _cleanup_(freep) char *text = xasprintf("%s: %s (remedy: %s)", ctl_api_text(check, "name"),
                                            ctl_api_text(check, "message"), ctl_api_text(check, "remedy"));

    if (streq(ctl_api_text(check, "state"), CHECK_UNFIT))
        print_error("%s is unfit: %s", name, text);
    if (!streq(ctl_api_text(check, "state"), CHECK_WARNING) || warnings == NULL)
        return;
    if (json_object_get(warnings, text) == NULL)
        json_object_set_new(warnings, text, json_array());
    json_array_append_new(json_object_get(warnings, text), json_string_nocheck(name));
}

bool setup_check_host(struct setup *s, size_t host, const char *member, uint64_t patience_ms,
                      json_t *warnings)
{
    const struct session *session = &s->sessions.items[host];
    const uint64_t end_ms = now_ms() + patience_ms;
    _cleanup_(json_decrefp) json_t *result = NULL;

    while (!SETUP_STEP(s, host, "fleetctl", "check-host", "--output=json", "--", member) &&
           session->status != SESSION_BROKEN && now_ms() < end_ms)
        pause_ms(SETUP_POLL_MS);
    result = json_loads(session->output, 0, NULL);
    JSON_FOREACH (check, json_object_get(result, "checks"))
        report_check(survey_name(&s->hosts[host]), check, warnings);
    return session->status == 0;
}
