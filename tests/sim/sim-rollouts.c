/* SPDX-License-Identifier: Apache-2.0 */
/* Rollouts: what users do about them, and law 12. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/scheduler.h"
#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-menu.h"

#define WATCH_MS 3000u

static uint64_t last_round;

void sim_rollouts_begin(void)
{
    last_round = 0;
}

/* ---- deeds ---- */

static bool is_global(const char *unit)
{
    return unit[0] == 'g';
}

static const char *unit_of(const struct sim_deed *deed)
{
    static const char *const units[] = {"u@.service", "v@.service", "gr.service"};

    return units[deed->mask % ARRAY_SIZE(units)];
}

/* Each text is new, and some fail everywhere or on some hosts. */
void deed_apply(const struct sim_deed *deed)
{
    static const char *const programs[VARIANT_COUNT] = {"/bin/sleep inf", "/bin/sleep inf", SIM_FALSE "-1",
                                                        SIM_FALSE,        "/bin/sleep inf", "/bin/sleep inf"};
    static const char *const on_failure[] = {"pause", "rollback", "continue"};
    _cleanup_(strbuf_done) struct strbuf body = {0};

    strbuf_addf(&body,
                "{\"units\":[{\"name\":\"%s\",\"desiredState\":\"launched\",\"apply\":true,\"options\":[",
                unit_of(deed));
    strbuf_addf(&body, "{\"section\":\"Service\",\"name\":\"ExecStart\",\"value\":\"%s\"},",
                programs[deed->variant]);
    strbuf_addf(&body, "{\"section\":\"Service\",\"name\":\"Environment\",\"value\":\"ROUND=%llu\"},",
                (unsigned long long)++last_round);
    if (is_global(unit_of(deed)))
        strbuf_add(&body, "{\"section\":\"X-Fleet\",\"name\":\"Global\",\"value\":\"true\"},");
    else
        strbuf_addf(&body, "{\"section\":\"X-Fleet\",\"name\":\"Replicas\",\"value\":\"%llu\"},",
                    (unsigned long long)(deed->mask / 3 % 5));
    strbuf_addf(
        &body, "{\"section\":\"X-Fleet\",\"name\":\"UpdateParallel\",\"value\":\"%llu\"},",
        (unsigned long long)(1 + deed->mask / 15 % 2 + (is_global(unit_of(deed)) ? sim.host_count / 8 : 0)));
    strbuf_addf(&body, "{\"section\":\"X-Fleet\",\"name\":\"UpdateOnFailure\",\"value\":\"%s\"},",
                on_failure[deed->mask / 30 % ARRAY_SIZE(on_failure)]);
    if (deed->variant == 4)
        strbuf_add(&body, "{\"section\":\"X-Fleet\",\"name\":\"UpdateOrder\",\"value\":\"start-first\"},");
    if (deed->variant == 5)
        strbuf_add(&body, "{\"section\":\"X-Fleet\",\"name\":\"UpdateCanary\",\"value\":\"1\"},");
    strbuf_addf(&body, "{\"section\":\"X-Fleet\",\"name\":\"UpdateWatchSec\",\"value\":\"%u\"}]}]}",
                WATCH_MS / 1000);
    sim_note(host_a(deed), "client: apply %s, round %llu", unit_of(deed), (unsigned long long)last_round);
    sim_http(host_a(deed), "POST", "/fleet/v1/units", body.text, sim_ignore_answer, NULL);
}

void deed_change_rollout(const struct sim_deed *deed)
{
    static const char *const actions[VARIANT_COUNT] = {"pause",  "resume",   "resume",
                                                       "resume", "rollback", "rollback"};
    _cleanup_(freep) char *body =
        xasprintf("{\"units\":[\"%s\"],\"action\":\"%s\"}", unit_of(deed), actions[deed->variant]);

    sim_note(host_a(deed), "client: %s %s", actions[deed->variant], unit_of(deed));
    sim_http(host_a(deed), "POST", "/fleet/v1/rollouts", body, sim_ignore_answer, NULL);
}

void deed_scale(const struct sim_deed *deed)
{
    _cleanup_(freep) char *body =
        xasprintf("{\"units\":[{\"name\":\"%s\",\"replicas\":%u}]}", unit_of(deed), deed->variant);

    sim_note(host_a(deed), "client: scale %s=%u", unit_of(deed), deed->variant);
    sim_http(host_a(deed), "POST", "/fleet/v1/units", body, sim_ignore_answer, NULL);
}

void deed_restart_replicas(const struct sim_deed *deed)
{
    static const char *const changes[VARIANT_COUNT] = {"\"restart\":true",
                                                       "\"restart\":true",
                                                       "\"desiredState\":\"loaded\"",
                                                       "\"desiredState\":\"inactive\"",
                                                       "\"desiredState\":\"launched\"",
                                                       "\"desiredState\":\"launched\""};
    _cleanup_(freep) char *body =
        xasprintf("{\"units\":[{\"name\":\"%s\",%s}]}", unit_of(deed), changes[deed->variant]);

    sim_note(host_a(deed), "client: %s: %s", unit_of(deed), changes[deed->variant]);
    sim_http(host_a(deed), "POST", "/fleet/v1/units", body, sim_ignore_answer, NULL);
}

/* ---- law 12 ---- */

/* Whether the unit's process on the host has the unit's present content. It may have begun for an older
 * generation, just before the rollout reached the host. */
static bool has_content(const struct sim_host *host, const char *unit)
{
    const struct sim_unit *there = sim_systemd_unit(host, unit);

    /* The leader cannot know at once that the host has lost its power. */
    return (there == NULL || there->running) &&
           sim_same_content(sim_assigned(host, unit)->began_hash,
                            registry_unit(laws.truth, unit)->content->hash);
}

/* Whether the unit has run on the host for nearly the watched time since that version: the leader's clock may
 * be a little faster. */
static bool has_run_on(const struct sim_host *host, const char *unit, uint64_t version)
{
    const struct assigned *there = sim_assigned(host, unit);
    const uint64_t watch_ms = registry_unit(laws.truth, unit)->requirements->update.watch_ms;
    const uint64_t end_ms = there->failed_ms > there->began_ms ? there->failed_ms : sim.now_ms;

    return there->began_ms > 0 && (there->began_generation >= version || has_content(host, unit)) &&
           end_ms - there->began_ms >= watch_ms * 4 / 5;
}

static bool has_shown_itself(const char *instance)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (has_run_on(&sim.hosts[i], instance, sim_history_of(instance)->rolled))
            return true;
    return false;
}

static bool is_named(const Fleet__RolloutChange *change, const char *unit)
{
    for (size_t i = 0; i < change->n_instances; i++)
        if (streq(change->instances[i], unit))
            return true;
    return false;
}

/* Its preparation has failed before a user resumed the rollout. A later step gives it another try. */
static bool awaits_another_try(const struct registry_unit *unit, const struct registry_copy *copy,
                               const struct sim_host *host)
{
    return copy->generation < registry_rollout(unit)->since && sim_cannot_prepare(unit->requirements, host);
}

/* The machines of a global unit that are being updated, besides those that the step names. */
static size_t count_machines(const struct registry_unit *unit, const Fleet__RolloutChange *change)
{
    size_t count = 0;

    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct registry_machine *machine = registry_machine(laws.truth, copy->machine_id);
        const struct sim_host *host;
        const struct host_facts *facts;

        if (registry_reached_copy(unit, copy->machine_id) != copy)
            continue;
        host = sim_host_by_id(copy->machine_id);
        if (awaits_another_try(unit, copy, host))
            continue;
        facts = &laws.hosts[sim_original_index(host)];
        /* A machine that was lost, has joined anew, or has ceased to match, is not being updated. */
        count += machine != NULL && machine->registered && unit->desired == UNIT_STATE_LAUNCHED &&
                 sim_assigned(host, unit->name)->unfit_version < copy->generation &&
                 facts->lost_ms < sim_assigned(host, unit->name)->at_ms &&
                 facts->joined_version < copy->generation && !is_named(change, host->machine_id) &&
                 !has_run_on(host, unit->name, sim_history_of(unit->name)->rolled);
    }
    return count;
}

/* UpdateParallel= as a number. A percentage counts all machines for a global unit: that is the most. */
static size_t budget_of(const struct registry_unit *unit)
{
    return update_policy_parallel(&unit->requirements->update, unit->requirements->global
                                                                   ? sim.host_count
                                                                   : (unsigned)unit->replicas.number_count);
}

static void note_rolled(const struct registry_unit *unit, const Fleet__RolloutChange *change)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    if (unit->requirements->global && registry_reached_count(unit) == 0)
        sim_history_of(unit->name)->rolled = rollout->since;
    for (size_t i = 0; i < change->n_instances && !unit->requirements->global; i++)
        sim_history_of(change->instances[i])->rolled = registry_version(laws.truth) + 1;
}

/* Such an instance cannot run, and holds back no update that the other instances' peers begin. */
static bool lacks_peer(const struct registry_unit *instance)
{
    const struct strlist *peers = &instance->requirements->machine_of;

    return instance->target[0] == '\0' && peers->count > 0 &&
           registry_unit(laws.truth, peers->items[0]) == NULL;
}

void sim_check_rollout(const Fleet__RolloutChange *change)
{
    const struct registry_unit *unit = registry_unit(laws.truth, change->unit), *instance;
    const struct registry_revision *rollout = unit != NULL ? registry_rollout(unit) : NULL;
    const struct update_policy *policy = unit != NULL ? &unit->requirements->update : NULL;
    size_t trying = 0;
    _cleanup_(strbuf_done) struct strbuf names = {0};

    for (size_t i = 0; i < change->n_instances; i++)
        strbuf_addf(&names, " %s", change->instances[i]);
    sim_note(NULL, "    rollout: %s, revision %u, step %d%s: %s", change->unit, change->revision,
             change->step, names.text != NULL ? names.text : "", change->reason);
    if (change->step != FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE || rollout == NULL ||
        rollout->number != change->revision)
        return;
    for (size_t i = 0; i < change->n_instances; i++) {
        instance = unit->requirements->global ? NULL : registry_unit(laws.truth, change->instances[i]);
        trying += instance == NULL || !lacks_peer(instance);
    }
    if (unit->requirements->global)
        trying += count_machines(unit, change);
    for (size_t i = 0;
         !unit->requirements->global && (instance = registry_rollout_instance(laws.truth, unit, i)) != NULL;
         i++)
        trying += sim_history_of(instance->name)->rolled > rollout->since &&
                  instance->desired == UNIT_STATE_LAUNCHED && !is_named(change, instance->name) &&
                  (instance->target[0] != '\0' || (!rollout->resumed && !rollout->back)) &&
                  !has_shown_itself(instance->name) && !lacks_peer(instance);
    if (trying > budget_of(unit) && policy->on_failure != UPDATE_ON_FAILURE_CONTINUE)
        sim_fail("law 12: %zu instances of %s are updated at a time, not %zu", trying, unit->name,
                 budget_of(unit));
    note_rolled(unit, change);
}

static bool has_process(const char *unit)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct sim_unit *there = sim_systemd_unit(&sim.hosts[i], unit);

        if (there != NULL && there->running)
            return true;
    }
    return false;
}

/* What the instance's machine has told the leader of its present generation; "": nothing that still counts.
 */
static const char *told_state(const struct sim_host *leader, const struct registry_unit *instance)
{
    const struct scheduler_report *report =
        scheduler_report(leader->scheduler, instance->target, instance->name);

    return report != NULL && report->generation >= instance->generation && report->error[0] == '\0' &&
                   scheduler_machine_state(leader->scheduler, instance->target) == MACHINE_READY
               ? report->active_state
               : "";
}

/* Whether the instance runs nowhere, and the leader has no reason to believe that it does. */
static bool is_unavailable(const struct sim_host *leader, const struct registry_unit *instance)
{
    return instance->desired == UNIT_STATE_LAUNCHED && instance->target[0] != '\0' &&
           !registry_in_handover(instance) && !has_process(instance->name) &&
           !streq(told_state(leader, instance), "active") &&
           scheduler_machine_state(leader->scheduler, instance->target) != MACHINE_HUNG;
}

static bool has_disputed_home(const struct registry *registry, const struct registry_unit *instance)
{
    const struct registry_home *home = registry_binding(registry, instance);

    return home != NULL && home->rival_id[0] != '\0';
}

static void check_budget(const struct sim_host *leader, const struct registry *registry,
                         const Fleet__RolloutChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit), *instance;
    const struct registry_revision *rollout = unit != NULL ? registry_rollout(unit) : NULL;
    size_t taken = 0, unavailable = 0;

    if (change->step != FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE || rollout == NULL ||
        rollout->state != ROLLOUT_RUNNING || unit->requirements->global ||
        unit->requirements->update.on_failure == UPDATE_ON_FAILURE_CONTINUE)
        return;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        taken += is_named(change, instance->name) && instance->desired == UNIT_STATE_LAUNCHED &&
                 streq(told_state(leader, instance), "active");
        /* Like an instance without a machine, one with a lost or disputed home holds up no rollback and no
         * resumed rollout. */
        unavailable += is_unavailable(leader, instance) &&
                       !((rollout->resumed || rollout->back) &&
                         (scheduler_machine_state(leader->scheduler, instance->target) == MACHINE_LOST ||
                          has_disputed_home(registry, instance)));
    }
    if (taken > 0 && taken + unavailable > budget_of(unit))
        sim_fail(
            "law 12: %zu instances of %s are taken down while %zu are unavailable, with UpdateParallel=%zu",
            taken, unit->name, unavailable, budget_of(unit));
}

void sim_law_proposed(const struct sim_host *leader, const struct registry *registry,
                      const Fleet__Command *command)
{
    for (size_t i = 0; command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS &&
                       i < command->change_rollouts->n_changes;
         i++)
        check_budget(leader, registry, command->change_rollouts->changes[i]);
}

const char *sim_running_rollout(void)
{
    const struct registry_unit *unit = registry_first_rollout(laws.truth);

    while (unit != NULL && registry_rollout(unit)->state != ROLLOUT_RUNNING)
        unit = registry_next_rollout(unit);
    return unit != NULL ? unit->name : NULL;
}
