/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/instances.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/times.h"
#include "constraints/recheck.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/rollouts/agenda.h"
#include "fleetd/scheduler/rollouts/instance_watch.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "fleetd/scheduler/rollouts/tied_updates.h"
#include "raftstore/registry/notices.h"

void review_again_at(const struct review *r, uint64_t due_ms)
{
    if (due_ms != UINT64_MAX)
        agenda_add(r->scheduler, r->view, due_ms);
}

static struct instance_watch *observe(struct review *r, const struct instance *instance,
                                      const char *machine_id, bool changed)
{
    struct instance_watch *watch = instance_watch_get(r->scheduler, instance->unit->name, machine_id);

    if (watch->view != r->view && watch->view != NULL)
        DL_DELETE(watch->view->watches, watch);
    if (watch->view != r->view)
        DL_APPEND(r->view->watches, watch);
    watch->view = r->view;
    watch->wanted = true;
    if (watch->outdated != instance->outdated)
        scheduler_outdate(r->scheduler, instance->unit->name);
    if (changed || watch->stale || watch->outdated != instance->outdated ||
        watch->since != r->rollout->since || r->scheduler->now_ms >= watch->due_ms)
        instance_watch_update(r->scheduler, r->rollout, r->view->policy.watch_ms, instance, watch);
    review_again_at(r, watch->due_ms);
    return watch;
}

static struct rollout_instance *add_instance(struct review *r, const struct instance_watch *watch)
{
    GROW(r->instances, r->capacity, r->count + 1);
    r->instances[r->count] = (struct rollout_instance){.state = watch->state, .why = watch->why};
    return &r->instances[r->count++];
}

/* A user who resumes a rollout wants the instances that had failed to be tried again. One that systemd has
 * restarted too often since has had that try. */
static bool wants_another_try(const struct review *r, const struct instance_watch *watch, uint64_t generation)
{
    return watch->state == INSTANCE_FAILED && generation < r->rollout->since &&
           watch->attempts < INSTANCE_ATTEMPTS_MAX;
}

static void tie(struct review *r, struct rollout_instance *instance)
{
    const struct registry_unit *unit = registry_unit(r->scheduler->registry, instance->target);
    char *why = NULL;

    name_set_add(&r->scheduler->rollouts->linked, r->unit->name);

    if (instance->outdated) {
        why = scheduler_tied_wait(r->scheduler, unit, &instance->halted);
        instance->blocked = why != NULL;
        scheduler_tied_review_followers(r->scheduler, unit, instance);
    } else if (rollout_passes_over_failures(&r->view->policy, r->rollout->back) &&
               (instance->state == INSTANCE_GOOD || instance->state == INSTANCE_FAILED) &&
               (why = scheduler_tied_verdict_wait(r->scheduler, unit)) != NULL) {
        instance->state = INSTANCE_STARTING;
    } else if (instance->state == INSTANCE_GOOD) {
        instance->state = scheduler_tied_state(r->scheduler, unit, &why);
    }
    if (why == NULL)
        return;
    strlist_take(&r->texts, why);
    instance->why = why;
}

/* Whether the new revision reserves more on a lost machine, whose capacity this leader has never heard. */
static bool may_overbook(const struct review *r, const struct instance *instance)
{
    const struct registry_unit *unit = instance->unit;
    struct plan_room room;

    return instance->host != NULL && instance->host->state == MACHINE_LOST && !r->rollout->back &&
           plan_recheck_for(unit->requirements, registry_requirements(unit, r->rollout->content)).room &&
           plan_find_change(scheduler_plan(r->scheduler), unit->name) == NULL &&
           scheduler_room(r->scheduler, unit->target, &room) && !room.capacity.known;
}

/* The instance keeps its revision until its machine is back. The rollout pauses, as for any lost home, unless
 * the user wants it to go on. */
static void leave_for_later(const struct review *r, struct rollout_instance *instance)
{
    instance->is_tied = false;
    if (r->rollout->resumed || r->rollout->unfinished ||
        rollout_passes_over_failures(&r->view->policy, false))
        instance->state = INSTANCE_UNHEARD;
    else
        instance->blocked = instance->halted = true;
}

static void add_unit(struct review *r, const struct registry_unit *unit)
{
    const struct registry_revision *before = registry_revision_before(r->unit);
    const struct instance instance = {
        .unit = unit,
        .host = unit->target[0] != '\0' ? host_find(r->scheduler->hosts, unit->target) : NULL,
        .generation = unit->generation,
        .outdated = registry_is_outdated(r->rollout, unit),
        .had_it = unit->generation < r->rollout->since && !rollout_has_begun_again(r->rollout),
    };
    const bool unplaced = instance.host == NULL && unit->desired != UNIT_STATE_INACTIVE;
    struct instance_watch *watch = observe(r, &instance, "", unplaced && r->view->unplaced_stale);
    const bool unproven = registry_in_handover(unit) && r->view->policy.start_first && !instance.outdated &&
                          watch->state != INSTANCE_GOOD;
    struct rollout_instance *added = add_instance(r, watch);

    instance_watch_set_unproven(r->scheduler, watch, unproven);
    if (unplaced)
        name_set_add(&r->scheduler->rollouts->unplaced, r->unit->name);
    if (unplaced && watch->state == INSTANCE_STARTING)
        name_set_add(&r->scheduler->rollouts->placing, r->unit->name);
    added->name = added->target = unit->name;
    added->is_tied = unit->requirements->machine_of.count > 0 ||
                     registry_index_count(r->scheduler->registry, INDEX_NAMING, unit->name) > 0;
    added->is_primary = unit->requirements->state.is_replicated &&
                        registry_notice(r->scheduler->registry, unit->name, "update-last") != NULL;
    added->retried = !instance.outdated && wants_another_try(r, watch, unit->generation);
    added->outdated = instance.outdated || added->retried;
    added->foreign =
        unit->content != r->rollout->content && before != NULL && unit->content != before->content;
    if (may_overbook(r, &instance))
        leave_for_later(r, added);
}

/* Returns the machine's watch; NULL: the machine is no instance. A copy on a machine to which the new
 * revision does not apply runs until the rollout is done. */
static struct instance_watch *review_machine(struct review *r, const struct host *host)
{
    const struct registry_revision *before = registry_revision_before(r->unit);
    const struct scheduler_report *report = host_report(host, r->unit->name);
    const bool held = r->rollout->deferred || scheduler_holds_back(host, r->unit);
    const struct instance instance = {
        .unit = r->unit,
        .host = host,
        .generation = scheduler_generation_on(host, r->unit),
        .outdated = held,
        .had_it = !held && registry_is_held_back(r->unit, host->id),
    };
    struct instance_watch *watch;

    if (host->removed || host->state == MACHINE_LOST ||
        !plan_global_fits(scheduler_plan(r->scheduler), r->unit->name, host->id))
        return NULL;
    watch = observe(r, &instance, host->id, r->view->all_stale);
    free((char *)watch->reviewed.name);
    watch->reviewed = (struct rollout_instance){
        .name = xstrdup(scheduler_hostname(r->scheduler, host->id)),
        .target = strrchr(watch->key, ' ') + 1,
        .retried = !held && wants_another_try(r, watch, instance.generation),
        .foreign = held && before != NULL && report != NULL && !streq(report->hash, before->content->hash),
        .state = watch->state,
        .why = watch->why,
    };
    watch->reviewed.outdated = held || watch->reviewed.retried;
    return watch;
}

/* For tests: a machine that was not marked has not changed. */
static void check_unchanged(struct review *r, const struct host *host, struct instance_watch *watch)
{
    const struct rollout_instance kept = watch->reviewed, *found = &watch->reviewed;
    const struct instance_watch *again = review_machine(r, host);

    assert(again == watch && found->state == kept.state && found->outdated == kept.outdated &&
           found->retried == kept.retried && found->foreign == kept.foreign);
}

/* A global unit is updated machine by machine. The watches mostly have the order of the hosts, so a machine
 * that was not marked needs no lookup. */
static void add_machines(struct review *r)
{
    const struct registry_changes *unmarked = registry_changes_peek(r->scheduler->registry);
    const bool reviews_all = r->view->all_stale || unmarked->machines || unmarked->units.count > 0;
    struct instance_watch *next = r->view->watches;

    for (const struct host *host = r->scheduler->hosts; host != NULL; host = host->hh.next) {
        struct instance_watch *watch = next;

        if (reviews_all || watch == NULL || watch->stale || r->scheduler->now_ms >= watch->due_ms ||
            !streq(watch->reviewed.target ?: "", host->id))
            watch = review_machine(r, host);
        else if (scheduler_checks_plans())
            check_unchanged(r, host, watch);
        if (watch == NULL)
            continue;
        watch->wanted = true;
        review_again_at(r, watch->due_ms);
        *add_instance(r, watch) = watch->reviewed;
        next = watch->next;
    }
}

void review_instances(struct review *r)
{
    const struct registry_unit *instance;
    struct instance_watch *watch, *next;

    if (r->unit->requirements->global)
        add_machines(r);
    else
        for (size_t i = 0; (instance = registry_rollout_instance(r->scheduler->registry, r->unit, i)) != NULL;
             i++)
            add_unit(r, instance);
    r->view->all_stale = r->view->unplaced_stale = false;
    DL_FOREACH_SAFE (r->view->watches, watch, next) {
        if (!watch->wanted)
            instance_watch_remove(r->scheduler, watch);
        else
            watch->wanted = false;
    }
}

/* A global pod is still starting on a machine while one of its containers is. The failure of a container is a
 * matter of that one's rollout. */
static void await_members(struct review *r, const struct strlist *members, struct rollout_instance *instance)
{
    const struct host *host = host_find(r->scheduler->hosts, instance->target);

    name_set_add(&r->scheduler->rollouts->linked, r->unit->name);
    for (size_t i = 0; i < members->count && !instance->outdated && instance->state == INSTANCE_GOOD; i++) {
        const struct registry_unit *member = registry_unit(r->scheduler->registry, members->items[i]);
        const struct scheduler_report *report = host_report(host, members->items[i]);
        char *why;

        if (member == NULL || member->desired != UNIT_STATE_LAUNCHED || member->requirements->job.ends ||
            report == NULL ||
            (copy_has_reached(report, scheduler_generation_on(host, member)) &&
             copy_phase(report) != PHASE_STARTING && copy_phase(report) != PHASE_STOPPING))
            continue;
        why = xasprintf("its container %s is not active yet", member->name);
        strlist_take(&r->texts, why);
        instance->why = why;
        instance->state = INSTANCE_STARTING;
    }
}

void review_ties(struct review *r)
{
    _cleanup_(strlist_done) struct strlist members = {0};

    if (r->unit->requirements->global)
        pod_list_members(r->unit, r->unit->content, &members);
    for (size_t i = 0; i < r->count && members.count > 0; i++)
        await_members(r, &members, &r->instances[i]);
    for (size_t i = 0; i < r->count; i++)
        if (r->instances[i].is_tied)
            tie(r, &r->instances[i]);
}

void review_done(struct review *r)
{
    free(r->instances);
    strlist_done(&r->texts);
}
