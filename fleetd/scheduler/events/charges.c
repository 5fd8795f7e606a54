/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/events/charges.h"

#include "base/alloc.h"
#include "fleetd/scheduler/events/notes.h"
#include "fleetd/scheduler/state.h"

#define REPEAT_MS 600000u /* A unit that fails again within this time repeats itself. */

static bool is_failure(enum run_result result)
{
    return result == RUN_FAILED || result == RUN_EXPIRED;
}

static bool has_failed_before(const struct registry_unit *unit, const struct registry_run *run)
{
    for (size_t i = 0; i < unit->runs.count; i++)
        if (is_failure(unit->runs.items[i].result) &&
            unit->runs.items[i].end_wall_ms + REPEAT_MS > run->end_wall_ms)
            return true;
    return false;
}

static bool admit_run(struct scheduler *scheduler, const Fleet__Run *message)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, message->unit);
    const struct registry_run run = registry_run_from(message);

    return unit == NULL || !is_failure(run.result) ||
           scheduler_admit_events(scheduler, unit->name, run.machine_id, 1, has_failed_before(unit, &run));
}

static bool admit_registration(struct scheduler *scheduler, const Fleet__RegisterMachine *message)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, message->machine_id);
    struct machine_news news;

    if (machine == NULL || message->joins)
        return true;
    news = registry_machine_news(machine, message);
    return scheduler_admit_events(scheduler, "", machine->id, news.boot + news.version + news.name,
                                  !news.boot);
}

/* A stop pays for the return that follows it, so that both have an event, or neither. */
static bool admit_change(struct scheduler *scheduler, const Fleet__MachineChange *change)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, change->machine_id);
    struct host *host = host_find(scheduler->hosts, change->machine_id);

    if (machine == NULL || host == NULL)
        return true;
    if (change->daemon == FLEET__DAEMON_STATE__DAEMON_STOPPED && !machine->daemon_stopped) {
        host->is_stop_muted = !scheduler_admit_events(scheduler, "", host->id, 2, true);
        return !host->is_stop_muted;
    }
    return !host->is_stop_muted || !machine->daemon_stopped || machine->lost;
}

void scheduler_charge_events(struct scheduler *scheduler, Fleet__Command *command)
{
    if (!scheduler->leads || registry_level(scheduler->registry) < FEATURE_LEVEL_EVENT_ORIGINS)
        return;
    switch (command->body_case) {
    case FLEET__COMMAND__BODY_RECORD_RUNS:
        for (size_t i = 0; i < command->record_runs->n_runs; i++)
            if (!admit_run(scheduler, command->record_runs->runs[i]))
                PROPOSAL_APPEND(command, muted) = xstrdup(command->record_runs->runs[i]->unit);
        break;
    case FLEET__COMMAND__BODY_REGISTER_MACHINE:
        if (!admit_registration(scheduler, command->register_machine))
            PROPOSAL_APPEND(command, muted) = xstrdup(command->register_machine->machine_id);
        break;
    case FLEET__COMMAND__BODY_CHANGE_MACHINES:
        for (size_t i = 0; i < command->change_machines->n_changes; i++)
            if (!admit_change(scheduler, command->change_machines->changes[i]))
                PROPOSAL_APPEND(command, muted) = xstrdup(command->change_machines->changes[i]->machine_id);
        break;
    default: break;
    }
}
