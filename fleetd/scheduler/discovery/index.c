/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/index.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/copies.h"
#include "raftstore/registry/addresses.h"

/* ---- services ---- */

struct service *service_find(const struct scheduler *scheduler, const char *name)
{
    return name_map_get(&scheduler->services->all, name);
}

static struct service *service_get(struct scheduler *scheduler, const char *name)
{
    struct service *service = NAME_MAP_ENSURE(&scheduler->services->all, name, struct service);

    service->name = name_map_name(service);
    return service;
}

static void list(struct scheduler *scheduler, struct service *service)
{
    if (!service->listed)
        DL_APPEND2(scheduler->services->listed, service, listed_prev, listed_next);
    service->listed = true;
}

void service_mark(struct scheduler *scheduler, struct service *service)
{
    const char *address = registry_service_address(scheduler->registry, service->name);
    struct service *same = address != NULL ? service_find(scheduler, address) : NULL;

    service->outdated = scheduler->services->is_pinged_outdated = true;
    list(scheduler, service);
    if (same == NULL)
        return;
    same->outdated = true;
    list(scheduler, same);
}

/* Frees the service if nobody has to do with it any more. */
static void service_release(struct scheduler *scheduler, struct service *service)
{
    if (service->announcers != NULL || service->needers != NULL || service->watches != NULL)
        return;
    if (service->listed)
        DL_DELETE2(scheduler->services->listed, service, listed_prev, listed_next);
    free(service->record);
    free(service->variables);
    name_map_remove(&scheduler->services->all, service);
}

/* ---- units ---- */

struct service_unit *service_unit_find(const struct scheduler *scheduler, const char *name)
{
    return name_map_get(&scheduler->services->units, name);
}

const struct service_unit *service_announcer(const struct scheduler *scheduler, const char *name)
{
    const struct service *service = service_find(scheduler, name);

    for (const struct service_link *link = service != NULL ? service->announcers : NULL; link != NULL;
         link = link->next)
        if (!link->unit->destroyed)
            return link->unit;
    return NULL;
}

void service_mark_announced(struct scheduler *scheduler, const struct service_unit *unit)
{
    for (size_t i = 0; i < unit->announce_count; i++)
        service_mark(scheduler, unit->announces[i].service);
}

const struct service_unit *service_pod_of(const struct scheduler *scheduler, const char *unit)
{
    struct service_member *member;

    HASH_FIND_STR(scheduler->services->members, unit, member);
    return member != NULL ? member->pod : NULL;
}

void service_mark_served(struct scheduler *scheduler, const char *name)
{
    const struct service_unit *unit = service_unit_find(scheduler, name),
                              *pod = service_pod_of(scheduler, name);

    if (unit != NULL)
        service_mark_announced(scheduler, unit);
    if (pod != NULL)
        service_mark_announced(scheduler, pod);
}

static void add_members(struct scheduler *scheduler, struct service_unit *pod,
                        const struct registry_unit *known)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    pod_list_members(known, known->content, &names);
    pod->members = names.count > 0 ? xcalloc(names.count, sizeof *pod->members) : NULL;
    pod->member_count = names.count;
    for (size_t i = 0; i < names.count; i++) {
        struct service_member *member = &pod->members[i];

        member->name = xstrdup(names.items[i]);
        member->pod = pod;
        HASH_ADD_KEYPTR(hh, scheduler->services->members, member->name, strlen(member->name), member);
    }
}

static void forget_members(struct scheduler *scheduler, struct service_unit *pod)
{
    for (size_t i = 0; i < pod->member_count; i++) {
        struct service_member *member = &pod->members[i];

        HASH_DEL(scheduler->services->members, member);
        free(member->name);
    }
    free(TAKE_PTR(pod->members));
    pod->member_count = 0;
}

static void check_addresses(struct scheduler *scheduler, const struct service_unit *unit)
{
    for (size_t i = 0; i < unit->announce_count; i++)
        strlist_add(&scheduler->services->unchecked, unit->announces[i].service->name);
    for (size_t i = 0; i < unit->need_count && unit->reads_addresses_once; i++)
        if (unit->needs[i].is_optional)
            strlist_add(&scheduler->services->unchecked, unit->needs[i].service->name);
}

bool service_needs_address(const struct scheduler *scheduler, const char *name)
{
    const struct service *service = service_find(scheduler, name);

    if (service_announcer(scheduler, name) != NULL)
        return true;
    for (const struct service_link *link = service != NULL ? service->needers : NULL; link != NULL;
         link = link->next)
        if (link->is_optional && link->unit->reads_addresses_once && !link->unit->destroyed)
            return true;
    return false;
}

static void forget_links(struct scheduler *scheduler, struct service_unit *unit)
{
    service_mark_announced(scheduler, unit);
    check_addresses(scheduler, unit);
    for (size_t i = 0; i < unit->announce_count; i++) {
        struct service *service = unit->announces[i].service;

        DL_DELETE(service->announcers, &unit->announces[i]);
        service_release(scheduler, service);
    }
    for (size_t i = 0; i < unit->need_count; i++) {
        struct service *service = unit->needs[i].service;

        DL_DELETE(service->needers, &unit->needs[i]);
        service_release(scheduler, service);
    }
    forget_members(scheduler, unit);
    free(unit->announces);
    free(unit->needs);
    unit->announces = unit->needs = NULL;
    unit->announce_count = unit->need_count = 0;
}

void service_forget_unit(struct scheduler *scheduler, struct service_unit *unit)
{
    forget_links(scheduler, unit);
    strlist_done(&unit->older_names);
    name_set_done(&unit->presumed);
    name_map_remove(&scheduler->services->units, unit);
}

static struct service_link *new_links(struct scheduler *scheduler, struct service_unit *unit,
                                      const struct strlist *names)
{
    struct service_link *links = xcalloc(names->count, sizeof *links);

    for (size_t i = 0; i < names->count; i++) {
        links[i].unit = unit;
        links[i].service = service_get(scheduler, names->items[i]);
        service_mark(scheduler, links[i].service);
    }
    return links;
}

static void add_links(struct scheduler *scheduler, struct service_unit *unit,
                      const struct service_rules *rules)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    service_add_names(rules, unit->name, &names);
    for (size_t i = 0; i < unit->older_names.count; i++)
        strlist_add(&names, unit->older_names.items[i]);
    unit->announces = new_links(scheduler, unit, &names);
    unit->announce_count = names.count;
    for (size_t i = 0; i < unit->announce_count; i++)
        DL_APPEND(unit->announces[i].service->announcers, &unit->announces[i]);
    unit->needs = new_links(scheduler, unit, &rules->known);
    unit->need_count = rules->known.count;
    for (size_t i = 0; i < unit->need_count; i++) {
        unit->needs[i].is_optional = !strlist_has(&rules->needs, rules->known.items[i]);
        DL_APPEND(unit->needs[i].service->needers, &unit->needs[i]);
    }
    check_addresses(scheduler, unit);
}

/* Units that need what this one announces must get to know its ports, if they know those of no other
 * (needs.c).
 */
static void mark_environments(struct scheduler *scheduler, const struct service_unit *unit)
{
    for (size_t i = 0; i < unit->announce_count; i++) {
        const struct service *service = unit->announces[i].service;

        if (service->announcers != &unit->announces[i])
            continue;
        for (const struct service_link *need = service->needers; need != NULL; need = need->next)
            scheduler_mark(scheduler, need->unit->name)->environment = true;
    }
}

static void add_older_names(const struct registry_unit *unit, const struct registry_content *content,
                            struct strlist *to)
{
    _cleanup_(strlist_done) struct strlist names = {0}, own = {0};

    if (content == NULL || content == unit->content)
        return;
    service_add_names(&registry_requirements(unit, content)->service, unit->name, &names);
    service_add_names(&unit->requirements->service, unit->name, &own);
    for (size_t i = 0; i < names.count; i++)
        if (!strlist_has(&own, names.items[i]) && !strlist_has(to, names.items[i]))
            strlist_add(to, names.items[i]);
}

/* The names that the unit's own content lacks, and that one of its copies has or one of its machines reports.
 */
static void find_older_names(const struct scheduler *scheduler, const struct registry_unit *unit,
                             struct strlist *ret)
{
    const bool is_everywhere = unit->requirements->global || unit->was_global;
    const struct registry_content *last = NULL;

    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct host *host = host_find(scheduler->hosts, copy->machine_id);

        add_older_names(unit, host != NULL ? scheduler_content_on(scheduler, host, unit) : copy->content,
                        ret);
    }
    for (const struct host *host = is_everywhere ? scheduler->hosts : NULL; host != NULL;
         host = host->hh.next) {
        const struct registry_content *content = scheduler_content_on(scheduler, host, unit);

        if (content != last)
            add_older_names(unit, content, ret);
        last = content;
    }
    strlist_sort(ret);
}

static bool is_indexed(const struct service_unit *unit, const char *hash, const struct strlist *older_names)
{
    if (unit == NULL || unit->destroyed || !streq(unit->hash, hash) ||
        unit->older_names.count != older_names->count)
        return false;
    for (size_t i = 0; i < older_names->count; i++)
        if (!streq(unit->older_names.items[i], older_names->items[i]))
            return false;
    return true;
}

void service_index_unit(struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *known = registry_unit(scheduler->registry, name);
    const struct service_rules *rules = known != NULL ? &known->requirements->service : NULL;
    struct service_unit *unit = service_unit_find(scheduler, name);
    _cleanup_(strlist_done) struct strlist older_names = {0};

    if (known == NULL) {
        if (unit == NULL || unit->destroyed)
            return;
        unit->destroyed = true; /* needs.c forgets it when it is on no machine any more. */
        service_mark_announced(scheduler, unit);
        check_addresses(scheduler, unit);
        mark_environments(scheduler, unit);
        return;
    }
    find_older_names(scheduler, known, &older_names);
    if (is_indexed(unit, known->content->hash, &older_names))
        return;
    if (unit != NULL)
        mark_environments(scheduler, unit);
    if (!service_is_offered(rules) && older_names.count == 0 && rules->known.count == 0) {
        if (unit != NULL)
            service_forget_unit(scheduler, unit);
        return;
    }
    unit = NAME_MAP_ENSURE(&scheduler->services->units, name, struct service_unit);
    unit->name = name_map_name(unit);
    forget_links(scheduler, unit);
    unit->destroyed = false;
    unit->reads_addresses_once = known->requirements->quadlet != NULL && rules->hides_variables;
    memcpy(unit->hash, known->content->hash, sizeof unit->hash);
    strlist_done(&unit->older_names);
    strlist_copy(&unit->older_names, &older_names);
    add_links(scheduler, unit, rules);
    add_members(scheduler, unit, known);
    mark_environments(scheduler, unit);
}

void service_index_mark(struct scheduler *scheduler, const struct mark *mark)
{
    const struct registry_unit *known = mark->found;
    const struct service_unit *unit = service_unit_find(scheduler, mark->unit);
    bool may_differ = mark->everywhere || known == NULL || !known->requirements->global ||
                      (unit != NULL && unit->older_names.count > 0);

    HOST_FOREACH (host, &mark->hosts) {
        _cleanup_(strlist_done) struct strlist older_names = {0};

        if (!may_differ)
            add_older_names(known, scheduler_content_on(scheduler, host, known), &older_names);
        may_differ = may_differ || older_names.count > 0;
    }
    if (may_differ)
        service_index_unit(scheduler, mark->unit);
}

void service_index_all(struct scheduler *scheduler)
{
    const struct registry_unit *known;

    NAME_MAP_FOREACH (const struct service_unit, unit, &scheduler->services->units)
        service_index_unit(scheduler, unit->name); /* It may have been destroyed. */
    REGISTRY_FOREACH (known, scheduler->registry, INDEX_SERVICES, "")
        service_index_unit(scheduler, known->name);
}

/* ---- watchers ---- */

static void remove_watch(struct scheduler *scheduler, struct service_watch *watch)
{
    struct service *service = watch->service;

    DL_DELETE(service->watches, watch);
    name_map_remove(&watch->watcher->watches, watch);
    service_release(scheduler, service);
}

bool service_watch(struct scheduler *scheduler, struct service_watcher *watcher, const char *name)
{
    struct service_watch *watch = name_map_get(&watcher->watches, name);

    if (watch == NULL) {
        if (name_map_count(&watcher->watches) >= SERVICES_WATCHED_MAX)
            return false;
        watch = NAME_MAP_ENSURE(&watcher->watches, name, struct service_watch);
        watch->watcher = watcher;
        watch->service = service_get(scheduler, name);
        DL_APPEND(watch->service->watches, watch);
    }
    watch->answered = false;
    list(scheduler, watch->service);
    return true;
}

void service_unwatch(struct scheduler *scheduler, struct service_watcher *watcher, const char *name)
{
    struct service_watch *watch = name_map_get(&watcher->watches, name);

    if (watch != NULL)
        remove_watch(scheduler, watch);
}

static void forget_watcher(struct scheduler *scheduler, struct service_watcher *watcher)
{
    NAME_MAP_FOREACH (struct service_watch, watch, &watcher->watches)
        remove_watch(scheduler, watch);
    strbuf_done(&watcher->answer);
    name_map_remove(&scheduler->services->watchers, watcher);
}

struct service_watcher *service_watcher_get(struct scheduler *scheduler, const char *machine_id,
                                            uint64_t session_id)
{
    struct service_watcher *watcher = name_map_get(&scheduler->services->watchers, machine_id);

    if (watcher != NULL && watcher->session_id != session_id)
        forget_watcher(scheduler, watcher);
    watcher = NAME_MAP_ENSURE(&scheduler->services->watchers, machine_id, struct service_watcher);
    watcher->session_id = session_id;
    name_set_add(&scheduler->services->due_watchers, machine_id);
    return watcher;
}

void service_forget_session(struct scheduler *scheduler, const char *machine_id, uint64_t session_id)
{
    struct service_watcher *watcher = name_map_get(&scheduler->services->watchers, machine_id);

    if (watcher != NULL && watcher->session_id == session_id)
        forget_watcher(scheduler, watcher);
}

void service_forget_machine(struct scheduler *scheduler, struct service_machine *machine)
{
    free(machine->name);
    free(machine->facts);
    free(machine->boot_id);
    free(machine->address);
    name_map_remove(&scheduler->services->machines, machine);
}

void service_forget_boot(struct lost_machines *lost, size_t index)
{
    struct ended_boot *boot = &lost->ended[index];

    free(boot->machine_id);
    free(boot->boot_id);
    free(boot->address);
    memmove(boot, boot + 1, (--lost->ended_count - index) * sizeof *boot);
}

void service_index_init(struct scheduler *scheduler)
{
    struct services *services = scheduler->services = NEW0(struct services);

    services->due_ms = services->needs_due_ms = services->withdrawn_due_ms = UINT64_MAX;
}

void service_index_done(struct scheduler *scheduler)
{
    struct services *services = scheduler->services;

    NAME_MAP_FOREACH (struct service_watcher, watcher, &services->watchers)
        forget_watcher(scheduler, watcher);
    NAME_MAP_FOREACH (struct service_unit, unit, &services->units)
        service_forget_unit(scheduler, unit);
    NAME_MAP_FOREACH (struct service_machine, machine, &services->machines)
        service_forget_machine(scheduler, machine);
    strlist_done(&services->unchecked);
    name_set_done(&services->due_watchers);
    name_set_done(&services->pinged);
    name_set_done(&services->on_loopback);
    name_set_done(&services->lost.ids);
    name_set_done(&services->lost.untold);
    strlist_done(&services->lost.addresses);
    while (services->lost.ended_count > 0)
        service_forget_boot(&services->lost, 0);
    free(services->lost.ended);
    strlist_done(&services->withdrawn);
    free(services);
}
