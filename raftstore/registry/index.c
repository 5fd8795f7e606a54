/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/index.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/name_index.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/state.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/quadlet/devices.h"

struct registry_list { /* Never empty. */
    enum registry_index index;
    char *key;
    struct ordered units;
    enum { LIST_IDLE, LIST_HAD_UNIT, LIST_HAS_UNIT } visit; /* Only while one unit is being indexed. */
    NAME_LIST_HANDLE(struct registry_list) hh;
};

struct indexing {
    struct registry *registry;
    struct registry_unit *unit;
    struct registry_listings lists;
};

static int compare_name(const void *name, union ordered_item item)
{
    return strcmp(name, ((const struct registry_unit *)item.pointer)->name);
}

static struct registry_list *find_list(const struct registry *registry, enum registry_index index,
                                       const char *key)
{
    return name_index_item(&registry->lists_by_key[index], key);
}

struct ordered_cursor registry_index_seek(const struct registry *registry, enum registry_index index,
                                          const char *key, const char *from)
{
    static const struct ordered empty;
    const struct registry_list *list = find_list(registry, index, key);

    if (list == NULL)
        return ordered_begin(&empty);
    return from[0] == '\0' ? ordered_begin(&list->units) : ordered_seek(&list->units, compare_name, from);
}

size_t registry_index_count(const struct registry *registry, enum registry_index index, const char *key)
{
    const struct registry_list *list = find_list(registry, index, key);

    return list != NULL ? list->units.count : 0;
}

void registry_index_add_keys(const struct registry *registry, enum registry_index index, struct strlist *to)
{
    for (const struct registry_list *list = registry->indexes[index]; list != NULL; list = list->hh.next)
        strlist_add(to, list->key);
}

static void add_key(struct indexing *to, enum registry_index index, const char *key)
{
    struct registry_list *list = find_list(to->registry, index, key);

    if (list == NULL) {
        list = NEW_NAMED(struct registry_list, key, key);
        list->index = index;
        NAME_LIST_APPEND(to->registry->indexes[index], &to->registry->lists_by_key[index], list, key);
        to->registry->route_changes += index == INDEX_ROUTES;
    }
    if (list->visit == LIST_HAS_UNIT)
        return;
    if (list->visit == LIST_IDLE)
        ordered_add(&list->units, compare_name, to->unit->name, (union ordered_item){.pointer = to->unit});
    list->visit = LIST_HAS_UNIT;
    GROW(to->lists.items, to->lists.capacity, to->lists.count + 1);
    to->lists.items[to->lists.count++] = list;
}

static void add_if(struct indexing *to, enum registry_index index, bool condition)
{
    if (condition)
        add_key(to, index, "");
}

static void add_keys(struct indexing *to, enum registry_index index, const struct strlist *keys)
{
    for (size_t i = 0; i < keys->count; i++)
        add_key(to, index, keys->items[i]);
}

void registry_set_key(uint64_t set, char ret[REGISTRY_SET_KEY_SIZE])
{
    snprintf(ret, REGISTRY_SET_KEY_SIZE, "%" PRIx64, set);
}

static bool has_other_revision(const struct registry_unit *unit)
{
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL && copy->content != unit->content)
            return true;
    return false;
}

static bool has_files(const struct registry_unit *unit)
{
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL && copy->content->manifest != NULL)
            return true;
    for (size_t i = 0; i < unit->revision_count; i++)
        if (unit->revisions[i].content->manifest != NULL)
            return true;
    return unit->content->manifest != NULL;
}

static void find_service_keys(struct indexing *to, const struct registry_unit *unit)
{
    const struct service_rules *service = &unit->requirements->service;
    _cleanup_(strlist_done) struct strlist names = {0}, claims = {0};

    service_add_names(service, unit->name, &names);
    add_keys(to, INDEX_ANNOUNCING, &names);
    add_keys(to, INDEX_CLIENTS, &service->known);
    route_add_claims(unit, &claims);
    add_keys(to, INDEX_ROUTES, &claims);
    add_if(to, INDEX_PROXIES, route_table_is_loaded_by(unit));
    add_if(to, INDEX_SERVICES,
           service_is_offered(service) || service->known.count > 0 || has_other_revision(unit));
    add_if(to, INDEX_NEEDING,
           service->needs.count + service->jobs.count > 0 &&
               (service_is_offered(service) || unit->requirements->job.run_once));
}

static void add_devices_of(struct indexing *to, const struct registry_content *content)
{
    if (content != NULL && content != to->unit->content &&
        devices_may_be_in(content->text, content->text_size))
        add_keys(to, INDEX_DEVICES, quadlet_devices(registry_requirements(to->unit, content)->quadlet));
}

/* A rollback must know where the devices of an earlier revision are. */
static void find_devices(struct indexing *to, const struct registry_unit *unit)
{
    if (unit->requirements->quadlet == NULL)
        return;
    add_keys(to, INDEX_DEVICES, &unit->requirements->quadlet->devices);
    add_devices_of(to, registry_wanted_content(unit));
    for (size_t i = 0; i < unit->revision_count; i++)
        add_devices_of(to, unit->revisions[i].content);
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        add_devices_of(to, copy->content);
}

static void find_shared_names(struct indexing *to, const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;

    for (size_t i = 0; i < r->state.written.count; i++) {
        const char *name = r->state.written.items[i];

        for (const char *slash = strchr(name, '/'); slash != NULL && name[0] != '/';
             slash = strchr(slash + 1, '/')) {
            _cleanup_(freep) char *parent = xstrndup(name, (size_t)(slash - name));

            add_key(to, INDEX_DATA_BELOW, parent);
        }
    }
    if (unit->set == 0)
        return;
    add_keys(to, INDEX_SHARED_NAMES, &r->service.known);
    if (r->quadlet != NULL)
        add_keys(to, INDEX_SHARED_NAMES, &r->quadlet->networks);
    for (size_t i = 0; i < r->credentials.count; i++)
        add_key(to, INDEX_SHARED_NAMES, r->credentials.items[i].name);
}

static void find_tie_keys(struct indexing *to, const struct registry_unit *unit)
{
    _cleanup_(strlist_done) struct strlist opened = {0};

    state_add_with_parents(&unit->requirements->state.opened, &opened);
    add_keys(to, INDEX_DATA_OPENED, &opened);
    add_if(to, INDEX_TIED, unit->has_tied_lease || unit->lease_deferred_at != 0 || unit->anchor != NULL);
    if (unit->anchor != NULL)
        add_key(to, INDEX_ANCHORED, unit->anchor);
    if (unit->requirements->activates != NULL)
        add_key(to, INDEX_ACTIVATING, unit->requirements->activates);
}

static void find_keys(struct indexing *to, const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;
    const bool active = unit->desired != UNIT_STATE_INACTIVE, placed = unit->target[0] != '\0';
    const bool moved = registry_first_previous(unit) != NULL || unit->was_global;

    char set[REGISTRY_SET_KEY_SIZE];

    add_key(to, INDEX_ALL, "");
    find_service_keys(to, unit);
    if (unit->set != 0) {
        registry_set_key(unit->set, set);
        add_key(to, INDEX_SET, set);
    }
    add_if(to, INDEX_GLOBAL, r->global || unit->was_global);
    add_if(to, INDEX_UNPLACED, active && !placed && !r->global);
    if (placed)
        add_key(to, INDEX_ON_MACHINE, unit->target);
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        add_key(to, INDEX_ON_MACHINE, copy->machine_id);
    add_if(to, INDEX_MOVED, placed && moved);
    add_if(to, INDEX_HANDOVER, registry_in_handover(unit));
    add_keys(to, INDEX_NAMING, &r->machine_of);
    add_keys(to, INDEX_NAMING, &r->dependencies.required);
    add_keys(to, INDEX_NAMING, &r->dependencies.wanted);
    add_keys(to, INDEX_NAMING, &r->service.jobs);
    if (unit->timer != NULL)
        add_key(to, INDEX_NAMING, unit->timer);
    if (r->timer_starts != NULL)
        add_key(to, INDEX_NAMING, r->timer_starts);
    for (size_t i = 0; i < registry_extras(unit)->instances.count; i++) {
        _cleanup_(freep) char *template = instances_template(registry_extras(unit)->instances.items[i]);

        add_key(to, INDEX_WITH_INSTANCES, template);
    }
    add_keys(to, INDEX_DATA, &r->state.used);
    find_shared_names(to, unit);
    find_devices(to, unit);
    add_if(to, INDEX_EXPIRING, r->job.expire_ms > 0 || r->job.is_removed);
    add_if(to, INDEX_GROWING, registry_replicas_missing(unit) > 0);
    add_if(to, INDEX_WITH_FILES, has_files(unit));
    add_if(to, INDEX_MIRRORED, r->mirror.interval_ms > 0 && !unit_name_is_template(unit->name));
    find_tie_keys(to, unit);
    add_if(to, INDEX_LEASED, r->stop_ms > 0);
    add_if(to, INDEX_LEASED_ACTIVE, r->stop_ms > 0 && active);
    add_if(to, INDEX_LEASED_OPEN, r->stop_ms > 0 && active && placed && (moved || !unit->leased));
}

static void leave_list(struct registry *registry, struct registry_list *list, const char *name)
{
    list->visit = LIST_IDLE;
    ordered_remove(&list->units, compare_name, name);
    if (list->units.count > 0)
        return;
    NAME_LIST_DELETE(registry->indexes[list->index], &registry->lists_by_key[list->index], list, key);
    registry->route_changes += list->index == INDEX_ROUTES;
    ordered_done(&list->units);
    free(list);
}

/* Whether a claim to a TCP port counts depends on the files of its units, and not only on its key. A
 * template or an instance may take the port that other instances still claim. */
static bool may_hand_port_back(const struct registry_unit *unit)
{
    if (strchr(unit->name, '@') != NULL &&
        (unit_name_is_template(unit->name) || service_taken_count(&unit->requirements->service) > 0))
        return true;
    for (size_t i = 0; i < unit->listings.count; i++)
        if (unit->listings.items[i]->index == INDEX_ROUTES && unit->listings.items[i]->key[0] == ':')
            return true;
    return false;
}

void registry_index_update(struct registry *registry, struct registry_unit *unit)
{
    const struct registry_listings before = unit->listings;
    struct indexing indexing = {.registry = registry, .unit = unit};

    for (size_t i = 0; i < before.count; i++)
        before.items[i]->visit = LIST_HAD_UNIT;
    registry->route_changes += may_hand_port_back(unit);
    find_keys(&indexing, unit);
    for (size_t i = 0; i < before.count; i++)
        if (before.items[i]->visit == LIST_HAD_UNIT)
            leave_list(registry, before.items[i], unit->name);
    free(before.items);
    unit->listings = indexing.lists;
    for (size_t i = 0; i < unit->listings.count; i++)
        unit->listings.items[i]->visit = LIST_IDLE;
}

void registry_index_changes(struct registry *registry)
{
    while (registry->indexed_count < registry->changes.units.count) {
        const char *name = registry->changes.units.items[registry->indexed_count++];
        struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, name);

        if (unit != NULL)
            registry_index_update(registry, unit);
    }
}

void registry_index_remove(struct registry *registry, struct registry_unit *unit)
{
    registry_forget_replica(registry, unit->name);
    for (size_t i = 0; i < unit->listings.count; i++)
        leave_list(registry, unit->listings.items[i], unit->name);
    free(unit->listings.items);
    unit->listings = (struct registry_listings){0};
}

/* ---- all units as an array ---- */

const struct registry_unit *const *registry_units(const struct registry *borrowed, size_t *ret_count)
{
    struct registry *registry = (struct registry *)borrowed; /* The array is only a cache. */
    const struct registry_unit *unit;
    size_t i = 0;

    *ret_count = registry->units_by_name.count;
    if (registry->sorted_units == NULL) {
        registry->sorted_units = xcalloc(*ret_count, sizeof *registry->sorted_units);
        REGISTRY_FOREACH (unit, registry, INDEX_ALL, "")
            registry->sorted_units[i++] = unit;
    }
    return registry->sorted_units;
}

bool registry_is_growing(const struct registry *registry)
{
    return registry_index_count(registry, INDEX_GROWING, "") > 0 &&
           registry_level(registry) >= FEATURE_LEVEL_LARGE &&
           registry_unit_count(registry) < level_units_max(registry_level(registry));
}
