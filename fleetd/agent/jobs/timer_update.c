/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/timer_update.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/unload.h"
#include "units/timer.h"

#define TRIAL_FILE UNIT_NAME_TRIAL ".timer"

/* ---- the trial ---- */

static enum load_state read_load_state(sd_bus_message *m, const sd_bus_error *error)
{
    const char *state;

    return error == NULL && sd_bus_message_read(m, "v", "s", &state) > 0 ? load_state_from_string(state)
                                                                         : LOAD_STATE_NONE;
}

static void refuse(struct agent *agent, struct local_unit *unit, const char *why)
{
    _cleanup_(freep) char *text = xasprintf("%s; the previous schedule stays in force", why);

    if (unit->generation != agent->timer_trial)
        return; /* There is a newer revision. */
    agent_unit_set_result(agent, unit, unit->generation, "error");
    agent_unit_fail(agent, unit, "load", text);
}

/* systemd loads a timer whose unit is missing, but does not start it. */
static void on_started_unit(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    const enum load_state state = read_load_state(m, error);

    if (state != LOAD_STATE_NONE && state != LOAD_STATE_LOADED)
        refuse(call->agent, call->units[0], "the unit that it starts (Unit=) is not loaded on this machine");
}

/* The last reply. */
static void on_trial(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0], *other;
    const enum load_state state = read_load_state(m, error);

    agent_unit_set_idle(agent, unit);
    if (unit->work.retry_at_ms == 0 && (state == LOAD_STATE_BAD_SETTING || state == LOAD_STATE_ERROR))
        refuse(agent, unit, "systemd finds no valid time in it, or refuses another option");
    if (unit->work.retry_at_ms == 0)
        unit->update.generation = agent->timer_trial;
    agent_files_overwrite(agent->links, TRIAL_FILE, "", 0); /* An empty file is a mask. */
    agent->timer_trial = 0;
    DL_FOREACH2 (agent->timers, other, timer.next)
        if (other->update.waits)
            agent_unit_mark_dirty(agent, other);
}

/* Returns false if this host cannot try it. */
static bool begin_trial(struct agent *agent, struct local_unit *unit, const struct unit_file *file)
{
    _cleanup_(freep) char *starts = timer_starts(file, unit->name), *name = systemd_trial_name(unit->name);

    if (agent->links == NULL || name == NULL ||
        agent_files_overwrite(agent->links, TRIAL_FILE, unit->wanted->text, unit->wanted->size) < 0)
        return false;
    agent->timer_trial = unit->generation;
    agent_unit_set_busy(agent, unit, true);
    if (agent_find(agent, starts) == NULL && !streq(starts, unit->timer.starts) &&
        strchr(starts, '@') == NULL)
        systemd_send(agent, systemd_new_get(agent, starts, "LoadState"), on_started_unit, &unit, 1);
    systemd_send(agent, systemd_new_get(agent, name, "LoadState"), on_trial, &unit, 1);
    return true;
}

/* ---- the update ---- */

static bool is_active(const struct local_unit *unit)
{
    return unit->state.known && unit->state.active == ACTIVE_STATE_ACTIVE && unit->job.type == AGENT_JOB_NONE;
}

void timer_update_review(struct agent *agent, struct local_unit *unit)
{
    const struct unit_file *before, *after;
    struct unit_update *update = &unit->update;

    update->waits = update->reload_suffices = false;
    if (unit->desired != AGENT_DESIRED_LAUNCHED || !agent_unit_has_new_revision(unit) || !is_active(unit) ||
        unit->work.retry_at_ms != 0 || unit->record.halfway || unit->timer.starts == NULL)
        return;
    update->waits = update->generation != unit->generation && agent->timer_trial != 0;
    before = revision_file(unit->written);
    after = revision_file(unit->wanted);
    if (update->waits || before == NULL || after == NULL)
        return;
    if (update->generation != unit->generation && begin_trial(agent, unit, after))
        return;
    if (timer_has_same_times(before, after, "OnCalendar") &&
        timer_has_same_times(before, after, "OnActiveSec")) {
        /* A reload does not wake a timer that has no time left, and does not put it under a lease. */
        update->reload_suffices =
            unit->state.sub != SUB_STATE_ELAPSED && unit->stop_ms == unit->dropin.stop_ms;
    } else if (update->stopped_generation != unit->generation) {
        update->stopped_generation = unit->job.ending_generation = unit->generation;
        unit->job.ending_invocation[0] = '\0';
        systemd_unload_unit(agent, unit);
    }
}
