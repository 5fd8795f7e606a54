/* SPDX-License-Identifier: Apache-2.0 */
/* Law 24: a command that reports success has made true what it was asked.
 *
 * A pursuit sends a change, and waits for its goal with the requests that fleetctl uses. Where fleetctl would
 * exit with status 0, the processes on the hosts must agree. Nothing is checked if another command about the
 * same unit has come in between. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/swarm/swarm.h"

#define WAIT_MS   10000
#define WAITS_MAX 12u
#define REPORT_MS 2000u /* A report of something that has just happened may still be on its way. */

struct pursuit {
    enum goal goal;
    struct sim_host *at;
    const struct sim_host *about;
    struct app *app;
    char unit[32];
    char hash[UNIT_HASH_SIZE]; /* Of the file that was asked for; "": any. */
    char digest[80];           /* Of the image that was released; "": any. */
    json_int_t revision;       /* Of the rollout that was begun; 0: any. */
    struct strlist awaited;
    uint64_t asked_ms, asked_version;
    unsigned request_count; /* When it was asked; 0: another change was open then. */
    unsigned waits;
};

static void finish(struct pursuit *pursuit)
{
    strlist_done(&pursuit->awaited);
    free(pursuit);
}

static const struct requests *requests_of(const struct pursuit *pursuit)
{
    return pursuit->app != NULL ? &pursuit->app->requests : &swarm.cluster;
}

static bool is_alone(const struct pursuit *pursuit)
{
    return sim.observer != NULL && requests_of(pursuit)->count == pursuit->request_count &&
           (pursuit->app == NULL || !pursuit->app->expires);
}

static bool ends_units(const struct pursuit *pursuit)
{
    return pursuit->goal == GOAL_STOPPED || pursuit->goal == GOAL_LOADED || pursuit->goal == GOAL_REMOVED;
}

/* ---- what is true ---- */

/* Whether the host has had an active process of the unit, with the file that was asked for, since then. */
static bool has_run_on(const struct pursuit *pursuit, const struct sim_host *host, const char *name)
{
    const struct sim_unit *unit = sim_systemd_unit(host, name);

    /* fleet reports a unit that was stopped on its host as finished, and does not start it again. */
    if (unit != NULL && unit->meddled && unit->state == SIM_INACTIVE)
        return true;
    return unit != NULL && unit->active_ms > 0 &&
           (unit->state == SIM_ACTIVE || unit->left_active_ms + REPORT_MS >= pursuit->asked_ms) &&
           (pursuit->digest[0] == '\0' || sim_content_has_digest(unit->running_hash, pursuit->digest)) &&
           (pursuit->hash[0] == '\0' || sim_same_content(unit->running_hash, pursuit->hash));
}

static void check_runs(const struct pursuit *pursuit, const char *name)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), name);
    unsigned count = 0;

    if (unit == NULL || !swarm_is_quiet_since(pursuit->asked_ms))
        return; /* The leader cannot know of a fault at once. */
    if (unit->requirements->job.ends) {
        if (swarm_success_ms(name) == 0 && unit->desired != UNIT_STATE_LOADED)
            sim_fail("law 24: %s is reported as finished, and has never succeeded", name);
        return;
    }
    for (unsigned i = 0; i < swarm.host_count; i++) {
        const struct sim_host *host = &sim.hosts[i];

        count += has_run_on(pursuit, host, name);
        if (unit->requirements->global && host->powered && !has_run_on(pursuit, host, name) &&
            sim_assigned(host, name)->unfit_version < pursuit->asked_version)
            sim_fail("law 24: %s is reported as running, and does not run on %s", name, host->name);
    }
    if (count == 0 && !unit->requirements->global)
        sim_fail("law 24: %s is reported as running, and that revision runs nowhere", name);
}

static void check_restarted(const struct pursuit *pursuit, const char *name)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        if (sim_assigned(&sim.hosts[i], name)->began_ms >= pursuit->asked_ms)
            return;
    sim_fail("law 24: %s is reported as restarted, and no process has begun since", name);
}

/* A person has vouched for a machine that is removed, or confirmed as lost. */
static bool is_vouched_for(const struct sim_host *host)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), host->machine_id);

    return machine == NULL || machine->lost_confirmed || laws.hosts[host->index].removed_version > 0;
}

/* The leader hears only after a moment that a shutdown was given up. The unit's stop must be under way then.
 */
static bool is_left_to_shutdown(const struct sim_host *host, const struct sim_unit *unit)
{
    return host->shutdown != SIM_UP ||
           (sim.now_ms < laws.hosts[host->index].shutdown_ms + 1000 && unit->job == SIM_JOB_STOP);
}

static void check_ended(const struct pursuit *pursuit, const char *name)
{
    for (unsigned i = 0; i < swarm.host_count; i++) {
        const struct sim_unit *unit = sim_systemd_unit(&sim.hosts[i], name);

        if (unit == NULL || !unit->running || is_vouched_for(&sim.hosts[i]) ||
            is_left_to_shutdown(&sim.hosts[i], unit))
            continue;
        /* A host that stands still outlasts its lease (docs/design/leases.md). */
        if (unit->under_lease &&
            (unit->has_overslept || sim.hosts[i].suspended_until_ms >= sim_lease_end_ms(&sim.hosts[i])))
            continue;
        if (unit->triggered_for_wall_ms == 0 ||
            (pursuit->goal == GOAL_STOPPED && unit->began_ms < pursuit->asked_ms))
            sim_fail("law 24: %s is reported as stopped, and runs on %s", name, sim.hosts[i].name);
    }
}

/* Also if the rollout that makes the unit global has not reached the process yet. */
static bool is_global(const struct sim_unit *process)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), process->name);

    return swarm_rules_of(process)->global || (unit != NULL && unit->requirements->global);
}

static void check_drained(const struct pursuit *pursuit)
{
    if (!swarm_is_quiet_since(pursuit->asked_ms))
        return;
    for (const struct sim_unit *unit = sim_systemd_units(pursuit->about); unit != NULL; unit = unit->next)
        if (unit->running && unit->state != SIM_DEACTIVATING && !is_global(unit) &&
            unit->began_ms < pursuit->asked_ms && !swarm_is_taken(swarm_app_of(unit->name), 0))
            sim_fail("law 24: %s is reported as drained, and still runs %s", pursuit->about->name,
                     unit->name);
}

/* ---- waiting for units ---- */

static bool is_elsewhere(const struct pursuit *pursuit, const json_t *unit)
{
    return swarm_text(unit, "result")[0] != '\0' ||
           (!streq(swarm_text(unit, "machineID"), pursuit->about->machine_id) &&
            !streq(swarm_text(unit, "state"), "failed") && swarm_text(unit, "scheduler")[0] == '\0');
}

/* Judges a unit that has settled. Returns false if the command has failed. */
static bool judge(const struct pursuit *pursuit, const json_t *unit)
{
    const char *name = swarm_text(unit, "name"), *state = swarm_text(unit, "state");
    const bool is_up = streq(state, "active") || streq(state, "finished"),
               is_heard = json_array_size(json_object_get(unit, "unheard")) == 0;

    if (pursuit->goal == GOAL_DRAINED)
        return is_elsewhere(pursuit, unit);
    if (ends_units(pursuit)) {
        if (is_heard && !is_up && !streq(state, "failed"))
            check_ended(pursuit, name);
        return true;
    }
    if (is_up && pursuit->goal == GOAL_RESTARTED)
        check_restarted(pursuit, name);
    if (is_up)
        check_runs(pursuit, name);
    return true;
}

static void on_wait(void *data, bool lost);

static void on_waited(const json_t *reply, void *data)
{
    struct pursuit *pursuit = data;
    bool goes_on = reply != NULL && is_alone(pursuit);
    const json_t *unit;
    size_t i;

    json_array_foreach (json_object_get(reply, "units"), i, unit) {
        if (!goes_on || !json_is_true(json_object_get(unit, "settled")))
            continue;
        goes_on = judge(pursuit, unit);
        strlist_remove(&pursuit->awaited, swarm_text(unit, "name"));
    }
    if (goes_on)
        sim_after(1, SIM_NOBODY, NULL, on_wait, pursuit);
    else
        finish(pursuit);
}

static json_t *wait_body(const struct strlist *names, const char *until)
{
    json_t *units = json_array();

    for (size_t i = 0; i < names->count; i++)
        json_array_append_new(units, json_string(names->items[i]));
    return json_pack("{s:o, s:s, s:i}", "units", units, "until", until, "timeoutMs", WAIT_MS);
}

static void on_wait(void *data, bool lost)
{
    struct pursuit *pursuit = data;

    if (!lost && pursuit->awaited.count > 0 && pursuit->waits++ < WAITS_MAX) {
        swarm_read(pursuit->at, "POST", "wait",
                   wait_body(&pursuit->awaited, pursuit->goal == GOAL_REMOVED ? "inactive" : "settled"),
                   on_waited, pursuit);
        return;
    }
    if (!lost && pursuit->awaited.count == 0 && pursuit->goal == GOAL_DRAINED && is_alone(pursuit))
        check_drained(pursuit);
    finish(pursuit);
}

/* The unit, or the replicas of a template. */
static void add_instances(struct strlist *to, const char *name, bool only_launched)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), name), *instance;

    for (size_t i = 0; unit != NULL && (instance = registry_rollout_instance(sim_truth(), unit, i)) != NULL;
         i++)
        if (!only_launched || instance->desired == UNIT_STATE_LAUNCHED || instance->runs.finished != RUN_NONE)
            strlist_add(to, instance->name);
}

/* ---- waiting for a rollout ---- */

/* 'reason' is that of the rollout. It names the instances that a user has agreed to do without. */
static void check_instances(const struct pursuit *pursuit, const char *reason)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    add_instances(&names, pursuit->unit, true);
    for (size_t i = 0; i < names.count; i++)
        if (strstr(reason, names.items[i]) == NULL)
            check_runs(pursuit, names.items[i]);
}

static void on_rollout_wait(void *data, bool lost);

static void on_rollout(const json_t *reply, void *data)
{
    struct pursuit *pursuit = data;
    const json_int_t revision = json_integer_value(json_object_get(reply, "revision"));

    if (reply == NULL || !is_alone(pursuit) || revision != pursuit->revision) {
        finish(pursuit);
        return;
    }
    if (streq(swarm_text(reply, "state"), "running")) {
        sim_after(1, SIM_NOBODY, NULL, on_rollout_wait, pursuit);
        return;
    }
    if (pursuit->hash[0] == '\0')
        snprintf(pursuit->hash, sizeof pursuit->hash, "%s", swarm_text(reply, "hash"));
    if (streq(swarm_text(reply, "state"), "done") &&
        (swarm_text(reply, "reason")[0] == '\0' || json_is_true(json_object_get(reply, "healthy"))))
        check_instances(pursuit, swarm_text(reply, "reason"));
    finish(pursuit);
}

static void on_rollout_read(void *data, bool lost)
{
    struct pursuit *pursuit = data;
    _cleanup_(freep) char *path = xasprintf("rollouts/%s", pursuit->unit);

    if (lost)
        finish(pursuit);
    else
        swarm_read(pursuit->at, "GET", path, NULL, on_rollout, pursuit);
}

static void on_rollout_waited(const json_t *reply, void *data)
{
    if (reply == NULL)
        finish(data);
    else
        sim_after(1, SIM_NOBODY, NULL, on_rollout_read, data);
}

static void on_rollout_wait(void *data, bool lost)
{
    struct pursuit *pursuit = data;
    const struct strlist names = {.items = (char *[]){pursuit->unit}, .count = 1};

    if (lost || pursuit->waits++ >= WAITS_MAX)
        finish(pursuit);
    else
        swarm_read(pursuit->at, "POST", "wait", wait_body(&names, "rolled-out"), on_rollout_waited, pursuit);
}

/* 'entry' is what the response says of the unit; NULL after "resume" and "rollback". */
static void follow_rollout(struct pursuit *pursuit, const json_t *entry)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), pursuit->unit);

    pursuit->revision = json_integer_value(json_object_get(entry, "revision"));
    if (entry == NULL && unit != NULL && registry_newest_revision(unit) != NULL)
        pursuit->revision = registry_newest_revision(unit)->number;
    if (pursuit->revision != 0) {
        sim_after(1, SIM_NOBODY, NULL, on_rollout_wait, pursuit);
        return;
    }
    /* With "restorePoint", the response says that an update in one stop is still open. */
    if (streq(swarm_text(entry, "action"), "unchanged") && json_object_get(entry, "failure") == NULL &&
        json_object_get(entry, "waiting") == NULL && json_object_get(entry, "restorePoint") == NULL)
        check_instances(pursuit, "");
    finish(pursuit);
}

/* ---- the change ---- */

static const json_t *find_entry(const json_t *reply, const char *name)
{
    const json_t *entry;
    size_t i;

    json_array_foreach (json_object_get(reply, "units"), i, entry)
        if (streq(swarm_text(entry, "name"), name))
            return entry;
    return NULL;
}

static void on_changed(const json_t *reply, void *data)
{
    struct pursuit *pursuit = data;
    const struct registry_unit *unit = registry_unit(sim_truth(), pursuit->unit);
    const json_t *name;
    size_t i;

    if (reply == NULL || !is_alone(pursuit)) {
        finish(pursuit);
        return;
    }
    if (pursuit->app != NULL && pursuit->app->was_released)
        pursuit->hash[0] = '\0';
    if (pursuit->goal == GOAL_ROLLED_OUT ||
        (pursuit->goal == GOAL_RESTARTED && swarm_begins_rollout(reply))) {
        follow_rollout(pursuit, find_entry(reply, pursuit->unit));
        return;
    }
    /* A file that is stored already changes nothing, so its rollout stays as it is. */
    if (unit != NULL && registry_rollout(unit) != NULL)
        pursuit->hash[0] = '\0';
    if (pursuit->goal == GOAL_DRAINED)
        json_array_foreach (json_object_get(reply, "units"), i, name)
            strlist_add(&pursuit->awaited, json_string_value(name));
    else if (pursuit->goal != GOAL_REMOVED)
        add_instances(&pursuit->awaited, pursuit->unit, !ends_units(pursuit));
    sim_after(1, SIM_NOBODY, NULL, on_wait, pursuit);
}

/* The hash of the unit's file in the body of POST /units, if it has one. */
static void note_file(struct pursuit *pursuit, const json_t *body)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    _cleanup_(freep) char *text = NULL;
    const json_t *option;
    size_t i, size;

    json_array_foreach (json_object_get(find_entry(body, pursuit->unit), "options"), i, option)
        unit_file_add(file, swarm_text(option, "section"), swarm_text(option, "name"),
                      swarm_text(option, "value"));
    if (file->count == 0)
        return;
    text = unit_file_serialize(file, &size);
    unit_hash(text, size, pursuit->hash);
    sim_note_content(pursuit->hash, text);
}

void swarm_pursue(struct sim_host *at, struct change change, enum goal goal, const char *unit,
                  const struct sim_host *about)
{
    struct pursuit *pursuit = NEW0(struct pursuit);

    *pursuit =
        (struct pursuit){.goal = goal, .at = at, .about = about, .app = change.app, .asked_ms = sim.now_ms};
    snprintf(pursuit->unit, sizeof pursuit->unit, "%s", unit != NULL ? unit : "");
    pursuit->request_count = requests_of(pursuit)->open == 0 ? requests_of(pursuit)->count + 1 : 0;
    pursuit->asked_version = sim_truth_version();
    note_file(pursuit, change.body);
    snprintf(pursuit->digest, sizeof pursuit->digest, "%s",
             swarm_text(find_entry(change.body, pursuit->unit), "digest"));
    if (goal == GOAL_REMOVED)
        add_instances(&pursuit->awaited, pursuit->unit, false);
    change.answered = on_changed;
    change.data = pursuit;
    swarm_change(at, change);
}
