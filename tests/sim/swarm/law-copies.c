/* SPDX-License-Identifier: Apache-2.0 */
/* Law 21: a service that had a healthy copy keeps one, unless a user or a lost machine took it.
 *
 * fleetd must have a reason to stop the last active copy of an instance. If a fault or a planned move has
 * taken that copy, the instance must run again when the cluster is at rest. A global unit has one instance on
 * each machine. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/reboots/reboots.h"
#include "tests/sim/swarm/swarm.h"

#define PROOF_MS                                                                              \
    2000u /* The leader may need that much longer than UpdateWatchSec= to know of the health. \
           */

struct instance {
    char name[32];
    const struct sim_host *host; /* Of a global unit; otherwise NULL. */
    struct app *app;
    bool is_owed; /* It had a healthy copy, and no reason has released the cluster from that since. */
    /* Its last healthy copy. */
    const struct sim_host *copy_host;
    char hash[UNIT_HASH_SIZE];
    uint64_t generation, began_ms;
    uint64_t fault_ms; /* When a fault has last ended a copy. */
    uint64_t died_ms;  /* When a copy has last died, or was stopped on its host. It is not started again. */
    uint64_t restart_version; /* The last version in which a user has restarted all copies at once. */
    uint64_t cramped_version; /* The last version in which a rollout may have had no other machine for it. */
    struct instance *next;
};

/* A rollout of an app, and the last version in which it was running. */
struct roll {
    const struct app *app;
    char hash[UNIT_HASH_SIZE];
    bool restarts, starts_first;
    uint64_t since, last_version;
    struct roll *next;
};

static struct instance *instances;
static struct roll *rolls;

void swarm_copies_begin(void)
{
    instances = NULL;
    rolls = NULL;
}

void swarm_copies_end(void)
{
    struct instance *instance, *next_instance;
    struct roll *roll, *next_roll;

    LL_FOREACH_SAFE (instances, instance, next_instance) {
        free(instance);
    }
    LL_FOREACH_SAFE (rolls, roll, next_roll) {
        free(roll);
    }
}

/* ---- instances ---- */

/* NULL: the process is one that ends by itself. */
static struct instance *instance_of(const struct sim_host *host, const struct sim_unit *unit)
{
    const struct requirements *rules = unit->running_hash[0] != '\0' ? swarm_rules_of(unit) : NULL;
    struct instance *instance;

    if (rules == NULL || rules->job.ends)
        return NULL;
    host = rules->global ? host : NULL;
    LL_FOREACH (instances, instance)
        if (instance->host == host && streq(instance->name, unit->name))
            return instance;
    instance = NEW0(struct instance);
    *instance = (struct instance){.host = host, .app = swarm_app_of(unit->name)};
    snprintf(instance->name, sizeof instance->name, "%s", unit->name);
    LL_APPEND(instances, instance);
    return instance;
}

/* Whether it has an active copy on a host other than 'but', which may be NULL. */
static bool has_copy(const struct instance *instance, const struct sim_host *but)
{
    for (unsigned i = 0; i < swarm.host_count; i++) {
        const struct sim_unit *unit = sim_systemd_unit(&sim.hosts[i], instance->name);

        if (unit != NULL && unit->state == SIM_ACTIVE && &sim.hosts[i] != but &&
            (instance->host == NULL || instance->host->index == i))
            return true;
    }
    return false;
}

static bool is_healthy(const struct sim_unit *unit)
{
    return sim.now_ms - unit->active_ms >= swarm_rules_of(unit)->update.watch_ms + PROOF_MS;
}

static void note_healthy(struct instance *instance, const struct sim_host *host, const struct sim_unit *unit)
{
    const bool has_moved = instance->copy_host != host;

    instance->is_owed = true;
    instance->copy_host = host;
    instance->generation = unit->since_generation;
    instance->began_ms = unit->began_ms;
    memcpy(instance->hash, swarm_revision_of(unit), sizeof instance->hash);
    if (has_moved)
        swarm_copies_committed(); /* A running rollout may have no other machine than this one. */
}

void swarm_copies_look(void)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL; unit = unit->next)
            if (unit->state == SIM_ACTIVE && is_healthy(unit))
                note_healthy(instance_of(&sim.hosts[i], unit), &sim.hosts[i], unit);
}

/* ---- machines that fit for certain ---- */

static bool has_reservation(const struct requirements *rules)
{
    return rules->reservation.memory_option != NULL || rules->reservation.cpu > 0;
}

/* Whether the other unit may keep this one from its machine. */
static bool may_be_in_the_way(const char *name, const struct requirements *rules, const char *other,
                              const struct requirements *others)
{
    return sim_conflict(name, rules, other, others) || requirements_glob_any(&others->replaces, name) ||
           (has_reservation(rules) && has_reservation(others)) ||
           (rules->service.announces && others->service.announces);
}

/* Whether the unit takes part in MachineOf= or Replaces=, or has rules about its fellow instances. */
static bool is_tied(const char *name, const struct requirements *rules)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);

    for (size_t i = 0; i < count; i++)
        if (strlist_has(&units[i]->requirements->machine_of, name))
            return true;
    return rules->machine_of.count + rules->replaces.count + rules->placement.limit_count +
                   rules->placement.gather_by.count >
               0 ||
           rules->timer_starts != NULL || rules->placement.scheduler != NULL;
}

static bool fits_on(const char *name, const struct requirements *rules, const struct sim_host *host)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), host->machine_id);
    const struct registry_home *home = registry_recorded_home(sim_truth(), name);
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);

    if (home != NULL && !streq(home->machine_id, host->machine_id))
        return false;
    if (!sim_fleetd_acts(host) || swarm.restart_ms[host->index] > sim.now_ms || machine == NULL ||
        (machine_availability_in_effect(machine) != MACHINE_ACTIVE && !rules->global) ||
        !sim_machine_matches(rules, host))
        return false;
    for (size_t i = 0; i < count; i++)
        if ((streq(units[i]->target, host->machine_id) || units[i]->requirements->global) &&
            !streq(units[i]->name, name) &&
            may_be_in_the_way(name, rules, units[i]->name, units[i]->requirements))
            return false;
    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
        if (unit->running && may_be_in_the_way(name, rules, unit->name, swarm_rules_of(unit)))
            return false;
    return true;
}

/* Whether the revision fits on a machine other than 'but', which may be NULL. */
static bool has_machine(const struct instance *instance, const char *hash, const struct sim_host *but)
{
    const struct requirements *rules = sim_rules(hash, instance->name);

    if (is_tied(instance->name, rules) || !swarm_is_quiet_since(sim.now_ms))
        return false;
    for (unsigned i = 0; i < swarm.host_count; i++)
        if (&sim.hosts[i] != but && (instance->host == NULL || instance->host->index == i) &&
            fits_on(instance->name, rules, &sim.hosts[i]))
            return true;
    return false;
}

/* ---- rollouts ---- */

/* A unit also has a lease while it is tied to one with FailoverMaxLossSec=. */
static bool may_have_lease(const char *name, const struct requirements *rules)
{
    const struct history *history = sim_history_of(name);

    for (size_t i = 0; i < history->count; i++)
        if (history->versions[i].stops && history->versions[i].rules->stop_ms == 0)
            return true;
    return rules->stop_ms > 0;
}

static bool can_run_twice(const char *name, const struct requirements *rules)
{
    return !may_have_lease(name, rules) && rules->timer_starts == NULL &&
           !requirements_glob_any(&rules->conflicts, name);
}

static void note_roll(const struct registry_unit *unit, const struct registry_revision *rollout)
{
    const struct app *app = swarm_app_of(unit->name);
    struct instance *instance;
    struct roll *roll;

    LL_FOREACH (rolls, roll)
        if (roll->app == app && roll->since == rollout->since && streq(roll->hash, rollout->content->hash))
            break;
    if (roll == NULL) {
        sim_note_content(rollout->content->hash, rollout->content->text);
        roll = NEW0(struct roll);
        *roll = (struct roll){.app = app, .restarts = rollout->restart > 0, .since = rollout->since};
        memcpy(roll->hash, rollout->content->hash, sizeof roll->hash);
        roll->starts_first = sim_rules(roll->hash, unit->name)->update.start_first && !rollout->at_once;
        LL_PREPEND(rolls, roll);
    }
    roll->last_version = sim_truth_version() + 1; /* The next command may be its last step. */
    swarm.may_overfill =
        swarm.may_overfill || rollout->back ||
        (rollout->at_once && sim_rules(roll->hash, unit->name)->reservation.memory_option != NULL);
    LL_FOREACH (instances, instance)
        if (instance->app == app && roll->starts_first &&
            !has_machine(instance, roll->hash, instance->copy_host))
            instance->cramped_version = roll->last_version;
}

/* The rollouts are those of GET /rollouts. */
void swarm_copies_committed(void)
{
    for (unsigned i = 0; i < swarm.app_count; i++) {
        const struct registry_unit *unit = registry_unit(sim_truth(), swarm.apps[i].name);

        if (unit != NULL && swarm.apps[i].kind == APP_TEMPLATE &&
            unit->replicas.desired != UNIT_STATE_LAUNCHED)
            swarm.apps[i].stopped_version = sim_truth_version();
    }
    for (const struct registry_unit *unit = registry_first_rollout(sim_truth()); unit != NULL;
         unit = registry_next_rollout(unit))
        if (registry_rollout(unit)->state != ROLLOUT_PAUSED)
            note_roll(unit, registry_rollout(unit));
}

/* The registry shows whether the command was refused. It may record the version before its own. */
static void note_restart(const Fleet__UnitChange *change)
{
    struct instance *instance;

    LL_FOREACH (instances, instance) {
        const struct registry_unit *unit = registry_unit(sim_truth(), instance->name);

        if (unit != NULL && unit->restart + 1 >= sim_truth_version() &&
            (streq(change->name, instance->name) || streq(change->name, instance->app->name)))
            instance->restart_version = unit->restart;
    }
}

void swarm_copies_applied(const Fleet__Command *command)
{
    if (command->body_case != FLEET__COMMAND__BODY_CHANGE_UNITS)
        return;
    for (size_t i = 0; i < command->change_units->n_changes; i++)
        if (command->change_units->changes[i]->restart && !command->change_units->changes[i]->roll)
            note_restart(command->change_units->changes[i]);
}

static bool replaces_copy(const struct roll *roll, const struct app *app, const char *hash,
                          uint64_t generation)
{
    return roll->app == app && roll->last_version > generation &&
           (roll->restarts || !streq(roll->hash, hash));
}

bool swarm_was_rolled(const struct app *app, const char *hash, uint64_t generation)
{
    const struct roll *roll;

    LL_FOREACH (rolls, roll)
        if (replaces_copy(roll, app, hash, generation))
            return true;
    return false;
}

/* Then each revision restarts the copy, even one that changes only [X-Fleet]. */
static bool has_old_value(const struct instance *instance)
{
    _cleanup_(credential_list_done) struct credential_list used = {0};

    registry_credentials_for(sim_truth(), &sim_rules(instance->hash, instance->name)->credentials, &used);
    for (size_t i = 0; i < used.count; i++)
        if (used.items[i]->since > instance->generation)
            return true;
    return false;
}

/* Whether a rollout may have stopped the last healthy copy before it started the new one. */
static bool is_updated_in_place(const struct instance *instance)
{
    const struct roll *roll;

    /* A stopped template has no rollouts, even if a user has started one of its replicas. */
    if (instance->app->stopped_version > instance->generation)
        return true;
    LL_FOREACH (rolls, roll)
        if (replaces_copy(roll, instance->app,
                          roll->since > instance->generation && has_old_value(instance) ? "" : instance->hash,
                          instance->generation) &&
            (!roll->starts_first || instance->cramped_version > instance->generation ||
             !can_run_twice(instance->name, sim_rules(instance->hash, instance->name)) ||
             !can_run_twice(instance->name, sim_rules(roll->hash, instance->name))))
            return true;
    return false;
}

/* ---- reasons ---- */

/* Whether "scale", a lower Replicas= or an expiry has destroyed the instance. */
static bool was_destroyed(const struct instance *instance)
{
    const struct history *history = sim_history_of(instance->name);

    for (size_t i = 0; i < history->count; i++)
        if (!history->versions[i].exists && history->versions[i].version > instance->generation)
            return instance->app->expires || instance->app->kind == APP_TEMPLATE;
    return false;
}

/* Whether a user has made the machine one that the unit's rules do not allow. A co-located unit shares the
 * fate of the unit that it names. */
static bool is_driven_off(const struct instance *instance)
{
    const struct requirements *rules = sim_rules(instance->hash, instance->name);
    const struct registry_unit *unit = registry_unit(sim_truth(), instance->name);

    if (rules->global)
        return sim_assigned(instance->host, instance->name)->unfit_version > instance->generation;
    return sim_history_of(instance->name)->misplaced_version >= instance->generation ||
           rules->machine_of.count > 0 || rules->timer_starts != NULL ||
           (unit != NULL && unit->requirements->machine_of.count > 0);
}

/* Whether a user has asked for something that ends the last healthy copy, and promises no other. */
static bool is_released(const struct instance *instance)
{
    return swarm_is_taken(instance->app, instance->generation) || was_destroyed(instance) ||
           is_driven_off(instance) || is_updated_in_place(instance);
}

/* Whether the copy had to stop before a planned move could start another one. */
static bool has_moved_in_one_piece(const struct instance *instance)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), instance->name);
    const struct requirements *rules = sim_rules(instance->hash, instance->name);

    return (!can_run_twice(instance->name, rules) ||
            (unit != NULL && !can_run_twice(instance->name, unit->requirements))) &&
           (laws.hosts[instance->copy_host->index].drained_version >= instance->generation ||
            laws.may_rebalance || rules->placement.scheduler != NULL ||
            instance->copy_host->shutdown != SIM_UP);
}

/* Whether a fault has made fleet stop the copy: it has given up the copy's machine, or the lease; or it
 * relied on another copy, which a fault has ended. A lost machine may finish a preparation, and start the
 * copy only then. */
static bool is_lost(const struct instance *instance)
{
    const uint64_t told_ms = sim_assigned(instance->copy_host, instance->name)->at_ms,
                   since_ms = told_ms < instance->began_ms ? told_ms : instance->began_ms;

    return swarm_was_given_up(instance->copy_host, since_ms, instance->generation) ||
           instance->fault_ms > instance->began_ms ||
           (may_have_lease(instance->name, sim_rules(instance->hash, instance->name)) &&
            !swarm_is_quiet_since(sim.now_ms));
}

/* A kept copy gets a user's restart only when the instance falls back to it, which may be rounds later. */
static bool is_restarted_late(const struct instance *instance)
{
    return instance->restart_version > instance->generation;
}

/* ---- the law ---- */

static unsigned budget_of(const struct instance *instance, const struct registry_unit *template)
{
    const unsigned count = (unsigned)template->replicas.number_count,
                   own = update_policy_parallel(&sim_rules(instance->hash, instance->name)->update, count),
                   newest = update_policy_parallel(&template->requirements->update, count);

    return own > newest ? own : newest;
}

/* Planned moves take at most UpdateParallel= replicas away at a time, unless a deadline presses. */
static void check_budget(const struct instance *moved)
{
    const struct registry_unit *template = registry_unit(sim_truth(), moved->app->name);
    const struct instance *instance;
    unsigned away = 0;

    if (moved->app->kind != APP_TEMPLATE || template == NULL || swarm.has_deadline ||
        swarm.options[XFLEET_SCHEDULER] || !swarm_is_quiet_since(sim.now_ms))
        return;
    LL_FOREACH (instances, instance)
        away += instance->app == moved->app && instance->is_owed && instance->fault_ms < instance->began_ms &&
                !has_copy(instance, NULL) && !is_released(instance);
    if (away > budget_of(moved, template))
        sim_fail("law 21: planned moves have taken %u replicas of %s away", away, template->name);
}

/* A rollout updates an instance in place if it is not active. That copy may become active afterwards, and run
 * until the new revision, or the restart, is prepared. */
static bool is_replaced_already(const struct sim_host *host, const struct sim_unit *process)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), process->name);

    if (unit == NULL || !streq(unit->target, host->machine_id))
        return false;
    return !streq(unit->content->hash, swarm_revision_of(process)) ||
           unit->restart > process->since_generation;
}

void swarm_copies_changed(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before)
{
    struct instance *instance =
        before == SIM_ACTIVE || unit->state == SIM_ACTIVE ? instance_of(host, unit) : NULL;

    if (instance != NULL && !instance->is_owed && unit->state == SIM_ACTIVE && !has_copy(instance, host))
        instance->copy_host = host;
    if (instance != NULL && before != SIM_ACTIVE && is_replaced_already(host, unit))
        instance->cramped_version = sim_truth_version();
    if (instance == NULL || before != SIM_ACTIVE)
        return;
    if (!host->powered || unit->meddled || unit->kill_ms != 0) {
        instance->fault_ms = sim.now_ms;
        instance->died_ms = unit->meddled ? sim.now_ms : instance->died_ms;
        return;
    }
    if (has_copy(instance, NULL))
        return;
    swarm_prepare_stopped(host, unit);
    if (!is_healthy(unit)) {
        instance->is_owed = false;
        return;
    }
    note_healthy(instance, host, unit);
    /* A unit that gets OnDisconnect=stop is restarted, so that it runs under a lease. */
    if (is_released(instance) || (may_have_lease(unit->name, swarm_rules_of(unit)) && !unit->under_lease))
        instance->is_owed = false;
    else if (has_moved_in_one_piece(instance))
        check_budget(instance);
    else if (!is_lost(instance) && !is_restarted_late(instance))
        sim_fail("law 21: %s stops the only copy of %s, which is healthy", host->name, unit->name);
}

/* Whether the revision would run wherever it is placed, and without waiting. */
static bool runs_anywhere(const struct instance *instance)
{
    return strstr(sim_content_text(instance->hash), SIM_FALSE) == NULL &&
           strstr(sim_content_text(instance->hash), SIM_SLOW) == NULL &&
           sim_rules(instance->hash, instance->name)->service.needs.count == 0;
}

/* Whether a user has replaced the unit without a rollout, by a revision that cannot be prepared. The old
 * process runs on, but nothing starts it again. */
static bool is_replaced_in_vain(const struct instance *instance)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), instance->name);
    const struct sim_host *target = NULL;

    if (unit != NULL)
        target = unit->requirements->global ? instance->copy_host : sim_host_by_id(unit->target);
    return target != NULL && !streq(unit->content->hash, instance->hash) &&
           !swarm_was_rolled(instance->app, instance->hash, instance->generation) &&
           sim_cannot_prepare(unit->requirements, target);
}

void swarm_copies_at_rest(void)
{
    struct instance *instance;

    LL_FOREACH (instances, instance) {
        if (instance->is_owed && instance->died_ms < instance->began_ms && !has_copy(instance, NULL) &&
            !is_released(instance) && !is_replaced_in_vain(instance) && runs_anywhere(instance) &&
            has_machine(instance, instance->hash, NULL))
            sim_fail("law 21: %s had a healthy copy on %s, and runs nowhere", instance->name,
                     instance->copy_host->name);
        instance->is_owed = false;
    }
    swarm_copies_look();
}
