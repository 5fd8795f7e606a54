/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/start_result.h"

#include "base/times.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/urls/verdict.h"
#include "raftstore/registry/peers.h"
#include "raftstore/registry/served_ports.h"
#include "units/port_set.h"

#define POD_POLL_MS 1000u /* A report marks only its own unit, and not the others of its pod. */

/* A state that began at 'since_ms' counts after 'ms'. */
static enum unit_fate settle(const struct scheduler *scheduler, uint64_t since_ms, uint64_t ms,
                             enum unit_fate fate, uint64_t *ret_due_ms)
{
    if (scheduler->now_ms >= since_ms + ms)
        return fate;
    *ret_due_ms = since_ms + ms;
    return FATE_OPEN;
}

static bool lacks_port(const struct scheduler *scheduler, const struct host *host,
                       const struct registry_unit *unit)
{
    const struct registry_unit *owner = registry_port_owner(scheduler->registry, unit);

    return owner->served_ports != 0 && copy_lacks_port(host_report(host, owner->name), owner);
}

bool scheduler_lacks_port_or_url(const struct scheduler *scheduler, const struct host *host,
                                 const struct registry_unit *unit)
{
    return lacks_port(scheduler, host, unit) || urls_judge_copy(scheduler, host, unit).holds_up;
}

bool scheduler_is_ready_on(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit)
{
    return copy_serves(host_report(host, unit->name)) && !scheduler_lacks_port_or_url(scheduler, host, unit);
}

/* The end of the unit's time to serve. That time begins when its start has ended. */
static uint64_t port_deadline_ms(const struct host *host, const struct registry_unit *unit)
{
    const struct scheduler_report *report;

    if (unit == NULL || unit->desired != UNIT_STATE_LAUNCHED)
        return 0;
    report = host_report(host, unit->name);
    if (!copy_is_launched(report) || copy_phase(report) == PHASE_STARTING)
        return UINT64_MAX;
    return host_report_since_ms(host, unit->name) + unit->requirements->time_to_serve.ms;
}

enum unit_fate scheduler_port_fate(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, uint64_t *ret_due_ms)
{
    _cleanup_(strlist_done) struct strlist pod = {0};
    const struct scheduler_report *report;
    uint64_t end_ms;

    *ret_due_ms = UINT64_MAX;
    if (unit->desired != UNIT_STATE_LAUNCHED || !lacks_port(scheduler, host, unit))
        return FATE_GOOD;
    report = host_report(host, registry_port_owner(scheduler->registry, unit)->name);
    pod_list_units(scheduler->registry, unit, &pod);
    end_ms = pod.count == 0 ? port_deadline_ms(host, unit) : 0;
    for (size_t i = 0; i + 1 < pod.count; i++)
        end_ms = later_ms(end_ms, port_deadline_ms(host, registry_unit(scheduler->registry, pod.items[i])));
    if (pod.count > 0)
        *ret_due_ms = scheduler->now_ms + POD_POLL_MS;
    else if (scheduler->now_ms < end_ms)
        *ret_due_ms = end_ms;
    return scheduler->now_ms < end_ms || copy_awaits_probe(report) ? FATE_OPEN : FATE_DOWN;
}

enum unit_fate scheduler_url_fate(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit, uint64_t *ret_due_ms)
{
    const struct url_verdict verdict = urls_judge_copy(scheduler, host, unit);

    *ret_due_ms = UINT64_MAX;
    if (!verdict.holds_up)
        return FATE_GOOD;
    if (registry_pod_of(scheduler->registry, unit) != NULL)
        *ret_due_ms = scheduler->now_ms + POD_POLL_MS;
    return verdict.standing == URL_FAILED ? FATE_DOWN : FATE_OPEN;
}

char *scheduler_port_text(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    const struct registry_unit *owner = registry_port_owner(scheduler->registry, unit);
    const struct scheduler_report *report = host_report(host, owner->name);
    struct url_verdict verdict;

    if (!copy_serves(host_report(host, unit->name)))
        return NULL;
    if (!copy_lacks_port(report, owner)) {
        verdict = urls_judge_copy(scheduler, host, unit);
        return verdict.holds_up ? url_verdict_text(&verdict) : NULL;
    }
    return port_set_explain(&owner->requirements->service, owner->served_ports, report->serving_ports,
                            copy_serving_fault(report) ?: "");
}

enum unit_fate scheduler_unit_fate(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, uint64_t generation,
                                   uint64_t *ret_due_ms)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const uint64_t since_ms = host_report_since_ms(host, unit->name);
    const enum unit_outcome outcome = copy_outcome_for(report, unit, generation);
    enum unit_fate fate;

    *ret_due_ms = UINT64_MAX;
    if (outcome == OUTCOME_WAITING || copy_awaits_restart(report))
        return FATE_OPEN;
    if (outcome == OUTCOME_FAILED || copy_has_ended(report, unit))
        return settle(scheduler, since_ms, FAILED_FOR_GOOD_MS, FATE_DOWN, ret_due_ms);
    if (outcome != OUTCOME_ACTIVE)
        return FATE_GOOD;
    fate = scheduler_port_fate(scheduler, host, unit, ret_due_ms);
    if (fate == FATE_GOOD)
        fate = scheduler_url_fate(scheduler, host, unit, ret_due_ms);
    return fate == FATE_GOOD ? settle(scheduler, since_ms, FATE_ACTIVE_MS, FATE_GOOD, ret_due_ms) : fate;
}
