/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/run_update.h"

#include <inttypes.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/sandbox.h"
#include "fleetd/agent/systemd/call.h"

/* ---- the gate ---- */

/* The caller owns the name. */
static char *gate_name(uint64_t gate)
{
    return xasprintf("fleetd-gate-%d-%" PRIu64 ".service", (int)getpid(), gate);
}

static void append_gate(sd_bus_message *m, const struct local_unit *unit)
{
    _cleanup_(freep) char *name = gate_name(unit->update.gate), *pid = xasprintf("--pid=%d", (int)getpid()),
                          *description =
                              xasprintf("Hold the next run of %s for its new revision", unit->name);

    sd_bus_message_append(m, "ss", name, "fail");
    sd_bus_message_open_container(m, 'a', "(sv)");
    sd_bus_message_append(m, "(sv)", "Description", "s", description);
    sd_bus_message_append(m, "(sv)", "Before", "as", 1, unit->name);
    sd_bus_message_append(m, "(sv)", "DefaultDependencies", "b", false);
    sd_bus_message_append(m, "(sv)", "CollectMode", "s", "inactive-or-failed");
    sd_bus_message_append(m, "(sv)", "Type", "s", "oneshot");
    sandbox_append_limits(m, PROCESS_GATE);
    sd_bus_message_append(m, "(sv)", "ExecStart", "a(sasb)", 1, "tail", 4, "tail", pid, "-f", "/dev/null",
                          true);
    sd_bus_message_close_container(m);
    sd_bus_message_open_container(m, 'a', "(sa(sv))");
    sd_bus_message_close_container(m);
}

static void on_closed(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    const char *job;

    agent_unit_set_idle(call->agent, unit);
    if (error != NULL)
        agent_log(unit->name, LOG_WARNING, "cannot hold its next run for the new revision: %s",
                  systemd_error_text(error));
    else if (sd_bus_message_read(m, "o", &job) <= 0)
        unit->update.gate = 0;
}

static void close_gate(struct agent *agent, struct local_unit *unit)
{
    sd_bus_message *m = systemd_new_call(agent, "StartTransientUnit", "");

    unit->update.gate = ++agent->gate_count;
    unit->update.generation = unit->generation;
    if (m != NULL)
        append_gate(m, unit);
    agent_unit_set_busy(agent, unit, true);
    systemd_send(agent, m, on_closed, &unit, 1);
}

/* Without a reply, the call is repeated on the next connection. */
static void on_opened(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    agent_unit_set_idle(call->agent, call->units[0]);
    if (error == NULL || !systemd_is_transient(error) || streq(error->name, SYSTEMD ".ShuttingDown"))
        call->units[0]->update.gate = 0;
    else
        agent_unit_fail(call->agent, call->units[0], "release", systemd_error_text(error));
}

static void open_gate(struct agent *agent, struct local_unit *unit)
{
    _cleanup_(freep) char *name = gate_name(unit->update.gate);

    agent_unit_set_busy(agent, unit, false);
    systemd_send(agent, systemd_new_job(agent, "StopUnit", name), on_opened, &unit, 1);
}

/* Whether systemd is still to load the new revision. A revision that has failed holds back no run. */
static bool needs_gate(const struct local_unit *unit)
{
    return unit->desired != AGENT_DESIRED_ABSENT && unit->work.retry_ms == 0 &&
           (agent_unit_has_new_revision(unit) || !unit->link.exists || unit->link.stale != AGENT_STALE_NO);
}

/* ---- the run ---- */

/* Whether a user has stopped or restarted the unit since the agent last acted on it. */
static bool is_told_to_end(const struct local_unit *unit)
{
    const struct agent_record *record = &unit->record;
    const uint64_t done = record->generation > record->asked ? record->generation : record->asked;

    /* A restore has brought back a stop, and has lost the start that followed. */
    if (unit->generation < record->asked && unit->generation != record->generation &&
        unit->desired == AGENT_DESIRED_LOADED && unit->stop > 1)
        return true;
    return unit->stop == 0 || unit->stop > done || unit->restart > done;
}

/* Whether a timer may have started the instance from its template, before the cluster had it as a unit. A
 * 'stop' of 1 means that no user has stopped it. */
static bool adopts_run(const struct agent *agent, const struct local_unit *unit)
{
    return unit->record.generation == 0 && unit->stop == 1 && unit->restart == 0 && unit->watch != NULL &&
           unit->watch->has_timer && agent_templates_has_for(agent, unit->name);
}

/* Whether the new revision changes anything for a process. */
static bool changes_run(const struct local_unit *unit)
{
    return agent_unit_has_new_revision(unit) && !revision_has_hash(unit->written, unit->hash) &&
           (unit->stop_ms != unit->dropin.stop_ms || !agent_unit_runs_alike(unit));
}

void run_update_review(struct agent *agent, struct local_unit *unit)
{
    struct unit_update *update = &unit->update;
    const bool was_waiting = update->waits;

    update->waits = update->spares_run = false;
    if (update->gate != 0 && !needs_gate(unit) && unit->work.retry_at_ms == 0) {
        open_gate(agent, unit);
        return;
    }
    if (is_told_to_end(unit) && !adopts_run(agent, unit))
        return;
    update->spares_run = !changes_run(unit);
    if (update->spares_run || unit->watch == NULL || !unit->state.known)
        return;
    if (unit->watch->has_timer && update->gate == 0 && update->generation != unit->generation &&
        unit->on_recorded == NULL) {
        close_gate(agent, unit);
        return;
    }
    /* A start job of a unit that is down is for the next run. */
    update->spares_run = agent_unit_is_down(unit);
    update->waits = systemd_runs_is_in_progress(agent, unit) &&
                    (unit->is_job || unit->watch->has_timer || unit->desired == AGENT_DESIRED_LOADED);
    if (!update->waits || was_waiting)
        return;
    agent_log(unit->name, LOG_INFO, "its new revision waits for the end of the present run");
    agent_unit_mark_unreported(agent, unit);
}
