/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/withdrawal.h"

#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/records.h"
#include "raftstore/registry/addresses.h"

static bool is_watched(const struct scheduler *scheduler, const struct service *service)
{
    const char *address = registry_service_address(scheduler->registry, service->name);
    const struct service *same = address != NULL ? service_find(scheduler, address) : NULL;

    return service->watches != NULL || (same != NULL && same->watches != NULL);
}

/* Whether clients of a service that the unit announces can go to another instance, and may not do so yet. */
static bool is_worth_it(const struct scheduler *scheduler, const struct host *host,
                        const struct service_unit *unit)
{
    for (size_t i = 0; unit != NULL && i < unit->announce_count; i++)
        if (is_watched(scheduler, unit->announces[i].service) &&
            service_has_other(scheduler, unit->announces[i].service, unit->name, host))
            return true;
    return false;
}

bool scheduler_awaits_withdrawal(const struct scheduler *scheduler, const struct host *host, const char *unit)
{
    const uint64_t since_ms = host_withdrawn_ms(host, unit);

    if (since_ms != 0)
        return scheduler->now_ms < since_ms + WITHDRAWAL_MS;
    return copy_is_up(host_report(host, unit)) &&
           (is_worth_it(scheduler, host, service_unit_find(scheduler, unit)) ||
            is_worth_it(scheduler, host, service_pod_of(scheduler, unit)));
}

void scheduler_withdraw(struct scheduler *scheduler, struct host *host, const char *unit)
{
    struct services *services = scheduler->services;

    if (host_withdrawn_ms(host, unit) == 0) {
        host_set_withdrawn(host, unit, later_ms(scheduler->now_ms, 1));
        service_mark_served(scheduler, unit);
    }
    strlist_add(&services->withdrawn, unit);
    services->withdrawn_due_ms =
        earlier_ms(services->withdrawn_due_ms, host_withdrawn_ms(host, unit) + WITHDRAWAL_MS);
}

void scheduler_end_withdrawal(struct scheduler *scheduler, struct host *host, const char *unit)
{
    if (host_withdrawn_ms(host, unit) == 0)
        return;
    host_set_withdrawn(host, unit, 0);
    service_mark_served(scheduler, unit);
}

void scheduler_note_withdrawals(struct scheduler *scheduler)
{
    struct services *services = scheduler->services;

    if (scheduler->now_ms < services->withdrawn_due_ms)
        return;
    for (size_t i = 0; i < services->withdrawn.count; i++)
        scheduler_mark(scheduler, services->withdrawn.items[i]);
    strlist_done(&services->withdrawn);
    services->withdrawn_due_ms = UINT64_MAX;
}
