/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/overfill.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/size.h"
#include "constraints/forecast.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/placement/facts.h"
#include "raftstore/registry/contents.h"
#include "units/instances.h"

static void add_rollback(struct forecast *forecast, const struct registry *registry,
                         const Fleet__RolloutChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit), *instance;
    const struct registry_revision *to =
        change->back_to > 0 ? registry_revision(unit, change->back_to) : registry_revision_before(unit);
    _cleanup_(unit_file_freep) struct unit_file *file =
        to != NULL ? registry_content_parse(to->content) : NULL;

    for (size_t i = 0; file != NULL && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (i > 0 && instances_are_alike(file, instance->name))
            forecast_add_alike(forecast, instance->name, instance->desired);
        else
            forecast_add(forecast, instance->name, file, instance->desired);
}

void overfill_read_present(const struct registry *registry, const struct scheduler *scheduler,
                           struct name_map *ret)
{
    _cleanup_(forecast_done) struct forecast present = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    scheduler_forecast(scheduler, &present, false);
    for (size_t i = 0; i < count; i++)
        plan_room(present.plan, machines[i]->id, NAME_MAP_ENSURE(ret, machines[i]->id, struct plan_room));
}

void overfill_compare(const struct name_map *present, const struct plan *next,
                      const struct registry_machine *machine, const char *cause, struct strlist *warnings)
{
    _cleanup_(strlist_done) struct strlist amounts = {0};
    const struct plan_room *before = name_map_get(present, machine->id);
    struct plan_room after;

    if (before == NULL || !plan_room(next, machine->id, &after) || !after.capacity.known)
        return;
    if (after.memory > after.capacity.memory && after.memory > before->memory) {
        _cleanup_(freep) char *reserved = size_format(after.memory),
                              *total = size_format(after.capacity.memory);

        strlist_take(&amounts, xasprintf("%s of %s memory", reserved, total));
    }
    if (after.cpu > after.capacity.cpu && after.cpu > before->cpu)
        strlist_take(&amounts, xasprintf("%" PRIu64 "%% of %u%% CPU", after.cpu, after.capacity.cpu));
    for (size_t i = 0; i < amounts.count; i++)
        strlist_take(warnings, xasprintf("%s overfills %s: %s are reserved there; stop or move other units",
                                         cause, machine->hostname, amounts.items[i]));
}

json_t *overfill_find(const struct registry *registry, const struct scheduler *scheduler,
                      const Fleet__ChangeRollouts *rollbacks)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    struct name_map present = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    _cleanup_(strlist_done) struct strlist warnings = {0};

    for (size_t i = 0; i < rollbacks->n_changes; i++)
        add_rollback(&forecast, registry, rollbacks->changes[i]);
    overfill_read_present(registry, scheduler, &present);
    scheduler_forecast(scheduler, &forecast, false);
    for (size_t i = 0; i < count; i++)
        overfill_compare(&present, forecast.plan, machines[i], "the rollback", &warnings);
    name_map_done(&present, NULL);
    return http_json_texts(&warnings);
}
