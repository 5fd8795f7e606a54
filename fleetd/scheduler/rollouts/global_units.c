/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/global_units.h"

/* Whether the host has got what the rollout brings: a rollback finds machines that never had anything else.
 */
static bool has_it(const struct host *host, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct scheduler_report *report = host_report(host, unit->name);

    return report != NULL && rollout->restart == 0 && streq(report->hash, rollout->content->hash);
}

bool scheduler_holds_back(const struct host *host, const struct registry_unit *unit)
{
    return registry_is_held_back(unit, host->id) && !has_it(host, unit);
}

uint64_t scheduler_generation_on(const struct host *host, const struct registry_unit *unit)
{
    const uint64_t reached = registry_reached_version(unit, host->id);

    if (scheduler_holds_back(host, unit))
        return unit->generation - 1;
    return reached > unit->generation ? reached : unit->generation;
}

/* What the host has, or else gets. */
static void choose_content(const struct host *host, const struct registry_unit *unit,
                           struct scheduler_part *ret)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    if (report != NULL && report->hash[0] != '\0') {
        ret->hash = report->hash;
    } else {
        ret->content = registry_held_content(unit);
        ret->hash = ret->content->hash;
    }
}

bool scheduler_part(const struct scheduler *scheduler, const char *machine_id,
                    const struct registry_unit *unit, struct scheduler_part *ret)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);
    const struct registry_revision *rollout = registry_rollout(unit);
    const uint64_t reached = registry_reached_version(unit, machine_id);

    *ret = (struct scheduler_part){0};
    if (host == NULL || (reached == 0 && !scheduler_holds_back(host, unit)))
        return false;
    ret->generation = scheduler_generation_on(host, unit);
    if (reached > 0 && rollout->restart > 0)
        ret->restart = reached > unit->restart ? reached : unit->restart;
    else if (reached > 0 || unit->restart != rollout->restart)
        /* A restart of all machines by a user came after the rollout had begun. */
        ret->restart = unit->restart < ret->generation ? unit->restart : ret->generation;
    if (reached == 0)
        choose_content(host, unit, ret);
    return true;
}
