/* SPDX-License-Identifier: Apache-2.0 */
/* Law 28: a failed preparation takes no instance down, and no revision runs where it cannot be prepared. */
#include <config.h>

#include <string.h>

#include "tests/sim/swarm/swarm.h"

void swarm_prepare_began(const struct sim_host *host, const struct sim_unit *unit)
{
    const char *text = sim_content_text(swarm_revision_of(unit));

    /* A slow command may end in time if a new fleetd has begun to count again. */
    if (sim_cannot_prepare(swarm_rules_of(unit), host) &&
        (strstr(text, SIM_SLOW) == NULL || swarm_is_quiet_since(0)))
        sim_fail("law 28: %s starts %s, which it cannot have prepared", host->name, unit->name);
}

/* The host that is to run the unit in this version instead of the copy on 'host'; NULL: none. */
static const struct sim_host *successor_of(const struct version *version, const struct sim_host *host)
{
    if (!version->exists || version->desired != UNIT_STATE_LAUNCHED)
        return NULL;
    if (version->rules->global)
        return sim_version_wants(version, host) ? host : NULL;
    for (unsigned i = 0; i < swarm.host_count; i++)
        if (streq(sim.hosts[i].machine_id, version->target))
            return &sim.hosts[i];
    return NULL;
}

/* Every change of the unit since the copy was started has led to a revision and a host that cannot prepare
 * it. So fleetd has no reason to stop the copy. */
void swarm_prepare_stopped(const struct sim_host *host, const struct sim_unit *unit)
{
    const struct history *history = sim_history_of(unit->name);
    const bool global = swarm_rules_of(unit)->global;
    bool has_changed = false;

    if (!swarm_is_quiet_since(unit->began_ms) || host->shutdown != SIM_UP)
        return;
    for (size_t i = 0; i < history->count; i++) {
        const struct version *version = &history->versions[i];
        const struct sim_host *successor = successor_of(version, host);

        if (version->version <= unit->since_generation)
            continue;
        /* A held back copy is restarted with its own revision. */
        if (successor == NULL || !sim_cannot_prepare(version->rules, successor) ||
            version->rules->global != global || (global && version->restart > unit->since_generation))
            return;
        has_changed = true;
    }
    if (has_changed && (!global || sim_assigned(host, unit->name)->unfit_version <= unit->since_generation))
        sim_fail("law 28: %s stops %s, although its replacement cannot be prepared", host->name, unit->name);
}
