/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/liveness/unreachable.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "raftstore/registry/reboots/reboots.h"

/* Whether the machine counts as running nothing: it was removed, or a person has confirmed its loss. */
static bool is_given_up(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    return host->state == MACHINE_LOST &&
           (machine == NULL || !machine->registered || machine->lost_confirmed);
}

bool scheduler_may_run_unheard(const struct scheduler *scheduler, const struct host *host, const char *unit)
{
    if (host->state == MACHINE_READY || is_given_up(scheduler, host))
        return false;
    if (host->called ? !host_may_run(host, unit)
                     : !registry_may_have_had(scheduler->registry, unit, host->id))
        return false;
    return scheduler_unheard_end_ms(scheduler, host, unit) != 0;
}

const struct registry_machine *scheduler_member(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    return machine != NULL && machine->registered && !host->removed ? machine : NULL;
}

bool scheduler_is_unjoined(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = scheduler_member(scheduler, host);

    return machine != NULL && machine->awaited && !machine->lost;
}

bool scheduler_daemon_was_stopped(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    return machine != NULL && machine->daemon_stopped && host->state != MACHINE_READY &&
           host->state != MACHINE_LOST && host->state != MACHINE_MISSING;
}

const char *scheduler_silence_text(const struct scheduler *scheduler, const struct host *host)
{
    static const char *const states[] = {
        [MACHINE_EXPECTED] = "has not connected to the leader yet",
        [MACHINE_READY] = "is reachable",
        [MACHINE_SUSPECTED] = "does not respond at the moment",
        [MACHINE_HUNG] = "is up, but fleetd does not respond there",
        [MACHINE_MISSING] = "is missing, together with others",
        [MACHINE_LOST] = "is lost",
    };

    if (host->state != MACHINE_READY &&
        machine_is_down_as_planned(registry_machine(scheduler->registry, host->id)))
        return "is rebooting";
    if (scheduler_daemon_was_stopped(scheduler, host))
        return "is up, but fleetd was stopped there";
    return states[host->state];
}

char *scheduler_unreachable_text(const struct scheduler *scheduler, const struct host *host, const char *unit)
{
    const uint64_t end_ms = scheduler_unheard_end_ms(scheduler, host, unit);
    _cleanup_(freep) char *until =
        end_ms == UINT64_MAX
            ? xstrdup("until it is back")
            : xasprintf("for another %" PRIu64 " s", (end_ms - scheduler->now_ms + 999) / 1000);

    return xasprintf("%s (%.8s) %s: %s may keep running there %s", scheduler_hostname(scheduler, host->id),
                     host->id, scheduler_silence_text(scheduler, host), unit, until);
}

void scheduler_add_unreachable(const struct scheduler *scheduler, const char *unit,
                               struct machine_reasons *list)
{
    _cleanup_(host_list_done) struct host_list hosts = scheduler_hosts_of(scheduler, unit);

    HOST_FOREACH (host, &hosts) {
        _cleanup_(freep) char *text = NULL;

        if (!scheduler_may_run_unheard(scheduler, host, unit))
            continue;
        text = scheduler_unreachable_text(scheduler, host, unit);
        machine_reasons_add(list, scheduler, host->id, text);
    }
}

bool scheduler_awaits_machines(const struct scheduler *scheduler)
{
    HOST_FOREACH (host, &scheduler->index.silent)
        if (host->state == MACHINE_EXPECTED || host->state == MACHINE_SUSPECTED)
            return true;
    return false;
}
