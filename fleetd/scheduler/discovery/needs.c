/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/needs.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/records.h"

/* ---- starting ---- */

static bool is_over(const struct scheduler *scheduler, const struct service_unit *unit, uint64_t limit_ms)
{
    return unit->waits_since_ms != 0 && scheduler->now_ms >= unit->waits_since_ms + limit_ms;
}

const char *scheduler_missing_service(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct service_unit *known =
        unit->requirements->service.needs.count > 0 ? service_unit_find(scheduler, unit->name) : NULL;

    for (size_t i = 0; known != NULL && i < known->need_count; i++)
        if (!known->needs[i].service->active)
            return known->needs[i].service->name;
    return NULL;
}

const char *scheduler_awaited_service(const struct scheduler *scheduler, const struct host *host,
                                      const struct registry_unit *unit)
{
    const struct service_unit *known =
        unit->requirements->service.needs.count > 0 ? service_unit_find(scheduler, unit->name) : NULL;
    const struct scheduler_report *report = host_report(host, unit->name);
    const bool moves = known != NULL && (known->has_run || registry_first_previous(unit) != NULL);

    if (known == NULL || unit->desired != UNIT_STATE_LAUNCHED || (report != NULL && report->launched) ||
        (known->has_run && host_is_assigned(host, unit->name, 0)) ||
        (moves && is_over(scheduler, known, NEEDS_MOVE_MS)))
        return NULL;
    return scheduler_missing_service(scheduler, unit);
}

char *scheduler_awaited_service_text(const struct scheduler *scheduler, const char *name)
{
    const struct service_unit *unit = service_announcer(scheduler, name);

    return unit != NULL
               ? xasprintf("waiting for service %s (Needs=): %s is not active", name, unit->name)
               : xasprintf("waiting for service %s (Needs=): no unit announces it (Announce=)", name);
}

/* ---- stopping ---- */

/* Whether the unit is to be stopped for good, and not only to be moved. */
static bool is_to_stop(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    return unit == NULL || unit->desired != UNIT_STATE_LAUNCHED;
}

/* Whether the host runs the unit because of the cluster, or still carries out the stop. */
static bool runs_on(const struct host *host, const char *unit)
{
    const struct scheduler_report *report = host->state == MACHINE_READY ? host_report(host, unit) : NULL;

    return report != NULL && !report_is_down(report) &&
           (report->launched || streq(report->active_state, "deactivating") ||
            host_is_letting_go(host, unit) || host_assigned_generation(host, unit) > report->generation);
}

static bool still_runs(const struct scheduler *scheduler, const char *unit)
{
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (runs_on(host, unit))
            return true;
    return false;
}

const char *scheduler_awaited_client(const struct scheduler *scheduler, const struct host *host,
                                     const char *name)
{
    const struct service_unit *unit = service_unit_find(scheduler, name);
    const struct scheduler_report *report = host_report(host, name);

    if (unit == NULL || unit->announce_count == 0 || report == NULL || !report->launched ||
        report_is_down(report) || !is_to_stop(scheduler, name) || is_over(scheduler, unit, NEEDS_STOP_MS))
        return NULL;
    for (size_t i = 0; i < unit->announce_count; i++)
        for (const struct service_link *need = unit->announces[i].service->needers; need != NULL;
             need = need->next)
            if (need->unit != unit && is_to_stop(scheduler, need->unit->name) &&
                still_runs(scheduler, need->unit->name))
                return need->unit->name;
    return NULL;
}

/* ---- who waits ---- */

void scheduler_begin_need(struct scheduler *scheduler, const char *name)
{
    struct service_unit *unit = service_unit_find(scheduler, name);
    const uint64_t limit_ms = is_to_stop(scheduler, name) ? NEEDS_STOP_MS : NEEDS_MOVE_MS;

    if (unit->waits_since_ms == 0)
        unit->waits_since_ms = scheduler->now_ms > 0 ? scheduler->now_ms : 1;
    if (!is_over(scheduler, unit, limit_ms))
        scheduler->services->needs_due_ms =
            earlier_ms(scheduler->services->needs_due_ms, unit->waits_since_ms + limit_ms);
}

void scheduler_end_need(struct scheduler *scheduler, const char *name)
{
    struct service_unit *unit = service_unit_find(scheduler, name);

    if (unit != NULL)
        unit->waits_since_ms = 0;
}

static bool is_anywhere(const struct scheduler *scheduler, const char *unit)
{
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (host_may_have(host, unit))
            return true;
    return false;
}

static void note_unit(struct scheduler *scheduler, struct service_unit *unit)
{
    const struct registry_unit *known = registry_unit(scheduler->registry, unit->name);
    const struct scheduler_report *report =
        known != NULL ? scheduler_report(scheduler, known->target, unit->name) : NULL;

    if (is_to_stop(scheduler, unit->name)) {
        unit->has_run = false;
        /* What it needs may have waited for its end. */
        for (size_t i = 0; i < unit->need_count; i++)
            for (const struct service_link *other = unit->needs[i].service->announcers; other != NULL;
                 other = other->next)
                if (other->unit->waits_since_ms != 0)
                    scheduler_mark(scheduler, other->unit->name);
    } else if (report != NULL && report->launched) {
        unit->has_run = true;
    }
    if (unit->destroyed && !is_anywhere(scheduler, unit->name))
        service_forget_unit(scheduler, unit);
}

void scheduler_note_needs(struct scheduler *scheduler)
{
    struct services *services = scheduler->services;

    if (services->units == NULL)
        return;
    if (scheduler->now_ms >= services->needs_due_ms) {
        services->needs_due_ms = UINT64_MAX;
        for (const struct service_unit *unit = services->units; unit != NULL; unit = unit->hh.next)
            if (unit->waits_since_ms != 0)
                scheduler_mark(scheduler, unit->name);
    }
    for (const struct mark *mark = scheduler->marks; mark != NULL; mark = mark->hh.next) {
        struct service_unit *unit = service_unit_find(scheduler, mark->unit);

        if (unit != NULL)
            note_unit(scheduler, unit);
    }
}

/* ---- the environment ---- */

static void add_variable(struct strbuf *text, const char *service, const char *what, const char *port)
{
    const size_t begin = text->size;

    strbuf_addf(text, "%s_SERVICE_%s%s%s=", service, what, port[0] != '\0' ? "_" : "", port);
    for (char *c = text->text + begin; *c != '='; c++)
        *c = (char)(isalnum((unsigned char)*c) ? toupper((unsigned char)*c) : '_');
}

/* Those of the first unit that announces the service. */
static void add_ports(const struct scheduler *scheduler, const struct service *service, struct strbuf *text)
{
    const struct registry_unit *unit = NULL;
    const struct service_rules *rules;
    bool first = true;

    for (const struct service_link *link = service->announcers; link != NULL && unit == NULL;
         link = link->next)
        unit = registry_unit(scheduler->registry, link->unit->name);
    if (unit == NULL)
        return;
    rules = &unit->requirements->service;
    for (size_t i = 0; i < rules->port_count; i++) {
        if (!service_has_port(service->name, unit->name, &rules->ports[i]))
            continue;
        if (first) {
            add_variable(text, service->name, "PORT", "");
            strbuf_addf(text, "%u\n", rules->ports[i].port);
        }
        first = false;
        if (rules->ports[i].name[0] == '\0')
            continue;
        add_variable(text, service->name, "PORT", rules->ports[i].name);
        strbuf_addf(text, "%u\n", rules->ports[i].port);
    }
}

char *scheduler_environment(const struct scheduler *scheduler, const struct requirements *requirements)
{
    const struct strlist *needs = &requirements->service.needs;
    _cleanup_(freep) char *domain =
        needs->count > 0 ? registry_setting_text(scheduler->registry, SETTING_DNS_DOMAIN) : NULL;
    struct strbuf text = {0};

    for (size_t i = 0; i < needs->count; i++) {
        const char *name = needs->items[i];
        const struct service *service = service_find(scheduler, name);

        add_variable(&text, name, "HOST", "");
        strbuf_addf(&text, "%s.%s\n", name, domain);
        if (service != NULL)
            add_ports(scheduler, service, &text);
    }
    return strbuf_take(&text);
}
