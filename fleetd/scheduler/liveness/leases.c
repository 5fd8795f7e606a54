/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/liveness/leases.h"

/* The lease length that this leader wants. The rest of the ttl covers the heartbeat's way and clocks that run
 * at different speeds. */
static uint64_t wanted_ms(const struct scheduler *scheduler)
{
    return scheduler->ttl_ms - scheduler->ttl_ms / 10;
}

/* A machine without a session keeps a lease only while no decision can have relied on its end. */
static bool may_have_lease(const struct scheduler *scheduler, const struct host *host, uint64_t session_id)
{
    if (host == NULL || host->session_id != session_id || host->removed)
        return false;
    if (session_id != 0)
        return host->state != MACHINE_LOST;
    return host->state == MACHINE_EXPECTED && host->lease_until_ms > scheduler->now_ms;
}

uint64_t scheduler_lease_grant(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                               uint64_t heard_ms)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;
    uint64_t known_ms = registry_lease_ms(scheduler->registry);
    uint64_t lease_ms = wanted_ms(scheduler) < known_ms ? wanted_ms(scheduler) : known_ms;

    if (!may_have_lease(scheduler, host, session_id))
        return 0;
    if (lease_ms > 0 && heard_ms + scheduler_other_clock_ms(lease_ms) > host->lease_until_ms)
        host->lease_until_ms = heard_ms + scheduler_other_clock_ms(lease_ms);
    return lease_ms;
}

/* ---- ends ---- */

uint64_t scheduler_lease_over_ms(const struct scheduler *scheduler, const char *machine_id, uint64_t now_ms)
{
    const struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;

    return host != NULL && host->lease_until_ms != 0 && host->lease_until_ms < now_ms
               ? now_ms - host->lease_until_ms
               : 0;
}

uint64_t scheduler_stop_ms(const struct registry_unit *unit)
{
    return unit->stop_ms > unit->requirements->stop_ms ? unit->stop_ms : unit->requirements->stop_ms;
}

uint64_t scheduler_lease_end_after_ms(const struct scheduler *scheduler, const struct host *host,
                                      uint64_t stop)
{
    uint64_t end_ms = host->lease_until_ms + scheduler_other_clock_ms(stop) + SCHEDULER_LEASE_MARGIN_MS;

    return host->lease_until_ms == 0 || scheduler->now_ms >= end_ms ? 0 : end_ms;
}

uint64_t scheduler_lease_end_ms(const struct scheduler *scheduler, const struct host *host,
                                const struct registry_unit *unit)
{
    return scheduler_needs_lease(unit)
               ? scheduler_lease_end_after_ms(scheduler, host, scheduler_stop_ms(unit))
               : 0;
}

uint64_t scheduler_lease_last_end_ms(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_unit *unit;
    uint64_t last_ms = 0;

    if (host->lease_until_ms == 0)
        return 0;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_LEASED, "") {
        uint64_t end_ms = scheduler_lease_end_ms(scheduler, host, unit);

        if (end_ms > last_ms)
            last_ms = end_ms;
    }
    return last_ms;
}

void scheduler_lease_await(struct scheduler *scheduler, struct host *host, const struct host *holder,
                           const struct registry_unit *unit)
{
    uint64_t end_ms = scheduler_lease_end_ms(scheduler, holder, unit);

    if (scheduler_needs_lease(unit))
        name_set_add(&scheduler->blocked.units, unit->name);
    if (end_ms == 0 || (host->awaited_ms != 0 && end_ms >= host->awaited_ms))
        return;
    host->awaited_ms = end_ms;
    host_attend(host);
}

uint64_t scheduler_lease_awaited_ms(const struct scheduler *scheduler)
{
    uint64_t first_ms = UINT64_MAX;

    HOST_FOREACH (host, &scheduler->index.busy)
        if (host->awaited_ms != 0 && host->awaited_ms < first_ms)
            first_ms = host->awaited_ms;
    return first_ms;
}

/* ---- the longest lease ---- */

void scheduler_lease_lead(struct scheduler *scheduler)
{
    uint64_t known_ms = registry_lease_ms(scheduler->registry);

    scheduler->longer_leases_until_ms = scheduler->now_ms + scheduler_other_clock_ms(known_ms);
    for (struct host *host = scheduler->hosts; host != NULL && known_ms > 0; host = host->hh.next)
        host->lease_until_ms = scheduler->longer_leases_until_ms;
}

uint64_t scheduler_lease_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t known_ms = registry_lease_ms(scheduler->registry);
    uint64_t due_ms = proposal_next_ms(&scheduler->proposals[PROPOSAL_LEASE]);

    if (registry_index_count(scheduler->registry, INDEX_LEASED_ACTIVE, "") == 0 ||
        known_ms == wanted_ms(scheduler))
        return UINT64_MAX;
    if (known_ms > wanted_ms(scheduler) && scheduler->longer_leases_until_ms > due_ms)
        due_ms = scheduler->longer_leases_until_ms;
    return due_ms;
}

void scheduler_lease_propose(struct scheduler *scheduler, struct effects *out)
{
    Fleet__SetLease body = FLEET__SET_LEASE__INIT;

    if (scheduler_lease_deadline_ms(scheduler) > scheduler->now_ms)
        return;
    body.lease_ms = wanted_ms(scheduler);
    scheduler_propose(scheduler, PROPOSAL_LEASE, &body.base, out);
}
