/* SPDX-License-Identifier: Apache-2.0 */
/* The state that a cluster must reach when the faults are over. */
#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/sim/sim-laws.h"

#define PEERS_DEPTH_MAX 8u
#define TIES_DEPTH_MAX  4u

static char verdict[512];

#define UNLIKE(...) (snprintf(verdict, sizeof verdict, __VA_ARGS__), verdict)

/* ---- units ---- */

static bool is_there(const struct sim_unit *unit)
{
    return unit->running || (unit->text != NULL && !sim_is_placeholder(unit->text));
}

/* Whether the registry wants the unit on the host. */
static bool is_wanted_on(const struct registry_unit *unit, const struct sim_host *host)
{
    if (unit->desired == UNIT_STATE_INACTIVE)
        return false;
    if (!unit->requirements->global)
        return streq(unit->target, host->machine_id);
    return sim_global_applies(unit, host);
}

/* After a restore, the user must choose between two machines that have the unit's data. */
static bool awaits_choice(const struct registry_unit *unit)
{
    const struct registry_home *home = registry_binding(laws.truth, unit);

    return home != NULL && home->rival_id[0] != '\0';
}

static bool follows_choice(const struct registry_unit *unit)
{
    for (size_t i = 0; i < unit->requirements->machine_of.count; i++) {
        const struct registry_unit *peer = registry_unit(laws.truth, unit->requirements->machine_of.items[i]);

        if (peer != NULL && awaits_choice(peer))
            return true;
    }
    return false;
}

static bool is_unprepared(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct registry_copy *held = host != NULL && registry_is_held_back(unit, host->machine_id)
                                           ? registry_copy_on(unit, host->machine_id)
                                           : NULL;

    if (held != NULL && held->content != NULL)
        return sim_cannot_prepare(registry_requirements(unit, held->content), host);
    return host != NULL && (sim_cannot_prepare(unit->requirements, host) || sim_surge_fails(unit, host));
}

static bool names(const struct registry_unit *unit, const struct registry_unit *other)
{
    const struct requirements *rules = unit->requirements;

    return strlist_has(&rules->machine_of, other->name) ||
           (rules->timer_starts != NULL && streq(rules->timer_starts, other->name));
}

/* Whether the unit, or one that is tied to it, cannot be prepared on its machine. Then old copies stay. The
 * machine of a global unit is 'host'. */
static bool awaits_preparation(const struct registry_unit *unit, const struct sim_host *host, unsigned depth)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    if (!unit->requirements->global)
        host = sim_host_by_id(unit->target);
    for (size_t i = 0; i < count && depth < TIES_DEPTH_MAX; i++)
        if ((names(unit, units[i]) || names(units[i], unit)) && awaits_preparation(units[i], host, depth + 1))
            return true;
    return is_unprepared(unit, host) || awaits_choice(unit);
}

bool sim_awaits_preparation(const struct registry_unit *unit)
{
    return !unit->requirements->global && awaits_preparation(unit, NULL, 0);
}

/* A unit that cannot be prepared itself has failed, and waits only for a peer that cannot be prepared either.
 */
static bool awaits_other_preparation(const struct registry_unit *unit)
{
    for (size_t i = 0; i < unit->requirements->machine_of.count; i++) {
        const struct registry_unit *peer = registry_unit(laws.truth, unit->requirements->machine_of.items[i]);

        if (peer != NULL && is_unprepared(peer, sim_host_by_id(peer->target)))
            return true;
    }
    return sim_awaits_preparation(unit) && !is_unprepared(unit, sim_host_by_id(unit->target));
}

/* Whether the host has the unit as it should: NULL, or what is wrong. */
static const char *check_unit_on(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct sim_unit *there = sim_systemd_unit(host, unit->name);
    const bool here = is_wanted_on(unit, host);
    bool runs;

    /* The unit fails on its new host, so the old host keeps it. */
    if (!here && registry_in_handover(unit) && registry_previous_on(unit, host->machine_id) != NULL)
        return NULL;
    if (unit->requirements->global ? here && is_unprepared(unit, host) : sim_awaits_preparation(unit))
        return NULL;
    if (!here)
        return there != NULL && is_there(there) ? UNLIKE("%s is still on %s", unit->name, host->name) : NULL;
    /* A rollout that is paused has not reached the host. */
    if (registry_is_held_back(unit, host->machine_id))
        return there != NULL && there->text != NULL ? NULL
                                                    : UNLIKE("%s is not on %s", unit->name, host->name);
    if (there == NULL || there->text == NULL || !streq(there->hash, unit->content->hash))
        return UNLIKE("%s is not on %s", unit->name, host->name);
    if (there->triggered_for_wall_ms != 0)
        return NULL; /* Its timer starts it. */
    if (there->job != SIM_JOB_NONE)
        return UNLIKE("%s has a job on %s", unit->name, host->name);
    if (unit->desired == UNIT_STATE_LOADED)
        return there->running ? UNLIKE("%s still runs on %s", unit->name, host->name) : NULL;
    runs = sim_text_runs_on(host, there->text);
    if (there->running && !sim_same_content(there->running_hash, unit->content->hash))
        return UNLIKE("%s runs an old content on %s", unit->name, host->name);
    if (there->running && unit->restart > there->since_generation)
        return UNLIKE("%s was not restarted on %s", unit->name, host->name);
    if (there->running && sim_unit_stops(unit) && !there->under_lease)
        return UNLIKE("%s runs without a lease on %s", unit->name, host->name);
    if (runs && !there->running && !there->meddled && sim_unit_restarts(there))
        return UNLIKE("law 49: %s has Restart=, and stays down on %s", unit->name, host->name);
    if (there->running != runs && !there->meddled)
        return UNLIKE("%s %s on %s", unit->name, runs ? "does not run" : "runs", host->name);
    return NULL;
}

/* Whether a machine accepts new units, may get the unit's credentials, and is its home if it has one. */
static bool has_open_machine(const struct registry_unit *unit)
{
    const struct registry_home *home = registry_binding(laws.truth, unit);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(laws.truth, &count);

    for (size_t i = 0; i < count; i++)
        if (machine_availability_in_effect(machines[i]) == MACHINE_ACTIVE &&
            (home == NULL || (streq(home->machine_id, machines[i]->id) && home->rival_id[0] == '\0')) &&
            registry_denied_credential(laws.truth, &unit->requirements->credentials, machines[i]->id,
                                       false) == NULL)
            return true;
    return false;
}

/* A held back copy of a global unit has the Conflicts= of its own revision. */
static bool meets_held_back_rival(const struct registry_unit *unit)
{
    const struct registry_unit *other;

    REGISTRY_FOREACH (other, laws.truth, INDEX_GLOBAL, "")
        for (const struct registry_copy *copy = registry_first_copy(other); copy != NULL;
             copy = registry_next_copy(copy))
            if (copy->role == COPY_HELD_BACK && sim_conflict(unit->name, unit->requirements, other->name,
                                                             sim_rules(copy->content->hash, other->name)))
                return true;
    return false;
}

/* Whether the unit fits on some machine for certain. */
static bool has_a_place(const struct registry_unit *unit)
{
    const struct requirements *rules = unit->requirements;

    return !rules->global && rules->restrictions == NULL && rules->reservation.memory_option == NULL &&
           rules->timer_starts == NULL && !rules->service.announces && !sim_has_conflict(unit, NULL) &&
           !meets_held_back_rival(unit) && !sim_is_replaced(unit, NULL) && has_open_machine(unit);
}

/* Whether the unit, or one that is co-located with it, may wait without an end: for a service or a job that
 * it needs or follows, for an external scheduler, or for the choice of a home. */
static bool may_wait(const struct registry_unit *unit, unsigned depth)
{
    const struct requirements *rules = unit != NULL && depth < PEERS_DEPTH_MAX ? unit->requirements : NULL;

    if (rules == NULL)
        return false;
    if (depth > 0 && sim_is_job(unit->name) && unit->desired != UNIT_STATE_INACTIVE &&
        unit->target[0] == '\0')
        return true; /* Its timer waits for it. */
    if (depth > 0 && awaits_choice(unit))
        return true;
    for (size_t i = 0; i < rules->machine_of.count; i++)
        if (sim_is_job(rules->machine_of.items[i]) ||
            may_wait(registry_unit(laws.truth, rules->machine_of.items[i]), depth + 1))
            return true;
    return sim_history_of(unit->name)->has_needs || rules->placement.scheduler != NULL ||
           (rules->timer_starts != NULL &&
            may_wait(registry_unit(laws.truth, rules->timer_starts), depth + 1));
}

/* Whether its timer has started the unit's last run. The next one may follow at once. */
static bool is_triggered(const struct registry_unit *unit)
{
    const struct sim_host *host = sim_host_by_id(unit->target);
    const struct sim_unit *there = host != NULL ? sim_systemd_unit(host, unit->name) : NULL;

    return there != NULL && there->triggered_for_wall_ms != 0 && !unit->requirements->job.run_once;
}

/* Replaces= is ignored in a cycle. That takes a unit which replaces others itself, or MachineOf=. */
static bool may_be_in_cycle(const struct registry_unit *unit)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count; i++)
        if (units[i]->requirements->machine_of.count > 0 &&
            (units[i] == unit || units[i]->requirements->replaces.count > 0))
            return true;
    return unit->requirements->replaces.count > 0;
}

/* Whether the host may vote at the end, when all hosts run. */
static bool may_vote(const struct sim_host *host)
{
    const struct registry_machine *machine = registry_machine(laws.truth, host->machine_id);

    return machine != NULL && machine->vote != VOTE_NEVER && !machine->leaving;
}

/* Whether every host that may vote has disable_engine. The others were demoted by users. */
static bool no_voter_may_place(const struct sim_host *leader)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (!sim.hosts[i].is_copy && may_vote(&sim.hosts[i]) && !sim.hosts[i].disable_engine)
            return false;
    return leader->disable_engine;
}

/* Whether a failed release has migrated the data, and has not brought the unit its revision. A user decides.
 */
static bool is_behind_its_data(const struct registry_unit *unit)
{
    const struct registry_point *point = registry_holding_point(laws.truth, unit, NULL);

    return point != NULL && !point_is_open(point);
}

static const char *check_unit(const struct sim_host *leader, const struct registry_unit *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_new(leader->scheduler, unit->name);
    const char *fault = NULL;

    if (status->outcome == OUTCOME_WAITING &&
        (no_voter_may_place(leader) || may_wait(unit, 0) || is_triggered(unit) ||
         awaits_other_preparation(unit) || is_behind_its_data(unit)))
        return NULL;
    if (sim_is_job(unit->name) && unit->desired == UNIT_STATE_LAUNCHED && unit->target[0] != '\0' &&
        !awaits_choice(unit) && !follows_choice(unit))
        return UNLIKE("the job %s does not end", unit->name);
    if (status->outcome == OUTCOME_WAITING)
        return UNLIKE("%s is waiting: %s", unit->name, status->reason);
    if (unit->desired != UNIT_STATE_INACTIVE && unit->target[0] == '\0' && has_a_place(unit))
        return UNLIKE("%s is nowhere", unit->name);
    if (unit->target[0] != '\0' && sim_is_replaced(unit, unit->target) && !may_be_in_cycle(unit) &&
        registry_binding(laws.truth, unit) == NULL)
        return UNLIKE("%s is where it is replaced", unit->name);
    for (unsigned i = 0; i < sim.host_count && fault == NULL; i++)
        fault = sim.hosts[i].is_copy ? NULL : check_unit_on(unit, &sim.hosts[i]);
    return fault;
}

static const char *check_leftovers(const struct sim_host *host)
{
    for (struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
        if (registry_unit(laws.truth, unit->name) == NULL && is_there(unit))
            return UNLIKE("%s is left over on %s", unit->name, host->name);
    return NULL;
}

/* ---- hosts ---- */

/* Whether the host may join later than the others. It takes the place of a removed machine, and waits for
 * that machine's leases; or it was removed itself, and joins anew when its units have stopped. */
static bool may_be_late(const struct sim_host *leader, const struct sim_host *host)
{
    return scheduler_remembers_removed(leader->scheduler, host->machine_id) ||
           (host->has_member && host->member.removed);
}

/* A host that is not READY for the leader, or NULL. */
static const struct sim_host *not_ready(const struct sim_host *leader, bool also_late)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct sim_host *host = &sim.hosts[i];

        if (!host->is_copy && scheduler_machine_state(leader->scheduler, host->machine_id) != MACHINE_READY &&
            (also_late || !may_be_late(leader, host)))
            return host;
    }
    return NULL;
}

bool sim_law_some_are_late(void)
{
    const struct sim_host *leader = sim_leader();

    for (unsigned i = 0; i < sim.host_count && leader != NULL; i++)
        if (!sim.hosts[i].is_copy && may_be_late(leader, &sim.hosts[i]))
            return true;
    return false;
}

bool sim_law_all_called(void)
{
    const struct sim_host *leader = sim_leader();

    return leader != NULL && not_ready(leader, false) == NULL;
}

static const char *check_voters(void)
{
    size_t able = 0, wanted = registry_setting_number(laws.truth, SETTING_VOTERS);

    for (unsigned i = 0; i < sim.host_count; i++) {
        if (sim.hosts[i].is_copy)
            continue;
        able += may_vote(&sim.hosts[i]);
        if (sim_votes(&sim.hosts[i]) && !may_vote(&sim.hosts[i]) && sim_voters() > 1)
            return UNLIKE("%s votes, and is not to", sim.hosts[i].name);
    }
    if (able < wanted)
        wanted = able > 0 ? able - (able % 2 == 0) : 1;
    if (sim_voters() != wanted)
        return UNLIKE("there are %zu voters, not %zu", sim_voters(), wanted);
    return NULL;
}

const char *sim_law_converged(void)
{
    const struct sim_host *leader = sim_leader(), *host;
    const char *fault = NULL;
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    if (leader == NULL || !sim_fleetd_acts(leader))
        return "there is no leader";
    host = not_ready(leader, true);
    if (host != NULL)
        return UNLIKE("%s is %s", host->name,
                      machine_state_to_string(scheduler_machine_state(leader->scheduler, host->machine_id)));
    if (sim_unlisted_job() != NULL)
        return UNLIKE("the cluster does not know all runs of the job %s", sim_unlisted_job());
    if (sim_running_rollout() != NULL)
        return UNLIKE("the rollout of %s does not end", sim_running_rollout());
    for (size_t i = 0; i < count && fault == NULL; i++)
        fault = check_unit(leader, units[i]);
    for (unsigned i = 0; i < sim.host_count && fault == NULL; i++)
        fault = check_leftovers(&sim.hosts[i]);
    if (fault == NULL)
        fault = check_voters();
    return fault != NULL ? fault : sim_law_problems(leader);
}
