/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the units of a rollback group. A unit waits for another one either in the leader (tied_updates.h) or
 * on their machine (fleetd/agent/prepare/ties.h). */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/rollouts/rollback_group.h"
#include "fleetd/scheduler/rollouts/tied_updates.h"
#include "raftstore/registry/contents.h"
#include "units/instances.h"

/* The units of a pod that one request has changed go back together (docs/design/containers.md). If 'unit' is
 * a pod or one of its containers, appends the names of the pod's other units that got their newest revision
 * with it, and have an earlier one that was healthy. */
static void find_pod_units(const struct registry *registry, const struct registry_unit *unit,
                           struct strlist *ret)
{
    const struct registry_revision *own = registry_rollout(unit);

    if (registry_requirements(unit, own->content)->quadlet == NULL)
        return;
    for (const struct registry_unit *pod = registry_first_rollout(registry); pod != NULL;
         pod = registry_next_rollout(pod)) {
        _cleanup_(strlist_done) struct strlist names = {0};

        if (registry_rollout(pod)->since == own->since)
            pod_list_members(pod, registry_wanted_content(pod), &names);
        if (names.count > 0)
            strlist_add(&names, pod->name);
        for (size_t i = 0; i < names.count && strlist_has(&names, unit->name); i++) {
            const struct registry_unit *other = registry_unit(registry, names.items[i]);

            if (other != NULL && !strlist_has(ret, other->name) && registry_revision_before(other) != NULL &&
                registry_newest_revision(other)->since == own->since)
                strlist_add(ret, other->name);
        }
    }
}

/* The instances of a unit or template, each with its machine; a global unit with each of its machines. */
struct places {
    struct place {
        const struct registry_unit *unit;
        const char *machine_id;
    } * items;
    size_t count, capacity;
};

static void places_done(struct places *places)
{
    free(places->items);
}

static void add_place(struct places *places, const struct registry_unit *unit, const char *machine_id)
{
    GROW(places->items, places->capacity, places->count + 1);
    places->items[places->count++] = (struct place){unit, machine_id};
}

/* 'host' may be NULL. */
static bool may_have(const struct host *host, const struct registry_unit *unit)
{
    return host != NULL && host->state != MACHINE_LOST &&
           (host->state != MACHINE_READY || host_is_assigned(host, unit->name, 0));
}

static void find_places(const struct scheduler *scheduler, const struct registry_unit *root,
                        struct places *ret)
{
    const struct registry_unit *unit;

    for (size_t i = 0; (unit = registry_rollout_instance(scheduler->registry, root, i)) != NULL; i++) {
        if (!unit->requirements->global) {
            add_place(ret, unit, unit->target);
            continue;
        }
        for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
            if (may_have(host, unit))
                add_place(ret, unit, host->id);
    }
}

static const struct registry_revision *newest_of(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit)
{
    return registry_newest_revision(registry_history_owner(scheduler->registry, unit));
}

static const struct registry_content *assigned_content(const struct scheduler *scheduler, struct place place)
{
    return registry_content_on(scheduler->registry, place.unit, place.machine_id, "");
}

/* The hash of the unit file on the machine. NULL: the machine was given the newest one, and has not reported.
 */
static const char *present_hash(const struct scheduler *scheduler, struct place place)
{
    const struct scheduler_report *report =
        host_report(host_find(scheduler->hosts, place.machine_id), place.unit->name);
    const struct registry_content *assigned = assigned_content(scheduler, place);

    if (report != NULL)
        return report->hash;
    return assigned != newest_of(scheduler, place.unit)->content ? assigned->hash : NULL;
}

/* Whether the machine was given the newest revision, and may not have started it. Without a report, only a
 * revision of the registry's version 'since' counts. */
static bool is_pending(const struct scheduler *scheduler, struct place place, uint64_t since)
{
    const struct registry_revision *newest = newest_of(scheduler, place.unit);
    const char *hash;

    if (newest == NULL || place.unit->desired == UNIT_STATE_INACTIVE ||
        assigned_content(scheduler, place) != newest->content)
        return false;
    hash = present_hash(scheduler, place);
    return hash != NULL ? !streq(hash, newest->content->hash)
                        : newest->since == since && newest->state != ROLLOUT_DONE;
}

/* The units that this one names. Wants= is left out, because a failure does not hold such a unit back. */
static void list_named(const struct registry_unit *unit, struct strlist *ret)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        str_has_suffix(unit->name, ".service") ? NULL : registry_content_parse(unit->content);
    _cleanup_(freep) char *service = file != NULL ? instances_activated(file, unit->name) : NULL;

    strlist_copy(ret, &unit->requirements->dependencies.required);
    for (size_t i = 0; i < unit->requirements->machine_of.count; i++)
        strlist_add(ret, unit->requirements->machine_of.items[i]);
    if (service != NULL)
        strlist_add(ret, service);
}

/* Appends the units that the machine may hold back together with an instance of 'root'. */
static void find_held(const struct scheduler *scheduler, const struct registry_unit *root,
                      const char *machine_id, struct strlist *ret)
{
    const struct registry *registry = scheduler->registry;
    const struct host *host = host_find(scheduler->hosts, machine_id);
    const uint64_t since = registry_newest_revision(root)->since;
    _cleanup_(name_set_done) struct name_set pending = {0};
    const struct registry_unit *unit;

    for (int global = 0; global <= 1; global++)
        REGISTRY_FOREACH (unit, registry, global ? INDEX_GLOBAL : INDEX_ON_MACHINE, global ? "" : machine_id)
            if ((!global || may_have(host, unit)) &&
                is_pending(scheduler, (struct place){unit, machine_id}, since))
                name_set_add(&pending, unit->name);
    NAME_SET_FOREACH (entry, &pending) {
        _cleanup_(strlist_done) struct strlist named = {0};

        unit = registry_unit(registry, entry->name);
        list_named(unit, &named);
        for (size_t i = 0; i < named.count; i++) {
            if (!name_set_has(&pending, named.items[i]))
                continue;
            if (registry_history_owner(registry, unit) == root)
                strlist_add(ret, named.items[i]);
            else if (registry_history_owner(registry, registry_unit(registry, named.items[i])) == root)
                strlist_add(ret, unit->name);
        }
    }
}

/* Why this instance keeps its unit 'root' from going back with a revision of the version 'since'; or NULL. */
static const char *find_obstacle(const struct scheduler *scheduler, const struct registry_unit *root,
                                 struct place place, uint64_t since)
{
    const struct registry_revision *newest = registry_newest_revision(root),
                                   *before = registry_revision_before(root);
    const char *hash = present_hash(scheduler, place);

    if (scheduler_is_job(place.unit))
        return "it is a job, and a rollback would run it again";
    if (registry_requirements(place.unit, newest->content)->update.on_failure == UPDATE_ON_FAILURE_CONTINUE)
        return "it has UpdateOnFailure=continue";
    if (newest->since != since)
        return "another request has changed or resumed it";
    if (newest->back)
        return "that revision is a rollback";
    if (before == NULL)
        return "no earlier revision was healthy";
    if (registry_level(scheduler->registry) < FEATURE_LEVEL_NOTES)
        return "the cluster's feature level is too low";
    if (hash == NULL)
        return "no machine has reported which revision it runs";
    return streq(hash, before->content->hash) ? NULL : "not all of its copies run the last healthy revision";
}

/* Adds the unit to the group's 'names' or 'left', unless it has started its newest revision everywhere, or is
 * going back by itself. */
static bool add_if_waiting(const struct scheduler *scheduler, const struct registry_unit *root,
                           uint64_t since, struct rollback_group *group)
{
    const struct registry_revision *newest = registry_newest_revision(root);
    _cleanup_(places_done) struct places places = {0};
    const char *cause = NULL;
    bool waits = false;

    find_places(scheduler, root, &places);
    for (size_t i = 0; i < places.count; i++) {
        waits = waits || !streq(present_hash(scheduler, places.items[i]) ?: "", newest->content->hash);
        cause = cause ?: find_obstacle(scheduler, root, places.items[i], since);
    }
    if (!waits || (newest->back && newest->since != since))
        return false;
    strlist_add(&group->names, root->name);
    if (cause != NULL)
        rollback_group_leave(group, group->names.count - 1, cause);
    return true;
}

static void find_waiting(const struct scheduler *scheduler, struct rollback_group *group)
{
    const struct registry *registry = scheduler->registry;
    _cleanup_(strlist_done) struct strlist queue = {0};
    _cleanup_(name_set_done) struct name_set seen = {0};

    strlist_copy(&queue, &group->names);
    for (size_t i = 0; i < queue.count; i++)
        name_set_add(&seen, queue.items[i]);
    for (size_t next = 0; next < queue.count; next++) {
        const struct registry_unit *root = registry_unit(registry, queue.items[next]);
        const struct registry_revision *newest = root != NULL ? registry_newest_revision(root) : NULL;
        _cleanup_(places_done) struct places places = {0};
        _cleanup_(strlist_done) struct strlist tied = {0};
        _cleanup_(name_set_done) struct name_set machines = {0};

        if (newest == NULL)
            continue;
        find_places(scheduler, root, &places);
        for (size_t i = 0; i < places.count; i++) {
            scheduler_tied_units(scheduler, places.items[i].unit, &tied);
            if (is_pending(scheduler, places.items[i], newest->since) &&
                name_set_add(&machines, places.items[i].machine_id))
                find_held(scheduler, root, places.items[i].machine_id, &tied);
        }
        for (size_t i = 0; i < tied.count; i++) {
            const struct registry_unit *other =
                registry_history_owner(registry, registry_unit(registry, tied.items[i]));

            if (name_set_add(&seen, other->name) && add_if_waiting(scheduler, other, newest->since, group) &&
                registry_newest_revision(other)->since == newest->since)
                strlist_add(&queue, other->name);
        }
    }
}

void scheduler_rollback_group(const struct scheduler *scheduler, bool whole_pods,
                              struct rollback_group *group)
{
    struct strlist *names = &group->names;
    const size_t named = names->count;

    for (size_t i = 0; i < named && whole_pods; i++)
        find_pod_units(scheduler->registry, registry_unit(scheduler->registry, names->items[i]), names);
    group->required = names->count;
    find_waiting(scheduler, group);
}
