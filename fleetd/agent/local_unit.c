/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/local_unit.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/str.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/prepare/tokens.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "units/name.h"
#include "units/restart.h"

#define LOOK_AGAIN_MS 20u

/* Older journal entries may be about an earlier process of the unit. */
#define FAILED_WITHIN_US UINT64_C(5000000)

void agent_unit_set_skipped(struct agent *agent, struct local_unit *unit, bool skipped)
{
    unit->record.skipped = skipped;
    free(unit->state.skipped);
    unit->state.skipped = skipped ? agent_files_conditions(revision_file(unit->written)) : NULL;
    agent_unit_mark_unreported(agent, unit);
}

void agent_unit_set_result(struct agent *agent, struct local_unit *unit, uint64_t generation,
                           const char *result)
{
    if (unit->record.generation == generation && streq(unit->record.result, result))
        return;
    unit->record.generation = generation;
    snprintf(unit->record.result, sizeof unit->record.result, "%s", result);
    if (unit->templates.count > 0) /* The new content may need fewer of them. */
        agent_templates_update_needs(agent, unit, true);
    agent_unit_save_record(agent, unit);
    agent_unit_mark_unreported(agent, unit);
}

/* A unit that fails after its start job has no error from that job. The runs of jobs have their own reasons.
 */
static void check_later_failure(struct agent *agent, struct local_unit *unit)
{
    const uint64_t now_us = uv_hrtime() / 1000;

    if (unit->state.sub != SUB_STATE_FAILED) {
        if (unit->error.kind == AGENT_ERROR_AFTER_START)
            agent_unit_set_error(agent, unit, NULL);
        return;
    }
    if (unit->error.text != NULL || unit->watch != NULL || unit->desired != AGENT_DESIRED_LAUNCHED ||
        unit->work.busy || unit->job.type != AGENT_JOB_NONE || !unit->record.launched ||
        unit->record.generation != unit->generation || !streq(unit->record.result, "done"))
        return;
    agent_unit_set_error(agent, unit, "it failed after it had started");
    unit->error.kind = AGENT_ERROR_AFTER_START;
    failure_reason_ask(agent, unit,
                       now_us > unit->job.asked_us + FAILED_WITHIN_US ? now_us - FAILED_WITHIN_US
                                                                      : unit->job.asked_us);
}

void agent_unit_check_recovery(struct agent *agent, struct local_unit *unit)
{
    const struct agent_record *record = &unit->record;

    check_later_failure(agent, unit);
    /* After other results, such as "dependency", the process from before a restart may still run. */
    if (unit->state.active != ACTIVE_STATE_ACTIVE || unit->job.type != AGENT_JOB_NONE || !record->launched ||
        (!streq(record->result, "failed") && !streq(record->result, "timeout")))
        return;
    agent_unit_set_error(agent, unit, NULL);
    agent_unit_set_result(agent, unit, record->generation, "done");
}

/* systemd searches for new unit files when the mtime of a directory has changed. mtimes have a resolution
 * of some milliseconds: systemd misses a unit that was linked right after such a search. */
bool agent_unit_just_linked(struct agent *agent, struct local_unit *unit)
{
    if (!unit->link.is_new)
        return false;
    unit->link.is_new = false; /* Wait only once. */
    agent_unit_pause(agent, unit, LOOK_AGAIN_MS);
    return true;
}

void agent_unit_explain_load_error(struct agent *agent, struct local_unit *unit)
{
    if (unit->state.load == LOAD_STATE_BAD_SETTING || unit->state.load == LOAD_STATE_ERROR)
        failure_reason_ask(agent, unit, unit->file.written_us);
}

void agent_unit_prepared(struct agent *agent, struct local_unit *unit)
{
    unit->edits.is_loaded = false;
    prepare_note_loaded(unit);
    snprintf(unit->record.hash, sizeof unit->record.hash, "%s", revision_hash(unit->written));
    agent_unit_save_record(agent, unit);
}

void agent_unit_leave_stopped(struct agent *agent, struct local_unit *unit)
{
    if (!unit->record.halfway)
        return;
    unit->record.halfway = false;
    unit->record.restarting = 0; /* If the unit is wanted again, it is still to be started. */
    agent_unit_save_record(agent, unit);
}

/* ---- facts for the plan ---- */

static enum agent_active active_of(enum active_state state)
{
    switch (state) {
    case ACTIVE_STATE_INACTIVE: return AGENT_ACTIVE_INACTIVE;
    case ACTIVE_STATE_FAILED: return AGENT_ACTIVE_FAILED;
    case ACTIVE_STATE_ACTIVATING: return AGENT_ACTIVE_ACTIVATING;
    case ACTIVE_STATE_DEACTIVATING: return AGENT_ACTIVE_DEACTIVATING;
    default: return AGENT_ACTIVE_ACTIVE; /* Also "reloading", "maintenance", and new words. */
    }
}

bool agent_unit_has_load_error(const struct local_unit *unit)
{
    return unit->state.load != LOAD_STATE_NONE && unit->state.load != LOAD_STATE_LOADED;
}

/* Whether the desired state was carried out. After an error it was not, unless systemd cannot load a unit
 * that is only to be loaded: that would fail again. A unit that the agent has stopped since, because it was
 * not wanted here for a while, must be started again. */
static bool is_done(const struct local_unit *unit)
{
    const bool has_error = streq(unit->record.result, "error");

    if (unit->record.generation != unit->generation || !streq(unit->record.hash, unit->hash))
        return false;
    if (unit->desired == AGENT_DESIRED_LOADED)
        return !has_error || agent_unit_has_load_error(unit);
    return unit->record.launched && !has_error && !systemd_runs_is_missed(unit);
}

bool agent_unit_has_new_revision(const struct local_unit *unit)
{
    return unit->wanted != NULL && unit->written != NULL;
}

bool agent_unit_runs_alike(const struct local_unit *unit)
{
    const struct unit_file *before = revision_file(unit->written), *after = revision_file(unit->wanted);

    return before != NULL && after != NULL && unit_difference(before, after) != UNIT_DIFFERS_INSIDE;
}

/* Without a record nothing is known but that the unit is running: it is adopted, not restarted. */
static bool is_restart_requested(const struct local_unit *unit)
{
    bool remembered = unit->record.generation != 0 || unit->record.asked != 0;

    return remembered && unit->record.asked < unit->restart;
}

bool agent_unit_needs_restart(const struct local_unit *unit)
{
    return unit->record.restart || is_restart_requested(unit);
}

/* A new revision restarts no target, but a user's request does. A slice may hold the host's own units. */
static bool start_suffices(const struct local_unit *unit)
{
    return str_has_suffix(unit->name, ".target") ? !is_restart_requested(unit)
                                                 : !unit_name_restarts(unit->name);
}

/* fleetd was stopped after it had removed the cluster's unit, and before it had started the host's own.
 * The unit that runs is the host's. */
static bool is_host_unit_again(const struct local_unit *unit)
{
    return unit->file.is_missing && unit->record.displaced && unit->record.hash[0] == '\0';
}

/* A unit without a file that systemd may still run counts as one with another content. */
/* A tie to a unit with FailoverMaxLossSec= brings and ends a lease without a new file. A launched unit gets
 * its drop-in with the restart, but fleetd does not see the starts of a loaded one. */
static bool lacks_lease_while_loaded(const struct local_unit *unit)
{
    return unit->desired == AGENT_DESIRED_LOADED && unit->stop_ms > 0 && unit->dropin.stop_ms == 0;
}

/* Nothing renews that lease, so its end would stop the unit. */
static bool has_unwanted_lease(const struct local_unit *unit)
{
    return unit->desired != AGENT_DESIRED_UNKNOWN && unit->stop_ms == 0 && unit->dropin.stop_ms > 0;
}

static enum agent_file file_of(const struct local_unit *unit)
{
    if (unit->written == NULL)
        return unit->file.is_missing || (unit->claim.state == CLAIM_CHECKING && !unit->state.known)
                   ? AGENT_FILE_OTHER
                   : AGENT_FILE_NONE;
    if (has_unwanted_lease(unit) || lacks_lease_while_loaded(unit))
        return AGENT_FILE_OTHER;
    return revision_has_hash(unit->written, unit->hash) && unit->wanted == NULL ? AGENT_FILE_SAME
                                                                                : AGENT_FILE_OTHER;
}

static bool needs_other_dropin(const struct local_unit *unit)
{
    return unit->stop_ms != unit->dropin.stop_ms ||
           (unit->stop_ms > 0 && unit->token != unit->dropin.token) ||
           (unit->is_noted ? unit->generation : 0) != unit->dropin.job;
}

/* A queued start would outlast the unit's file. The stop cancels it. */
static enum agent_job job_of(const struct local_unit *unit)
{
    if (unit->desired == AGENT_DESIRED_ABSENT && unit->job.type == AGENT_JOB_NONE && unit->job.has_other)
        return AGENT_JOB_START;
    return unit->job.type;
}

struct agent_facts agent_facts(const struct local_unit *unit)
{
    const bool may_stop = !agent_unit_is_down(unit) || job_of(unit) == AGENT_JOB_START;

    return (struct agent_facts){
        .desired = unit->desired,
        .file = file_of(unit),
        .active = active_of(unit->state.active),
        .job = job_of(unit),
        .stale = unit->link.stale,
        .unload = unit->unload == UNLOAD_ALLOWED    ? AGENT_UNLOAD_YES
                  : unit->unload == UNLOAD_REJECTED ? AGENT_UNLOAD_NO
                                                    : AGENT_UNLOAD_UNKNOWN,
        .halfway = unit->record.halfway,
        .busy = unit->work.busy || unit->on_recorded != NULL || (unit->cleanup != NULL && !may_stop) ||
                (unit->work.retry_at_ms != 0 && !unit->state.outdated),
        .check_in_pause = unit->work.retry_at_ms != 0 && unit->state.outdated,
        .known = unit->state.known && (unit->desired != AGENT_DESIRED_LOADED ||
                                       unit->state.load != LOAD_STATE_NONE || unit->written == NULL),
        .linked = unit->link.exists,
        .restart = agent_unit_needs_restart(unit) && !unit->has_succeeded,
        .start_suffices = start_suffices(unit),
        .unstoppable = unit->job.unstoppable || !unit_name_stops(unit->name) || is_host_unit_again(unit),
        .asked = unit->has_succeeded || (!unit->lease.has_ended && !unit->record.halfway &&
                                         unit->record.launched && unit->record.asked == unit->generation),
        .done = !unit->lease.has_ended && !unit->record.halfway && is_done(unit),
        .dropin_other = needs_other_dropin(unit),
        .no_lease = unit->lease.is_missing,
        .relaunch = unit->relaunch.step,
        .run_ended = unit->update.spares_run ||
                     (unit->job.stopped_generation != 0 && unit->job.stopped_generation == unit->generation),
        .update_waits = unit->update.waits || (lacks_lease_while_loaded(unit) && unit->wanted == NULL &&
                                               unit->update.spares_run && !agent_unit_is_down(unit)),
    };
}

bool agent_unit_is_up(const struct local_unit *unit)
{
    const struct agent_facts facts = agent_facts(unit);

    return agent_facts_up(&facts);
}

bool agent_unit_restarts_now(const struct local_unit *unit)
{
    const struct agent_facts facts = agent_facts(unit);
    const enum agent_op op = agent_plan_unit(&facts);

    return facts.restart && (op == AGENT_OP_START || op == AGENT_OP_RESTART);
}
