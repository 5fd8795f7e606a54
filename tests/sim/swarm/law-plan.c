/* SPDX-License-Identifier: Apache-2.0 */
/* Law 30: POST /plan predicts what follows the loss of a machine. In a cluster at rest, a host loses its
 * power right after the plan. Then each of its units must first go where the plan has said, or stay without a
 * machine. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/swarm.h"

#define LOSS_MS (4 * SIM_TTL_MS) /* An election, the ttl, and the placements. */

struct sim_plan_counts sim_plan_counts;

static struct loss {
    const struct sim_host *victim; /* NULL: no loss is being watched. */
    json_t *before;                /* Unit -> its machine and generation at the time of the plan. */
    json_t *first;                 /* Unit -> its first other machine since then, or "". */
    bool is_outdated;              /* A unit has changed by itself before the machine was lost. */
} loss;

static json_t *describe_units(void)
{
    json_t *units = json_object();
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, sim_truth(), INDEX_ALL, "")
        json_object_set_new(units, unit->name,
                            json_pack("{s:s, s:I, s:i}", "target", unit->target, "generation",
                                      (json_int_t)unit->generation, "desired", (int)unit->desired));
    return units;
}

void swarm_plan_begin(void)
{
    loss.victim = NULL;
}

void swarm_plan_committed(void)
{
    _cleanup_(json_decrefp) json_t *now = loss.victim != NULL ? describe_units() : NULL;
    const json_t *unit;
    const char *name;

    if (loss.victim == NULL)
        return;
    if (!registry_machine(sim_truth(), loss.victim->machine_id)->lost && json_object_size(loss.first) == 0 &&
        (sim_leader() == NULL ||
         scheduler_machine_state(sim_leader()->scheduler, loss.victim->machine_id) != MACHINE_LOST))
        loss.is_outdated = loss.is_outdated || !json_equal(now, loss.before);
    json_object_foreach (now, name, unit)
        if (json_object_get(loss.first, name) == NULL &&
            !streq(swarm_text(unit, "target"), swarm_text(json_object_get(loss.before, name), "target")))
            json_object_set(loss.first, name, json_object_get(unit, "target"));
}

static const json_t *find_entry(const json_t *plan, const char *list, const char *unit)
{
    const json_t *entry;
    size_t i;

    json_array_foreach (json_object_get(plan, list), i, entry)
        if (streq(swarm_text(entry, "unit"), unit))
            return entry;
    return NULL;
}

static void check_unit(const json_t *plan, const char *unit, const char *before)
{
    const json_t *move = find_entry(plan, "moves", unit), *unplaced = find_entry(plan, "unplaced", unit);
    const char *cause = swarm_text(unplaced, "cause"), *predicted = swarm_text(move, "to");
    const char *real = json_object_get(loss.first, unit) != NULL ? swarm_text(loss.first, unit) : before;
    const bool was_there = streq(before, loss.victim->machine_id);

    if (move == NULL && unplaced == NULL && find_entry(plan, "queued", unit) == NULL &&
        find_entry(plan, "unknown", unit) == NULL) {
        if (was_there)
            sim_fail("law 30: the plan does not name %s, which is on the lost machine", unit);
        return;
    }
    /* Such a unit may stay placed on the lost machine, where it does not run. */
    if (was_there && streq(real, before) && (streq(cause, "sticky") || streq(cause, "lease")))
        real = "";
    if (!streq(predicted, real))
        sim_fail("law 30: the plan puts %s on \"%.8s\", and the loss of %s has put it on \"%.8s\"", unit,
                 predicted, loss.victim->name, real);
    sim_plan_counts.moves += move != NULL;
    sim_plan_counts.unplaced += unplaced != NULL;
}

/* Returns the plan for the host with the most units among those whose loss the cluster would act on, or NULL.
 */
static json_t *choose_victim(void)
{
    json_t *best = NULL;
    size_t most = 0;

    for (unsigned i = 0; i < swarm.host_count; i++) {
        const struct sim_host *host = &sim.hosts[(i + sim.seed) % swarm.host_count];
        const size_t count = registry_index_count(sim_truth(), INDEX_ON_MACHINE, host->machine_id);
        _cleanup_(json_decrefp) json_t *plan =
            count > most ? swarm_ask("POST", "plan", json_pack("{s:[s]}", "lose", host->machine_id)) : NULL;

        if (!json_is_true(json_object_get(json_object_get(plan, "voters"), "majority")) ||
            json_is_true(json_object_get(plan, "brake")))
            continue;
        json_decref(best);
        best = TAKE_PTR(plan);
        most = count;
        loss.victim = host;
        json_decref(loss.before);
        loss.before = describe_units();
    }
    return best;
}

void swarm_check_plan(void)
{
    _cleanup_(json_decrefp) json_t *plan = NULL;
    const json_t *unit;
    const char *name;

    loss = (struct loss){.first = json_object()};
    plan = choose_victim();
    if (plan != NULL) {
        sim_note(loss.victim, "--- it is lost, as planned");
        swarm.trouble_ms = UINT64_MAX;
        sim_power_cut(&sim.hosts[loss.victim->index]);
        swarm_run_for(LOSS_MS);
        sim_plan_counts.losses += !loss.is_outdated;
        sim_plan_counts.outdated += loss.is_outdated;
    }
    if (plan != NULL && !loss.is_outdated)
        json_object_foreach (loss.before, name, unit)
            check_unit(plan, name, swarm_text(unit, "target"));
    json_decref(loss.before);
    json_decref(loss.first);
    loss.victim = NULL;
}
