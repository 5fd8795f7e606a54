/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/jobs.h"

#include <inttypes.h>
#include <string.h>

#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/relaunch/relaunch.h"
#include "fleetd/agent/systemd/call.h"

/* Sets the load state that follows from a refused start. */
static void note_refusal(struct agent *agent, struct local_unit *unit, const sd_bus_error *error)
{
    static const struct {
        const char *error, *load_state;
    } map[] = {
        {SYSTEMD ".NoSuchUnit", "not-found"},
        {SYSTEMD ".BadUnitSetting", "bad-setting"},
        {SYSTEMD ".LoadFailed", "error"},
        {SYSTEMD ".UnitMasked", "masked"},
    };
    /* systemd reports the same errors for a unit that this one requires. */
    bool own = strstr(systemd_error_text(error), unit->name) != NULL;
    const char *load_state = own && systemd_failed_to_load(error) ? "error" : "loaded";

    for (size_t i = 0; own && i < ARRAY_SIZE(map); i++)
        if (streq(error->name, map[i].error))
            load_state = map[i].load_state;
    agent_unit_set_states(agent, unit, load_state, NULL, NULL);
    if (unit->state.load == LOAD_STATE_NOT_FOUND)
        unit->link.exists = false;
}

static void note_asked(struct agent *agent, struct local_unit *unit)
{
    unit->link.untried = unit->link.untried && unit->job.generation != unit->generation;
    unit->record.asked = unit->job.accepted_generation = unit->job.generation;
    unit->record.launched = true;
    unit->record.restart = unit->record.halfway = false;
    unit->record.served = (struct agent_served){0};
    relaunch_note_start(unit);
    agent_unit_set_skipped(agent, unit, false);
    agent_unit_save_record(agent, unit);
    agent_unit_mark_unreported(agent, unit);
}

static void on_started(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    const char *path;

    agent_unit_set_idle(agent, unit);
    if (error != NULL && streq(error->name, SYSTEMD ".NoSuchUnit") && agent_unit_just_linked(agent, unit))
        return;
    if (error != NULL) {
        if (!systemd_is_transient(error)) {
            note_refusal(agent, unit, error);
            agent_unit_set_result(agent, unit, unit->job.generation, "error");
        }
        agent_unit_fail(agent, unit, "start", systemd_error_text(error));
        agent_unit_explain_load_error(agent, unit);
        return;
    }
    if (sd_bus_message_read(m, "o", &path) < 0)
        return;
    agent_unit_reset_retry(unit);
    agent_unit_set_error(agent, unit,
                         agent_lease_keeper_error(agent, unit)); /* Until the keeper has started. */
    agent_unit_set_states(agent, unit, "loaded", NULL, NULL);
    unit->job.type = AGENT_JOB_START;
    unit->job.id = systemd_job_id(path);
    /* It is the same run, unless that is being stopped. */
    if (unit->state.active == ACTIVE_STATE_ACTIVATING && unit->record.restarting != unit->job.generation)
        systemd_runs_continue(unit, unit->job.generation);
    note_asked(agent, unit);
}

/* Notes the first start of a unit before it is requested. If fleetd is stopped before it has the answer, the
 * next fleetd finds a unit that runs, and must know whether a restart was requested since, and for which
 * generation a job runs. A start that systemd has refused was not the first one. */
static void note_first_start(struct agent *agent, struct local_unit *unit, bool restart)
{
    const bool was_refused = !restart && !unit->record.launched &&
                             (unit->record.generation == 0 || streq(unit->record.result, "error"));

    if ((unit->record.generation != 0 || unit->record.asked != 0) && !was_refused)
        return;
    unit->record.asked = unit->job.generation;
    agent_unit_save_record(agent, unit);
}

/* Whether systemd may merge a start into one that is under way, for example for Restart= or a timer. A start
 * that has failed is under way until its processes and ExecStopPost= have ended. */
static bool may_join_start(const struct local_unit *unit)
{
    if (unit->state.active == ACTIVE_STATE_ACTIVATING)
        return !sub_state_is_auto_restart(unit->state.sub);
    return unit->state.active == ACTIVE_STATE_DEACTIVATING && unit->job.type != AGENT_JOB_STOP;
}

/* Without a leader, the agent only ends the restart that it had begun, or repeats its last start. */
static uint64_t generation_to_start(const struct local_unit *unit)
{
    if (unit->desired != AGENT_DESIRED_UNKNOWN)
        return unit->generation;
    return unit->record.halfway ? unit->record.restarting : unit->record.generation;
}

/* Starts or restarts the unit. A person, a new placement or a relaunch is behind every start, so earlier
 * failures, perhaps of another content, must not make systemd refuse it: the start limit is reset. Restarts
 * by systemd itself stay limited. The reset also clears the result of the present run, so it would turn a
 * failed start that is still under way into a success. */
static void send_start(struct agent *agent, struct local_unit *unit, bool restart)
{
    if (restart || !may_join_start(unit))
        systemd_reset_failed(agent, unit->name);
    agent_unit_set_busy(agent, unit, false);
    unit->job.generation = generation_to_start(unit);
    relaunch_note_request(agent, unit);
    note_first_start(agent, unit, restart);
    if (unit->record.halfway) {
        unit->record.start_sent = true;
        agent_unit_save_record(agent, unit);
    }
    agent_records_flush(&agent->records); /* fleetd may be killed before the answer. */
    unit->job.is_requested = true;
    unit->job.signalled = false;
    unit->outside.is_own_start = true;
    unit->job.asked_us = uv_hrtime() / 1000;
    agent_log(unit->name, LOG_INFO, "%s (generation %" PRIu64 ")", restart ? "restarting" : "starting",
              unit->job.generation);
    systemd_send(agent, systemd_new_job(agent, restart ? "RestartUnit" : "StartUnit", unit->name), on_started,
                 &unit, 1);
}

static void adopt_restart(struct agent *agent, struct local_unit *unit)
{
    unit->job.generation = unit->record.restarting;
    systemd_runs_continue(unit, unit->job.generation);
    note_asked(agent, unit);
}

static bool may_miss_restart(const struct local_unit *unit)
{
    const bool is_own =
        unit->job.generation >= unit->record.restarting; /* Then the reply is still to come. */
    /* After a restore or a further revision, the job's files are no longer those of that restart. */
    const bool is_current = unit->dropin.job == unit->record.restarting;

    return !is_own && is_current && unit->record.restarting > unit->record.asked;
}

void systemd_adopt_restart(struct agent *agent, struct local_unit *unit, const char *invocation)
{
    if (invocation[0] != '\0' && may_miss_restart(unit) &&
        agent_record_misses_restart(&unit->record, invocation))
        adopt_restart(agent, unit);
}

static void on_present_run(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    char invocation[AGENT_INVOCATION_SIZE] = "";

    if (error == NULL)
        systemd_read_invocation(m, invocation);
    systemd_adopt_restart(call->agent, call->units[0], invocation);
}

void systemd_find_restart(struct agent *agent, struct local_unit *unit)
{
    if (may_miss_restart(unit) && systemd_runs_is_unidentified(unit))
        systemd_send(agent, systemd_new_get(agent, unit->name, "InvocationID"), on_present_run, &unit, 1);
}

/* Receives the unit's present run, which the restart is to end. If the record says that this restart was
 * requested before, fleetd was stopped before it had the answer: another run now means that systemd had
 * accepted the request. If the run is still the same, the request is repeated, and systemd makes one
 * restart of both. */
static void on_invocation(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    struct agent_record *record = &unit->record;
    char invocation[AGENT_INVOCATION_SIZE] = "";

    agent_unit_set_idle(agent, unit);
    if (error != NULL) {
        agent_unit_fail(agent, unit, "restart", systemd_error_text(error));
        return;
    }
    if (!agent_unit_restarts_now(unit))
        return; /* The desired state has changed. */
    systemd_read_invocation(m, invocation);
    if (record->restarting == unit->generation && agent_record_has_restarted(record, invocation)) {
        adopt_restart(agent, unit);
        return;
    }
    record->restarting = unit->generation;
    memcpy(record->invocation, invocation, sizeof invocation);
    agent_unit_save_record(agent, unit);
    send_start(agent, unit, true);
}

static void on_stopped(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    const char *path;

    agent_unit_set_idle(agent, unit);
    if (error != NULL && streq(error->name, SYSTEMD ".JobTypeNotApplicable")) {
        /* For example -.slice, which systemd never stops: the unit counts as stopped. */
        unit->job.unstoppable = true;
    } else if (error != NULL && !streq(error->name, SYSTEMD ".NoSuchUnit")) {
        agent_unit_fail(agent, unit, "stop", systemd_error_text(error));
        return;
    }
    agent_unit_reset_retry(unit);
    unit->record.launched = false;
    unit->record.restart = unit->record.halfway = false;
    if (unit->job.ending_invocation[0] != '\0') {
        unit->record.restarting = unit->job.ending_generation;
        memcpy(unit->record.invocation, unit->job.ending_invocation, sizeof unit->record.invocation);
    }
    agent_unit_save_record(agent, unit);
    agent_unit_mark_unreported(agent, unit);
    if (error != NULL) {
        if (!unit->job.unstoppable)
            agent_unit_set_inactive(agent, unit);
        unit->job.type = AGENT_JOB_NONE;
    } else if (sd_bus_message_read(m, "o", &path) >= 0) {
        unit->job.type = AGENT_JOB_STOP;
        unit->job.id = systemd_job_id(path);
    }
}

/* The record is written first: if fleetd is stopped before the answer, the stop must not look like an
 * operator's. */
static void send_stop(struct agent *agent, struct local_unit *unit)
{
    agent_unit_set_busy(agent, unit, false);
    unit->record.launched = false;
    unit->record.relaunch.stopped_us = agent->last_stop_us = uv_hrtime() / 1000;
    agent_unit_save_record(agent, unit);
    agent_records_flush(&agent->records);
    agent_log(unit->name, LOG_INFO, "stopping");
    systemd_send(agent, systemd_new_job(agent, "StopUnit", unit->name), on_stopped, &unit, 1);
}

/* Receives the present run of a unit that stays loaded, which the stop is to end. If the record says that
 * this stop was requested before, and another run is there now, a timer, a socket or another unit has
 * started it since: it is left alone. If fleet has started it, a restore has brought the stop back. */
static void on_ending(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    char invocation[AGENT_INVOCATION_SIZE] = "";

    agent_unit_set_idle(agent, unit);
    if (unit->desired != AGENT_DESIRED_LOADED)
        return; /* The desired state has changed. */
    if (error == NULL)
        systemd_read_invocation(m, invocation);
    if (unit->record.restarting == unit->generation && !unit->record.launched &&
        !streq(unit->record.invocation, invocation)) {
        unit->job.stopped_generation = unit->generation;
        return;
    }
    unit->job.ending_generation = unit->generation;
    memcpy(unit->job.ending_invocation, invocation, sizeof invocation);
    send_stop(agent, unit);
}

void systemd_stop_unit(struct agent *agent, struct local_unit *unit)
{
    unit->job.ending_invocation[0] = '\0';
    if (unit->desired != AGENT_DESIRED_LOADED) {
        send_stop(agent, unit);
        return;
    }
    agent_unit_set_busy(agent, unit, false);
    systemd_send(agent, systemd_new_get(agent, unit->name, "InvocationID"), on_ending, &unit, 1);
}

void systemd_start_unit(struct agent *agent, struct local_unit *unit)
{
    const struct agent_facts facts = agent_facts(unit);

    if (!facts.restart || facts.start_suffices || (facts.halfway && !agent_facts_up(&facts))) {
        send_start(agent, unit, false);
        return;
    }
    agent_unit_set_busy(agent, unit, false);
    systemd_send(agent, systemd_new_get(agent, unit->name, "InvocationID"), on_invocation, &unit, 1);
}
