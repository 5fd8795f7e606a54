/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/liveness/holders.h"

#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/liveness/leases.h"

/* The first generation that runs under a lease wherever it is carried out. A registry of an older version
 * does not say; then it is at least the present one. */
static uint64_t leased_since(const struct registry_unit *unit)
{
    return unit->leased_since != 0 ? unit->leased_since : unit->generation;
}

/* Whether any copy of the unit that the host may run is surely under a lease. The host may run an older copy,
 * without a lease, if the unit got OnDisconnect=stop only after the host's last message, or if systemd has
 * refused the new content. */
static bool runs_under_lease(const struct host *host, const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    uint64_t assigned = host_assigned_generation(host, unit->name);

    if (!host->called && host->unlisted)
        return false;
    /* The host has not reported yet that it has carried out anything. */
    if (!copy_has_reached(report, 1))
        return unit->leased && (assigned == 0 || assigned >= leased_since(unit));
    return copy_has_reached(report, leased_since(unit)) &&
           (unit->leased || copy_result(report) == JOB_RESULT_DONE || copy_is_down(report));
}

bool scheduler_lease_runs_out(const struct host *host, const struct registry_unit *unit)
{
    return host->state == MACHINE_HUNG && scheduler_needs_lease(unit) && runs_under_lease(host, unit);
}

/* ---- copies without a lease ---- */

/* Whether a lost host may run a copy of the unit without a lease. If the host had called this leader, it is
 * known what it had; otherwise it may have every unit that was ever assigned to it and that it has not let go
 * of. */
static bool may_run_without_lease(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    if (host->state != MACHINE_LOST || (unit->leased && !host->unlisted) || unit->requirements->global ||
        machine == NULL || !machine->registered || machine->lost_confirmed)
        return false;
    return host->called
               ? host_had(host, unit->name)
               : host->unlisted || streq(unit->target, host->id) || scheduler_is_previous(unit, host);
}

/* Whether the unit may run on the host, without a lease, and the registry does not know that the host has it,
 * or takes the copy for one under a lease. */
static bool is_unlisted(const struct registry *registry, const struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const bool needs_lease = unit != NULL && scheduler_needs_lease(unit);

    if ((copy_is_down(host_report(host, name)) && host->trigger_count == 0) ||
        (needs_lease && runs_under_lease(host, unit)))
        return false;
    return !registry_may_have_had(registry, name, host->id) || (needs_lease && unit->leased);
}

bool scheduler_has_unlisted(const struct scheduler *scheduler, const struct host *host)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        if (is_unlisted(scheduler->registry, host, entry->unit))
            return true;
    return false;
}

const struct host *scheduler_lost_holder(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         const struct host *except)
{
    if (!scheduler_needs_lease(unit))
        return NULL;
    HOST_FOREACH (host, &scheduler->index.silent)
        if (host != except && may_run_without_lease(scheduler, host, unit))
            return host;
    return NULL;
}

bool scheduler_stays_lost(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    return host != NULL && scheduler_needs_lease(unit) && may_run_without_lease(scheduler, host, unit);
}

bool scheduler_would_stay_lost(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = scheduler_needs_lease(unit) ? host_find(scheduler->hosts, unit->target) : NULL;

    if (host == NULL || host->state == MACHINE_LOST)
        return scheduler_stays_lost(scheduler, unit);
    return (!unit->leased || host->unlisted) && (!host->called || host_may_have(host, unit->name));
}

uint64_t scheduler_unheard_end_ms(const struct scheduler *scheduler, const struct host *host,
                                  const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    uint64_t stop =
        unit == NULL ? registry_destroyed_stop_ms(scheduler->registry, name) : scheduler_stop_ms(unit);
    bool leased;

    if (unit == NULL)
        leased = stop > 0;
    else if (host->state == MACHINE_LOST)
        leased = scheduler_needs_lease(unit) && !may_run_without_lease(scheduler, host, unit);
    else
        leased = scheduler_needs_lease(unit) && runs_under_lease(host, unit);
    return leased ? scheduler_lease_end_after_ms(scheduler, host, stop) : UINT64_MAX;
}

/* ---- previous machines ---- */

/* Whether a host that this leader cannot hear may run the unit under a lease that has not surely ended. A
 * departed host (machines.h) can only run units that were destroyed since. */
static bool may_run_on_lease(const struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *unit)
{
    if (host->departed && !host->called && !registry_may_have_had(scheduler->registry, unit->name, host->id))
        return false;
    return (host->state == MACHINE_LOST || host->state == MACHINE_HUNG || !host->called) &&
           scheduler_lease_end_ms(scheduler, host, unit) != 0;
}

bool scheduler_previous_are_done(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(host_list_done) struct host_list hosts = {0};

    if (registry_first_previous(unit) == NULL && !unit->was_global)
        return true;
    /* The kept copy is started again if it has gone, and an old revision may be needed to fall back to. */
    if (registry_kept_copy(unit) != NULL &&
        (scheduler_keeper(scheduler, unit) != NULL || scheduler_keeps_old_revision(unit)))
        return false;
    hosts = scheduler_hosts_of(scheduler, unit->name);
    HOST_FOREACH (host, &hosts) {
        if (!scheduler_is_previous(unit, host))
            continue;
        if (host->state != MACHINE_LOST && (host_is_unknown(host) || host_may_have(host, unit->name)))
            return false;
        if (may_run_on_lease(scheduler, host, unit))
            return false;
    }
    return true;
}

bool scheduler_previous_is_lost(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(host_list_done) struct host_list hosts = {0};

    if (registry_first_previous(unit) == NULL && !unit->was_global)
        return false;
    hosts = scheduler_hosts_of(scheduler, unit->name);
    HOST_FOREACH (host, &hosts)
        if (scheduler_is_previous(unit, host) && may_run_without_lease(scheduler, host, unit))
            return true;
    return false;
}

bool scheduler_previous_are_forgettable(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return !scheduler_previous_is_lost(scheduler, unit) && scheduler_previous_are_done(scheduler, unit);
}

/* Whether no other machine has anything of the unit. Machines that can be heard count even if they are not
 * among the unit's previous ones. */
static bool others_have_let_go(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(host_list_done) struct host_list hosts = scheduler_hosts_of(scheduler, unit->name);

    HOST_FOREACH (host, &hosts)
        if (!streq(host->id, unit->target) && host->state != MACHINE_LOST && host_may_have(host, unit->name))
            return false;
    return scheduler_lost_holder(scheduler, unit, NULL) == NULL &&
           scheduler_previous_are_forgettable(scheduler, unit);
}

bool scheduler_becomes_leased(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report = host_report(host, unit->name);

    if (!scheduler_needs_lease(unit) || unit->leased || unit->requirements->global || host == NULL ||
        host->state == MACHINE_LOST || !host->called)
        return false;
    if (host_may_have(host, unit->name) && (!copy_has_reached(report, 1) || !runs_under_lease(host, unit)))
        return false;
    return others_have_let_go(scheduler, unit);
}

/* ---- all machines ---- */

/* A silent machine that may still run this unit under a lease. It need not be one of the unit's previous
 * machines: another unit of the same name may have been destroyed while the machine was silent. */
static const struct host *find_leased_holder(const struct scheduler *scheduler,
                                             const struct registry_unit *unit, const struct host *target)
{
    if (!scheduler_needs_lease(unit))
        return NULL;
    HOST_FOREACH (host, &scheduler->index.silent)
        if (host != target && may_run_on_lease(scheduler, host, unit))
            return host;
    return NULL;
}

/* Whether the machine has failed to carry out the unit's present assignment. The leader that made it has
 * waited for all other leases. That proves nothing if a restore may have lost a later placement. */
static bool retries_assignment(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const struct scheduler_report *report)
{
    return copy_is_at(report, unit->generation) && copy_result(report) == JOB_RESULT_ERROR &&
           unit->generation > registry_lost_since(scheduler->registry);
}

/* Whether the machine is between the stop and the start of the restart for the present assignment. The leader
 * that made it has waited, as above. */
static bool is_restarting(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct scheduler_report *report)
{
    if (!copy_is_launched(report) || !copy_has_reached(report, 1))
        return false;
    return copy_was_started_for(report, unit->generation) &&
           unit->generation > registry_lost_since(scheduler->registry);
}

/* Whether the machine still has its copy from when the unit was global. The assignment would restart that as
 * the only copy, so it waits for the other machines like a first start. */
static bool has_global_copy(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit)
{
    return unit->was_global && host != NULL && scheduler_requirements_on(scheduler, host, unit)->global;
}

const struct host *scheduler_holder(const struct scheduler *scheduler, const struct registry_unit *unit,
                                    const char *machine_id)
{
    _cleanup_(host_list_done) struct host_list hosts = {0};
    const struct scheduler_report *own;
    const struct host *target = host_find(scheduler->hosts, machine_id), *holder;

    if (target != NULL && host_is_letting_go(target, unit->name))
        return target;
    if (unit->requirements->global)
        return NULL;
    /* The unit runs on this machine already, although its fleetd may have been stopped before it could record
     * the assignment. Assigning the unit starts no second copy. If a lease has stopped the unit, assigning
     * does start it, and the machine reports no generation. A unit that has failed or finished keeps its
     * generation: it must not be taken away, because the next assignment would start it again. */
    own = has_global_copy(scheduler, target, unit) ? NULL : host_report(target, unit->name);
    if (copy_is_up(own) || is_restarting(scheduler, unit, own) ||
        (copy_is_launched(own) && (!scheduler_needs_lease(unit) || copy_is_at(own, unit->generation))))
        return NULL;
    holder = retries_assignment(scheduler, unit, own) ? NULL : find_leased_holder(scheduler, unit, target);
    if (holder == NULL)
        holder = scheduler_lost_holder(scheduler, unit, target);
    if (holder != NULL)
        return holder;
    hosts = scheduler_hosts_of(scheduler, unit->name);
    HOST_FOREACH (host, &hosts)
        if (host->state != MACHINE_LOST && !streq(host->id, machine_id) && host_may_have(host, unit->name) &&
            !scheduler_may_start_beside(scheduler, host, unit) && !scheduler_lease_runs_out(host, unit))
            return host;
    if (registry_in_handover(unit))
        return NULL; /* The previous machines may keep the unit for now. */
    /* A previous machine that has not called this leader yet may still have the unit. */
    if (scheduler_needs_lease(unit))
        host_list_add_all(&hosts, &scheduler->index.silent);
    HOST_FOREACH (host, &hosts)
        if ((scheduler_is_previous(unit, host) || (host->unlisted && scheduler_needs_lease(unit))) &&
            host_is_unknown(host) && !streq(host->id, machine_id) && !scheduler_lease_runs_out(host, unit))
            return host;
    return NULL;
}
