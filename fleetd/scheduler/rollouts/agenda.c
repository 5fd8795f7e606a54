/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/agenda.h"

#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/rollouts/state.h"

/* Instances that are reviewed: about a tenth of a processor. */
static const struct budget_rate rate = {.burst = AGENDA_INSTANCES_AT_ONCE, .refill_ms = 20};
/* A rollout with no more instances is reviewed at once. That costs about as much as the report. */
#define INSTANCES_FEW 20u

struct rollout_view *agenda_find_view(const struct scheduler *scheduler, const char *unit)
{
    return name_map_get(&scheduler->rollouts->views, unit);
}

void agenda_add(struct scheduler *scheduler, struct rollout_view *view, uint64_t due_ms)
{
    timetable_add(&scheduler->rollouts->agenda, view->unit, due_ms);
}

void agenda_add_all(struct scheduler *scheduler, struct name_set *units, uint64_t due_ms)
{
    NAME_SET_FOREACH (entry, units) {
        struct rollout_view *view = agenda_find_view(scheduler, entry->name);

        if (view != NULL)
            agenda_add(scheduler, view, due_ms);
    }
    name_set_done(units);
}

bool agenda_may_postpone(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return unit->replicas.number_count > INSTANCES_FEW && rollout != NULL &&
           rollout->since > scheduler->first_version && agenda_find_view(scheduler, unit->name) == NULL &&
           registry_index_count(scheduler->registry, INDEX_HANDOVER, "") == 0 &&
           registry_is_outdated(rollout, registry_rollout_instance(scheduler->registry, unit, 0));
}

/* ---- marks ---- */

/* A step names its unit once, and gives its copies the registry's version. */
struct host_list agenda_reached_hosts(const struct scheduler *scheduler,
                                      const struct registry_changes *changes,
                                      const struct registry_unit *unit)
{
    const bool is_rolling = unit != NULL && registry_is_held_back(unit, "");
    struct host_list hosts = {0};
    size_t mentions = 0;

    for (size_t i = 0; is_rolling && i < changes->units.count; i++)
        mentions += streq(changes->units.items[i], unit->name);
    for (const struct registry_copy *copy = mentions == 1 ? registry_first_copy(unit) : NULL; copy != NULL;
         copy = registry_next_copy(copy)) {
        const bool is_new = copy->role == COPY_CURRENT && copy->generation > scheduler->first_version &&
                            copy->generation > scheduler->rollouts->marked_version;
        struct host *host = is_new ? host_find(scheduler->hosts, copy->machine_id) : NULL;

        if (host != NULL)
            host_list_add(&hosts, host);
    }
    return hosts;
}

static void read_mark_of_global(struct scheduler *scheduler, const struct mark *mark,
                                struct rollout_view *view)
{
    view->all_stale = view->all_stale || mark->everywhere;
    HOST_FOREACH (host, &mark->hosts) {
        struct instance_watch *watch = instance_watch_find(scheduler, mark->unit, host->id);

        if (watch != NULL)
            watch->stale = true;
    }
}

/* Such a review does not wait for the budget: the old copy would stop before its rollout has said that it
 * must not. */
static bool may_become_unproven(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const struct rollout_view *view, const struct registry_revision *rollout)
{
    return view->policy.start_first && scheduler_keeper(scheduler, unit) != NULL &&
           !registry_is_outdated(rollout, unit) && !scheduler_is_unproven(scheduler, unit->name);
}

static void read_mark(struct scheduler *scheduler, const struct mark *mark, struct name_set *now)
{
    const struct registry_unit *unit = mark->found,
                               *owner =
                                   unit != NULL ? registry_history_owner(scheduler->registry, unit) : NULL;
    struct instance_watch *watch = scheduler_watch_of(scheduler, mark->unit);
    const char *name = owner != NULL ? owner->name : mark->unit;
    struct rollout_view *view = agenda_find_view(scheduler, name);
    const struct registry_revision *rollout = owner != NULL ? registry_rollout(owner) : NULL;

    if (watch != NULL) {
        watch->stale = true;
        agenda_add(scheduler, watch->view, scheduler->now_ms);
    }
    if (view == NULL && rollout == NULL)
        return;
    if (view == NULL || rollout == NULL || view->since != rollout->since || view->count <= INSTANCES_FEW ||
        may_become_unproven(scheduler, unit, view, rollout))
        name_set_add(now, name);
    if (view == NULL)
        return;
    agenda_add(scheduler, view, scheduler->now_ms);
    if (unit != NULL && unit->requirements->global)
        read_mark_of_global(scheduler, mark, view);
}

static void review_unplaced(struct scheduler *scheduler, struct name_set *units)
{
    NAME_SET_FOREACH (entry, units) {
        struct rollout_view *view = agenda_find_view(scheduler, entry->name);

        if (view != NULL)
            view->unplaced_stale = true;
    }
    agenda_add_all(scheduler, units, scheduler->now_ms);
}

/* ---- what is due ---- */

uint64_t agenda_deadline_ms(const struct scheduler *scheduler)
{
    /* No rollout can take a step before the outcome, and would then need another review. */
    if (scheduler->proposals[PROPOSAL_ROLLOUTS].in_flight)
        return UINT64_MAX;
    return later_ms(timetable_deadline_ms(&scheduler->rollouts->agenda),
                    budget_ready_ms(&scheduler->rollouts->budget, rate, 1));
}

void agenda_take_due(struct scheduler *scheduler, struct name_set *ret)
{
    struct rollouts *rollouts = scheduler->rollouts;
    const uint64_t now_ms = scheduler->now_ms;

    if (name_map_count(&rollouts->views) == 0 && registry_first_rollout(scheduler->registry) == NULL)
        return;
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        read_mark(scheduler, mark, ret);
    if (scheduler->marks.table != NULL || agenda_deadline_ms(scheduler) <= now_ms)
        agenda_add_all(scheduler, &rollouts->linked, now_ms);
    if (scheduler->marks.machines_changed)
        review_unplaced(scheduler, &rollouts->unplaced);
    if (scheduler->marks.all_placed)
        review_unplaced(scheduler, &rollouts->placing);
    NAME_SET_FOREACH (entry, ret)
        timetable_remove(&rollouts->agenda, entry->name);
    while (agenda_deadline_ms(scheduler) <= now_ms) {
        _cleanup_(strlist_done) struct strlist first = {0};
        const struct rollout_view *view;

        timetable_list_due(&rollouts->agenda, now_ms, 1, &first);
        view = agenda_find_view(scheduler, first.items[0]);
        /* If a review took longer than the pause after it, each report would get a review of its own. */
        budget_charge_in_full(&rollouts->budget, rate, (unsigned)view->count + 1, now_ms);
        timetable_remove(&rollouts->agenda, view->unit);
        name_set_add(ret, view->unit);
    }
}
