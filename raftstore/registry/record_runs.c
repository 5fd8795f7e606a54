/* SPDX-License-Identifier: Apache-2.0 */
/* The command RecordRuns: runs that have ended, and times at which timers have run (runs.h). */
#include <config.h>

#include "raftstore/registry/state.h"
#include "units/port_set.h"

static void record_run(struct registry *registry, const Fleet__Run *message)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, message->unit);
    struct registry_run run = registry_run_from(message);
    enum run_result before;
    bool is_current;

    run.number = 0;
    if (unit == NULL)
        return;
    /* Meanwhile, the unit may have got new content, or somebody may have started it anew. */
    is_current = run.generation >= unit->runs.launch && streq(run.hash, unit->content->hash);
    before = registry_run_store(&unit->runs, &run);
    if (is_current && run.result == RUN_FAILED && before != RUN_FAILED)
        unit->runs.failures++;
    if ((run.result == RUN_FAILED || run.result == RUN_EXPIRED) && before != run.result)
        registry_note(registry, EVENT_RUN_FAILED, unit->name, run.machine_id, "%s", run.reason);
    strlist_add(&registry->changes.units, unit->name);
    if (is_current && streq(run.machine_id, unit->target))
        registry_home_note_run(registry, unit, &run);
    /* If the unit was placed elsewhere meanwhile, it is stopped there. */
    if (message->final && is_current && unit->desired == UNIT_STATE_LAUNCHED)
        registry_unit_finish(registry, unit, run.result);
}

static void record_timer(struct registry *registry, const Fleet__TimerRun *message)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, message->unit);
    const struct registry_timer run = {message->planned_wall_ms, message->triggered_wall_ms};

    if (unit == NULL || !registry_timer_is_new(unit, &run))
        return;
    registry_timer_set(unit, run);
    strlist_add(&registry->changes.units, unit->name);
}

static void record_start(struct registry *registry, const Fleet__UnitStart *message)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, message->unit);

    if (unit == NULL || unit->desired != UNIT_STATE_LAUNCHED || unit->runs.launch != message->launch)
        return;
    unit->has_run = true;
    strlist_add(&registry->changes.units, unit->name);
}

static void record_ports(struct registry *registry, const Fleet__CopyPorts *message)
{
    const struct registry_unit *unit = registry_unit(registry, message->unit);
    const struct registry_copy *copy = unit != NULL ? registry_copy_on(unit, message->machine_id) : NULL;

    if (copy == NULL || !streq(unit->target, message->machine_id) ||
        registry->level < FEATURE_LEVEL_COPY_PORTS)
        return;
    registry_copy_set_ports(copy, message->ports, message->n_ports);
    strlist_add(&registry->changes.units, unit->name);
}

/* The unit is not listed as changed: its copy serves, so no decision is due. */
static void record_served(struct registry *registry, const Fleet__Served *message)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, message->unit);

    if (unit == NULL || registry->level < FEATURE_LEVEL_SERVING)
        return;
    if (streq(message->hash, unit->content->hash))
        unit->served_ports |= message->ports & port_set_vital(unit->requirements);
    if (message->url[0] != '\0')
        registry_sites_record(registry, unit, message);
}

int registry_apply_record_runs(struct registry *registry, const Fleet__RecordRuns *command)
{
    registry->version++;
    for (size_t i = 0; i < command->n_runs; i++)
        record_run(registry, command->runs[i]);
    for (size_t i = 0; i < command->n_timers; i++)
        record_timer(registry, command->timers[i]);
    for (size_t i = 0; i < command->n_starts; i++)
        record_start(registry, command->starts[i]);
    for (size_t i = 0; i < command->n_ports; i++)
        record_ports(registry, command->ports[i]);
    for (size_t i = 0; i < command->n_served; i++)
        record_served(registry, command->served[i]);
    return 0;
}
