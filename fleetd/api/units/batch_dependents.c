/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the units of an "apply" that systemd restarts together with another unit of their machine. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_map.h"
#include "fleetd/api/units/batch.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/replicas.h"

struct restart {
    const struct registry_unit *cause; /* NULL: the unit itself changes. */
};

struct search {
    const struct batch *batch;
    struct name_map dependents; /* For a unit, a strlist of the request's instances that restart with it. */
    struct name_map restarts;   /* Of struct restart, by unit. */
};

static void list_done(void *list)
{
    strlist_done(list);
}

static void search_done(struct search *search)
{
    name_map_done(&search->dependents, list_done);
    name_map_done(&search->restarts, NULL);
}

static const struct registry_unit *instance_of(const struct batch *batch, const struct item *item, size_t i)
{
    return item->apply && item->before != NULL ? registry_rollout_instance(batch->registry, item->before, i)
                                               : NULL;
}

/* NULL: the request does not apply the unit. */
static struct item *item_of(const struct batch *batch, const char *unit)
{
    struct item *item;

    unit = registry_history_owner(batch->registry, registry_unit(batch->registry, unit))->name;
    HASH_FIND_STR(batch->by_name, unit, item);
    return item != NULL && item->apply ? item : NULL;
}

static struct search search_begin(const struct batch *batch)
{
    struct search search = {.batch = batch};
    const struct registry_unit *unit;

    for (size_t i = 0; i < batch->count; i++)
        for (size_t j = 0; (unit = instance_of(batch, &batch->items[i], j)) != NULL; j++) {
            const struct strlist *names = &unit->requirements->dependencies.restarts_with;

            for (size_t k = 0; k < names->count; k++)
                strlist_add(NAME_MAP_ENSURE(&search.dependents, names->items[k], struct strlist), unit->name);
        }
    return search;
}

static bool runs(const struct batch *batch, const struct registry_unit *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;

    if (unit->desired == UNIT_STATE_LAUNCHED && !unit->requirements->job.ends)
        return unit->target[0] != '\0' || unit->requirements->global;
    status = scheduler_status_brief(batch->scheduler, unit->name);
    return status->serves && !scheduler_is_at_work(batch->scheduler, unit);
}

static void add_restart(struct search *search, const char *unit, const struct registry_unit *cause)
{
    NAME_MAP_ENSURE(&search->restarts, unit, struct restart)->cause = cause;
}

static void pass_on(struct search *search, const struct registry_unit *unit,
                    const struct registry_unit *other)
{
    if ((unit->requirements->global || other->requirements->global || streq(other->target, unit->target)) &&
        strlist_has(&other->requirements->dependencies.restarts_with, unit->name) &&
        name_map_get(&search->restarts, other->name) == NULL && runs(search->batch, other))
        add_restart(search, other->name, unit);
}

/* A chain may lead through a unit outside the request. */
static void search_run(struct search *search)
{
    const struct registry *registry = search->batch->registry;

    for (void *at = name_map_first(&search->restarts); at != NULL; at = name_map_next(at)) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(at)), *other;
        const struct strlist *names = name_map_get(&search->dependents, unit->name);

        for (size_t i = 0; names != NULL && i < names->count; i++)
            pass_on(search, unit, registry_unit(registry, names->items[i]));
        REGISTRY_FOREACH (other, registry, INDEX_NAMING, unit->name)
            pass_on(search, unit, other);
    }
}

void batch_count_dependents(const struct batch *batch, const struct strlist *restarted, json_t *units)
{
    _cleanup_(search_done) struct search search = search_begin(batch);

    for (size_t i = 0; i < restarted->count; i++)
        add_restart(&search, restarted->items[i], NULL);
    search_run(&search);
    NAME_MAP_FOREACH (struct restart, restart, &search.restarts) {
        const struct item *item = restart->cause != NULL ? item_of(batch, name_map_name(restart)) : NULL;
        json_t *json = item != NULL ? json_array_get(units, (size_t)(item - batch->items)) : NULL;

        if (json != NULL)
            http_json_set_count(json, "restarts",
                                (size_t)json_integer_value(json_object_get(json, "restarts")) + 1);
    }
}

void batch_find_dependents(struct batch *batch)
{
    _cleanup_(search_done) struct search search = search_begin(batch);
    const struct registry_unit *unit;

    for (const struct item *item = batch->items; item < batch->items + batch->count; item++)
        for (size_t i = 0; item->action == APPLY_CHANGE && (unit = instance_of(batch, item, i)) != NULL; i++)
            if ((name_map_get(&search.dependents, unit->name) != NULL ||
                 registry_index_count(batch->registry, INDEX_NAMING, unit->name) > 0) &&
                runs(batch, unit) &&
                scheduler_revision_restarts(batch->scheduler, batch->registry, unit, item->text.text,
                                            item->text.size))
                add_restart(&search, unit->name, NULL);
    search_run(&search);
    NAME_MAP_FOREACH (struct restart, restart, &search.restarts) {
        struct item *item = item_of(batch, name_map_name(restart));

        unit = restart->cause;
        if (unit != NULL && item != NULL && item->failure == NULL && item->restarted_by == NULL)
            item->restarted_by = xstrdup(registry_history_owner(batch->registry, unit)->name);
    }
}
