/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/local_unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/files/log_limit.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/prepare/tokens.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "units/environment.h"
#include "units/name.h"
#include "units/restart.h"

#define LOOK_AGAIN_MS 20u

/* Older journal entries may be about an earlier process of the unit. */
#define FAILED_WITHIN_US UINT64_C(5000000)

void agent_unit_set_skipped(struct agent *agent, struct local_unit *unit, bool skipped)
{
    unit->record.skipped = skipped;
    free(unit->skipped);
    unit->skipped = skipped ? agent_files_conditions(revision_file(unit->written)) : NULL;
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

    if (!streq(unit->sub_state, "failed")) {
        if (unit->error_kind == AGENT_ERROR_AFTER_START)
            agent_unit_set_error(agent, unit, NULL);
        return;
    }
    if (unit->error != NULL || unit->watch != NULL || unit->desired != AGENT_DESIRED_LAUNCHED || unit->busy ||
        unit->job != AGENT_JOB_NONE || !unit->record.launched ||
        unit->record.generation != unit->generation || !streq(unit->record.result, "done"))
        return;
    agent_unit_set_error(agent, unit, "it failed after it had started");
    unit->error_kind = AGENT_ERROR_AFTER_START;
    failure_reason_ask(
        agent, unit, now_us > unit->asked_us + FAILED_WITHIN_US ? now_us - FAILED_WITHIN_US : unit->asked_us);
}

void agent_unit_check_recovery(struct agent *agent, struct local_unit *unit)
{
    const struct agent_record *record = &unit->record;

    check_later_failure(agent, unit);
    /* After other results, such as "dependency", the process from before a restart may still run. */
    if (!streq(unit->active_state, "active") || unit->job != AGENT_JOB_NONE || !record->launched ||
        (!streq(record->result, "failed") && !streq(record->result, "timeout")))
        return;
    agent_unit_set_error(agent, unit, NULL);
    agent_unit_set_result(agent, unit, record->generation, "done");
}

/* systemd searches for new unit files when the mtime of a directory has changed. mtimes have a resolution
 * of some milliseconds: systemd misses a unit that was linked right after such a search. */
bool agent_unit_just_linked(struct agent *agent, struct local_unit *unit)
{
    if (!unit->newly_linked)
        return false;
    unit->newly_linked = false; /* Wait only once. */
    agent_unit_pause(agent, unit, LOOK_AGAIN_MS);
    return true;
}

void agent_unit_explain_load_error(struct agent *agent, struct local_unit *unit)
{
    if (streq(unit->load_state, "bad-setting") || streq(unit->load_state, "error"))
        failure_reason_ask(agent, unit, unit->written_us);
}

struct agent_dropin agent_unit_dropin(const struct agent *agent, const struct local_unit *unit)
{
    struct agent_dropin dropin = {.token = unit->stop_ms > 0 ? unit->token : 0, .stop_ms = unit->stop_ms};

    if (unit->is_noted) {
        dropin.job = unit->generation;
        memcpy(dropin.hash, unit->hash, sizeof dropin.hash);
        dropin.earlier = systemd_runs_earlier(unit);
    }
    agent_unit_complete_dropin(agent, unit, &dropin);
    return dropin;
}

/* KillMode=mixed: such a stop leaves no process either, like one with control-group, but sends SIGTERM only
 * to the main process. */
void agent_unit_complete_dropin(const struct agent *agent, const struct local_unit *unit,
                                struct agent_dropin *dropin)
{
    const struct unit_file *file;

    if (!agent_dropin_exists(dropin))
        return;
    dropin->notes = agent->runs.directory != NULL ? agent->runs.directory : "";
    dropin->mixed = dropin->unlimited_log = false;
    file = revision_file(unit->written);
    if (file == NULL)
        return;
    dropin->unlimited_log = dropin->job > 0 && log_limit_is_off(file);
    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].name, "KillMode"))
            dropin->mixed = dropin->stop_ms > 0 && streq(file->options[i].value, "mixed");
}

void agent_unit_renew_dropin(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};
    int r;

    unit->dropin.old = false;
    agent_unit_complete_dropin(agent, unit, &unit->dropin);
    r = agent_dropin_write(agent->dropin_directory, unit->name, &unit->dropin, &err);
    if (r < 0)
        agent_unit_log(unit, LOG_WARNING, "%s", err_text(&err, r));
    unit->stale = AGENT_STALE_UNKNOWN;
}

/* The leader's variables, except those that the unit's file sets. The caller owns the text. */
static char *default_variables(const struct local_unit *unit)
{
    const struct unit_file *file = revision_file(unit->written);

    return file != NULL ? environment_defaults(file, unit->environment) : xstrdup(unit->environment);
}

void agent_unit_write_environment(struct agent *agent, struct local_unit *unit)
{
    _cleanup_(freep) char *variables = unit->environment != NULL ? default_variables(unit) : NULL;
    struct err err = {0};
    int r = 1;

    if (agent->dropin_directory == NULL || (variables == NULL && !unit->has_environment))
        return;
    if (variables == NULL)
        agent_environment_remove(agent->dropin_directory, unit->name);
    else
        r = agent_environment_write(agent->dropin_directory, unit->name, variables, &err);
    if (r < 0) {
        agent_unit_log(unit, LOG_WARNING, "%s", err_text(&err, r));
        return;
    }
    unit->has_environment = variables != NULL;
    if (r > 0 && unit->stale == AGENT_STALE_NO)
        unit->stale = AGENT_STALE_UNKNOWN; /* systemd may have loaded the older drop-in. */
}

bool agent_unit_repair(struct agent *agent, struct local_unit *unit)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", agent->directory, unit->name);
    struct err err = {0};
    int r;

    if (unit->written == NULL || agent_files_is(agent->directory_fd, unit->name, path))
        return false;
    agent_renew_directory(agent);
    r = agent_files_write(agent->directory_fd, unit->name, unit->written->text, unit->written->size, false,
                          &err);
    agent_unit_log(unit, LOG_WARNING, "%s was removed%s%s", path,
                   r < 0 ? ", and cannot be written again: " : "",
                   r < 0 ? err_text(&err, r) : ": it is written again");
    return true;
}

void agent_unit_prepared(struct agent *agent, struct local_unit *unit)
{
    unit->edit_loaded = false;
    unit->retired_run = unit->run;
    unit->record.earlier_run |= unit->retired_tokens.count > 0;
    snprintf(unit->record.hash, sizeof unit->record.hash, "%s", revision_hash(unit->written));
    agent_unit_save_record(agent, unit);
}

void agent_unit_removed(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};

    unit->linked = false;
    if (unit->desired !=
        /* The unit is wanted again: its file is still good, or will be replaced. */
        AGENT_DESIRED_ABSENT) {
        unit->stale = AGENT_STALE_UNKNOWN;
        return;
    }
    if (agent->links != NULL)
        agent_files_unlink(agent->links, agent->directory, unit->name);
    if ((agent_dropin_exists(&unit->dropin) &&
         agent_dropin_remove(agent->dropin_directory, unit->name, &err) < 0) ||
        agent_files_remove(agent->directory_fd, unit->name, &err) < 0) {
        agent_unit_fail(agent, unit, "remove", err.text);
        return;
    }
    prepare_retire_tokens(unit);
    revision_replace(&unit->written, NULL);
    unit->file_missing = false;
    unit->install = AGENT_INSTALL_NONE;
    agent_unit_set_error(agent, unit, NULL);
    if (unit->has_environment)
        agent_environment_remove(agent->dropin_directory, unit->name);
    unit->has_environment = false;
    unit->dropin = (struct agent_dropin){0};
    unit->same_as_host_unit = false;
    unit->record = (struct agent_record){.displaced = unit->record.displaced};
    agent_records_note(&agent->records, unit->name, unit->record.displaced ? &unit->record : NULL);
    agent_unit_log(unit, LOG_INFO, "removed");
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

static enum agent_active active_of(const char *word)
{
    static const char *const words[AGENT_ACTIVE_COUNT] = {
        [AGENT_ACTIVE_INACTIVE] = "inactive",
        [AGENT_ACTIVE_FAILED] = "failed",
        [AGENT_ACTIVE_ACTIVATING] = "activating",
        [AGENT_ACTIVE_DEACTIVATING] = "deactivating",
    };
    int i = STR_INDEX(words, word);

    return i >= 0 ? (enum agent_active)i
                  : AGENT_ACTIVE_ACTIVE; /* Also "reloading", "maintenance", and new words. */
}

bool agent_unit_has_load_error(const struct local_unit *unit)
{
    return unit->load_state[0] != '\0' && !streq(unit->load_state, "loaded");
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
bool agent_unit_needs_restart(const struct local_unit *unit)
{
    bool remembered = unit->record.generation != 0 || unit->record.asked != 0;

    return unit->record.restart || (remembered && unit->record.asked < unit->restart);
}

/* fleetd was stopped after it had removed the cluster's unit, and before it had started the host's own.
 * The unit that runs is the host's. */
static bool is_host_unit_again(const struct local_unit *unit)
{
    return unit->file_missing && unit->record.displaced && unit->record.hash[0] == '\0';
}

/* A unit without a file that systemd may still run counts as one with another content. */
static enum agent_file file_of(const struct local_unit *unit)
{
    if (unit->written == NULL)
        return unit->file_missing || (unit->host_unit_checked && !unit->known) ? AGENT_FILE_OTHER
                                                                               : AGENT_FILE_NONE;
    return revision_has_hash(unit->written, unit->hash) && unit->wanted == NULL ? AGENT_FILE_SAME
                                                                                : AGENT_FILE_OTHER;
}

static bool needs_other_dropin(const struct local_unit *unit)
{
    return unit->stop_ms != unit->dropin.stop_ms ||
           (unit->stop_ms > 0 && unit->token != unit->dropin.token) ||
           (unit->is_noted ? unit->generation : 0) != unit->dropin.job;
}

void agent_facts(const struct local_unit *unit, struct agent_facts *ret)
{
    *ret = (struct agent_facts){
        .desired = unit->desired,
        .file = file_of(unit),
        .active = active_of(unit->active_state),
        .job = unit->job,
        .stale = unit->stale,
        .unload = unit->unload,
        .halfway = unit->record.halfway,
        .busy = unit->busy || unit->on_recorded != NULL || (unit->retry_at_ms != 0 && !unit->states_outdated),
        .check_in_pause = unit->retry_at_ms != 0 && unit->states_outdated,
        .known = unit->known && (unit->desired != AGENT_DESIRED_LOADED || unit->load_state[0] != '\0' ||
                                 unit->written == NULL),
        .linked = unit->linked,
        .restart = agent_unit_needs_restart(unit) && !unit->has_succeeded,
        .start_suffices = !unit_name_restarts(unit->name),
        .unstoppable = unit->unstoppable || !unit_name_stops(unit->name) || is_host_unit_again(unit),
        .asked = unit->has_succeeded || (!unit->lease_ended && !unit->record.halfway &&
                                         unit->record.launched && unit->record.asked == unit->generation),
        .done = !unit->lease_ended && !unit->record.halfway && is_done(unit),
        .dropin_other = needs_other_dropin(unit),
        .no_lease = unit->no_lease,
        .run_ended = unit->update.spares_run ||
                     (unit->stopped_generation != 0 && unit->stopped_generation == unit->generation),
        .update_waits = unit->update.waits,
    };
}

bool agent_unit_restarts_now(const struct local_unit *unit)
{
    struct agent_facts facts;
    enum agent_op op;

    agent_facts(unit, &facts);
    op = agent_plan_unit(&facts);
    return facts.restart && (op == AGENT_OP_START || op == AGENT_OP_RESTART);
}
