/* SPDX-License-Identifier: Apache-2.0 */
/* The machines of the world: their units, their agents, and the messages between them and the leader. */
#include <config.h>

#include "tests/unit/support/scheduler-world-parts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include <cmocka.h>

#include "base/alloc.h"

#define DELAY_MS_MAX 400u
#define WORK_MS_MAX  3000u

/* ---- units ---- */

struct item *item_of(const struct machine *m, const char *unit)
{
    for (size_t i = 0; i < m->count; i++)
        if (streq(m->items[i].unit, unit))
            return &m->items[i];
    return NULL;
}

struct item *item_get(struct machine *m, const char *unit)
{
    struct item *item = item_of(m, unit);

    if (item != NULL)
        return item;
    GROW(m->items, m->capacity, m->count + 1);
    item = &m->items[m->count++];
    *item = (struct item){.unit = xstrdup(unit), .active = "inactive"};
    return item;
}

void item_remove(struct machine *m, struct item *item)
{
    size_t index = (size_t)(item - m->items);

    free(item->unit);
    memmove(item, item + 1, (m->count - index - 1) * sizeof *item);
    m->count--;
}

bool may_have(const struct machine *m, const char *unit)
{
    const struct mail *mail;

    DL_FOREACH (m->down, mail)
        if (strlist_has(&mail->names, unit))
            return true;
    return item_of(m, unit) != NULL;
}

/* ---- messages ---- */

void mail_free(struct mail *mail)
{
    strlist_done(&mail->names);
    strlist_done(&mail->hashes);
    strlist_done(&mail->removed);
    free(mail->generations);
    free(mail->stop_ms);
    if (mail->report != NULL)
        fleet__unit_report__free_unpacked(mail->report, NULL);
    free(mail);
}

void lose_mail(struct machine *m)
{
    struct mail *mail, *next;

    DL_FOREACH_SAFE (m->down, mail, next)
        mail_free(mail);
    DL_FOREACH_SAFE (m->up, mail, next)
        mail_free(mail);
    m->down = m->up = NULL;
}

static Fleet__DynamicPort **ports_new(unsigned port, size_t *ret_count)
{
    Fleet__DynamicPort *message = NEW0(Fleet__DynamicPort);

    fleet__dynamic_port__init(message);
    message->announced = 80;
    message->port = port;
    *ret_count = 1;
    return xmemdup(&message, sizeof(Fleet__DynamicPort *));
}

Fleet__UnitReport *report_new(const struct item *item, bool gone, uint64_t shares_taken)
{
    Fleet__UnitReport *report = NEW0(Fleet__UnitReport);

    fleet__unit_report__init(report);
    report->name = xstrdup(item->unit);
    report->load_state = xstrdup("loaded");
    report->run = item->run;
    report->active_state = xstrdup(item->active);
    report->sub_state = xstrdup(item->sub[0] != '\0'            ? item->sub
                                : streq(item->active, "active") ? "running"
                                                                : "dead");
    report->hash = xstrdup(item->hash);
    report->result = xstrdup(item->result);
    report->error = xstrdup(item->error != NULL ? item->error : "");
    report->preparing = xstrdup(item->preparing != NULL ? item->preparing : "");
    report->last_exit = xstrdup(item->last_exit != NULL ? item->last_exit : "");
    report->leak = xstrdup(item->leak != NULL ? item->leak : "");
    report->generation = item->carried_out;
    report->run = item->run;
    report->asked = item->asked;
    report->launched = item->launched;
    report->restarts = item->restarts;
    report->serving = item->serving;
    report->serving_ports = item->serving_ports;
    if (item->serving >= FLEET__SERVING__SERVING_NOT_YET)
        report->serving_fault = xstrdup("nothing listens");
    report->gone = gone;
    if (item->url_status != 0) {
        Fleet__UrlResponse *response = NEW0(Fleet__UrlResponse);

        fleet__url_response__init(response);
        response->status = item->url_status;
        report->urls = xmemdup(&response, sizeof(Fleet__UrlResponse *));
        report->n_urls = 1;
    }
    if (item->port != 0)
        report->ports = ports_new(item->port, &report->n_ports);
    for (size_t i = 0; i < ARRAY_SIZE(item->unannounced) && item->unannounced[i].port != 0; i++) {
        size_t one, capacity = report->n_ports;
        _cleanup_(freep) Fleet__DynamicPort **added = ports_new(item->unannounced[i].port, &one);

        added[0]->announced = item->unannounced[i].key;
        GROW(report->ports, capacity, report->n_ports + 1);
        report->ports[report->n_ports++] = added[0];
    }
    if (item->surge_port != 0) {
        report->surge = NEW0(Fleet__SurgeReport);
        fleet__surge_report__init(report->surge);
        report->surge->hash = xstrdup(item->wanted_hash);
        report->surge->ports = ports_new(item->surge_port, &report->surge->n_ports);
    }
    if (item->run != 0 && streq(item->active, "activating")) {
        report->present_run = NEW0(Fleet__Run);
        fleet__run__init(report->present_run);
        report->present_run->invocation.data = xcalloc(1, INVOCATION_SIZE);
        report->present_run->invocation.len = INVOCATION_SIZE;
        memcpy(report->present_run->invocation.data, &item->run, sizeof item->run);
    }
    report->after_share = gone ? 1 + shares_taken : 0;
    return report;
}

void deliver_report(struct world *w, struct machine *m, Fleet__UnitReport *report)
{
    struct effects effects = {0};

    m->heard_ms = w->now_ms;
    scheduler_session_report(w->scheduler, m->id, m->session, &report, 1, w->now_ms, &effects);
    fleet__unit_report__free_unpacked(report, NULL);
    carry_out(w, &effects);
}

void send_mail(struct world *w, struct mail **box, struct mail *mail)
{
    mail->due_ms = w->now_ms + world_random(w, DELAY_MS_MAX);
    if (*box != NULL && (*box)->prev->due_ms > mail->due_ms)
        mail->due_ms = (*box)->prev->due_ms; /* Messages arrive in order. */
    DL_APPEND(*box, mail);
}

void send_report(struct world *w, struct machine *m, const struct item *item, bool gone)
{
    struct mail *mail;

    if (m->session == 0)
        return;
    if (!w->slow) {
        deliver_report(w, m, report_new(item, gone, m->shares_taken));
        return;
    }
    mail = NEW0(struct mail);
    mail->report = report_new(item, gone, m->shares_taken);
    send_mail(w, &m->up, mail);
}

/* ---- the agent ---- */

static void want(struct world *w, struct machine *m, const char *unit, uint64_t generation, uint64_t stop_ms)
{
    struct item *item = item_get(m, unit);

    item->wanted = generation;
    item->wants_unleased = generation != 0 && stop_ms == 0;
    if (stop_ms > item->stop_ms) /* The process may have the older content. */
        item->stop_ms = stop_ms;
    item->busy_until_ms = w->now_ms + world_random(w, WORK_MS_MAX);
}

void receive_share(struct world *w, struct machine *m, const struct mail *mail)
{
    assert_int_equal(mail->number, m->shares_taken + 1);
    m->shares_taken = mail->number;
    for (size_t i = 0; i < mail->removed.count; i++)
        if (item_of(m, mail->removed.items[i]) != NULL)
            want(w, m, mail->removed.items[i], 0, 0);
    for (size_t i = 0; i < mail->names.count; i++)
        want(w, m, mail->names.items[i], mail->generations[i], mail->stop_ms[i]);
    for (size_t i = 0; i < mail->hashes.count; i++)
        strcpy(item_of(m, mail->names.items[i])->wanted_hash, mail->hashes.items[i]);
    for (size_t i = 0; mail->complete && i < m->count; i++)
        if (!strlist_has(&mail->names, m->items[i].unit))
            want(w, m, m->items[i].unit, 0, 0);
}

void carry_out_item(struct item *item)
{
    item->carried_out = item->wanted;
    item->unleased = item->wants_unleased;
    item->launched = true;
    if (item->wanted_hash[0] != '\0')
        strcpy(item->hash, item->wanted_hash);
}

bool agent_works(struct world *w, struct machine *m)
{
    for (size_t i = 0; i < m->count; i++) {
        struct item *item = &m->items[i];

        if (item->busy_until_ms > w->now_ms || (item->wanted != 0 && item->wanted == item->carried_out))
            continue;
        carry_out_item(item);
        item->sub[0] = '\0';
        strcpy(item->active, w->failing > 0 && world_random(w, w->failing) == 0 ? "failed" : "active");
        strcpy(item->result, streq(item->active, "failed") ? "failed" : "done");
        send_report(w, m, item, item->wanted == 0);
        if (item->wanted == 0)
            item_remove(m, item);
        return true;
    }
    return false;
}

bool mail_arrives(struct world *w, struct machine *m)
{
    struct mail *mail = m->down;

    if (mail != NULL && mail->due_ms <= w->now_ms) {
        DL_DELETE(m->down, mail);
        receive_share(w, m, mail);
        mail_free(mail);
        return true;
    }
    mail = m->up;
    if (mail == NULL || mail->due_ms > w->now_ms)
        return false;
    DL_DELETE(m->up, mail);
    deliver_report(w, m, TAKE_PTR(mail->report));
    mail_free(mail);
    return true;
}

void send_heartbeat(struct world *w, struct machine *m)
{
    uint64_t lease_ms;

    m->heard_ms = w->now_ms;
    scheduler_session_heard(w->scheduler, m->id, m->session, w->now_ms);
    lease_ms = scheduler_lease_grant(w->scheduler, m->id, m->session, w->now_ms);
    if (lease_ms > 0 && w->now_ms + lease_ms > m->lease_until_ms)
        m->lease_until_ms = w->now_ms + lease_ms;
}
