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

static void add_rollback(struct forecast *forecast, const struct registry *registry,
                         const Fleet__RolloutChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit), *instance;
    const struct registry_revision *to =
        change->back_to > 0 ? registry_revision(unit, change->back_to) : registry_revision_before(unit);
    _cleanup_(unit_file_freep) struct unit_file *file =
        to != NULL ? registry_content_parse(to->content) : NULL;

    for (size_t i = 0; file != NULL && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        forecast_add(forecast, instance->name, file, instance->desired);
}

static void add_warning(json_t *warnings, const char *hostname, const char *amounts)
{
    _cleanup_(freep) char *text = xasprintf(
        "the rollback overfills %s: %s are reserved there; stop or move other units", hostname, amounts);

    json_array_append_new(warnings, http_json_text(text));
}

static void compare_rooms(json_t *warnings, const char *hostname, const struct plan_room *before,
                          const struct plan_room *after)
{
    if (after->memory > after->capacity.memory && after->memory > before->memory) {
        _cleanup_(freep) char *reserved = size_format(after->memory),
                              *total = size_format(after->capacity.memory),
                              *amounts = xasprintf("%s of %s memory", reserved, total);

        add_warning(warnings, hostname, amounts);
    }
    if (after->cpu > after->capacity.cpu && after->cpu > before->cpu) {
        _cleanup_(freep) char *amounts =
            xasprintf("%" PRIu64 "%% of %u%% CPU", after->cpu, after->capacity.cpu);

        add_warning(warnings, hostname, amounts);
    }
}

json_t *overfill_find(const struct registry *registry, const struct scheduler *scheduler,
                      const Fleet__ChangeRollouts *rollbacks)
{
    _cleanup_(forecast_done) struct forecast forecast = {0}, present = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    const struct plan_facts *facts = scheduler_facts(scheduler);
    json_t *warnings = json_array();

    for (size_t i = 0; i < rollbacks->n_changes; i++)
        add_rollback(&forecast, registry, rollbacks->changes[i]);
    forecast_run(&present, facts, false);
    forecast_run(&forecast, facts, false);
    for (size_t i = 0; i < count; i++) {
        struct plan_room before, after;

        if (plan_room(present.plan, machines[i]->id, &before) &&
            plan_room(forecast.plan, machines[i]->id, &after) && after.capacity.known)
            compare_rooms(warnings, machines[i]->hostname, &before, &after);
    }
    return warnings;
}
