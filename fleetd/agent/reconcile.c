/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/reconcile.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/containers/cleanup.h"
#include "fleetd/agent/containers/late_start.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/credentials/grant.h"
#include "fleetd/agent/files/claim.h"
#include "fleetd/agent/files/edited_files.h"
#include "fleetd/agent/files/on_disk.h"
#include "fleetd/agent/health/serving.h"
#include "fleetd/agent/health/urls.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "fleetd/agent/jobs/run_update.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timer_update.h"
#include "fleetd/agent/jobs/timers.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/restricted.h"
#include "fleetd/agent/ports/surge.h"
#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/prepare/steps.h"
#include "fleetd/agent/prepare/tokens.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "fleetd/agent/relaunch/relaunch.h"
#include "fleetd/agent/relaunch/survey.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/exit_cause.h"
#include "fleetd/agent/systemd/jobs.h"
#include "fleetd/agent/systemd/link.h"
#include "fleetd/agent/systemd/loaded_file.h"
#include "fleetd/agent/systemd/states.h"
#include "fleetd/agent/systemd/unload.h"
#include "units/instances.h"

/* ---- operations ---- */

static void do_settle(struct agent *agent, struct local_unit *unit)
{
    const char *result = "done";

    agent_unit_reset_retry(unit);
    if (unit->desired == AGENT_DESIRED_LAUNCHED)
        systemd_runs_settle(agent, unit);
    unit->link.untried = false;
    unit->record.launched = unit->desired == AGENT_DESIRED_LAUNCHED;
    if (unit->desired == AGENT_DESIRED_LAUNCHED)
        unit->record.asked = unit->generation;
    snprintf(unit->record.hash, sizeof unit->record.hash, "%s", revision_hash(unit->written));
    agent_unit_save_record(agent, unit);
    if (unit->desired == AGENT_DESIRED_LOADED)
        result = agent_unit_has_load_error(unit) ? "error" : "done";
    else if (unit->state.active == ACTIVE_STATE_FAILED)
        result = "failed";
    if (streq(result, "done"))
        agent_unit_set_error(agent, unit, NULL);
    agent_unit_set_result(agent, unit, unit->generation, result);
}

/* Between the writing of a new file and the restart, the process still listens on the ports of the earlier
 * file. Without DynamicPort=yes, those were the announced ports. */
static struct agent_ports running_ports(const struct local_unit *unit)
{
    struct agent_ports ports = port_map_of_tokens(revision_tokens(unit->written), PORTS_STEP), retired;

    if (unit->state.active != ACTIVE_STATE_ACTIVE || unit->state.run == 0 ||
        unit->state.run != unit->retired.run ||
        !(unit->record.restart || unit->work.busy || unit->job.type != AGENT_JOB_NONE))
        return ports;
    if (unit->state.run == unit->retired.fixed_ports_run) {
        struct agent_ports fixed = {0};

        for (size_t i = 0; i < ports.count; i++)
            if (port_key_is_announced(ports.items[i].announced))
                port_map_add(&fixed, ports.items[i].announced, ports.items[i].announced);
        return fixed;
    }
    retired = port_map_of_tokens(&unit->retired.tokens, PORTS_STEP);
    return retired.count > 0 ? retired : ports;
}

/* The fields that follow from the tokens of the unit's file. */
static void report_tokens(const struct local_unit *unit, struct unit_report *report)
{
    const struct agent_ports ports = running_ports(unit);
    _cleanup_(strlist_done) struct strlist granted = {0};

    written_unit_select(&unit->written->tokens, GRANT_STEP ":", &granted);
    report->message.ports = unit_report_ports(report, &ports);
    report->message.n_ports = ports.count;
    report->message.credentials_since = grant_newest(&granted);
    report->message.credential_count = grant_count(&granted);
    report->message.absent_credentials = unit_report_keep(report, grant_absent_names(&granted));
    report->message.warning = unit_report_keep(report, container_warning(unit->written));
    report->message.leak = unit_report_keep(report, container_leak(unit->written));
}

void agent_report_unit(const struct agent *agent, struct local_unit *unit, bool gone,
                       agent_report_handler *each, void *data)
{
    _cleanup_(unit_report_done) struct unit_report report = {.message = FLEET__UNIT_REPORT__INIT};
    Fleet__UnitReport *message = &report.message;

    message->name = unit->name;
    message->refused =
        unit_report_keep(&report, restricted_find_refused(agent->private_ports.refusals, unit));
    message->load_state = unit->state.load_word;
    /* The leader lets a unit run where it is reported as running. So a unit that may run only once is
     * reported as running only if systemd has confirmed it. */
    message->active_state = !unit->state.known && agent_lease_applies(unit) ? "" : unit->state.active_word;
    message->sub_state = unit->state.sub_word;
    if (unit->job.is_queued && unit->state.known && unit->record.launched && unit->watch == NULL) {
        message->active_state = "activating"; /* As "inactive", it would count as finished. */
        message->sub_state = "waiting";
    }
    message->hash = (char *)revision_hash(unit->written);
    message->generation = unit->lease.has_ended || unit->timer.held_ms != 0 ? 0 : unit->record.generation;
    message->result = unit->record.result;
    message->error = (char *)exit_cause_error(unit);
    message->deferred = unit->update.waits && unit->watch != NULL ? unit->generation : 0;
    message->launched = unit->record.launched;
    message->asked = unit->record.asked;
    message->gone = gone || (placeholder_is(unit) && !unit->may_run);
    message->skipped = unit->state.skipped != NULL ? unit->state.skipped : "";
    message->run = unit->state.run;
    message->restarted_outside = unit->outside.run != 0 && unit->outside.run == unit->state.run;
    message->relaunch = unit_report_keep(&report, relaunch_text(unit));
    message->restarts = unit->record.restarts;
    message->restarted_wall_ms = unit->record.restarted_wall_ms;
    message->last_exit = unit->exit.text != NULL ? unit->exit.text : "";
    if (unit->exit.cause != NULL)
        message->last_exit =
            unit_report_keep(&report, xasprintf("%s: %s", message->last_exit, unit->exit.cause));
    if (unit->written != NULL)
        report_tokens(unit, &report);
    agent_timer_fill_report(&unit->timer, &report);
    agent_runs_fill_report(agent, &report);
    systemd_runs_fill_report(agent, unit, &report);
    surge_fill_report(unit, &report);
    serving_fill_report(agent, message);
    urls_fill_report(agent, unit, &report);
    state_check_fill_report(unit, &report);
    loaded_file_fill_report(unit, &report);
    prepare_fill_report(unit, message);
    each(message, data);
}

/* Starts an operation for several units together. Returns true if it is done, and the facts have changed. */
static bool execute_batch(struct agent *agent, enum agent_op op, struct local_unit **units, size_t count)
{
    switch (op) {
    case AGENT_OP_REMOVE:
        if (!agent->removing)
            systemd_remove_units(agent, units, count);
        return false;
    case AGENT_OP_CHECK:
        if (!agent->checking)
            systemd_read_states(agent, units, count);
        return false;
    case AGENT_OP_LINK:
        if (!agent->linking)
            systemd_link_units(agent, units, count);
        return false;
    case AGENT_OP_RELOAD:
        if (!agent->reload_asked)
            systemd_reload(agent, units, count);
        return false;
    case AGENT_OP_WRITE: agent_units_write(agent, units, count); return true;
    default: return false;
    }
}

/* Whether the timer, socket or path unit would activate a unit whose file systemd has not read yet, because a
 * call has failed. systemd may still have an earlier revision in its memory. */
static bool activates_unread_file(const struct agent *agent, struct local_unit *unit)
{
    const struct unit_file *file =
        str_has_suffix(unit->name, ".service") ? NULL : revision_file(unit->written);
    _cleanup_(freep) char *name = file != NULL ? instances_activated(file, unit->name) : NULL;
    const struct local_unit *service = name != NULL ? agent_find(agent, name) : NULL;
    struct agent_facts facts;

    if (service == NULL || service->written == NULL || service->error.text == NULL)
        return false;
    facts = agent_facts(service);
    if (facts.desired != AGENT_DESIRED_LOADED && facts.desired != AGENT_DESIRED_LAUNCHED)
        return false;
    return !facts.done && (!facts.linked || facts.stale != AGENT_STALE_NO);
}

/* Starts the unit, unless its file was changed and had to be written again. Returns whether the facts have
 * changed. */
static bool do_start(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};
    int r;

    if (activates_unread_file(agent, unit))
        return false; /* The unit stays dirty until then. */
    if (agent_runs_add_missed_success(agent, unit) || !agent_claim_start(agent, unit) ||
        !loaded_file_prepare_start(unit))
        return true;
    r = agent_edit_undo(agent, unit, &err);
    if (r < 0)
        agent_unit_fail(agent, unit, "start", err_text(&err, r));
    else if (r == 0 && agent_timer_prepare(agent, unit))
        systemd_start_unit(agent, unit);
    return r != 0;
}

static bool execute_one(struct agent *agent, enum agent_op op, struct local_unit *unit)
{
    switch (op) {
    case AGENT_OP_NONE: agent_unit_clear_dirty(agent, unit); return false;
    case AGENT_OP_FORGET:
        agent_unit_clear_dirty(agent, unit);
        agent_unit_mark_unreported(agent, unit); /* Its last report: reports_flush() frees the unit. */
        return false;
    case AGENT_OP_SETTLE: do_settle(agent, unit); return true;
    default: break;
    }
    if (systemd_calls_full(agent))
        return false; /* The unit stays dirty until a call has ended. */
    switch (op) {
    case AGENT_OP_STOP: systemd_stop_unit(agent, unit); break;
    case AGENT_OP_START:
    case AGENT_OP_RESTART: return do_start(agent, unit);
    case AGENT_OP_ASK: systemd_check_loaded(agent, unit); break;
    case AGENT_OP_SURVEY: relaunch_survey(agent, unit); break;
    case AGENT_OP_EXAMINE: systemd_examine_unit(agent, unit); return unit->unload == UNLOAD_REJECTED;
    case AGENT_OP_UNLOAD: systemd_unload_unit(agent, unit); break;
    default: break;
    }
    return false;
}

static bool execute(struct agent *agent, const struct agent_plan_item *items, size_t count)
{
    _cleanup_(freep) struct local_unit **units = xcalloc(count, sizeof *units);
    bool progress = false;
    size_t run;

    for (size_t i = 0; i < count; i++)
        units[i] = items[i].data;
    for (size_t i = 0; i < count; i += run) {
        for (run = 1; i + run < count && items[i + run].op == items[i].op; run++)
            ;
        progress |= execute_batch(agent, items[i].op, units + i, run);
        for (size_t j = i; j < i + run; j++)
            progress |= execute_one(agent, items[j].op, units[j]);
    }
    return progress;
}

/* Jobs, timers and their services take steps of their own before a new revision is written. */
static void review_updates(struct agent *agent)
{
    struct local_unit *unit, *next;

    DL_FOREACH_SAFE2 (agent->dirty, unit, next, work.dirty_next) {
        if (unit->work.busy || unit->desired == AGENT_DESIRED_UNKNOWN)
            continue;
        if (str_has_suffix(unit->name, ".timer"))
            timer_update_review(agent, unit);
        else
            run_update_review(agent, unit);
    }
}

static bool step_once(struct agent *agent)
{
    _cleanup_(freep) struct agent_plan_item *items = NULL;
    uint64_t preparing = UINT64_MAX;
    size_t count = 0, capacity = 0;
    struct local_unit *unit;

    review_updates(agent);
    DL_FOREACH2 (agent->dirty, unit, work.dirty_next) {
        GROW(items, capacity, count + 1);
        agent_runs_update_unit(agent, unit);
        placeholder_update_job(agent, unit);
        agent_lease_update_unit(agent, unit);
        relaunch_review(agent, unit);
        container_cleanup_review(agent, unit);
        late_start_review(agent, unit);
        agent_edit_check(agent, unit);
        prepare_review_tokens(agent, unit);
        items[count] = (struct agent_plan_item){
            .name = unit->name, .data = unit, .batch = unit->batch, .content = revision_hash(unit->written)};
        items[count++].facts = agent_facts(unit);
    }
    DL_FOREACH2 (agent->preparing, unit, work.preparing_next)
        if (unit->batch < preparing)
            preparing = unit->batch;
    if (count == 0)
        return false;
    agent_plan(items, count, preparing);
    return execute(agent, items, count);
}

/* ---- the state file and reports ---- */

static void records_flush(struct agent *agent)
{
    if (!agent_records_is_long(&agent->records, HASH_COUNT(agent->units))) {
        agent_records_flush(&agent->records);
        return;
    }
    agent_records_begin(&agent->records);
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (unit->record.hash[0] != '\0' || unit->record.generation != 0 || unit->record.displaced)
            agent_records_note(&agent->records, unit->name, &unit->record);
    agent_records_end(&agent->records);
}

static bool is_gone(const struct local_unit *unit)
{
    return unit->desired == AGENT_DESIRED_ABSENT && unit->written == NULL && !unit->file.is_missing &&
           !unit->work.busy && unit->work.retry_at_ms == 0 && unit->pending == NULL && unit->surge == NULL &&
           unit->cleanup == NULL && !unit->loaded.is_pending;
}

static void reports_flush(struct agent *agent)
{
    struct local_unit *unit, *next;

    for (unit = agent->unreported; unit != NULL && !agent->closing; unit = next) {
        bool gone = is_gone(unit);

        next = unit->work.unreported_next;
        if (!gone &&
            (!unit->state.known || unit->error.is_pending || unit->exit.is_pending ||
             systemd_runs_is_asked(unit) || !placeholder_review(unit) || !loaded_file_review(agent, unit)))
            continue; /* Its states or the reason of its error will follow. */
        if (gone && agent_timer_has_unreported_service(agent, unit))
            continue;
        serving_review(agent, unit);
        urls_review(agent, unit);
        agent_unit_clear_unreported(agent, unit);
        agent_report_unit(agent, unit, gone, agent->callbacks->on_report, agent->data);
        next = agent->unreported; /* The callback may have changed the list. */
        if (gone && is_gone(unit)) {
            urls_forget(agent, unit->name);
            agent_unit_free(agent, unit);
        }
    }
    if (!agent->closing)
        agent_runs_report_left(agent, false, agent->callbacks->on_report, agent->data);
}

void agent_reconcile(uv_idle_t *idle)
{
    struct agent *agent = idle->data;

    uv_idle_stop(idle);
    systemd_runs_step(agent);
    if (agent->attached)
        agent_templates_step(agent);
    if (agent->attached)
        agent_timers_read(agent);
    if (agent->attached)
        helpers_step(agent);
    while (agent->attached && step_once(agent))
        ;
    lease_stops_save(&agent->lease.stops);
    records_flush(agent);
    reports_flush(agent);
}
