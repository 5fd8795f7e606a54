/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/uses.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/homes/departures.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/placement/planned_ties.h"
#include "raftstore/registry/homes/data.h"

#define WRITER_CHAIN_MAX 16u

/* A container may write data long before it is ready. Only the end of its start tells whether it has run. */
static bool may_be_writing(const struct scheduler_report *report)
{
    return (copy_is_up(report) || copy_phase(report) == PHASE_STOPPING) && !copy_awaits_restart(report);
}

static Fleet__HomeChange *add_change(void *body, const struct registry_unit *unit, const char *from,
                                     Fleet__HomeStep step)
{
    Fleet__HomeChange *change = PROPOSAL_ADD((Fleet__ChangeHomes *)body, changes, fleet__home_change__init);

    change->step = step;
    change->unit = xstrdup(unit->name);
    change->from = xstrdup(from);
    change->since = unit->generation;
    return change;
}

/* Whether the unit serves or has a run on its machine, and that is news to the registry. */
static bool uses_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report;

    if (!registry_home_lacks_use(scheduler->registry, unit))
        return false;
    report = scheduler_report(scheduler, unit->target, unit->name);
    return copy_has_reached(report, unit->generation) && streq(report->hash, unit->content->hash) &&
           (copy_serves(report) || copy_has_run(report)) && copy_result(report) != JOB_RESULT_ERROR;
}

/* A destroy or a reboot may keep the leader from hearing how this start ends. */
static bool is_in_first_start(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);

    return home != NULL && home->stage != HOME_USED && streq(home->machine_id, unit->target) &&
           may_be_writing(scheduler_report(scheduler, unit->target, unit->name));
}

static bool may_use_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return uses_home(scheduler, unit) || is_in_first_start(scheduler, unit);
}

static bool add_use(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    const uint64_t since_ms = host_report_since_ms(host_find(scheduler->hosts, unit->target), unit->name);

    if (scheduler->now_ms < since_ms + HOME_USE_MS)
        return false;
    if (uses_home(scheduler, unit))
        add_change(body, unit, unit->target, FLEET__HOME_STEP__HOME_STEP_USED);
    else if (scheduler->now_ms >= since_ms + HOME_LONG_START_MS)
        add_change(body, unit, unit->target, FLEET__HOME_STEP__HOME_STEP_STARTED);
    else if (registry_recorded_home(scheduler->registry, unit->name)->stage == HOME_EMPTY &&
             registry_level(scheduler->registry) >= FEATURE_LEVEL_NEW_HOMES)
        add_change(body, unit, unit->target, FLEET__HOME_STEP__HOME_STEP_RETRIED);
    else
        return false;
    return true;
}

const struct unit_batch home_uses_batch = {
    .kind = PROPOSAL_HOMES,
    .body = &fleet__change_homes__descriptor,
    .delay_ms = HOME_USE_MS,
    .is_due = may_use_home,
    .add = add_use,
};

/* ---- the stage of a new home ---- */

static enum home_stage reported_stage(const struct scheduler *scheduler, const struct registry_unit *unit,
                                      const struct registry_home *home)
{
    const struct scheduler_report *report = scheduler_report(scheduler, home->machine_id, unit->name);

    if (copy_had_process(report, unit) || (home->stage == HOME_BOOTED && report != NULL))
        return HOME_USED;
    if (may_be_writing(report)) /* The report may still have the exit status of the start before. */
        return home->stage;
    return copy_is_at(report, unit->generation) && copy_failed_before_process(report, unit) ? HOME_EMPTY
                                                                                            : home->stage;
}

static bool is_disputed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return registry_level(scheduler->registry) >= FEATURE_LEVEL_NEW_HOMES &&
           scheduler_rival_of_new(scheduler, unit) != NULL;
}

static bool has_new_stage(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);

    return is_disputed(scheduler, unit) ||
           (home != NULL && home->stage != HOME_USED && reported_stage(scheduler, unit, home) != home->stage);
}

static bool add_stage(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);

    if (is_disputed(scheduler, unit))
        add_change(body, unit, unit->target, FLEET__HOME_STEP__HOME_STEP_DISPUTED)->to =
            xstrdup(scheduler_rival_of_new(scheduler, unit));
    else if (reported_stage(scheduler, unit, home) == HOME_USED)
        add_change(body, unit, home->machine_id, FLEET__HOME_STEP__HOME_STEP_STARTED);
    else
        add_change(body, unit, home->machine_id, FLEET__HOME_STEP__HOME_STEP_NOT_STARTED);
    return true;
}

const struct unit_batch home_stages_batch = {
    .kind = PROPOSAL_STAGES,
    .body = &fleet__change_homes__descriptor,
    .is_due = has_new_stage,
    .add = add_stage,
};

const struct registry_home *scheduler_binding(const struct scheduler *scheduler,
                                              const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);
    const struct host *host =
        home != NULL && home->stage == HOME_EMPTY ? host_find(scheduler->hosts, unit->target) : NULL;

    if (host != NULL && registry_is_sticky(scheduler->registry, unit->requirements) &&
        (host->state != MACHINE_READY || reported_stage(scheduler, unit, home) == HOME_USED ||
         may_be_writing(host_report(host, unit->name)) || departures_is_overdue(scheduler, unit)))
        return home;
    return registry_binding(scheduler->registry, unit);
}

bool scheduler_home_is_disputed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = scheduler_binding(scheduler, unit);

    return home != NULL && scheduler_rival(scheduler, home) != RIVAL_NONE;
}

/* ---- new data ---- */

/* NULL unless the change gives a machine to a unit that has none. */
static const struct registry_unit *arriving_unit(const struct registry *registry,
                                                 const struct plan_change *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);

    return change->to != NULL && unit->target[0] == '\0' && !registry_in_handover(unit) ? unit : NULL;
}

static bool is_changed(const void *plan, const struct tie *tie)
{
    return plan_find_change(plan, tie->to) != NULL;
}

/* Adds the unit and the co-located units that the plan changes. Returns the first of their names. */
static const char *find_group(const struct registry *registry, const struct plan *plan, const char *unit,
                              struct name_set *group)
{
    const struct tie_walk walk = {registry, TIES_FIRST_PLACEMENT, is_changed, .data = plan,
                                  .source = planned_ties(plan)};
    const char *first = unit;

    name_set_add(group, unit);
    ties_walk(&walk, group);
    NAME_SET_FOREACH (entry, group)
        if (strcmp(entry->name, first) < 0)
            first = registry_unit(registry, entry->name)->name;
    return first;
}

/* A unit outside the group that is the first to write data of a member; NULL: there is none. */
static const char *awaited_writer(const struct registry *registry, const struct name_map *writers,
                                  const struct name_set *group)
{
    NAME_SET_FOREACH (entry, group) {
        const struct state_rules *state = &registry_unit(registry, entry->name)->requirements->state;
        _cleanup_(strlist_done) struct strlist used = {0};

        strlist_copy(&used, &state->used);
        state_add_with_parents(&state->opened, &used);
        for (size_t i = 0; i < used.count; i++) {
            const struct registry_unit **writer = name_map_get(writers, used.items[i]);

            if (writer != NULL && !name_set_has(group, (*writer)->name) &&
                strncmp((*writer)->name, entry->name, strcspn(entry->name, "@") + 1) != 0)
                return (*writer)->name;
        }
    }
    return NULL;
}

/* Of groups that wait for each other, the first by name goes ahead. 'own' is the first name of a group. */
static bool is_early(const struct registry *registry, const struct plan *plan, const struct name_map *writers,
                     const char *own)
{
    const char *writer = own;
    bool is_first = true;

    for (size_t i = 0; i < WRITER_CHAIN_MAX; i++) {
        _cleanup_(name_set_done) struct name_set group = {0};

        is_first = strcmp(own, find_group(registry, plan, writer, &group)) <= 0 && is_first;
        writer = awaited_writer(registry, writers, &group);
        if (writer == NULL)
            return i > 0;
    }
    return !is_first;
}

/* The units that it would drive away (Replaces=) stay, because it may get another machine. */
static void defer(const struct registry *registry, const struct plan *plan, const char *unit,
                  struct name_set *ret)
{
    const struct strlist *replaces = &registry_unit(registry, unit)->requirements->replaces;

    name_set_add(ret, unit);
    for (size_t i = 0; i < plan->change_count && replaces->count > 0; i++)
        if (plan->changes[i].from != NULL && requirements_glob_any(replaces, plan->changes[i].unit))
            find_group(registry, plan, plan->changes[i].unit, ret);
}

void scheduler_find_early_users(const struct scheduler *scheduler, const struct plan *plan,
                                struct name_set *ret)
{
    const struct registry *registry = scheduler->registry;
    _cleanup_(name_set_done) struct name_set seen = {0};
    struct name_map writers = {0};

    if (registry_level(registry) < FEATURE_LEVEL_DATA)
        return;
    for (size_t i = plan->change_count; i-- > 0;) {
        const struct registry_unit *unit = arriving_unit(registry, &plan->changes[i]);

        if (unit == NULL || unit->desired != UNIT_STATE_LAUNCHED ||
            !registry_is_sticky(registry, unit->requirements))
            continue;
        for (size_t j = 0; j < unit->requirements->state.written.count; j++) {
            const char *name = unit->requirements->state.written.items[j];

            if (registry_data_owners(registry, name)->count == 0)
                *NAME_MAP_ENSURE(&writers, name, const struct registry_unit *) = unit;
        }
    }
    for (size_t i = 0; i < plan->change_count && name_map_count(&writers) > 0; i++) {
        const struct registry_unit *unit = arriving_unit(registry, &plan->changes[i]);
        _cleanup_(name_set_done) struct name_set group = {0};
        bool waits;

        if (unit == NULL || name_set_has(&seen, unit->name))
            continue;
        waits = is_early(registry, plan, &writers, find_group(registry, plan, unit->name, &group));
        NAME_SET_FOREACH (entry, &group) {
            name_set_add(&seen, entry->name);
            if (waits)
                defer(registry, plan, entry->name, ret);
        }
    }
    if (name_set_count(ret) == plan->change_count) /* A writer is tied to a unit that is driven away. */
        name_set_done(ret);
    name_map_done(&writers, NULL);
}

/* ---- renames ---- */

static bool is_former_writer(const struct registry *registry, const char *name, const char *data)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_home *home =
        unit == NULL || unit->desired == UNIT_STATE_INACTIVE ? registry_recorded_home(registry, name) : NULL;

    return home != NULL && strlist_has(&home->data, data);
}

/* Searches the shorter list: the owners of the data, or the units of the host. */
static const char *former_writer_on(const struct registry *registry, const struct host *host,
                                    const char *data)
{
    const struct strlist *owners = registry_data_owners(registry, data);

    if (owners->count <= host->reports_by_unit.count + host->assignments_by_unit.count) {
        for (size_t i = 0; i < owners->count; i++)
            if (is_former_writer(registry, owners->items[i], data) && host_may_have(host, owners->items[i]))
                return owners->items[i];
        return NULL;
    }
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        if (is_former_writer(registry, entry->unit, data))
            return entry->unit;
    for (const struct assignment *entry = host->assignments; entry != NULL; entry = entry->hh.next)
        if (is_former_writer(registry, entry->unit, data))
            return entry->unit;
    return NULL;
}

/* A move by hand supersedes the home of a destroyed unit, even if that unit is still stopping. */
static const char *destroyed_writer_on(const struct registry *registry, const struct host *host,
                                       const struct strlist *data)
{
    if (host->leaving_count == 0 || data->count == 0)
        return NULL;
    for (const struct assignment *entry = host->assignments; entry != NULL; entry = entry->hh.next)
        if (entry->leaves && entry->requirements != NULL &&
            state_overlaps(&entry->requirements->state.written, data) &&
            registry_is_sticky(registry, entry->requirements) && registry_unit(registry, entry->unit) == NULL)
            return entry->unit;
    return NULL;
}

const char *scheduler_leaving_writer(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *unit)
{
    const struct strlist *written = &unit->requirements->state.written;
    const char *writer = NULL;

    for (size_t i = 0; i < written->count && writer == NULL; i++)
        writer = former_writer_on(scheduler->registry, host, written->items[i]);
    return writer ?: destroyed_writer_on(scheduler->registry, host, written);
}
