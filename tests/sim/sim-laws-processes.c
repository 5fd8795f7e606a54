/* SPDX-License-Identifier: Apache-2.0 */
/* Laws 4, 5 and 8: which processes may begin and end, and where. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/agent/state.h"
#include "fleetd/leader/sessions/downlink.h"
#include "raftstore/registry/credentials.h"
#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-swarm.h"

#define BUS_PATIENCE_MS 900u
#define TTL_MS_MAX      20000u

/* ---- law 4 ---- */

static bool is_excused(const struct sim_host *host, const char *unit)
{
    const struct assigned *assigned = sim_assigned(host, unit);
    uint64_t ms = laws.hosts[sim_original_index(host)].lost_ms;

    return ms > 0 && (ms >= assigned->at_ms || assigned->keeps_excuse);
}

/* A new leader leaves a unit on its previous host until the target has connected, because that copy may be
 * the only one. For a host that was lost, this is no new assignment. */
static bool keeps_excuse(const struct sim_host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(laws.truth, name);

    return is_excused(host, name) && unit != NULL && unit->target[0] != '\0' &&
           !streq(unit->target, host->machine_id) && sim.current->scheduler != NULL &&
           scheduler_machine_state(sim.current->scheduler, unit->target) == MACHINE_EXPECTED;
}

bool __real_downlink_send(struct downlink *downlink, const char *machine_id,
                          const Fleet__SessionDown *message);
bool __wrap_downlink_send(struct downlink *downlink, const char *machine_id,
                          const Fleet__SessionDown *message);

/* Reads along what fleetd/leader/leader.c tells each host (--wrap). */
bool __wrap_downlink_send(struct downlink *downlink, const char *machine_id,
                          const Fleet__SessionDown *message)
{
    struct sim_host *host = sim_host_by_id(machine_id);

    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_SHARE && !sim.current->dead) {
        const Fleet__Share *share = message->share;
        _cleanup_(strbuf_done) struct strbuf text = {0};

        for (size_t i = 0; i < share->n_units; i++) {
            struct assigned *assigned = sim_assigned(host, share->units[i]->name);

            assigned->keeps_excuse = keeps_excuse(host, share->units[i]->name);
            assigned->at_ms = sim.now_ms;
            assigned->told_version = registry_version(store_registry(sim.current->store));
            strbuf_addf(&text, " +%s:%llu", share->units[i]->name,
                        (unsigned long long)share->units[i]->generation);
        }
        for (size_t i = 0; i < share->n_removed; i++)
            strbuf_addf(&text, " -%s", share->removed[i]);
        sim_note(sim.current, "to %s:%s%s", host->name, share->complete ? " all" : "",
                 text.text != NULL ? text.text : "");
    }
    if (!sim.current->dead)
        swarm_check_credentials(store_registry(sim.current->store), host, message);
    return __real_downlink_send(downlink, machine_id, message);
}

static bool was_target(const struct history *history, size_t before, const struct sim_host *host)
{
    for (size_t i = 0; i < before; i++)
        if (streq(history->versions[i].target, host->machine_id))
            return true;
    return false;
}

/* Whether any version since the start of the other host's process hands the unit over, directly or through
 * further hosts. */
static bool is_handed_over(const struct sim_unit *twin, const struct sim_host *to,
                           const struct sim_host *from)
{
    const struct history *history = sim_history_of(twin->name);

    for (size_t i = 0; i < history->count; i++)
        if (history->versions[i].version >= twin->since_generation && history->versions[i].handover &&
            streq(history->versions[i].target, to->machine_id) && was_target(history, i, from))
            return true;
    return false;
}

/* Whether the host stood still as a whole when its lease ended. It stops nothing then, and goes on later
 * (docs/design/leases.md). */
static bool stood_still(const struct sim_host *host)
{
    return host->suspended_until_ms > 0 && host->suspended_until_ms >= sim_lease_end_ms(host);
}

/* Whether a person has confirmed that nothing runs on the host any more. */
static bool is_confirmed(const struct sim_host *host)
{
    const struct registry_machine *machine = registry_machine(laws.truth, host->machine_id);

    return machine == NULL || machine->lost_confirmed;
}

static bool may_be_two(const struct sim_host *host, const struct sim_unit *unit, const struct sim_host *other,
                       const struct sim_unit *twin)
{
    if (sim_original_index(host) == sim_original_index(other) ||
        laws.hosts[sim_original_index(host)].doubled || laws.hosts[sim_original_index(other)].doubled)
        return true; /* A copy was taken for the original after a reboot. docs/design/leases.md does not cover
                      * that.
                      */
    /* A copy that began with "keep" is not held back when it gets "stop" (docs/design/leases.md). */
    if (unit->leased && twin->leased)
        return (twin->doubled_by == host && unit->has_doubled) || stood_still(host) || stood_still(other) ||
               twin->has_overslept;
    /* The other process began with "keep". A copy that was started with "keep" too may get the new option, in
     * a restart or after a failure (docs/design/leases.md). */
    if (unit->leased && unit->job != SIM_JOB_RESTART && !unit->began_with_keep && !is_confirmed(other))
        return is_handed_over(twin, host, other);
    /* A copy on a host that was lost may get the new content when the host is back: it is restarted. */
    if (unit->job == SIM_JOB_RESTART && laws.hosts[sim_original_index(host)].lost_ms > 0)
        return true;
    /* The start began while the other host was lost. That host has come back with its process since. */
    if (twin->began_ms < laws.hosts[sim_original_index(other)].lost_ms &&
        laws.hosts[sim_original_index(other)].lost_ms <= unit->began_ms &&
        unit->began_ms < sim_assigned(other, unit->name)->at_ms)
        return true;
    /* The host may also be one that the unit was to move to, and that hears late that it went on to another.
     */
    return is_excused(host, unit->name) || is_excused(other, unit->name) ||
           is_handed_over(twin, host, other) || is_handed_over(unit, other, host);
}

static void check_alone(const struct sim_host *host, struct sim_unit *unit)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct sim_host *other = &sim.hosts[i];
        struct sim_unit *twin;

        if (other == host || (twin = sim_systemd_unit(other, unit->name)) == NULL || !twin->running)
            continue;
        if (!may_be_two(host, unit, other, twin))
            sim_fail("law 4: %s begins to run on %s while it runs on %s%s", unit->name, host->name,
                     other->name, unit->leased && twin->leased ? ", and must never do that" : "");
        if (!sim_text_stops(sim_process_text(unit))) {
            twin->doubled_by = host;
            unit->has_doubled = true;
        }
    }
}

/* ---- law 8 ---- */

/* A unit that was placed later has the larger fencing token. */
static void check_token(const struct sim_host *host, const struct sim_unit *unit)
{
    struct history *history = sim_history_of(unit->name);
    uint64_t token = unit->loaded_dropin.token;

    if ((token < history->token ||
         (token == history->token && history->token_index != sim_original_index(host))) &&
        !stood_still(host) && !laws.hosts[sim_original_index(host)].doubled &&
        !laws.hosts[history->token_index].doubled)
        sim_fail("law 8: %s begins on %s with the token %llu, after it had %llu on %s", unit->name,
                 host->name, (unsigned long long)token, (unsigned long long)history->token,
                 sim.hosts[history->token_index].name);
    if (token < history->token)
        return;
    history->token = token;
    history->token_index = sim_original_index(host);
}

/* ---- law 5 ---- */

void sim_law_failed(const struct sim_host *host, const struct sim_unit *unit)
{
    sim_assigned(host, unit->name)->failed_ms = sim.now_ms;
}

/* A unit that cannot be started on a host has failed there, and is tried elsewhere. */
void sim_law_unwritten(const struct sim_host *host, const char *unit)
{
    const struct sim_unit *there = sim_systemd_unit(host, unit);

    if (sim_is_job(unit) || there == NULL || !there->running)
        sim_assigned(host, unit)->failed_ms = sim.now_ms;
}

/* Whether the unit had the content in this version. The rollout of a global unit may leave any earlier one on
 * a machine. */
static bool had_content(const struct history *history, ssize_t i, const char *hash)
{
    const ssize_t first = sim_is_global(history->unit) ? 0 : i;

    while (i >= first && !streq(history->versions[i].hash, hash))
        i--;
    return i >= first;
}

/* An old copy that could not prepare its last generation is kept with the revision that it ran. */
static bool is_kept_with(const struct sim_host *host, const struct sim_unit *process)
{
    const struct registry_unit *unit = registry_unit(laws.truth, process->name);
    const struct registry_copy *kept = unit != NULL ? registry_previous_on(unit, host->machine_id) : NULL;

    return kept != NULL && kept->content != NULL && streq(kept->content->hash, process->hash) &&
           streq(sim_assigned(host, process->name)->began_hash, process->hash);
}

/* A restart that has stopped the unit ends with the file that it has written. Meanwhile, a further change may
 * have made the unit a kept copy, with the generation that it had before that restart. After a reboot, only
 * the registry knows of that file. */
static bool ends_later_restart(const struct history *history, ssize_t i, const struct sim_host *host,
                               const struct sim_unit *process)
{
    const struct registry_unit *unit = registry_unit(laws.truth, process->name);
    const struct registry_copy *kept = unit != NULL ? registry_previous_on(unit, host->machine_id) : NULL;

    if (kept == NULL)
        return false;
    if (!agent_find(host->agent, process->name)->record.halfway &&
        (kept->content == NULL || !streq(kept->content->hash, process->hash)))
        return false;
    for (size_t later = (size_t)i + 1; later < history->count; later++)
        if (sim_version_wants(&history->versions[later], host) &&
            streq(history->versions[later].hash, process->hash))
            return true;
    return false;
}

/* A kept copy has the generation that its host reports, even if a restore has undone that change. */
static bool is_kept_by_restore(const struct history *history, const struct version *version,
                               const struct sim_host *host)
{
    const struct registry_unit *unit = registry_unit(laws.truth, history->unit);
    const struct registry_copy *kept = unit != NULL ? registry_kept_copy(unit) : NULL;

    return kept != NULL && streq(kept->machine_id, host->machine_id) && version->version > unit->generation &&
           registry_is_lost_version(laws.truth, version->version);
}

/* What the rollout of a global unit holds back has the generation before the unit's
 * (raftstore/registry/copies.h). */
static bool is_to_run(const struct history *history, ssize_t i, const struct sim_host *host)
{
    const struct version *version = &history->versions[i];

    return sim_version_wants(version, host) || is_kept_by_restore(history, version, host) ||
           (sim_is_global(history->unit) && i + 1 < (ssize_t)history->count &&
            sim_version_wants(version + 1, host));
}

/* A copy that starts units was taken in. Its leader may have lost its leadership before it could write that
 * to the registry, where check_boot() notes it. */
static void note_copy(const struct sim_host *host)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (&sim.hosts[i] != host && sim.hosts[i].powered &&
            sim_original_index(&sim.hosts[i]) == sim_original_index(host))
            laws.hosts[sim_original_index(host)].doubled = true;
}

/* fleetd asks systemd to start the unit. Notes the generation for which it does. */
void sim_law_starting(struct sim_host *host, struct sim_unit *unit)
{
    const struct local_unit *local = agent_find(host->agent, unit->name);
    const struct history *history = sim_history_of(unit->name);
    ssize_t i;

    assert(local != NULL);
    if (unit->turned_away && !unit->has_error && streq(local->record.result, "error") &&
        local->record.generation == unit->generation)
        sim_fail("law 16: %s says that %s has failed, but the host's systemd was busy", host->name,
                 unit->name);
    unit->halfway_in = local->record.halfway ? host->lives : 0;
    unit->turned_away = false;
    unit->has_error = streq(local->record.result, "error");
    note_copy(host);
    unit->began_with_keep = unit->began_with_keep || (unit->text != NULL && !sim_text_stops(unit->text));
    unit->generation = local->job.generation;
    i = sim_history_index(history, unit->generation);
    /* A timer is stopped before its file is written. Without a leader, the next fleetd starts the old one. */
    if (i < 0 || !is_to_run(history, i, host) ||
        (!had_content(history, i, unit->hash) && !is_kept_with(host, unit) &&
         !ends_later_restart(history, i, host, unit) &&
         !(local->record.halfway && str_has_suffix(unit->name, ".timer"))))
        sim_fail("law 5: %s starts %s, which generation %llu does not say", host->name, unit->name,
                 (unsigned long long)unit->generation);
}

void sim_law_started(struct sim_host *host, struct sim_unit *unit)
{
    struct assigned *assigned = sim_assigned(host, unit->name);

    sim_law_has_files(host, unit);
    /* systemd may have refused a later start. */
    unit->generation = unit->triggered_for_wall_ms != 0 ? 0
                       : unit->turned_away              ? unit->job_generation
                                                        : unit->generation;
    unit->since_generation = assigned->began_generation = unit->generation;
    assigned->began_ms = sim.now_ms;
    memcpy(assigned->began_hash, unit->running_hash, sizeof assigned->began_hash);
    if (!sim_is_global(unit->name) &&
        !sim_rules(unit->text != NULL ? unit->hash : unit->running_hash, unit->name)->global)
        check_alone(host, unit);
    if (sim_is_job(unit->name))
        sim_law_job_started(host, unit);
    if (unit->under_lease)
        check_token(host, unit);
}

/* Whether the process runs the content of the generation for which it was started. If new content arrives
 * while systemd is starting the unit, the process may run that one. */
static bool is_of_its_generation(const struct history *history, const struct sim_unit *unit)
{
    ssize_t i = sim_history_index(history, unit->since_generation);

    return i >= 0 && sim_same_content(history->versions[i].hash, unit->running_hash);
}

/* A revision that differs only in [X-Fleet] leaves the process running, and systemd does not load it. */
static bool had_other_revision(const struct sim_unit *unit)
{
    const struct history *history = sim_history_of(unit->name);

    for (size_t i = 0; i < history->count; i++)
        if (history->versions[i].version >= unit->since_generation &&
            !streq(history->versions[i].hash, unit->running_hash))
            return true;
    return false;
}

/* Every new revision brings the current values of the unit's credentials (docs/guide/credentials.md). */
static bool brings_new_value(const struct version *version, const struct sim_unit *unit)
{
    _cleanup_(credential_list_done) struct credential_list all = {0};

    if (unit->since_generation < laws.restored_version && version->version >= laws.restored_version &&
        unit->credentials.count > 0 && had_other_revision(unit))
        return true; /* The backup's revision comes with the backup's values. */
    registry_list_credentials(laws.truth, &all);
    for (size_t i = 0; i < all.count && !streq(version->hash, unit->running_hash); i++)
        if (credential_uses_have(&version->rules->credentials, all.items[i]->name) &&
            !credential_is_pattern(all.items[i]->name) &&
            (all.items[i]->since > unit->since_generation || !registry_credential_is_set(all.items[i])))
            return true;
    return false;
}

/* Whether the version does not allow the host's present process. */
static bool ends_process(const struct version *version, const struct sim_host *host,
                         const struct sim_unit *unit)
{
    return !sim_version_wants(version, host) || !sim_same_content(version->hash, unit->running_hash) ||
           version->restart > unit->since_generation || (version->stops && !unit->under_lease) ||
           brings_new_value(version, unit);
}

/* Whether a version has taken the process's lease, and a later one wants it again. fleetd has removed the
 * drop-in in between, and cannot know whether systemd has reloaded meanwhile. */
static bool has_regained_lease(const struct history *history, const struct sim_unit *unit)
{
    bool was_taken = false;

    for (size_t i = 0; i < history->count; i++) {
        if (history->versions[i].version <= unit->since_generation)
            continue;
        if (was_taken && history->versions[i].stops)
            return true;
        was_taken = !history->versions[i].stops;
    }
    return false;
}

/* The rolling restart of a global unit restarts it on each machine, also on one that has booted since. */
static bool is_reached_by_restart(const struct sim_host *host, const struct sim_unit *process)
{
    const struct registry_unit *unit = registry_unit(laws.truth, process->name);
    const struct registry_copy *copy = unit != NULL ? registry_reached_copy(unit, host->machine_id) : NULL;

    return copy != NULL && copy->generation > process->since_generation &&
           registry_rollout(unit)->restart > 0;
}

void sim_law_stopping(struct sim_host *host, struct sim_unit *unit, bool restart)
{
    const struct history *history = sim_history_of(unit->name);

    bool repeats = restart && ((unit->restarted_in != 0 && unit->restarted_in != host->lives) ||
                               (unit->halfway_in != 0 && unit->halfway_in != host->lives));

    unit->restarted_in = restart ? host->lives : 0; /* Set until systemd has answered. */
    if (laws.hosts[sim_original_index(host)].removed_version > unit->since_generation)
        return; /* A removed host stops everything. */
    if (sim_assigned(host, unit->name)->unfit_version > unit->since_generation)
        return;
    /* A host that cannot ask systemd does not report the unit as running, and must let go of it
     * (docs/design/leases.md). */
    if (unit->leased && host->bus_away_ms > BUS_PATIENCE_MS && sim.now_ms - host->bus_back_ms < TTL_MS_MAX)
        return;
    if (!unit->running || unit->state == SIM_DEACTIVATING || repeats ||
        !is_of_its_generation(history, unit) || is_reached_by_restart(host, unit))
        return;
    if (restart && has_regained_lease(history, unit))
        return;
    for (size_t i = 0; i < history->count; i++)
        if (history->versions[i].version > unit->since_generation &&
            ends_process(&history->versions[i], host, unit))
            return;
    sim_fail("law 5: %s %s %s without a reason", host->name, restart ? "restarts" : "stops", unit->name);
}
