/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/uses.h"

#include "base/alloc.h"
#include "raftstore/registry/homes/data.h"

#define WRITER_CHAIN_MAX 16u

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

static bool add_use(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    Fleet__HomeChange *change;

    if (scheduler->now_ms < host_report_since_ms(host, unit->name) + HOME_USE_MS)
        return false;
    change = PROPOSAL_ADD((Fleet__ChangeHomes *)body, changes, fleet__home_change__init);
    change->unit = xstrdup(unit->name);
    change->from = xstrdup(unit->target);
    change->since = unit->generation;
    return true;
}

const struct unit_batch home_uses_batch = {
    .kind = PROPOSAL_HOMES,
    .body = &fleet__change_homes__descriptor,
    .delay_ms = HOME_USE_MS,
    .is_due = uses_home,
    .add = add_use,
};

/* ---- the stage of a new home ---- */

static enum home_stage reported_stage(const struct scheduler *scheduler, const struct registry_unit *unit,
                                      const struct registry_home *home)
{
    const struct scheduler_report *report = scheduler_report(scheduler, home->machine_id, unit->name);

    if (copy_had_process(report, unit))
        return HOME_USED;
    return copy_is_at(report, unit->generation) && copy_failed_before_process(report, unit) ? HOME_EMPTY
                                                                                            : home->stage;
}

static bool has_new_stage(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);

    return home != NULL && home->stage != HOME_USED && reported_stage(scheduler, unit, home) != home->stage;
}

static bool add_stage(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);
    Fleet__HomeChange *change = PROPOSAL_ADD((Fleet__ChangeHomes *)body, changes, fleet__home_change__init);

    change->step = reported_stage(scheduler, unit, home) == HOME_USED
                       ? FLEET__HOME_STEP__HOME_STEP_STARTED
                       : FLEET__HOME_STEP__HOME_STEP_NOT_STARTED;
    change->unit = xstrdup(unit->name);
    change->from = xstrdup(home->machine_id);
    change->since = unit->generation;
    return true;
}

const struct unit_batch home_stages_batch = {
    .kind = PROPOSAL_STAGES,
    .body = &fleet__change_homes__descriptor,
    .is_due = has_new_stage,
    .add = add_stage,
};

/* A container may write data long before it is ready. Only the end of its start tells whether it has run. */
static bool may_be_writing(const struct scheduler_report *report)
{
    return (copy_is_up(report) || copy_phase(report) == PHASE_STOPPING) && !copy_awaits_restart(report);
}

const struct registry_home *scheduler_binding(const struct scheduler *scheduler,
                                              const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);
    const struct host *host =
        home != NULL && home->stage == HOME_EMPTY ? host_find(scheduler->hosts, unit->target) : NULL;

    if (host != NULL && registry_is_sticky(scheduler->registry, unit->requirements) &&
        (host->state != MACHINE_READY || reported_stage(scheduler, unit, home) == HOME_USED ||
         may_be_writing(host_report(host, unit->name))))
        return home;
    return registry_binding(scheduler->registry, unit);
}

/* ---- new data ---- */

/* NULL unless the change gives a machine to a unit that has none. */
static const struct registry_unit *arriving_unit(const struct registry *registry,
                                                 const struct plan_change *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);

    return change->to != NULL && unit->target[0] == '\0' && !registry_in_handover(unit) ? unit : NULL;
}

/* NULL: there is none. A unit cannot wait if other changes of the plan depend on its own. */
static const struct registry_unit *awaited_writer(const struct plan *plan, const struct name_map *writers,
                                                  const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;

    if (r->machine_of.count + r->replaces.count > 0 || plan_follower(plan, unit->name, 0) != NULL)
        return NULL;
    for (size_t i = 0; i < r->state.used.count; i++) {
        const struct registry_unit **writer = name_map_get(writers, r->state.used.items[i]);

        if (writer != NULL && strncmp((*writer)->name, unit->name, strcspn(unit->name, "@") + 1) != 0)
            return *writer;
    }
    return NULL;
}

/* Of units that wait for each other, the first by name goes ahead. */
static bool is_early(const struct plan *plan, const struct name_map *writers,
                     const struct registry_unit *unit)
{
    const struct registry_unit *writer = unit;
    bool is_first = true;

    for (size_t i = 0; i < WRITER_CHAIN_MAX; i++) {
        writer = awaited_writer(plan, writers, writer);
        if (writer == NULL)
            return i > 0;
        is_first = is_first && strcmp(unit->name, writer->name) <= 0;
    }
    return !is_first;
}

void scheduler_find_early_users(const struct scheduler *scheduler, const struct plan *plan,
                                struct name_set *ret)
{
    const struct registry *registry = scheduler->registry;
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

        if (unit != NULL && is_early(plan, &writers, unit))
            name_set_add(ret, unit->name);
    }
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

    if (owners->count <= HASH_COUNT(host->reports) + HASH_COUNT(host->assignments)) {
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

const char *scheduler_leaving_writer(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *unit)
{
    const struct strlist *written = &unit->requirements->state.written;
    const char *writer = NULL;

    for (size_t i = 0; i < written->count && writer == NULL; i++)
        writer = former_writer_on(scheduler->registry, host, written->items[i]);
    return writer;
}
