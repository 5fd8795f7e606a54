/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates a host's systemd, behind sd-bus. It survives fleetd, and ends with the host. It answers calls
 * in order, and its jobs take some time. The unit's text decides what the unit does: "Type=oneshot"
 * finishes, and "ExecStart=/bin/false" fails; with a number behind it, it fails only on every third host.
 *
 * A unit with a drop-in is bound to the keeper: it only starts together with the keeper, and stops when
 * the keeper ends, within the time that the drop-in allows. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/agent/ports/port_map.h"
#include "tests/sim/sim-systemd.h"

#define LONG_STOP_MS (3 * SIM_TTL_MS)

/* ---- units ---- */

struct sim_unit *sim_systemd_units(const struct sim_host *host)
{
    return host->systemd != NULL ? host->systemd->units : NULL;
}

struct sim_unit *sim_systemd_unit(const struct sim_host *host, const char *name)
{
    struct sim_unit *unit;

    LL_FOREACH (sim_systemd_units(host), unit)
        if (streq(unit->name, name))
            return unit;
    return NULL;
}

struct sim_unit *sim_systemd_get(struct systemd *systemd, const char *name)
{
    struct sim_unit *unit = sim_systemd_unit(systemd->host, name);

    if (unit != NULL)
        return unit;
    unit = NEW0(struct sim_unit);
    unit->name = xstrdup(name);
    LL_APPEND(systemd->units, unit);
    return unit;
}

void sim_systemd_boot(struct sim_host *host)
{
    host->systemd = NEW0(struct systemd);
    host->systemd->host = host;
}

static void change_state(const struct sim_host *host, struct sim_unit *unit, enum sim_state state)
{
    const enum sim_state before = unit->state;

    unit->state = state;
    if (sim.observer != NULL && sim.observer->changed != NULL && state != before)
        sim.observer->changed(host, unit, before);
}

void sim_systemd_off(struct sim_host *host)
{
    struct systemd *systemd = TAKE_PTR(host->systemd);
    struct sim_unit *unit, *next;

    LL_FOREACH (systemd->units, unit)
        change_state(host, unit, SIM_INACTIVE);
    LL_FOREACH_SAFE (systemd->units, unit, next) {
        free(unit->name);
        free(unit->text);
        free(unit->loaded_text);
        strlist_done(&unit->credentials);
        free(unit);
    }
    sim_helpers_off(systemd);
    free(systemd);
}

/* ---- signals ---- */

const char *sim_active_word(enum sim_state state)
{
    static const char *const words[] = {"inactive", "activating", "active", "deactivating", "failed"};

    return words[state];
}

const char *sim_sub_word(enum sim_state state)
{
    static const char *const words[] = {"dead", "start", "running", "stop-sigterm", "failed"};

    return words[state];
}

const char *sim_unit_sub_word(const struct sim_unit *unit)
{
    return unit->awaits_restart ? "auto-restart" : sim_sub_word(unit->state);
}

void sim_systemd_signal(struct systemd *systemd, const char *name, enum sim_state state, uint32_t run)
{
    const struct sim_unit *unit = sim_systemd_unit(systemd->host, name);
    sd_bus_message *m = sim_signal_new("PropertiesChanged");

    m->path = xasprintf(UNIT_PATH "/%s", name);
    sim_message_add_text(m, SYSTEMD ".Unit");
    sim_message_add_text(m, "ActiveState");
    sim_message_add_text(m, sim_active_word(state));
    sim_message_add_text(m, "SubState");
    sim_message_add_text(m, unit != NULL ? sim_unit_sub_word(unit) : sim_sub_word(state));
    if (unit != NULL && unit->waits && unit->job != SIM_JOB_NONE) {
        sim_message_add_text(m, "Job");
        sim_message_add_number(m, unit->job_id);
        sim_message_add_text(m, JOB_PATH "0");
    }
    if (run != 0) {
        sim_message_add_text(m, "InvocationID");
        sim_message_add_number(m, run);
    }
    if (unit != NULL) {
        sim_message_add_text(m, "InactiveExitTimestamp");
        sim_message_add_number(m, unit->began_wall_ms * 1000);
        sim_message_add_text(m, "InactiveExitTimestampMonotonic");
        sim_message_add_number(m, unit->began_us);
    }
    sim_bus_post(systemd, NULL, m);
}

void sim_signal_job(struct systemd *systemd, const char *name, uint32_t id, const char *result)
{
    sd_bus_message *m = sim_signal_new("JobRemoved");
    _cleanup_(freep) char *path = xasprintf(JOB_PATH "%u", id);

    sim_message_add_number(m, id);
    sim_message_add_text(m, path);
    sim_message_add_text(m, name);
    sim_message_add_text(m, result);
    sim_bus_post(systemd, NULL, m);
}

void sim_unit_set_state(struct systemd *systemd, struct sim_unit *unit, enum sim_state state)
{
    if (unit->state == state)
        return;
    if (unit->state == SIM_INACTIVE || unit->state == SIM_FAILED) {
        unit->began_ms = state == SIM_ACTIVATING ? sim.now_ms : unit->began_ms;
        unit->began_wall_ms = state == SIM_ACTIVATING ? wall_ms() : unit->began_wall_ms;
        unit->began_us = state == SIM_ACTIVATING ? sim_stamp_us(systemd, 1) : unit->began_us;
    }
    if (state != SIM_ACTIVATING)
        unit->awaits_restart = false;
    if (state != SIM_FAILED)
        unit->shows_limit = false;
    if (state == SIM_ACTIVE)
        unit->active_ms = sim.now_ms;
    if (unit->state == SIM_ACTIVE)
        unit->left_active_ms = sim.now_ms;
    change_state(systemd->host, unit, state);
    sim_systemd_signal(systemd, unit->name, state, unit->run);
}

/* ---- jobs ---- */

struct job_step {
    struct systemd *systemd;
    struct sim_unit *unit;
    uint32_t id;
};

static void after(struct systemd *systemd, struct sim_unit *unit, uint64_t ms, sim_event *event)
{
    struct job_step *step = NEW0(struct job_step);

    *step = (struct job_step){systemd, unit, unit->job_id};
    sim_after(ms, SIM_HOST, systemd->host, event, step);
}

bool sim_unit_is_bound(const struct sim_unit *unit)
{
    return unit->loaded_dropin.stop_ms > 0;
}

bool sim_unit_is_found(const struct sim_unit *unit)
{
    return (unit->text != NULL && unit->linked) || unit->loaded_hash[0] != '\0';
}

static struct agent_ports ports_of(const char *text)
{
    _cleanup_(strlist_done) struct strlist tokens = {0};

    written_unit_tokens(text, text != NULL ? strlen(text) : 0, &tokens);
    return port_map_of_tokens(&tokens, PORTS_STEP);
}

void sim_unit_load(struct sim_unit *unit)
{
    memcpy(unit->loaded_hash, unit->hash, sizeof unit->loaded_hash);
    free(unit->loaded_text);
    unit->loaded_text = xstrdup(unit->text);
    unit->loaded_ports = ports_of(unit->text);
    unit->loaded_stamp = unit->stamp;
    unit->loaded_dropin = unit->dropin;
    /* The process runs on as it was started. */
    unit->under_lease = unit->under_lease && sim_unit_is_bound(unit);
}

static void end_job(struct systemd *systemd, struct sim_unit *unit, const char *result)
{
    uint32_t id = unit->job_id;

    unit->job = SIM_JOB_NONE;
    unit->job_id = 0;
    unit->waits = false;
    if (id != 0)
        sim_signal_job(systemd, unit->name, id, result);
}

static void end_process(struct systemd *systemd, struct sim_unit *unit, enum sim_state state)
{
    if (unit->running)
        sim_note(systemd->host, "    %s has ended", unit->name);
    unit->running = false;
    unit->kill_ms = 0;
    sim_unit_set_state(systemd, unit, state);
    sim_timer_service_ended(systemd, unit);
    sim_keeper_check(systemd); /* It may also wait for a unit that was bound to it until the last reload. */
}

static void fail_process(struct systemd *systemd, struct sim_unit *unit)
{
    sim_law_failed(systemd->host, unit);
    end_process(systemd, unit, SIM_FAILED);
}

/* Whether another unit of the host refers to this one (After=, for example). systemd then keeps it loaded,
 * as it was. */
static bool is_pinned(const struct systemd *systemd, const struct sim_unit *unit)
{
    return ((unsigned)unit->name[1] + systemd->host->index) % 4 == 0 || sim_timer_refers_to(systemd, unit);
}

void sim_unit_unload(struct systemd *systemd, struct sim_unit *unit)
{
    sd_bus_message *m;

    if (is_pinned(systemd, unit) || unit->state != SIM_INACTIVE || unit->job != SIM_JOB_NONE ||
        unit->loaded_hash[0] == '\0')
        return;
    unit->loaded_hash[0] = '\0';
    unit->loaded_dropin = (struct agent_dropin){0};
    m = sim_signal_new("UnitRemoved");
    sim_message_add_text(m, unit->name);
    sim_message_add_text(m, "/");
    sim_bus_post(systemd, NULL, m);
}

static void on_oneshot_done(void *data, bool lost)
{
    struct job_step *step = data;

    if (!lost && step->unit->job_id == step->id) {
        if (sim_is_job(step->unit->name))
            sim_law_job_succeeded(step->systemd->host, step->unit);
        if (sim.observer != NULL && sim.observer->succeeded != NULL)
            sim.observer->succeeded(step->systemd->host, step->unit);
        sim_job_done(step->systemd->host, step->unit);
        end_process(step->systemd, step->unit, SIM_INACTIVE);
        end_job(step->systemd, step->unit, "done");
        sim_unit_unload(step->systemd, step->unit);
    }
    free(step);
}

bool sim_text_fails_on(const struct sim_host *host, const char *text)
{
    const char *word = strstr(text, "ExecStart=" SIM_FALSE) ?: strstr(text, "\nExec=" SIM_FALSE);

    if (word != NULL)
        word = strchr(word, '/');
    return word != NULL && (word[strlen(SIM_FALSE)] != '-' ||
                            host->index % 3 == (unsigned)atoi(word + strlen(SIM_FALSE) + 1));
}

bool sim_is_placeholder(const char *text)
{
    return strstr(text, "ConditionPathExists=!/\n") != NULL;
}

bool sim_text_runs_on(const struct sim_host *host, const char *text)
{
    return !sim_text_fails_on(host, text) && strstr(text, "oneshot") == NULL;
}

const char *sim_process_text(const struct sim_unit *unit)
{
    return sim_content_text(unit->running_hash);
}

bool sim_text_stops(const char *text)
{
    return text != NULL && (strstr(text, SIM_STOPS) != NULL || strstr(text, "FailoverMaxLossSec=") != NULL);
}

static void begin_process(struct systemd *systemd, struct sim_unit *unit)
{
    const char *text = sim_content_text(unit->starting_hash), *work = strstr(text, SIM_WORK);

    unit->running = true;
    unit->has_overslept = false;
    unit->meddled = false;
    unit->doubled_by = NULL;
    unit->leased = unit->starts_leased && sim_text_stops(unit->text) && unit->loaded_stamp == unit->stamp;
    unit->running_ports = unit->starting_ports;
    memcpy(unit->running_hash, unit->starting_hash, sizeof unit->running_hash);
    sim_note(systemd->host, "    %s runs", unit->name);
    sim_law_started(systemd->host, unit);
    if (sim.observer != NULL && sim.observer->began != NULL)
        sim.observer->began(systemd->host, unit);
    if (sim_text_fails_on(systemd->host, text) ||
        (sim_unit_restarts(unit) && sim.now_ms < systemd->host->database_back_ms)) {
        fail_process(systemd, unit);
        end_job(systemd, unit, "failed");
        sim_restart_later(systemd, unit);
    } else if (strstr(text, "oneshot") != NULL) {
        after(systemd, unit,
              work != NULL ? strtoull(work + strlen(SIM_WORK), NULL, 10) : 1 + sim_random(2000),
              on_oneshot_done);
    } else {
        sim_unit_set_state(systemd, unit, SIM_ACTIVE);
        end_job(systemd, unit, "done");
        if (str_has_suffix(unit->name, ".timer"))
            sim_timer_start(systemd, unit);
    }
}

static void on_started(void *data, bool lost)
{
    struct job_step *step = data;

    if (!lost && step->unit->job_id == step->id)
        begin_process(step->systemd, step->unit);
    free(step);
}

static void read_revision(struct systemd *systemd, struct sim_unit *unit)
{
    _cleanup_(freep) char *old_values = strlist_join(&unit->credentials, "\n"), *values = NULL;

    strlist_done(&unit->credentials);
    sim_read_credentials(systemd->host, unit->loaded_text ?: "", &unit->credentials);
    values = strlist_join(&unit->credentials, "\n");
    if (!unit->has_lost_lease || !streq(unit->starting_hash, unit->loaded_hash) || !streq(values, old_values))
        unit->first_began_ms = sim.now_ms;
    unit->has_lost_lease = false;
    memcpy(unit->starting_hash, unit->loaded_hash, sizeof unit->starting_hash);
}

static void refuse_start(struct systemd *systemd, struct sim_unit *unit, const char *result)
{
    sim_note(systemd->host, "    %s is not started: %s", unit->name, result);
    sim_law_failed(systemd->host, unit);
    if (streq(result, "failed") && unit->state == SIM_INACTIVE)
        unit->shows_limit = true;
    if (streq(result, "failed"))
        sim_unit_set_state(systemd, unit, SIM_FAILED);
    else if (unit->state == SIM_ACTIVATING)
        sim_unit_set_state(systemd, unit, SIM_INACTIVE);
    end_job(systemd, unit, result);
    sim_keeper_check(systemd);
}

static void activate(struct systemd *systemd, struct sim_unit *unit, uint64_t ms)
{
    const bool is_restart = unit->awaits_restart;
    const char *refusal;

    if (sim_unit_is_bound(unit) && systemd->keeper.state != SIM_ACTIVE) {
        unit->waits = true;
        if (systemd->keeper.state == SIM_DEACTIVATING) /* Other waits are too short to matter. */
            sim_systemd_signal(systemd, unit->name, unit->state, 0);
        sim_keeper_want(systemd);
        return;
    }
    refusal = sim_restart_refusal(systemd, unit);
    if (refusal != NULL) {
        refuse_start(systemd, unit, refusal);
        return;
    }
    unit->awaits_restart = false;
    unit->restarts = is_restart ? unit->restarts : 0;
    unit->exit_us = 0;
    unit->run = ++sim.last_run;
    unit->under_lease = sim_unit_is_bound(unit);
    unit->starts_leased = sim_text_stops(unit->text);
    unit->starting_ports = unit->loaded_ports;
    read_revision(systemd, unit);
    if (is_restart || (unit->state == SIM_ACTIVATING && sim_is_job(unit->name))) /* The state stays. */
        sim_systemd_signal(systemd, unit->name, unit->state, unit->run);
    sim_unit_set_state(systemd, unit, SIM_ACTIVATING);
    after(systemd, unit, ms, on_started);
}

static void on_stopped(void *data, bool lost)
{
    struct job_step *step = data;
    struct systemd *systemd = step->systemd;
    struct sim_unit *unit = step->unit;

    if (!lost && unit->job_id == step->id) {
        end_process(systemd, unit, SIM_INACTIVE);
        if (unit->job == SIM_JOB_STOP) {
            if (sim_is_job(unit->name))
                sim_law_job_stopped(systemd->host, unit);
            end_job(systemd, unit, "done");
            sim_unit_unload(systemd, unit);
        } else {
            activate(systemd, unit, 1 + sim_random(500));
            sim_keeper_check(systemd); /* A reload may have freed the unit from the keeper. */
        }
    }
    free(step);
}

static uint64_t work_ms(void)
{
    return sim_random(4) == 0 ? 1 + sim_random(3000) : 1 + sim_random(100);
}

/* How long the unit takes to stop. A bound unit only has the time that its drop-in allows, and systemd
 * kills a unit whose time is over. */
static uint64_t stop_ms(const struct systemd *systemd, const struct sim_unit *unit)
{
    /* Some units take longer than a host may be silent. */
    uint64_t ms = sim_random(16) == 0 ? sim_random(LONG_STOP_MS) : work_ms();

    if (sim_unit_is_bound(unit) && ms > sim_true_ms(systemd->host, unit->loaded_dropin.stop_ms))
        ms = sim_true_ms(systemd->host, unit->loaded_dropin.stop_ms);
    if (unit->kill_ms > 0 && sim.now_ms + ms > unit->kill_ms)
        ms = unit->kill_ms > sim.now_ms ? unit->kill_ms - sim.now_ms : 0;
    return ms;
}

uint32_t sim_unit_job(struct systemd *systemd, struct sim_unit *unit, int job)
{
    if (unit->job != SIM_JOB_NONE) {
        if (unit->job == (unsigned)job && job != SIM_JOB_RESTART)
            return unit->job_id; /* systemd merges the two jobs. */
        end_job(systemd, unit, "canceled");
    }
    unit->job = job;
    unit->job_id = ++systemd->last_job;
    if (unit->loaded_hash[0] == '\0')
        sim_unit_load(unit);
    if (job == SIM_JOB_STOP ? unit->state == SIM_INACTIVE || unit->state == SIM_FAILED
                            : job == SIM_JOB_START && unit->state == SIM_ACTIVE) {
        uint32_t id = unit->job_id;

        end_job(systemd, unit, "done"); /* The unit is in the wanted state already. */
        return id;
    }
    if (unit->running || unit->state == SIM_DEACTIVATING) {
        sim_unit_set_state(systemd, unit, SIM_DEACTIVATING);
        after(systemd, unit, stop_ms(systemd, unit), on_stopped);
    } else if (job == SIM_JOB_STOP) {
        after(systemd, unit, 1, on_stopped);
    } else {
        activate(systemd, unit, work_ms());
    }
    return unit->job_id;
}

/* ---- the keeper and the units that are bound to it ---- */

void sim_systemd_keeper_is(struct systemd *systemd, bool active)
{
    struct sim_unit *unit;

    LL_FOREACH (systemd->units, unit) {
        if (!unit->waits)
            continue;
        unit->waits = false;
        if (active)
            activate(systemd, unit, 1 + sim_random(100));
        else if (unit->awaits_restart)
            refuse_start(systemd, unit, "dependency");
        else
            end_job(systemd, unit, "dependency");
    }
}

/* Stops a unit because the keeper has ended. Some units do not stop by themselves, and are killed when
 * their time is over. */
static void unbind(struct systemd *systemd, struct sim_unit *unit)
{
    uint64_t ms = sim_true_ms(systemd->host, unit->loaded_dropin.stop_ms) + sim_random(500);
    bool stubborn = sim_random(3) == 0;

    if (unit->job != SIM_JOB_STOP) {
        end_job(systemd, unit, "canceled");
        unit->job = SIM_JOB_STOP;
        unit->job_id = ++systemd->last_job;
    }
    if (unit->kill_ms == 0)
        unit->kill_ms = sim.now_ms + ms;
    unit->has_lost_lease = true;
    sim_note(systemd->host, "    %s is stopped: the keeper has ended", unit->name);
    sim_unit_set_state(systemd, unit, SIM_DEACTIVATING);
    after(systemd, unit, unit->running && stubborn ? unit->kill_ms - sim.now_ms : stop_ms(systemd, unit),
          on_stopped);
}

void sim_systemd_unbind(struct systemd *systemd)
{
    struct sim_unit *unit;

    LL_FOREACH (systemd->units, unit)
        if (sim_unit_is_bound(unit) && unit->state != SIM_INACTIVE && unit->state != SIM_FAILED)
            unbind(systemd, unit);
}

void sim_systemd_meddle(struct sim_host *host, struct sim_unit *unit, bool dies)
{
    if (unit->state != SIM_ACTIVE || unit->job != SIM_JOB_NONE)
        return;
    sim_note(host, "%s %s", unit->name, dies ? "dies" : "is stopped by an operator");
    unit->meddled = !dies || !sim_unit_restarts(unit);
    if (!dies) {
        sim_unit_job(host->systemd, unit, SIM_JOB_STOP);
        return;
    }
    fail_process(host->systemd, unit);
    sim_restart_later(host->systemd, unit);
}

void sim_systemd_end_job(struct sim_host *host, struct sim_unit *unit, bool dies)
{
    if (unit->state != SIM_ACTIVATING || !unit->running)
        return;
    sim_note(host, "%s %s", unit->name, dies ? "dies" : "is stopped by an operator");
    if (!dies) {
        sim_unit_job(host->systemd, unit, SIM_JOB_STOP);
        return;
    }
    fail_process(host->systemd, unit);
    end_job(host->systemd, unit, "failed");
}
