/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/scenarios/site_parts.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/route_claims.h"
#include "units/name.h"
#include "units/short_name.h"

struct search {
    const struct registry *registry;
    const struct scheduler *scheduler;
    struct site_parts *site;
    struct strlist found; /* Units and templates, in the order of their discovery. */
    struct name_set seen, seen_applications;
};

static void find_unit(struct search *search, const struct registry_unit *unit)
{
    const char *name = registry_history_owner(search->registry, unit)->name;

    if (name_set_add(&search->seen, name))
        strlist_add(&search->found, name);
}

/* As in checks/dependents.h, a unit with data counts as behind every service of its application. The
 * providers in the application 'except' do not count; "": all do. */
static void find_providers(struct search *search, const char *service, const char *except)
{
    const struct registry *registry = search->registry;
    const struct registry_unit *provider, *unit;
    char id[REGISTRY_SET_KEY_SIZE];

    REGISTRY_FOREACH (provider, registry, INDEX_ANNOUNCING, service) {
        registry_application_of(registry, provider->name, id);
        if (id[0] != '\0' && streq(id, except))
            continue;
        find_unit(search, provider);
        if (id[0] == '\0' || !name_set_add(&search->seen_applications, id))
            continue;
        REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
            if (registry_is_sticky(registry, unit->requirements))
                find_unit(search, unit);
    }
}

/* Within an application, a need with a "-" means little: each service of a Compose file has one for each
 * other service in its network. Otherwise, a shared database would bring its project's web server along. */
static void find_needs(struct search *search, const struct registry_unit *unit)
{
    const struct service_rules *rules = &unit->requirements->service;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(search->registry, unit->name, id);
    for (size_t i = 0; i < rules->known.count; i++)
        find_providers(search, rules->known.items[i],
                       strlist_has(&rules->needs, rules->known.items[i]) ? "" : id);
}

static void find_proxies(struct search *search)
{
    const struct registry *registry = search->registry;
    _cleanup_(strlist_done) struct strlist parts = {0};
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_PROXIES, "")
        route_add_proxy_parts(unit, &parts);
    for (size_t i = 0; i < parts.count; i++)
        if ((unit = registry_unit(registry, parts.items[i])) != NULL)
            find_unit(search, unit);
}

static bool is_service(const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;

    return unit->desired == UNIT_STATE_LAUNCHED && !r->job.ends && !r->job.run_once &&
           r->timer_starts == NULL;
}

static bool serves_on(const struct scheduler *scheduler, const char *machine_id, const char *unit)
{
    return scheduler_machine_state(scheduler, machine_id) != MACHINE_LOST &&
           copy_serves(scheduler_report(scheduler, machine_id, unit));
}

/* The machines on which one service serves. */
struct tally {
    const struct scheduler *scheduler;
    const char *unit;
    const char *first; /* NULL: there is none yet. */
    bool has_second;
};

static void tally_add(struct tally *tally, const char *machine_id)
{
    tally->first = tally->first ?: machine_id;
    tally->has_second = tally->has_second || !streq(tally->first, machine_id);
}

static bool on_report(const char *unit, const char *machine_id, const struct scheduler_report *report,
                      void *data)
{
    struct tally *tally = data;

    if (!streq(unit, tally->unit))
        return false;
    if (serves_on(tally->scheduler, machine_id, unit))
        tally_add(tally, machine_id);
    return !tally->has_second;
}

static void add_service(struct search *search, const struct registry_unit *owner)
{
    const struct registry *registry = search->registry;
    const struct registry_unit *unit;
    struct site_parts *site = search->site;
    struct site_service *service = NULL;
    struct tally tally = {.scheduler = search->scheduler};
    const char *placed = NULL;

    for (size_t i = 0; (unit = registry_rollout_instance(registry, owner, i)) != NULL; i++) {
        struct site_instance *instance;

        if (!is_service(unit))
            continue;
        if (service == NULL)
            find_needs(search, unit);
        service = NAME_MAP_ENSURE(&site->services, owner->name, struct site_service);
        service->is_global = unit->requirements->global;
        service->has_lease |= unit->has_tied_lease || unit->requirements->stop_ms > 0;
        instance = NAME_MAP_ENSURE(&site->instances, unit->name, struct site_instance);
        instance->service = service;
        tally.unit = unit->name;
        if (service->is_global)
            scheduler_reports_each(search->scheduler, unit->name, on_report, &tally);
        if (unit->target[0] == '\0' ||
            scheduler_machine_state(search->scheduler, unit->target) == MACHINE_LOST)
            continue;
        placed = unit->target;
        instance->serves = serves_on(search->scheduler, unit->target, unit->name);
        if (instance->serves)
            tally_add(&tally, unit->target);
        if (registry_is_sticky(registry, unit->requirements))
            name_set_add(&site->machines, unit->target);
    }
    if (tally.first == NULL && placed != NULL)
        name_set_add(&site->machines, placed);
    if (service == NULL || tally.first == NULL)
        return;
    service->machine_count = tally.has_second ? 2 : 1;
    if (!tally.has_second)
        name_set_add(&site->machines, tally.first);
}

void site_parts_init(struct site_parts *site, const struct registry *registry,
                     const struct scheduler *scheduler, const char *id)
{
    struct search search = {.registry = registry, .scheduler = scheduler, .site = site};
    const struct registry_unit *unit;

    *site = (struct site_parts){.application =
                                    xstrdup(application_name(registry_application_directory(registry, id)))};
    name_set_add(&search.seen_applications, id);
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id) {
        const struct publish_rules *publish = &registry_wanted_requirements(unit)->publish;

        name_set_add(&site->own, unit->name);
        find_unit(&search, unit);
        if (site->subject == NULL && publish->count > 0 && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED)
            site->subject = xstrdup(publish->urls[0].name);
    }
    if (site->subject != NULL)
        find_proxies(&search);
    else
        site->subject = xstrdup(site->application);
    for (size_t i = 0; i < search.found.count; i++)
        add_service(&search, registry_unit(registry, search.found.items[i]));
    strlist_done(&search.found);
    name_set_done(&search.seen);
    name_set_done(&search.seen_applications);
}

void site_parts_done(struct site_parts *site)
{
    free(site->application);
    free(site->subject);
    name_map_done(&site->services, NULL);
    name_map_done(&site->instances, NULL);
    name_set_done(&site->own);
    name_set_done(&site->machines);
}

char *site_parts_title(const struct site_parts *site, const char *unit)
{
    _cleanup_(freep) char *template = unit_name_template(unit);

    if (name_set_has(&site->own, unit) || (template != NULL && name_set_has(&site->own, template)))
        return unit_short_name(unit, site->application);
    return xstrdup(unit);
}
