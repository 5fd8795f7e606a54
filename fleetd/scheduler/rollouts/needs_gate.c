/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/needs_gate.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/discovery/records.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/liveness/unreachable.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/placement/planned_ties.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "units/instances.h"
#include "units/name.h"

struct search {
    const struct scheduler *scheduler;
    uint64_t since;           /* Of the rollout. */
    struct strlist needs;     /* Those that are not met. */
    struct strlist announced; /* The services of the revisions that wait. */
};

/* A rollback or a restart of a revision that was healthy waits for nothing: it may be the way out of a
 * failure. */
static bool is_exempt(const struct registry_unit *unit, const struct registry_revision *rollout)
{
    for (size_t i = 0; i < unit->revision_count && (rollout->back || rollout->restart > 0); i++)
        if (unit->revisions[i].healthy && unit->revisions[i].content == rollout->content &&
            (rollout->back || registry_last_healthy(unit)->content == rollout->content))
            return true;
    return false;
}

/* Whether a step of the rollout is yet to give the instance another unit file. */
static bool gets_revision(const struct registry_revision *rollout, const struct registry_unit *instance)
{
    return instance->requirements->global && !rollout->deferred ? !rollout->at_once
                                                                : instance->content != rollout->content;
}

/* Returns whether other instances may have other needs. */
static bool add_revision(struct search *search, const struct registry_revision *rollout, const char *instance)
{
    _cleanup_(requirements_freep) struct requirements *r =
        registry_content_requirements(rollout->content, instance);

    if (!rollout->deferred)
        scheduler_add_missing_services(search->scheduler, r, search->since, &search->needs);
    scheduler_add_unfinished_jobs(search->scheduler, instance, r, &search->needs);
    service_add_names(&r->service, instance, &search->announced);
    return r->dependencies.vary;
}

/* The instances that timers, sockets and other units activate are no replicas of their template. */
static void add_activated(struct search *search, const struct registry_unit *template)
{
    const struct registry_unit *user;

    REGISTRY_FOREACH (user, search->scheduler->registry, INDEX_WITH_INSTANCES, template->name)
        for (size_t i = 0; i < registry_extras(user)->instances.count; i++) {
            _cleanup_(freep) char *name = instances_template(registry_extras(user)->instances.items[i]);

            if (streq(name, template->name) &&
                (!unit_name_is_template(user->name) ||
                 !registry_requirements(template, registry_wanted_content(template))->dependencies.vary) &&
                !add_revision(search, registry_rollout(template), registry_extras(user)->instances.items[i]))
                return;
        }
}

static bool is_updated_along(const void *data, const struct tie *tie)
{
    const struct search *search = data;
    const struct registry *registry = search->scheduler->registry;
    const struct registry_revision *rollout =
        registry_rollout(registry_history_owner(registry, registry_unit(registry, tie->to)));

    return rollout != NULL && rollout->since == search->since;
}

static void add_tied(struct search *search, const struct registry_unit *instance)
{
    const struct registry *registry = search->scheduler->registry;
    struct tie_walk walk = {registry, TIES_ROLLOUT, is_updated_along, .data = search};
    _cleanup_(name_set_done) struct name_set group = {0};

    /* A single rollout has no ties. */
    if (instance->requirements->global || registry_next_rollout(registry_first_rollout(registry)) == NULL)
        return;
    walk.source = planned_ties(scheduler_plan(search->scheduler));
    name_set_add(&group, instance->name);
    ties_walk(&walk, &group);
    NAME_SET_FOREACH (entry, &group) {
        const struct registry_unit *unit = registry_unit(registry, entry->name),
                                   *owner = registry_history_owner(registry, unit);
        const struct registry_revision *rollout = registry_rollout(owner);

        if (unit != instance && gets_revision(rollout, unit) && !is_exempt(owner, rollout))
            add_revision(search, rollout, unit->name);
    }
}

/* Whether the service is active, and an older revision of the unit announces it. It counts as being updated
 * only while this rollout runs, so the rollout would wait for itself. */
static bool is_own_service(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const char *name)
{
    const struct service *service = service_find(scheduler, name);

    for (const struct service_link *link = service != NULL ? service->announcers : NULL; link != NULL;
         link = link->next) {
        const struct registry_unit *announcer = registry_unit(scheduler->registry, link->unit->name);

        if (announcer != NULL && registry_history_owner(scheduler->registry, announcer) == unit)
            return service_is_active(scheduler, service);
    }
    return false;
}

void rollout_find_need(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct need_cause *ret)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct registry_unit *instance, *first = NULL;
    struct search search = {.scheduler = scheduler, .since = rollout->since};
    const bool is_gated = !is_exempt(unit, rollout);
    bool vary = true;

    *ret = (struct need_cause){0};
    if (registry_level(scheduler->registry) < FEATURE_LEVEL_NEEDED_JOBS)
        return;
    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++) {
        if (!gets_revision(rollout, instance)) {
            scheduler_add_blocking_needs(scheduler, instance, &search.needs);
        } else if (is_gated && vary) {
            vary = add_revision(&search, rollout, instance->name);
            first = first != NULL ? first : instance;
        }
    }
    if (rollout->deferred && unit->content != rollout->content)
        add_activated(&search, unit);
    if (first != NULL)
        add_tied(&search, first);
    for (size_t i = 0; i < search.needs.count; i++)
        if (is_own_service(scheduler, unit, search.needs.items[i]))
            strlist_add(&search.announced, search.needs.items[i]);
    for (size_t i = 0; i < search.announced.count; i++)
        strlist_remove(&search.needs, search.announced.items[i]);
    need_cause_add(scheduler, &search.needs, ret);
    strlist_done(&search.needs);
    strlist_done(&search.announced);
}

/* Whether a user has started or changed the unit after this version of the registry. */
static bool is_retried(const struct registry *registry, const char *name, uint64_t version)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_revision *newest = registry_newest_revision(registry_history_owner(registry, unit));

    return unit->runs.launch > version || (newest != NULL && newest->since > version);
}

bool rollout_may_continue(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct need_cause *cause)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    if (rollout->paused_for_needs == 0 ||
        (registry_wanted_state(unit) != UNIT_STATE_LAUNCHED && !rollout->deferred))
        return false;
    if (cause->state != NEED_COMING || cause->is_running)
        return cause->state == NEED_MET || cause->state == NEED_COMING;
    /* A failed need seems to be coming while machines are silent, as all are to a new leader. */
    if (scheduler_awaits_machines(scheduler))
        return false;
    /* A failure has caused a pause without 'stalled_ms', and no need is failed now. A need that was coming
     * for too long has caused any other pause, and must not end it. */
    return (rollout->stalled_ms == 0 && !cause->is_doubtful) ||
           is_retried(scheduler->registry, cause->unit, rollout->paused_for_needs);
}
