/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/reconcile.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/credentials/grant.h"
#include "fleetd/agent/files/claim.h"
#include "fleetd/agent/files/edited_files.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "fleetd/agent/jobs/run_update.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timer_update.h"
#include "fleetd/agent/jobs/timers.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/surge.h"
#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/prepare/tokens.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/exit_cause.h"
#include "fleetd/agent/systemd/jobs.h"
#include "fleetd/agent/systemd/link.h"
#include "fleetd/agent/systemd/states.h"
#include "fleetd/agent/systemd/unload.h"
#include "units/requirements.h"

/* ---- operations ---- */

/* Records whether a process of the older content keeps running when the new file is written. */
static void note_restart(struct agent *agent, struct local_unit *unit)
{
    struct agent_facts facts;

    /* A running unit without a lease must be restarted when it needs one from now on. */
    unit->runs_on = (unit->stop_ms == 0 || unit->dropin.stop_ms > 0) && unit->written != NULL &&
                    agent_unit_runs_alike(unit);
    unit->only_fleet_changed = unit->runs_on && agent_files_mean_the_same(agent->directory_fd, unit->name,
                                                                          revision_file(unit->wanted));
    agent_facts(unit, &facts);
    if (unit->runs_on || !agent_facts_up(&facts) || streq(unit->record.hash, unit->hash))
        return;
    if (unit->update.reload_suffices || (unit->update.spares_run && unit->update.gate != 0))
        return; /* It is a timer that goes on, or a service whose next run waits at the gate. */
    if ((unit->file_missing || unit->same_as_host_unit) && unit->record.hash[0] == '\0')
        return; /* Nothing suggests that the process is outdated. */
    unit->record.restart = true;
    agent_unit_save_record(agent, unit);
}

/* The file gets a new content: link, enable and load it again. */
static void note_content(struct local_unit *unit)
{
    enum agent_install install = agent_files_install(revision_file(unit->wanted));
    bool loaded = unit->load_state[0] != '\0' && !streq(unit->load_state, "not-found");

    if (install != AGENT_INSTALL_NONE || unit->install != AGENT_INSTALL_NONE)
        unit->linked = false;
    unit->disable = unit->disable || unit->install == AGENT_INSTALL_SOME;
    unit->install = install;
    unit->unload = AGENT_UNLOAD_UNKNOWN;
    unit->untried = unit->untried || !streq(unit->record.hash, unit->hash);
    if (unit->file_missing && !streq(unit->active_state, "inactive"))
        unit->stale = AGENT_STALE_YES; /* systemd searches for it only after a reload. */
    else if (loaded || unit->written != NULL || !streq(unit->active_state, "inactive"))
        unit->stale = AGENT_STALE_UNKNOWN;
    unit->load_state[0] = '\0';
}

/* Nothing has changed that a process would see. So results for the older content also count for this
 * one. But a failed unit is started again, as with every new generation, and a restart that was requested
 * since is still to come. */
static void carry_over(struct agent *agent, struct local_unit *unit)
{
    if (unit->linked && unit->stale == AGENT_STALE_NO)
        memcpy(unit->record.hash, unit->hash, sizeof unit->record.hash);
    if (unit->desired == AGENT_DESIRED_LAUNCHED && unit->record.launched && !unit->untried &&
        !agent_unit_needs_restart(unit) && unit->record.asked == unit->record.generation &&
        streq(unit->record.result, "done") && !streq(unit->active_state, "failed"))
        unit->record.asked = unit->generation;
    if (unit->record.asked == unit->generation)
        systemd_runs_continue(unit, unit->generation);
    agent_unit_save_record(agent, unit);
}

static bool has_file(const struct local_unit *unit)
{
    return revision_has_hash(unit->written, unit->hash) && unit->wanted == NULL;
}

/* Whether somebody has changed the file while fleetd was not running: it differs from the content that was
 * carried out. */
static bool was_edited(const struct local_unit *unit)
{
    return unit->written != NULL && !revision_has_hash(unit->written, unit->hash) &&
           unit->record.generation == unit->generation && streq(unit->record.hash, unit->hash);
}

/* Writes or removes the drop-in beside the unit's file. */
static void write_dropin(struct agent *agent, struct local_unit *unit)
{
    const struct agent_dropin wanted = agent_unit_dropin(agent, unit);
    struct err err = {0};
    int r;

    if (!agent_dropin_exists(&wanted) && !agent_dropin_exists(&unit->dropin))
        return;
    if (agent->lease.page == NULL && (wanted.stop_ms > 0 || unit->dropin.stop_ms > 0))
        r = err_set(&err, -ENOTSUP, "%s", agent->lease.why);
    else if (wanted.stop_ms > 0 && requirements_check_leased_name(unit->name, &err) < 0)
        r = -EINVAL; /* An older fleet has stored the unit. */
    else if (!agent_dropin_exists(&wanted))
        r = agent_dropin_remove(agent->dropin_directory, unit->name, &err);
    else
        r = agent_dropin_write(agent->dropin_directory, unit->name, &wanted, &err);
    if (r < 0 && wanted.stop_ms == 0 && wanted.job > 0) {
        /* With systemd_user, the sandbox of fleetd may forbid it. */
        agent_unit_log(unit, LOG_WARNING,
                       "%s: its success is recorded only if fleetd is running when it ends",
                       err_text(&err, r));
        unit->is_noted = false;
        unit->dropin = (struct agent_dropin){0};
        return;
    }
    if (r < 0) {
        agent_unit_fail(agent, unit, "write", err_text(&err, r));
        return;
    }
    if (agent_dropin_notes(&wanted) && !agent_dropin_notes(&unit->dropin))
        systemd_runs_add_recorder(unit);
    unit->dropin = wanted;
    /* systemd may still have the older drop-in loaded. If the unit is yet to be linked, systemd_link_units()
     * finds that out, and does not make systemd load a new unit for it. */
    if (unit->linked)
        unit->stale = AGENT_STALE_UNKNOWN;
}

static void write_one(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};

    if (has_file(unit)) {
        agent_unit_write_environment(agent, unit);
        write_dropin(agent, unit);
        return;
    }
    if (unit->wanted == NULL) {
        agent_unit_fail(agent, unit, "write", "its unit file is missing");
        return;
    }
    if (agent_files_write(agent->directory_fd, unit->name, unit->wanted->text, unit->wanted->size,
                          unit->only_fleet_changed, &err) < 0) {
        agent_unit_set_result(agent, unit, unit->generation, "error");
        agent_unit_fail(agent, unit, "write", err.text);
        return;
    }
    agent_unit_log(unit, LOG_DEBUG, "written");
    if (was_edited(unit))
        agent_edit_log_unit(agent, unit, "; the edited version may be running until 'fleetctl restart'");
    unit->written_us = uv_hrtime() / 1000;
    if (unit->runs_on)
        carry_over(agent, unit);
    if (!unit->only_fleet_changed)
        note_content(unit);
    if (unit->record.halfway) { /* The next start is for this content. */
        unit->record.restarting = unit->generation;
        agent_unit_save_record(agent, unit);
    }
    prepare_retire_tokens(unit);
    revision_replace(&unit->written, TAKE_PTR(unit->wanted));
    unit->file_missing = false;
    agent_timer_new_content(agent, unit);
    systemd_runs_new_content(agent, unit);
    agent_unit_mark_unreported(agent, unit);
    agent_unit_write_environment(agent, unit);
    write_dropin(agent, unit); /* After the file, so that a drop-in never lacks its file. */
}

static void do_write(struct agent *agent, struct local_unit **units, size_t count)
{
    size_t claimed = 0;

    agent_renew_directory(agent);
    for (size_t i = 0; i < count; i++)
        if (agent_claim(agent, units[i]))
            units[claimed++] = units[i];
    count = claimed;
    for (size_t i = 0; i < count; i++) {
        /* note_restart() compares the new content with the older one. */
        agent_edit_undo(agent, units[i], NULL);
        note_restart(agent, units[i]);
    }
    /* Before the files are written: after a crash in between, the record must say that a restart is due. */
    agent_records_flush(&agent->records);
    for (size_t i = 0; i < count; i++)
        write_one(agent, units[i]);
}

static void do_settle(struct agent *agent, struct local_unit *unit)
{
    const char *result = "done";

    agent_unit_reset_retry(unit);
    if (unit->desired == AGENT_DESIRED_LAUNCHED)
        systemd_runs_settle(agent, unit);
    unit->untried = false;
    unit->record.launched = unit->desired == AGENT_DESIRED_LAUNCHED;
    if (unit->desired == AGENT_DESIRED_LAUNCHED)
        unit->record.asked = unit->generation;
    snprintf(unit->record.hash, sizeof unit->record.hash, "%s", revision_hash(unit->written));
    agent_unit_save_record(agent, unit);
    if (unit->desired == AGENT_DESIRED_LOADED)
        result = agent_unit_has_load_error(unit) ? "error" : "done";
    else if (streq(unit->active_state, "failed"))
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

    if (!streq(unit->active_state, "active") || unit->run == 0 || unit->run != unit->retired_run ||
        !(unit->record.restart || unit->busy || unit->job != AGENT_JOB_NONE))
        return ports;
    if (unit->run == unit->fixed_ports_run) {
        for (size_t i = 0; i < ports.count; i++)
            ports.items[i].port = ports.items[i].announced;
        return ports;
    }
    retired = port_map_of_tokens(&unit->retired_tokens, PORTS_STEP);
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
    report->message.absent_credentials = unit_report_keep(report, grant_absent_names(&granted));
    report->message.warning = unit_report_keep(report, container_warning(unit->written));
}

void agent_report_unit(const struct agent *agent, struct local_unit *unit, bool gone,
                       agent_report_handler *each, void *data)
{
    _cleanup_(unit_report_done) struct unit_report report = {.message = FLEET__UNIT_REPORT__INIT};
    Fleet__UnitReport *message = &report.message;

    message->name = unit->name;
    message->load_state = unit->load_state;
    /* The leader lets a unit run where it is reported as running. So a unit that may run only once is
     * reported as running only if systemd has confirmed it. */
    message->active_state = !unit->known && agent_lease_applies(unit) ? "" : unit->active_state;
    message->sub_state = unit->sub_state;
    message->hash = (char *)revision_hash(unit->written);
    message->generation = unit->lease_ended || unit->timer.held_ms != 0 ? 0 : unit->record.generation;
    message->result = unit->record.result;
    message->error = (char *)exit_cause_error(unit);
    message->deferred = unit->update.waits && unit->watch != NULL ? unit->generation : 0;
    message->launched = unit->record.launched;
    message->asked = unit->record.asked;
    message->gone = gone || placeholder_is(unit);
    message->skipped = unit->skipped != NULL ? unit->skipped : "";
    message->run = unit->run;
    message->restarts = unit->record.restarts;
    message->restarted_wall_ms = unit->record.restarted_wall_ms;
    message->last_exit = unit->last_exit;
    if (unit->exit.cause != NULL)
        message->last_exit =
            unit_report_keep(&report, xasprintf("%s: %s", message->last_exit, unit->exit.cause));
    if (unit->written != NULL)
        report_tokens(unit, &report);
    agent_timer_fill_report(&unit->timer, &report);
    agent_runs_fill_report(agent, &report);
    systemd_runs_fill_report(agent, unit, &report);
    surge_fill_report(unit, &report);
    prepare_fill_report(unit, message);
    each(message, data);
}

/* The unit's last report: reports_flush() frees the unit. */
static void do_forget(struct agent *agent, struct local_unit *unit)
{
    agent_unit_mark_unreported(agent, unit);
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
    case AGENT_OP_WRITE: do_write(agent, units, count); return true;
    default: return false;
    }
}

/* Starts the unit, unless its file was changed and had to be written again. Returns whether the facts have
 * changed. */
static bool do_start(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};
    int r;

    if (agent_runs_add_missed_success(agent, unit))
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
        do_forget(agent, unit);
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
    case AGENT_OP_EXAMINE: systemd_examine_unit(agent, unit); return unit->unload != AGENT_UNLOAD_UNKNOWN;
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

    DL_FOREACH_SAFE2 (agent->dirty, unit, next, dirty_next) {
        if (unit->busy || unit->desired == AGENT_DESIRED_UNKNOWN)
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
    DL_FOREACH2 (agent->dirty, unit, dirty_next) {
        GROW(items, capacity, count + 1);
        agent_runs_update_unit(agent, unit);
        placeholder_update_job(agent, unit);
        agent_lease_update_unit(agent, unit);
        agent_edit_check(agent, unit);
        prepare_review_tokens(agent, unit);
        items[count] = (struct agent_plan_item){
            .name = unit->name, .data = unit, .batch = unit->batch, .content = revision_hash(unit->written)};
        agent_facts(unit, &items[count++].facts);
    }
    DL_FOREACH2 (agent->preparing, unit, preparing_next)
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
    struct local_unit *unit, *tmp;

    if (!agent_records_is_long(&agent->records, HASH_COUNT(agent->units))) {
        agent_records_flush(&agent->records);
        return;
    }
    agent_records_begin(&agent->records);
    HASH_ITER (hh, agent->units, unit, tmp)
        if (unit->record.hash[0] != '\0' || unit->record.generation != 0 || unit->record.displaced)
            agent_records_note(&agent->records, unit->name, &unit->record);
    agent_records_end(&agent->records);
}

static bool is_gone(const struct local_unit *unit)
{
    return unit->desired == AGENT_DESIRED_ABSENT && unit->written == NULL && !unit->file_missing &&
           !unit->busy && unit->retry_at_ms == 0 && unit->pending == NULL && unit->surge == NULL;
}

static void reports_flush(struct agent *agent)
{
    struct local_unit *unit, *next;

    for (unit = agent->unreported; unit != NULL && !agent->closing; unit = next) {
        bool gone = is_gone(unit);

        next = unit->unreported_next;
        if (!gone &&
            (!unit->known || unit->reason_pending || unit->exit.is_pending || systemd_runs_is_asked(unit)))
            continue; /* Its states or the reason of its error will follow. */
        DL_DELETE2(agent->unreported, unit, unreported_prev, unreported_next);
        unit->unreported = false;
        agent_report_unit(agent, unit, gone, agent->callbacks->on_report, agent->data);
        next = agent->unreported; /* The callback may have changed the list. */
        if (gone && is_gone(unit))
            agent_unit_free(agent, unit);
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
    records_flush(agent);
    reports_flush(agent);
}
