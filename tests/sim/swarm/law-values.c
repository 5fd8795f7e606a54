/* SPDX-License-Identifier: Apache-2.0 */
/* Law 37: at rest, every copy has the present value of its credentials. A copy's values are the bytes that
 * systemd or Podman has read at its start. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/scheduler/credentials.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_table.h"
#include "tests/sim/swarm/swarm.h"

/* Whether the user was told that the restart has not reached the copy. */
static bool is_restart_open(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct registry_unit *template = registry_unit(sim_truth(), swarm_app_of(unit->name)->name);
    const struct sim_host *target = sim_host_by_id(unit->target);

    if (registry_in_handover(unit) && target != host &&
        (target == NULL || sim_text_fails_on(target, unit->content->text)))
        return true; /* With UpdateOnFailure=continue, the rollout ends and names the instance as failed. */
    return registry_rollout(unit) != NULL || (template != NULL && registry_rollout(template) != NULL) ||
           sim_cannot_prepare(unit->requirements, host) || sim_awaits_preparation(unit);
}

static void check_value(const struct sim_host *host, const struct sim_unit *process,
                        const struct registry_credential *credential)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), process->name);
    _cleanup_(freep) char *value = xstrndup((const char *)credential->value, credential->size);
    const bool is_older = process->began_wall_ms < credential->wall_ms + SIM_TTL_MS;

    if (unit == NULL || strlist_has(&process->credentials, value) ||
        (swarm_rules_of(process)->job.ends && (is_older || process->began_ms + PERIOD_MS < sim.now_ms)))
        return;
    if (!str_has_suffix(value, NO_RESTART_SUFFIX) && process->first_began_ms > swarm.restored_ms &&
        !is_restart_open(unit, host))
        sim_fail("law 37: %s runs on %s without the present value of %s", unit->name, host->name,
                 credential->name);
    if (process->state == SIM_ACTIVE &&
        !scheduler_lacks_value(sim_leader()->scheduler, sim_truth(), unit, credential))
        sim_fail("law 37: %s runs on %s with an old value of %s, and is not listed as outdated", unit->name,
                 host->name, credential->name);
}

static bool has_old_routes(void)
{
    const struct registry_credential *stored = registry_credential(sim_truth(), CREDENTIAL_ROUTES);
    _cleanup_(freep) char *table = registry_route_table(sim_truth());

    return (stored != NULL || table[0] != '\0') &&
           !registry_credential_has_value(stored, table, strlen(table));
}

void swarm_values_at_rest(void)
{
    _cleanup_(credential_list_done) struct credential_list all = {0};

    if (has_old_routes())
        swarm_run_for(1000); /* A unit may just have expired. */
    if (has_old_routes())
        sim_fail("law 37: " CREDENTIAL_ROUTES " differs from the units' routes");
    registry_list_credentials(sim_truth(), &all);
    for (size_t i = 0; i < all.count; i++)
        for (unsigned h = 0; h < swarm.host_count && registry_credential_is_set(all.items[i]); h++)
            for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[h]); unit != NULL;
                 unit = unit->next)
                if ((unit->running || (unit->triggered_for_wall_ms != 0 && unit->running_hash[0] != '\0')) &&
                    credential_uses_have(&swarm_rules_of(unit)->credentials, all.items[i]->name))
                    check_value(&sim.hosts[h], unit, all.items[i]);
}
