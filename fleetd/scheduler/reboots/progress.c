/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/progress.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/reboots/obstacles.h"
#include "fleetd/scheduler/status.h"

static char *status_text(const struct scheduler *scheduler, const char *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_brief(scheduler, unit);

    return xasprintf("%s: %s", unit, status->reason);
}

/* Why the unit is not healthy on the host, which is NULL if the unit has no machine. */
static char *unit_trouble(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit, uint64_t watch_ms, bool *ret_failed)
{
    _cleanup_(freep) char *why = NULL;
    const struct scheduler_report *report;
    enum unit_fate fate;
    uint64_t due_ms, lasted_ms;

    if (host == NULL || host->state != MACHINE_READY)
        return status_text(scheduler, unit->name);
    report = host_report(host, unit->name);
    fate = scheduler_unit_fate(scheduler, host, unit, scheduler_generation_on(host, unit), &due_ms);
    lasted_ms = scheduler->now_ms - host_report_since_ms(host, unit->name);
    if (fate == FATE_DOWN) {
        why = scheduler_failure_text(scheduler, host->id, unit, report);
        *ret_failed = lasted_ms >= REBOOT_UNIT_DOWN_MS;
        return xasprintf("%s has failed on %s: %s", unit->name, scheduler_hostname(scheduler, host->id), why);
    }
    if (fate == FATE_GOOD &&
        (unit->requirements->job.ends || !str_has_suffix(unit->name, ".service") || lasted_ms >= watch_ms))
        return NULL;
    why = scheduler_port_text(scheduler, host, unit);
    if (why == NULL)
        scheduler_outcome_on(scheduler, unit, host, &why, NULL);
    if (why[0] != '\0')
        return xasprintf("%s: %s", unit->name, why);
    return xasprintf("%s has only just started on %s", unit->name, scheduler_hostname(scheduler, host->id));
}

/* A unit that a user has stopped meanwhile does not count. A failure goes before a wait. */
static char *units_trouble(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                           bool *ret_failed)
{
    const bool settles = reboot->state == REBOOT_SETTLING;
    char *text = NULL;

    for (size_t i = 0; i < reboot->units.count && !*ret_failed; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, reboot->units.items[i]);
        const bool is_here = unit != NULL && scheduler_machine_wants(scheduler, reboot->machine_id, unit);
        char *trouble;

        if (unit == NULL || unit->desired != UNIT_STATE_LAUNCHED ||
            (is_here ? !settles : unit->requirements->global))
            continue;
        trouble =
            unit_trouble(scheduler, host_find(scheduler->hosts, is_here ? reboot->machine_id : unit->target),
                         unit, settles ? unit->requirements->update.watch_ms : 0, ret_failed);
        if (text == NULL || *ret_failed) {
            free(text);
            text = TAKE_PTR(trouble);
        }
        free(trouble);
    }
    return text;
}

/* A unit that is to leave the host, or whose old copy is still there; NULL: none. */
static const char *find_leaving(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        if (!unit->requirements->global && unit->desired != UNIT_STATE_INACTIVE &&
            (streq(unit->target, host->id) ? scheduler_drain_move(scheduler, unit->name) != NULL
                                           : host_may_have(host, unit->name)))
            return unit->name;
    return NULL;
}

static const char *find_changing(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        if (streq(unit->target, host->id) && scheduler_is_being_changed(scheduler, unit))
            return unit->name;
    return NULL;
}

char *reboot_drain_progress(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                            bool *ret_failed)
{
    const struct host *host = host_find(scheduler->hosts, reboot->machine_id);
    const bool goes_on = scheduler_drain_goes_on(scheduler, host->id);
    const char *unit = find_leaving(scheduler, host);

    *ret_failed = false;
    if (unit == NULL && goes_on)
        unit = find_changing(scheduler, host);
    if (unit != NULL)
        return status_text(scheduler, unit);
    /* The command in flight may still place units on the machine, or take replicas away. */
    if (goes_on || scheduler->placing.wanted || scheduler->proposals[PROPOSAL_SCHEDULE].in_flight)
        return xstrdup("units are being placed");
    return mirror_drain_progress(scheduler, host->id) ?: units_trouble(scheduler, reboot, ret_failed);
}

char *reboot_settle_progress(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                             const struct registry_reboot *reboot, bool *ret_failed)
{
    char *absence =
        reboot_absence(scheduler, consensus, registry_machine(scheduler->registry, reboot->machine_id));

    *ret_failed = false;
    if (absence != NULL)
        return absence;
    if (!host_find(scheduler->hosts, reboot->machine_id)->health.known)
        return xasprintf("%s has not sent a heartbeat yet", reboot->hostname);
    return units_trouble(scheduler, reboot, ret_failed)
               ?: mirror_settle_progress(scheduler, reboot->machine_id);
}
