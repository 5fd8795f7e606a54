/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/states.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/files/on_disk.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timers.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/jobs.h"
#include "fleetd/agent/systemd/signals.h"

/* Receives the text of the unit's load error, for the report. */
static void on_load_error(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    _cleanup_(freep) char *words = NULL;
    const char *name, *text;

    agent_unit_set_idle(call->agent, unit);
    if (error != NULL || sd_bus_message_read(m, "v", "(ss)", &name, &text) < 0)
        return;
    /* A unit that was loaded alone has no text: only the journal has the reason. */
    if (name[0] == '\0')
        text = "systemd cannot load it.";
    else if (text[0] == '\0')
        text = name;
    words = xstrndup(text, strlen(text) - 1); /* Without the full stop. */
    if (unit->error.text != NULL && strstr(unit->error.text, words) != NULL)
        return; /* The report has it already, with its reason. */
    agent_unit_set_error(call->agent, unit, text);
    agent_unit_explain_load_error(call->agent, unit);
}

static void set_states(struct agent *agent, struct local_unit *unit, const struct systemd_row *row)
{
    bool not_found;

    agent_unit_set_states(agent, unit, row->load_state, row->active_state, row->sub_state);
    not_found = unit->state.load == LOAD_STATE_NOT_FOUND;
    unit->state.known = true;
    systemd_recall_exit(agent, unit);
    systemd_runs_note_states(agent, unit, "", 0);
    unit->job.id = row->job_id;
    unit->job.type = row->job_id == 0                        ? AGENT_JOB_NONE
                     : streq(row->job_type, "stop")          ? AGENT_JOB_STOP
                     : streq(row->job_type, "verify-active") ? AGENT_JOB_NONE
                                                             : AGENT_JOB_START;
    if (unit->job.type == AGENT_JOB_START)
        unit->job.generation = unit->job.accepted_generation = unit->record.asked;
    if (unit->record.hash[0] == '\0') /* There is no record: assume what its state suggests. */
        unit->record.launched =
            unit->job.type == AGENT_JOB_START || unit->state.active == ACTIVE_STATE_ACTIVE;
    agent_unit_mark_unreported(agent, unit);
    agent_timer_outdated(agent, unit);
    if (!not_found && unit->link.not_found) {
        unit->link.not_found = false;
        agent_unit_set_error(agent, unit, NULL);
        agent_unit_reset_retry(unit);
    }
    if (not_found && unit->link.exists && agent_unit_just_linked(agent, unit)) {
        unit->state.known = false;
    } else if (not_found && unit->link.exists && unit->written != NULL &&
               unit->desired != AGENT_DESIRED_ABSENT) {
        bool repaired = agent_unit_repair(agent, unit);

        if (agent_dropin_exists(&unit->dropin)) /* The drop-in is in the link's directory. */
            agent_unit_renew_dropin(agent, unit);
        /* Somebody has removed the link or the file, and has reloaded systemd. */
        unit->link.exists = false;
        if (!agent_unit_is_down(unit))
            /* The next load finds the unit again, but a running unit is not loaded without a reload. */
            unit->link.stale = AGENT_STALE_YES;
        unit->link.not_found = true;
        agent_unit_fail(agent, unit, "find",
                        repaired ? "its file was removed from this host"
                                 : "systemd does not find its file any more");
    } else if (!not_found && unit->state.load != LOAD_STATE_LOADED) {
        agent_unit_set_busy(agent, unit, false);
        systemd_send(agent, systemd_new_get(agent, unit->name, "LoadError"), on_load_error, &unit, 1);
    } else if (!not_found) {
        agent_unit_check_recovery(agent, unit);
        systemd_runs_adopt(agent, unit);
        systemd_find_restart(agent, unit);
        systemd_runs_identify(agent, unit);
    }
}

static void send_check(struct agent *agent, struct local_unit *const *units, size_t count);

/* Returns the number of rows in the message, and stores the first 'max'. */
static size_t read_rows(sd_bus_message *m, struct systemd_row *rows, size_t max)
{
    struct systemd_row row;
    size_t count = 0;

    if (sd_bus_message_enter_container(m, 'a', SYSTEMD_ROW) < 0)
        return 0;
    for (; systemd_read_row(m, &row) > 0; count++)
        if (count < max)
            rows[count] = row;
    return count;
}

/* The reply has one row for each name, in the order of the call. A row's id is the unit's main name, which
 * differs if ours is an alias. A name that systemd does not accept, such as ".service", has no row. Then
 * rows and names cannot be matched, and each unit is asked for alone. */
static void on_checked(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    static const struct systemd_row none = {
        .load_state = "not-found", .active_state = "inactive", .sub_state = "dead", .job_type = ""};
    _cleanup_(freep) struct systemd_row *rows = xcalloc(call->count, sizeof *rows);
    struct agent *agent = call->agent;
    size_t count;

    agent->checking = false;
    if (error != NULL) {
        systemd_retry_alone(call, "ask for the state of", error, send_check);
        return;
    }
    count = read_rows(m, rows, call->count);
    if (count != call->count && call->count > 1) {
        for (size_t i = 0; i < call->count; i++)
            send_check(agent, &call->units[i], 1);
        return;
    }
    for (size_t i = 0; i < call->count; i++)
        agent_unit_set_idle(agent, call->units[i]);
    for (size_t i = 0; i < call->count; i++)
        set_states(agent, call->units[i], count == call->count ? &rows[i] : &none);
}

static void send_check(struct agent *agent, struct local_unit *const *units, size_t count)
{
    systemd_send(agent, systemd_new_for_units(agent, "ListUnitsByNames", units, count), on_checked, units,
                 count);
}

void systemd_read_states(struct agent *agent, struct local_unit **units, size_t count)
{
    agent_units_set_busy(agent, units, count, false);
    for (size_t i = 0; i < count; i++)
        units[i]->state.outdated = false;
    agent->checking = true;
    send_check(agent, units, count);
}
