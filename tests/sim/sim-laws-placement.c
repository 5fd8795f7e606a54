/* SPDX-License-Identifier: Apache-2.0 */
/* Laws 6 and 7: where units are placed, and why they may be moved. The rules of fleet.unit(5) are written
 * here a second time, so that no law depends on the planner. */
#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/job_state.h"
#include "raftstore/registry/reboots/reboots.h"
#include "tests/sim/sim-laws.h"

/* ---- the rules ---- */

static const char *label_of(const char *machine_id, const char *key)
{
    const struct registry_machine *machine = registry_machine(laws.truth, machine_id);

    for (size_t i = 0; machine != NULL && i < machine->label_count; i++)
        if (streq(machine->labels[i].key, key))
            return machine->labels[i].value;
    return NULL;
}

static bool meets(const struct requirements_metadata *wanted, const char *value)
{
    if (value != NULL && strlist_has(&wanted->excluded, value))
        return false;
    return wanted->values.count + wanted->patterns.count == 0 ||
           (value != NULL &&
            (strlist_has(&wanted->values, value) || requirements_glob_any(&wanted->patterns, value)));
}

static bool may_get_credentials(const struct requirements *rules, const struct sim_host *host)
{
    _cleanup_(credential_list_done) struct credential_list all = {0};

    if (rules->credentials.count > 0)
        registry_list_credentials(laws.truth, &all);
    for (size_t i = 0; i < all.count; i++)
        if (credential_uses_have(&rules->credentials, all.items[i]->name) &&
            all.items[i]->only_on.count > 0 && !strlist_has(&all.items[i]->only_on, host->machine_id))
            return false;
    return true;
}

bool sim_machine_matches(const struct requirements *rules, const struct sim_host *host)
{
    if (rules->has_machine_id && !streq(rules->machine_id, host->machine_id) &&
        !streq(rules->machine_id, host->name))
        return false;
    for (size_t i = 0; i < rules->metadata_count; i++)
        if (!meets(&rules->metadata[i], label_of(host->machine_id, rules->metadata[i].key)))
            return false;
    return may_get_credentials(rules, host);
}

bool sim_conflict(const char *name, const struct requirements *rules, const char *other,
                  const struct requirements *other_rules)
{
    return !streq(name, other) && (requirements_glob_any(&rules->conflicts, other) ||
                                   requirements_glob_any(&other_rules->conflicts, name));
}

static bool conflict(const struct registry_unit *unit, const struct registry_unit *other)
{
    return sim_conflict(unit->name, unit->requirements, other->name, other->requirements);
}

static bool replaces(const struct registry_unit *unit, const struct registry_unit *other)
{
    return unit != other && requirements_glob_any(&unit->requirements->replaces, other->name);
}

static bool is_replaced_by(const struct registry_unit *unit, const struct registry_unit *other)
{
    return replaces(other, unit);
}

/* A unit on the machine that has this relation to 'unit'; 'machine_id' NULL: on any machine, or on none. */
static const struct registry_unit *find_related(const struct registry_unit *unit, const char *machine_id,
                                                bool (*is_related)(const struct registry_unit *unit,
                                                                   const struct registry_unit *other))
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count; i++)
        if (units[i]->desired != UNIT_STATE_INACTIVE &&
            (machine_id == NULL || streq(units[i]->target, machine_id)) && is_related(unit, units[i]))
            return units[i];
    return NULL;
}

bool sim_unit_stops(const struct registry_unit *unit)
{
    return unit->requirements->stop_ms > 0;
}

bool sim_is_replaced(const struct registry_unit *unit, const char *machine_id)
{
    return find_related(unit, machine_id, is_replaced_by) != NULL;
}

bool sim_has_conflict(const struct registry_unit *unit, const char *machine_id)
{
    return find_related(unit, machine_id, conflict) != NULL;
}

static bool follows(const struct requirements *rules)
{
    return rules->machine_of.count > 0 || rules->timer_starts != NULL;
}

static bool conflicts_with_old_copy(const char *name, const struct requirements *rules,
                                    const struct sim_host *host)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count; i++) {
        const struct registry_copy *old = registry_kept_copy(units[i]);

        if (old != NULL && streq(old->machine_id, host->machine_id) &&
            sim_conflict(name, rules, units[i]->name, sim_rules(old->content->hash, units[i]->name)))
            return true;
    }
    return false;
}

static bool has_file(const struct sim_unit *there)
{
    return there != NULL && there->text != NULL && !sim_is_placeholder(there->text);
}

/* Those of the revision that the host is to have of a global unit. */
static const struct requirements *rules_on(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct sim_unit *there = sim_systemd_unit(host, unit->name);

    if (!registry_is_held_back(unit, host->machine_id))
        return unit->requirements;
    return sim_rules(
        registry_content_on(laws.truth, unit, host->machine_id, has_file(there) ? there->hash : "")->hash,
        unit->name);
}

/* Placed units come before global ones, and those before each other by name. */
static bool revision_applies(const struct registry_unit *unit, const struct requirements *rules,
                             const struct sim_host *host)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count; i++) {
        const struct registry_unit *other = units[i];

        if (streq(other->target, host->machine_id) &&
            sim_conflict(unit->name, rules, other->name, other->requirements))
            return false;
        if (other->requirements->global && other->desired != UNIT_STATE_INACTIVE &&
            strcmp(other->name, unit->name) < 0 &&
            sim_conflict(unit->name, rules, other->name, rules_on(other, host)) &&
            sim_global_applies(other, host))
            return false;
    }
    return rules->global && sim_machine_matches(rules, host) &&
           !conflicts_with_old_copy(unit->name, rules, host);
}

/* A held back copy is not stopped where the newest revision applies. */
bool sim_global_applies(const struct registry_unit *unit, const struct sim_host *host)
{
    return revision_applies(unit, rules_on(unit, host), host) ||
           (registry_is_held_back(unit, host->machine_id) && has_file(sim_systemd_unit(host, unit->name)) &&
            revision_applies(unit, unit->requirements, host));
}

/* ---- law 6 ---- */

void sim_note_places(void)
{
    const uint64_t version = registry_version(laws.truth);
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    laws.has_failure_limit |= registry_setting_number(laws.truth, SETTING_FAILURE_LIMIT_BURST) > 0;
    laws.may_rebalance |= registry_setting_number(laws.truth, SETTING_REBALANCE_MOVES_PER_HOUR) > 0;
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct registry_machine *machine = registry_machine(laws.truth, sim.hosts[i].machine_id);

        if (machine != NULL && machine_availability_in_effect(machine) == MACHINE_DRAINING)
            laws.hosts[i].drained_version = version;
    }
    for (size_t i = 0; i < count; i++) {
        const struct registry_unit *unit = units[i];

        if (unit->target[0] != '\0' &&
            (!sim_machine_matches(unit->requirements, sim_host_by_id(unit->target)) ||
             sim_has_conflict(unit, unit->target) || sim_is_replaced(unit, unit->target)))
            sim_history_of(unit->name)->misplaced_version = version;
        for (unsigned j = 0; unit->requirements->global && j < sim.host_count; j++)
            if (!sim_global_applies(unit, &sim.hosts[j]))
                sim_assigned(&sim.hosts[j], unit->name)->unfit_version = version;
    }
}

void sim_law_shut_down(const struct sim_host *host)
{
    laws.hosts[host->index].drained_version = registry_version(laws.truth);
    laws.hosts[host->index].shutdown_ms = sim.now_ms;
}

/* Whether the same decision places a unit on the machine that replaces this one. */
static bool brings_replacer(const Fleet__Schedule *schedule, const struct registry_unit *unit,
                            const char *machine_id)
{
    for (size_t i = 0; i < schedule->n_placements; i++) {
        const struct registry_unit *other = registry_unit(laws.truth, schedule->placements[i]->unit);

        if (other != NULL && replaces(other, unit) && streq(schedule->placements[i]->to, machine_id))
            return true;
    }
    return false;
}

/* Whether the replacer that 'reason' names was replaced there in turn, within the same decision. */
static bool brings_chain(const Fleet__Schedule *schedule, const struct registry_unit *unit,
                         const char *reason)
{
    const struct registry_unit *between;
    char name[256];

    if (sscanf(reason, "replaced by %255[^,; ]", name) != 1)
        return false;
    between = registry_unit(laws.truth, name);
    return between != NULL && replaces(between, unit) && brings_replacer(schedule, between, unit->target);
}

/* Whether the unit is moved to balance the load. Only its co-located units move with it. */
static bool is_rebalanced(const Fleet__Schedule *schedule, const Fleet__Placement *placement)
{
    for (size_t i = 0; i < schedule->n_placements; i++) {
        const Fleet__Placement *other = schedule->placements[i];
        const struct registry_unit *unit = registry_unit(laws.truth, other->unit);

        if (other != placement && !streq(other->from, other->to) && unit != NULL &&
            !follows(unit->requirements))
            return false;
    }
    return placement->to[0] != '\0' && str_has_prefix(placement->reason, "rebalanced") && laws.may_rebalance;
}

static bool is_machine_given_up(const struct registry_unit *unit, uint64_t term)
{
    const struct sim_host *host = sim_host_by_id(unit->target);
    const struct host_facts *facts = &laws.hosts[host->index];
    const struct registry_machine *machine = registry_machine(laws.truth, unit->target);

    /* A user's metadata gives a removed machine a record again. */
    if (machine == NULL || !machine->registered)
        return true;
    return (facts->lost_term == term && facts->lost_ms > 0) || host->lies ||
           facts->removed_version >= unit->generation || facts->joined_version > unit->generation ||
           facts->drained_version >= unit->generation || host->shutdown != SIM_UP ||
           (sim_unit_stops(unit) && facts->hung_term == term);
}

/* Whether a rollout has just given the unit a revision with rules that count only when a unit is placed. */
static bool is_checked_again(const struct registry_unit *unit)
{
    const struct requirements *rules = unit->requirements;

    return sim_history_of(unit->name)->rolled >= unit->generation &&
           (rules->reservation.memory_option != NULL || rules->reservation.cpu > 0 ||
            rules->service.announces || rules->placement.limit_count + rules->placement.gather_by.count > 0);
}

/* A service that runs where it was first placed does not leave for a revision that cannot be prepared. */
static bool is_unprepared(const struct registry_unit *unit)
{
    const struct sim_host *host = sim_host_by_id(unit->target);
    const struct sim_unit *there = host != NULL ? sim_systemd_unit(host, unit->name) : NULL;

    return sim_cannot_prepare(unit->requirements, host) &&
           (there == NULL || !there->running || unit->requirements->job.run_once ||
            unit->requirements->job.ends || registry_first_previous(unit) != NULL);
}

static bool leaves_with_unprepared(const struct registry_unit *unit, const char *reason,
                                   const Fleet__Schedule *schedule)
{
    for (size_t i = 0; i < schedule->n_placements && str_has_prefix(reason, "is co-located with "); i++) {
        const struct registry_unit *peer = registry_unit(laws.truth, schedule->placements[i]->unit);

        if (peer != NULL && streq(peer->target, unit->target) && is_unprepared(peer))
            return true;
    }
    return false;
}

/* Called before the command is applied. A reason that held when the leader decided is enough, even if it
 * has disappeared since. */
static bool may_leave(const struct registry_unit *unit, const char *reason, const Fleet__Schedule *schedule,
                      uint64_t term)
{
    const struct requirements *rules = unit->requirements;
    const bool moves_on_failure =
        rules->job.run_once || str_has_prefix(reason, "could not run on ") ||
        (rules->has_failure_limit ? rules->failure_burst > 0 : laws.has_failure_limit);

    if (rules->global)
        return true; /* It has become global, and stays on that machine, too. */
    if (registry_in_handover(unit))
        return true; /* It could not run there, and still runs where it was. */
    if (str_has_prefix(reason, "could not run on ") && rules->prepare.needed &&
        (sim_host_by_id(unit->target)->disk_full || strstr(reason, "No space left") != NULL ||
         (strstr(reason, "PrepareTimeoutSec=") != NULL &&
          sim_bus_was_away(sim_host_by_id(unit->target), prepare_timeout_ms(&rules->prepare)))))
        return true; /* The host could not write or start the service that prepares it. */
    if (is_unprepared(unit) || leaves_with_unprepared(unit, reason, schedule))
        return true;
    return is_machine_given_up(unit, term) ||
           (moves_on_failure && sim_assigned(sim_host_by_id(unit->target), unit->name)->failed_ms > 0) ||
           sim_history_of(unit->name)->misplaced_version >= unit->generation || follows(rules) ||
           rules->placement.scheduler != NULL || is_checked_again(unit);
}

void sim_check_schedule(const Fleet__Schedule *schedule, uint64_t term)
{
    for (size_t i = 0; i < schedule->n_placements; i++) {
        const Fleet__Placement *placement = schedule->placements[i];
        const struct registry_unit *unit = registry_unit(laws.truth, placement->unit);

        sim_note(NULL, "    decided: %s %.8s > %.8s: %s", placement->unit, placement->from, placement->to,
                 placement->reason);
        if (unit == NULL || unit->generation != placement->if_generation)
            continue;
        if (unit->requirements->job.run_once && placement->handover)
            sim_fail("law 15: the job %s is handed over", placement->unit);
        if (unit->target[0] == '\0' || streq(unit->target, placement->to))
            continue;
        if (brings_replacer(schedule, unit, unit->target) || brings_chain(schedule, unit, placement->reason))
            sim_history_of(unit->name)->misplaced_version = registry_version(laws.truth) + 1;
        if (!is_rebalanced(schedule, placement) && !may_leave(unit, placement->reason, schedule, term))
            sim_fail("law 6: %s is moved away from %s without a reason", unit->name,
                     sim_host_by_id(unit->target)->name);
    }
}

/* ---- law 7 ---- */

static bool has_changed(const char *unit, uint64_t since_version)
{
    const struct history *history = sim_history_of(unit);

    return history->count > 0 && history->versions[history->count - 1].version > since_version;
}

static bool is_decided_with(const Fleet__Schedule *schedule, const char *unit)
{
    for (size_t i = 0; i < schedule->n_placements; i++)
        if (streq(schedule->placements[i]->unit, unit))
            return true;
    return false;
}

/* Whether each revision that 'other' has had since that version conflicts with the unit. Otherwise the leader
 * may have decided before the conflict began. */
static bool has_always_conflicted(const struct registry_unit *unit, const char *other, uint64_t since_version)
{
    const struct history *history = sim_history_of(other);
    const ssize_t first = sim_history_index(history, since_version);

    for (size_t i = first < 0 ? 0 : (size_t)first; i < history->count; i++)
        if (history->versions[i].exists &&
            !sim_conflict(unit->name, unit->requirements, other, history->versions[i].rules))
            return false;
    return true;
}

/* A job binds other units only until it has ended once. */
static bool is_ended_job(const char *name)
{
    const struct registry_unit *job = registry_unit(laws.truth, name);

    if (job == NULL)
        return registry_job_state(laws.truth, name) == JOB_SUCCEEDED;
    return job->requirements->job.run_once && job->desired != UNIT_STATE_LOADED &&
           (job->runs.finished != RUN_NONE || registry_last_success(job) != NULL);
}

static void check_peers(const struct registry_unit *unit, const Fleet__Placement *placement,
                        const Fleet__Schedule *schedule)
{
    for (size_t i = 0; i < unit->requirements->machine_of.count; i++) {
        const char *name = unit->requirements->machine_of.items[i];
        const struct registry_unit *peer = registry_unit(laws.truth, name);

        if (is_ended_job(name) ||
            (peer != NULL && (peer->requirements->global || streq(peer->target, unit->target))))
            continue;
        if (!has_changed(name, placement->if_generation) ||
            (is_decided_with(schedule, name) && peer != NULL &&
             peer->generation == registry_version(laws.truth)))
            sim_fail("law 7: %s is placed apart from %s", unit->name, name);
    }
}

void sim_check_new_place(const Fleet__Placement *placement, const Fleet__Schedule *schedule)
{
    const struct registry_unit *unit = registry_unit(laws.truth, placement->unit), *other;
    const struct sim_host *host = sim_host_by_id(placement->to);

    if (unit == NULL || host == NULL || !streq(unit->target, placement->to) ||
        streq(placement->from, placement->to) || unit->generation != registry_version(laws.truth))
        return;
    other = find_related(unit, unit->target, conflict);
    if (other != NULL && has_always_conflicted(unit, other->name, placement->if_generation))
        sim_fail("law 7: %s and %s are placed together", unit->name, other->name);
    if (!placement->falls_back) /* The old copy runs there already, and moves on from there. */
        check_peers(unit, placement, schedule);
    /* Nor does it need a value there: law 29 checks that it gets none. The metadata may have changed since
     * that copy was placed. */
    if (placement->falls_back &&
        (!may_get_credentials(unit->requirements, host) || laws.metadata_version > 0))
        return;
    if (!sim_machine_matches(unit->requirements, host) && laws.metadata_version < placement->if_generation &&
        laws.hosts[host->index].removed_version < placement->if_generation)
        sim_fail("law 7: %s is placed on %s, which does not match", unit->name, host->name);
}
