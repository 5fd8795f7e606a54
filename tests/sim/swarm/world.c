/* SPDX-License-Identifier: Apache-2.0 */
/* What runs on the simulated hosts, as the laws of a user see it. */
#include <config.h>

#include "raftstore/registry/move/moves.h"
#include "tests/sim/swarm/swarm.h"

const char *swarm_revision_of(const struct sim_unit *process)
{
    return process->text != NULL && sim_same_content(process->running_hash, process->hash)
               ? process->hash
               : process->running_hash;
}

const struct requirements *swarm_rules_of(const struct sim_unit *process)
{
    return sim_rules(swarm_revision_of(process), process->name);
}

static uint64_t mix(uint64_t digest, uint64_t value)
{
    return (digest ^ value) * 0x100000001b3u + 1;
}

static uint64_t digest_of_registry(void)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);
    uint64_t digest = count;

    for (size_t i = 0; i < count; i++) {
        const struct registry_revision *revision = registry_newest_revision(units[i]);

        digest = mix(digest, units[i]->generation);
        if (revision != NULL)
            digest = mix(mix(digest, revision->number), revision->state);
    }
    /* A move stops its units without a new generation. */
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        digest = mix(mix(digest, move->id), move->phase);
    return digest;
}

uint64_t swarm_digest(bool *ret_busy)
{
    uint64_t digest = digest_of_registry();

    *ret_busy = false;
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            digest = mix(mix(digest, unit->stamp), (uint8_t)unit->hash[0] << 8 | (uint8_t)unit->hash[1]);
            if (unit->triggered_for_wall_ms != 0 && unit->job != SIM_JOB_STOP)
                continue;
            digest = mix(mix(digest, unit->state), unit->run);
            *ret_busy = *ret_busy || unit->job != SIM_JOB_NONE;
        }
    return digest;
}

bool swarm_was_given_up(const struct sim_host *host, uint64_t since_ms, uint64_t since_version)
{
    const struct host_facts *facts = &laws.hosts[host->index];
    const struct registry_machine *machine = registry_machine(sim_truth(), host->machine_id);

    return (facts->lost_ms > 0 && facts->lost_ms >= since_ms) || facts->removed_version > since_version ||
           machine == NULL || !machine->registered || machine->lost;
}
