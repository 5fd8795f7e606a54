/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/needs.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/records.h"
#include "fleetd/scheduler/discovery/starts.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"

#define AWAITED_MAX 256u /* Units in a search along Needs=. */

/* ---- starting ---- */

static bool is_over(const struct scheduler *scheduler, const struct service_unit *unit, uint64_t limit_ms)
{
    return unit->waits_since_ms != 0 && scheduler->now_ms >= unit->waits_since_ms + limit_ms;
}

/* The unit whose rollout replaces a healthy revision of the service's units; NULL: none. 'since' is the
 * registry's version at the beginning of that rollout; 0: any. In one stop, all units are updated before any
 * starts. */
static const char *find_update(const struct scheduler *scheduler, const struct service *service,
                               uint64_t since)
{
    if (registry_first_rollout(scheduler->registry) == NULL ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_NEEDED_JOBS)
        return NULL;
    for (const struct service_link *link = service->announcers; link != NULL; link = link->next) {
        const struct registry_unit *template =
            registry_replica_template(scheduler->registry, link->unit->name),
                                   *root = template != NULL
                                               ? template
                                               : registry_unit(scheduler->registry, link->unit->name);
        const struct registry_revision *rollout = root != NULL ? registry_rollout(root) : NULL;

        if (rollout != NULL && rollout->state == ROLLOUT_RUNNING && (since == 0 || rollout->since == since) &&
            registry_open_point_of(scheduler->registry, root->name) == NULL &&
            registry_revision_before(root) != NULL)
            return root->name;
    }
    return NULL;
}

/* The index tracks this only for services that a unit's present revision needs. */
static bool is_active(const struct scheduler *scheduler, const struct service *service)
{
    return service != NULL &&
           (service->needers != NULL ? service->active : service_is_active(scheduler, service));
}

void scheduler_add_missing_services(const struct scheduler *scheduler,
                                    const struct requirements *requirements, uint64_t since,
                                    struct strlist *needs)
{
    for (size_t i = 0; i < requirements->service.needs.count; i++) {
        const char *name = requirements->service.needs.items[i];
        const struct service *service = service_find(scheduler, name);

        if (!strlist_has(needs, name) && (!is_active(scheduler, service) ||
                                          (since != 0 && find_update(scheduler, service, since) != NULL)))
            strlist_add(needs, name);
    }
}

/* Whether the unit has run since a user started it. Older clusters do not record that, and take a move for
 * it. */
static bool has_run(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct service_unit *known = service_unit_find(scheduler, unit->name);

    return unit->has_run || (known != NULL && known->has_run) ||
           (registry_level(scheduler->registry) < FEATURE_LEVEL_NEEDED_JOBS &&
            registry_first_previous(unit) != NULL);
}

/* Whether the host has started the unit. A fleetd that ends before systemd's response has only noted its
 * request. Each launch of a job waits again. */
static bool is_started_on(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const bool runs_by_request = copy_may_run(report) && copy_was_started_for(report, unit->generation);

    return (starts_count_launch(scheduler->registry, report) || runs_by_request) &&
           (!unit->requirements->job.run_once || unit->requirements->service.jobs.count == 0 ||
            copy_has_reached(report, unit->runs.launch));
}

static bool is_started(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host_list *holders = host_index_holders(&scheduler->index, unit->name);

    if (!unit->requirements->global)
        return is_started_on(scheduler, host_find(scheduler->hosts, unit->target), unit);
    HOST_FOREACH (host, holders)
        if (is_started_on(scheduler, host, unit))
            return true;
    return false;
}

static bool may_wait(const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;
    const size_t needed = r->service.known.count + r->service.jobs.count,
                 pulled = r->dependencies.required.count + r->dependencies.wanted.count;

    return unit->desired == UNIT_STATE_LAUNCHED && needed + pulled > 0;
}

void scheduler_add_blocking_needs(const struct scheduler *scheduler, const struct registry_unit *unit,
                                  struct strlist *needs)
{
    const bool is_queued = unit->requirements->job.run_once && unit->target[0] == '\0';

    if (!may_wait(unit) || is_started(scheduler, unit))
        return;
    if (is_queued || !has_run(scheduler, unit))
        scheduler_add_missing_services(scheduler, unit->requirements, is_queued ? unit->runs.launch : 0,
                                       needs);
    scheduler_add_awaited_jobs(scheduler, unit, needs);
}

char *scheduler_need_text(const struct scheduler *scheduler, const char *need)
{
    const struct service_unit *unit = service_announcer(scheduler, need);
    const char *updated = unit != NULL ? find_update(scheduler, service_find(scheduler, need), 0) : NULL;

    if (service_need_is_job(need))
        return scheduler_awaited_job_text(scheduler, need);
    if (updated != NULL)
        return xasprintf("waiting for service %s (Needs=): %s is being updated", need, updated);
    return unit != NULL
               ? xasprintf("waiting for service %s (Needs=): %s is not active", need, unit->name)
               : xasprintf("waiting for service %s (Needs=): no unit announces it (Announce=)", need);
}

/* Whether a unit that has run has waited long enough for its services, or need not wait on this host. */
static bool may_start_alone(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit)
{
    const struct service_unit *known = service_unit_find(scheduler, unit->name);

    return known == NULL || (has_run(scheduler, unit) && (host_is_assigned(host, unit->name, 0) ||
                                                          is_over(scheduler, known, NEEDS_MOVE_MS)));
}

/* A machine that the rollout of a global unit has not reached gets the earlier revision. That waits for its
 * own needs unless it was healthy: it may never have started. */
static void add_needs_of_held_back(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, struct strlist *needs)
{
    const struct registry_revision *healthy = registry_last_healthy(unit);
    const struct requirements *requirements = scheduler_requirements_on(scheduler, host, unit);

    if (healthy != NULL && healthy->content == scheduler_content_on(scheduler, host, unit))
        return;
    if (!has_run(scheduler, unit))
        scheduler_add_missing_services(scheduler, requirements, 0, needs);
    scheduler_add_unfinished_jobs(scheduler, unit->name, requirements, needs);
}

static bool has_service_network(const struct scheduler *scheduler)
{
    const char *network = registry_setting(scheduler->registry, "service_network");

    return network != NULL && network[0] != '\0';
}

/* A container reads its addresses only when it starts. So it waits for those that are being assigned. */
static void add_awaited_addresses(const struct scheduler *scheduler, const struct requirements *r,
                                  struct strlist *needs)
{
    if (r->quadlet == NULL || !has_service_network(scheduler) || scheduler->services->used_up)
        return;
    for (size_t i = 0; i < r->service.known.count; i++) {
        const char *name = r->service.known.items[i];

        if (service_needs_address(scheduler, name) &&
            registry_service_address(scheduler->registry, name) == NULL)
            strlist_add(needs, name);
    }
}

char *scheduler_awaited_need(const struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *unit)
{
    _cleanup_(strlist_done) struct strlist needs = {0};

    if (unit->desired != UNIT_STATE_LAUNCHED || is_started_on(scheduler, host, unit))
        return NULL;
    if (host == NULL) {
        scheduler_add_blocking_needs(scheduler, unit, &needs);
    } else if (registry_is_held_back(unit, host->id)) {
        add_needs_of_held_back(scheduler, host, unit, &needs);
    } else if (may_wait(unit) && (unit->requirements->global || streq(unit->target, host->id))) {
        if (!may_start_alone(scheduler, host, unit))
            scheduler_add_missing_services(scheduler, unit->requirements, 0, &needs);
        scheduler_add_awaited_jobs(scheduler, unit, &needs);
        add_awaited_addresses(scheduler, unit->requirements, &needs);
    }
    return needs.count > 0 ? xstrdup(needs.items[0]) : NULL;
}

/* Adds the units that must come before this one. */
static void add_awaited_units(const struct scheduler *scheduler, const struct registry_unit *unit,
                              struct name_set *units)
{
    const struct requirements *r = unit->requirements;
    _cleanup_(strlist_done) struct strlist services = {0}, jobs = {0};

    for (size_t i = 0; i < r->machine_of.count; i++)
        name_set_add(units, r->machine_of.items[i]);
    if (unit->desired != UNIT_STATE_LAUNCHED)
        return;
    scheduler_add_unfinished_jobs(scheduler, unit->name, r, &jobs);
    for (size_t i = 0; i < jobs.count; i++)
        name_set_add(units, jobs.items[i]);
    scheduler_add_missing_services(scheduler, r, 0, &services);
    for (size_t i = 0; i < services.count; i++) {
        const struct service *service = service_find(scheduler, services.items[i]);

        for (const struct service_link *link = service != NULL ? service->announcers : NULL;
             link != NULL && name_set_count(units) < AWAITED_MAX; link = link->next)
            name_set_add(units, link->unit->name);
    }
}

bool scheduler_peer_awaits(const struct scheduler *scheduler, const char *peer,
                           const struct registry_unit *unit)
{
    _cleanup_(name_set_done) struct name_set units = {0};

    /* Such a unit fails without its peer, which may still get its service from another instance. */
    if (strlist_has(&unit->requirements->dependencies.required, peer))
        return scheduler_awaits_job(scheduler, registry_unit(scheduler->registry, peer), unit->name);
    name_set_add(&units, peer);
    NAME_SET_FOREACH (entry, &units) {
        const struct registry_unit *other = registry_unit(scheduler->registry, entry->name);

        if (other != NULL && name_set_count(&units) < AWAITED_MAX)
            add_awaited_units(scheduler, other, &units);
    }
    return name_set_has(&units, unit->name);
}

void scheduler_mark_awaited(struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(name_set_done) struct name_set units = {0};

    if (!may_wait(unit) || is_started(scheduler, unit))
        return;
    add_awaited_units(scheduler, unit, &units);
    NAME_SET_FOREACH (entry, &units) {
        const struct registry_unit *other = registry_unit(scheduler->registry, entry->name);

        if (other != NULL && (may_wait(other) || other->requirements->machine_of.count > 0) &&
            !is_started(scheduler, other))
            scheduler_mark(scheduler, other->name);
    }
}

/* ---- stopping ---- */

/* Whether the unit is to be stopped for good or with its application, and not only to be moved. */
static bool is_to_stop(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    return unit == NULL || unit->desired != UNIT_STATE_LAUNCHED ||
           registry_holding_point(scheduler->registry, unit, NULL) != NULL;
}

/* Whether the host runs the unit because of the cluster, or still carries out the stop. */
static bool runs_on(const struct host *host, const char *unit)
{
    const struct scheduler_report *report = host->state == MACHINE_READY ? host_report(host, unit) : NULL;

    return copy_may_run(report) &&
           (copy_is_launched(report) || copy_phase(report) == PHASE_STOPPING ||
            host_is_letting_go(host, unit) || copy_is_behind(report, host_assigned_generation(host, unit)));
}

static bool still_runs(const struct scheduler *scheduler, const char *unit)
{
    const struct host_list *holders = host_index_holders(&scheduler->index, unit);

    HOST_FOREACH (host, holders)
        if (runs_on(host, unit))
            return true;
    return false;
}

/* A unit that is to stop before the host's copy of this one; NULL: none. */
static const char *find_client(const struct scheduler *scheduler, const struct host *host,
                               const struct service_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    if (unit->announce_count == 0 || !copy_is_launched(report) || copy_is_down(report) ||
        !is_to_stop(scheduler, unit->name))
        return NULL;
    for (size_t i = 0; i < unit->announce_count; i++)
        for (const struct service_link *need = unit->announces[i].service->needers; need != NULL;
             need = need->next)
            if (need->unit != unit && !need->is_optional && is_to_stop(scheduler, need->unit->name) &&
                still_runs(scheduler, need->unit->name))
                return need->unit->name;
    return NULL;
}

const char *scheduler_awaited_client(const struct scheduler *scheduler, const struct host *host,
                                     const char *name)
{
    const struct service_unit *unit = service_unit_find(scheduler, name);

    return unit == NULL || is_over(scheduler, unit, NEEDS_STOP_MS) ? NULL
                                                                   : find_client(scheduler, host, unit);
}

/* Whether another host than 'except' has not been told to stop the unit, and has a client to wait for. */
static bool stop_waits_elsewhere(const struct scheduler *scheduler, const struct host *except,
                                 const struct service_unit *unit)
{
    const struct registry_unit *known = registry_unit(scheduler->registry, unit->name);
    const struct host_list *holders = host_index_holders(&scheduler->index, unit->name);

    HOST_FOREACH (host, holders)
        if (host != except && host_is_assigned(host, unit->name, 0) &&
            (known == NULL || !host_is_assigned(host, unit->name, known->generation)) &&
            find_client(scheduler, host, unit) != NULL)
            return true;
    return false;
}

/* ---- who waits ---- */

void scheduler_begin_need(struct scheduler *scheduler, const char *name)
{
    struct service_unit *unit = service_unit_find(scheduler, name);
    const uint64_t limit_ms = is_to_stop(scheduler, name) ? NEEDS_STOP_MS : NEEDS_MOVE_MS;

    if (unit == NULL)
        return; /* It waits only for jobs. */
    if (unit->waits_since_ms == 0)
        unit->waits_since_ms = scheduler->now_ms > 0 ? scheduler->now_ms : 1;
    if (!is_over(scheduler, unit, limit_ms))
        scheduler->services->needs_due_ms =
            earlier_ms(scheduler->services->needs_due_ms, unit->waits_since_ms + limit_ms);
}

/* The machines of a unit share one time limit, and are marked together. So the last one ends the wait. */
void scheduler_end_need(struct scheduler *scheduler, const struct host *host, const char *name)
{
    struct service_unit *unit = service_unit_find(scheduler, name);
    const struct registry_unit *known = registry_unit(scheduler->registry, name);
    _cleanup_(strlist_done) struct strlist missing = {0};

    if (unit == NULL || unit->waits_since_ms == 0 || stop_waits_elsewhere(scheduler, host, unit))
        return;
    if (!is_to_stop(scheduler, name) && known->requirements->global)
        scheduler_add_missing_services(scheduler, known->requirements, 0, &missing);
    if (missing.count == 0)
        unit->waits_since_ms = 0;
}

static bool is_anywhere(const struct scheduler *scheduler, const char *unit)
{
    const struct host_list *holders = host_index_holders(&scheduler->index, unit);

    HOST_FOREACH (host, holders)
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
    } else if (copy_is_launched(report)) {
        unit->has_run = true;
    }
    if (known != NULL && known->requirements->global && !is_to_stop(scheduler, unit->name))
        scheduler_end_need(scheduler, NULL, unit->name);
    if (unit->destroyed && !is_anywhere(scheduler, unit->name))
        service_forget_unit(scheduler, unit);
}

void scheduler_note_needs(struct scheduler *scheduler)
{
    struct services *services = scheduler->services;

    if (scheduler->now_ms >= services->needs_due_ms) {
        services->needs_due_ms = UINT64_MAX;
        NAME_MAP_FOREACH (const struct service_unit, unit, &services->units)
            if (unit->waits_since_ms != 0)
                scheduler_mark(scheduler, unit->name);
    }
    if (name_map_count(&services->units) == 0)
        return;
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next) {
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

static const struct registry_unit *first_announcer(const struct scheduler *scheduler,
                                                   const struct service *service)
{
    const struct registry_unit *unit = NULL;

    for (const struct service_link *link = service != NULL ? service->announcers : NULL;
         link != NULL && unit == NULL; link = link->next)
        unit = registry_unit(scheduler->registry, link->unit->name);
    return unit;
}

/* Without a service network, no address has the announced ports of a unit with DynamicPort=yes. */
static bool needs_instance(const struct scheduler *scheduler, const struct registry_unit *announcer)
{
    return announcer != NULL && announcer->requirements->service.dynamic && !has_service_network(scheduler);
}

/* The instance with the lowest name whose ports are known; NULL: none. */
static const struct registry_unit *find_instance(const struct scheduler *scheduler,
                                                 const struct service *service)
{
    const struct registry_unit *found = NULL;

    for (const struct service_link *link = service->announcers; link != NULL; link = link->next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, link->unit->name);
        const struct scheduler_report *report =
            unit != NULL ? scheduler_report(scheduler, unit->target, unit->name) : NULL;

        if (report != NULL && report->details->ports.count > 0 && unit->desired == UNIT_STATE_LAUNCHED &&
            (found == NULL || strcmp(unit->name, found->name) < 0))
            found = unit;
    }
    return found;
}

/* 'reported': the ports of the unit's machine; NULL: the announced ones count. */
static void add_ports(const char *service, const char *alias, const struct registry_unit *unit,
                      const struct reported_ports *reported, struct strbuf *text)
{
    const struct service_rules *rules = &unit->requirements->service;
    bool first = true;

    for (size_t i = 0; i < rules->port_count; i++) {
        const unsigned port =
            reported != NULL ? reported_port(reported, rules->ports[i].port) : rules->ports[i].port;

        if (port == 0 || !service_has_port(service, unit->name, rules, &rules->ports[i]))
            continue;
        if (first) {
            add_variable(text, alias, "PORT", "");
            strbuf_addf(text, "%u\n", port);
        }
        first = false;
        if (rules->ports[i].name[0] == '\0')
            continue;
        add_variable(text, alias, "PORT", rules->ports[i].name);
        strbuf_addf(text, "%u\n", port);
    }
}

/* The ports are those of the first unit that announces the service. 'alias' names the variables. */
static void add_service(const struct scheduler *scheduler, const char *name, const char *alias,
                        const char *domain, struct strbuf *text)
{
    const struct service *service = service_find(scheduler, name);
    const struct registry_unit *announcer = first_announcer(scheduler, service);
    const bool is_direct = needs_instance(scheduler, announcer);
    const struct registry_unit *instance = is_direct ? find_instance(scheduler, service) : NULL;
    const struct registry_machine *machine =
        instance != NULL ? registry_machine(scheduler->registry, instance->target) : NULL;
    _cleanup_(freep) char *host = machine != NULL ? hostname_machine_name(machine->hostname) : NULL;

    add_variable(text, alias, "HOST", "");
    strbuf_addf(text, "%s.%s\n", host != NULL ? host : name, domain);
    if (host != NULL)
        add_ports(name, alias, instance,
                  &scheduler_report(scheduler, instance->target, instance->name)->details->ports, text);
    else if (announcer != NULL && !is_direct)
        add_ports(name, alias, announcer, NULL, text);
}

void scheduler_review_variables(struct scheduler *scheduler, struct service *service)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    if (!needs_instance(scheduler, first_announcer(scheduler, service)))
        return;
    add_service(scheduler, service->name, service->name, "", &text);
    if (service->variables != NULL && streq(service->variables, text.text))
        return;
    free(service->variables);
    service->variables = strbuf_take(&text);
    for (const struct service_link *need = service->needers; need != NULL; need = need->next)
        scheduler_mark(scheduler, need->unit->name)->environment = true;
}

char *scheduler_environment(const struct scheduler *scheduler, const struct requirements *requirements)
{
    const struct strlist *needs = &requirements->service.known;
    _cleanup_(freep) char *domain =
        needs->count > 0 ? registry_setting_text(scheduler->registry, SETTING_DNS_DOMAIN) : NULL;
    struct strbuf text = {0};

    for (size_t i = 0; i < needs->count; i++) {
        _cleanup_(strlist_done) struct strlist names = {0};

        if (strlist_has(&requirements->service.hidden, needs->items[i]))
            continue;
        service_add_local_names(&requirements->service, needs->items[i], &names);
        for (size_t j = 0; j < names.count; j++)
            add_service(scheduler, needs->items[i], names.items[j], domain, &text);
    }
    return strbuf_take(&text);
}
