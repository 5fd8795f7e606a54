/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/stops.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/homes/reasons.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/reboots/instances.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/homes/homes.h"
#include "raftstore/registry/releases/advice.h"
#include "units/credentials/missing.h"

/* An older revision serves, because the machine could not start the assigned one. */
static bool serves_instead(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_serves(report) && copy_result(report) == JOB_RESULT_ERROR &&
           !streq(report->hash, unit->content->hash);
}

void reboot_add_active_units(const struct scheduler *scheduler, const struct host *host, struct strlist *to)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit != NULL && unit->desired == UNIT_STATE_LAUNCHED &&
            (copy_outcome(&entry->report, unit) == OUTCOME_ACTIVE || serves_instead(&entry->report, unit)) &&
            scheduler_port_fate(scheduler, host, unit, &(uint64_t){0}) != FATE_DOWN &&
            scheduler_machine_wants(scheduler, host->id, unit))
            strlist_add(to, unit->name);
    }
    strlist_sort(to);
}

static char *staying_reason(const struct scheduler *scheduler, const struct drain *drain,
                            const struct registry_unit *unit)
{
    const struct registry_home *home = registry_binding(scheduler->registry, unit);
    const char *pending = drain != NULL ? scheduler_pending_reason(drain->plan, unit->name) : "";

    if (unit->requirements->global)
        return xstrdup("it is a global unit");
    if (home != NULL && streq(home->unit, unit->name) &&
        registry_mirror_of(scheduler->registry, unit->name) != NULL)
        return xstrdup("its state is there, and its mirror cannot take it now (fleetctl list-mirrors)");
    if (home != NULL)
        return streq(home->unit, unit->name) ? xstrdup("its state is there (Sticky=)")
                                             : xasprintf("it stays with the sticky unit %s (%s)", home->unit,
                                                         registry_binding_cause(scheduler->registry, unit));
    if (unit->requirements->placement.scheduler != NULL)
        return xasprintf("only its scheduler, %s, can move it", unit->requirements->placement.scheduler);
    if (unit->requirements->has_machine_id)
        return xstrdup("it is bound to the machine (MachineID=)");
    return xstrdup(pending[0] != '\0' ? pending
                                      : "it, or a unit that moves with it, fits on no other machine");
}

/* A running unit keeps a value that the cluster would not send again, but a reboot deletes it. NULL: the unit
 * gets all its credentials. */
static char *lost_credential(const struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *unit)
{
    const struct credential_uses *uses = &unit->requirements->credentials;
    const struct registry_credential *denied =
        registry_denied_credential(scheduler->registry, uses, host->id, false);
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    registry_credentials_for(scheduler->registry, uses, &needed);
    for (size_t i = 0; i < needed.count; i++)
        if (!registry_credential_is_set(needed.items[i]))
            return credential_missing_text(needed.items[i]->name,
                                           (enum credential_state)needed.items[i]->state);
    if (denied == NULL || !scope_is_lapsed(scope_state_of(&denied->only_on, host->id)))
        return NULL;
    return credential_lapsed_text(denied->name, scheduler_hostname(scheduler, host->id));
}

/* Why the unit would not start after a boot; NULL: it would. */
static char *start_obstacle(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit)
{
    if (scheduler_home_is_disputed(scheduler, unit))
        return scheduler_home_gone_text(scheduler, unit);
    if (serves_instead(host_report(host, unit->name), unit)) {
        _cleanup_(freep) char *argument =
            release_rollback_argument(scheduler->registry, registry_history_owner(scheduler->registry, unit));

        return xasprintf("its new revision has failed there: repair it, or run: fleetctl rollback %s",
                         argument);
    }
    return lost_credential(scheduler, host, unit);
}

static void add_stops(const struct scheduler *scheduler, const struct host *host, const struct drain *drain,
                      enum reboot_horizon horizon, struct reboot_stops *to)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    reboot_add_active_units(scheduler, host, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names.items[i]);
        _cleanup_(freep) char *lost = NULL;

        if (unit->requirements->job.ends ||
            (horizon == HORIZON_DRAINING &&
             (drain_find_move(drain, unit->name) != NULL ||
              mirror_can_carry(scheduler, registry_mirror_of(scheduler->registry, unit->name)))))
            continue;
        lost = start_obstacle(scheduler, host, unit);
        GROW(to->items, to->capacity, to->count + 1);
        to->items[to->count++] = (struct reboot_stop){
            .unit = unit,
            .reason = lost != NULL ? xasprintf("it would not start there again: %s", lost)
                                   : staying_reason(scheduler, drain, unit),
            .is_stranded = lost != NULL,
            .is_downtime = !reboot_has_other_instance(scheduler, unit, host->id, horizon),
        };
    }
}

void reboot_predict_stops(const struct scheduler *scheduler, const char *machine_id, struct reboot_stops *ret)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);
    struct drain *drain;

    *ret = (struct reboot_stops){0};
    if (host == NULL || host->reports == NULL)
        return;
    drain = scheduler_try_drain(scheduler, registry_machine(scheduler->registry, machine_id));
    add_stops(scheduler, host, drain, HORIZON_DRAINING, ret);
    scheduler_free_drain(drain);
}

void reboot_find_stops(const struct scheduler *scheduler, const char *machine_id, struct reboot_stops *ret)
{
    *ret = (struct reboot_stops){0};
    add_stops(scheduler, host_find(scheduler->hosts, machine_id), scheduler_drain(scheduler),
              HORIZON_REBOOTING, ret);
}

void reboot_stops_done(struct reboot_stops *stops)
{
    for (size_t i = 0; i < stops->count; i++)
        free(stops->items[i].reason);
    free(stops->items);
    *stops = (struct reboot_stops){0};
}
