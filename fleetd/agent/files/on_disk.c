/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/on_disk.h"

#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/files/claim.h"
#include "fleetd/agent/files/edited_files.h"
#include "fleetd/agent/files/log_limit.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timers.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/prepare/tokens.h"
#include "units/environment.h"
#include "units/requirements.h"

/* Sets what the drop-in has from the unit's file. KillMode=mixed: such a stop leaves no process either, like
 * one with control-group, but sends SIGTERM only to the main process. */
static void complete_dropin(const struct agent *agent, const struct local_unit *unit,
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

/* All zero if the unit needs none. */
static struct agent_dropin wanted_dropin(const struct agent *agent, const struct local_unit *unit)
{
    struct agent_dropin dropin = {.token = unit->stop_ms > 0 ? unit->token : 0, .stop_ms = unit->stop_ms};

    if (unit->is_noted) {
        dropin.job = unit->generation;
        memcpy(dropin.hash, unit->hash, sizeof dropin.hash);
        dropin.earlier = systemd_runs_earlier(unit);
    }
    complete_dropin(agent, unit, &dropin);
    return dropin;
}

void agent_unit_renew_dropin(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};
    int r;

    unit->dropin.old = false;
    complete_dropin(agent, unit, &unit->dropin);
    r = agent_dropin_write(agent->dropin_directory, unit->name, &unit->dropin, &err);
    if (r < 0)
        agent_log(unit->name, LOG_WARNING, "%s", err_text(&err, r));
    unit->link.stale = AGENT_STALE_UNKNOWN;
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

    if (agent->dropin_directory == NULL || (variables == NULL && !unit->file.has_environment))
        return;
    if (variables == NULL)
        agent_environment_remove(agent->dropin_directory, unit->name);
    else
        r = agent_environment_write(agent->dropin_directory, unit->name, variables, &err);
    if (r < 0) {
        agent_log(unit->name, LOG_WARNING, "%s", err_text(&err, r));
        return;
    }
    unit->file.has_environment = variables != NULL;
    if (r > 0 && unit->link.stale == AGENT_STALE_NO)
        unit->link.stale = AGENT_STALE_UNKNOWN; /* systemd may have loaded the older drop-in. */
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
    agent_log(unit->name, LOG_WARNING, "%s was removed%s%s", path,
              r < 0 ? ", and cannot be written again: " : "",
              r < 0 ? err_text(&err, r) : ": it is written again");
    return true;
}

/* ---- a new revision ---- */

static enum file_change change_of(const struct agent *agent, const struct local_unit *unit)
{
    /* A running unit without a lease must be restarted when it needs one from now on. */
    if ((unit->stop_ms > 0 && unit->dropin.stop_ms == 0) || !agent_unit_runs_alike(unit))
        return FILE_CHANGE_PROCESS;
    if (agent_files_mean_the_same(agent->directory_fd, unit->name, revision_file(unit->wanted)))
        return FILE_CHANGE_X_FLEET;
    return FILE_CHANGE_OUTSIDE;
}

static bool last_start_suffices(const struct local_unit *unit)
{
    return unit->file.change == FILE_CHANGE_X_FLEET && unit->restart <= unit->record.restarting;
}

/* Records whether a process of the older content keeps running when the new file is written. */
static void note_restart(struct agent *agent, struct local_unit *unit)
{
    unit->file.change = change_of(agent, unit);
    if (unit->record.start_sent ? !last_start_suffices(unit) : agent_unit_is_up(unit))
        agent_unit_distrust_runs(agent, unit);
    if (unit->file.change != FILE_CHANGE_PROCESS || !agent_unit_is_up(unit) ||
        streq(unit->record.hash, unit->hash))
        return;
    if (unit->update.reload_suffices || (unit->update.spares_run && unit->update.gate != 0))
        return; /* It is a timer that goes on, or a service whose next run waits at the gate. */
    if ((unit->file.is_missing || unit->claim.is_same) && unit->record.hash[0] == '\0')
        return; /* Nothing suggests that the process is outdated. */
    if (unit->generation < unit->record.asked)
        unit->record.restarting = 0; /* A restore has brought back a generation whose restart is long over. */
    unit->record.restart = true;
    agent_unit_save_record(agent, unit);
}

/* The file gets a new revision: link, enable and load it again. */
static void note_content(struct local_unit *unit)
{
    enum agent_install install = agent_files_install(revision_file(unit->wanted));
    bool loaded = unit->state.load != LOAD_STATE_NONE && unit->state.load != LOAD_STATE_NOT_FOUND;

    if (install != AGENT_INSTALL_NONE || unit->file.install != AGENT_INSTALL_NONE)
        unit->link.exists = false;
    unit->link.must_disable = unit->link.must_disable || unit->file.install == AGENT_INSTALL_SOME;
    unit->file.install = install;
    unit->unload = UNLOAD_UNEXAMINED;
    unit->link.untried = unit->link.untried || !streq(unit->record.hash, unit->hash);
    if (unit->file.is_missing && unit->state.active != ACTIVE_STATE_INACTIVE)
        unit->link.stale = AGENT_STALE_YES; /* systemd searches for it only after a reload. */
    else if (loaded || unit->written != NULL || unit->state.active != ACTIVE_STATE_INACTIVE)
        unit->link.stale = AGENT_STALE_UNKNOWN;
    agent_unit_forget_load_state(unit);
}

/* A start that systemd has refused for the moment is still owed, and has cleared the state "failed". */
static bool is_start_over(const struct local_unit *unit)
{
    return unit->record.asked == unit->record.generation && streq(unit->record.result, "done") &&
           unit->job.generation == unit->job.accepted_generation;
}

/* Nothing has changed that a process would see. So results for the older content also count for this
 * one. But a failed unit is started again, as with every new generation, and a restart that was requested
 * since is still to come. */
static void carry_over(struct agent *agent, struct local_unit *unit)
{
    if (unit->file.change == FILE_CHANGE_OUTSIDE && streq(unit->record.hash, unit->hash))
        return; /* Only fleet's additions have changed. A new generation is a request to start. */
    if (unit->link.exists && unit->link.stale == AGENT_STALE_NO)
        memcpy(unit->record.hash, unit->hash, sizeof unit->record.hash);
    if (unit->desired == AGENT_DESIRED_LAUNCHED && unit->record.launched && !unit->link.untried &&
        !agent_unit_needs_restart(unit) && is_start_over(unit) && unit->state.active != ACTIVE_STATE_FAILED)
        unit->record.asked = unit->generation;
    if (unit->record.asked == unit->generation)
        systemd_runs_continue(unit, unit->generation);
    agent_unit_save_record(agent, unit);
}

static bool has_file(const struct local_unit *unit)
{
    return unit->written != NULL && revision_has_hash(unit->written, unit->hash) && unit->wanted == NULL;
}

/* Whether somebody has changed the file while fleetd was not running: it differs from the content that was
 * carried out. */
static bool was_edited(const struct local_unit *unit)
{
    return unit->written != NULL && !revision_has_hash(unit->written, unit->hash) &&
           unit->record.generation == unit->generation && streq(unit->record.hash, unit->hash);
}

/* With the drop-in of another content or an earlier start, a success would not count, and the job would run
 * again. */
static int remove_outdated_dropin(struct agent *agent, struct local_unit *unit, struct err *err)
{
    const struct agent_dropin left = agent_dropin_read(agent->dropin_directory, unit->name);

    if (!agent_dropin_notes(&left) || (streq(left.hash, unit->hash) && left.job >= unit->launch))
        return 0;
    unit->link.stale = AGENT_STALE_YES;
    return agent_dropin_remove(agent->dropin_directory, unit->name, err);
}

/* Writes or removes the drop-in beside the unit's file. */
static void write_dropin(struct agent *agent, struct local_unit *unit)
{
    const struct agent_dropin wanted = wanted_dropin(agent, unit);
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
    if (r < 0 && wanted.stop_ms == 0 && wanted.job > 0 && remove_outdated_dropin(agent, unit, &err) >= 0) {
        /* With systemd_user, the sandbox of fleetd may forbid it. */
        agent_log(unit->name, LOG_WARNING,
                  "%s: its success is recorded only if fleetd is running when it ends", err_text(&err, r));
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
    /* systemd may still have the older drop-in loaded. If the unit is yet to be linked, systemd_link_units()
     * finds that out, and does not make systemd load a new unit for it. NeedDaemonReload= can overlook a new
     * directory of drop-ins. */
    if (unit->link.exists)
        unit->link.stale = agent_dropin_exists(&unit->dropin) ? AGENT_STALE_UNKNOWN : AGENT_STALE_YES;
    unit->dropin = wanted;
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
                          unit->file.change == FILE_CHANGE_X_FLEET, &err) < 0) {
        agent_unit_set_result(agent, unit, unit->generation, "error");
        agent_unit_fail(agent, unit, "write", err.text);
        return;
    }
    agent_log(unit->name, LOG_DEBUG, "written");
    if (was_edited(unit))
        agent_edit_log_unit(agent, unit, "; the edited version may be running until 'fleetctl restart'");
    unit->file.written_us = uv_hrtime() / 1000;
    if (unit->file.change != FILE_CHANGE_PROCESS)
        carry_over(agent, unit);
    if (unit->file.change != FILE_CHANGE_X_FLEET)
        note_content(unit);
    if (unit->record.halfway) { /* The next start is for this content. */
        unit->record.restarting = unit->generation;
        agent_unit_save_record(agent, unit);
    }
    prepare_retire_tokens(agent, unit);
    revision_replace(&unit->written, TAKE_PTR(unit->wanted));
    unit->file.is_missing = false;
    agent_timer_new_content(agent, unit);
    systemd_runs_new_content(agent, unit);
    agent_unit_mark_unreported(agent, unit);
    agent_unit_write_environment(agent, unit);
    write_dropin(agent, unit); /* After the file, so that a drop-in never lacks its file. */
}

void agent_units_write(struct agent *agent, struct local_unit **units, size_t count)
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

/* ---- begin and end ---- */

void agent_unit_adopt(struct agent *agent, const char *name, const char *text, size_t size)
{
    struct local_unit *unit = agent_unit_new(agent, name);

    unit->state.known = false;
    unit->retired.is_unknown = true;
    if (agent->dropin_directory != NULL) {
        unit->dropin = agent_dropin_read(agent->dropin_directory, name);
        unit->file.has_environment = agent_environment_exists(agent->dropin_directory, name);
    }
    agent_unit_mark_unreported(agent, unit);
    unit->file.is_missing = text == NULL;
    if (text == NULL)
        return;
    unit->written = revision_get(&agent->revisions, NULL, text, size);
    unit->file.install = agent_files_install(revision_file(unit->written));
    complete_dropin(agent, unit, &unit->dropin);
    agent_timer_new_content(agent, unit);
    systemd_runs_new_content(agent, unit);
    agent_templates_update_needs(agent, unit, true);
}

void agent_unit_removed(struct agent *agent, struct local_unit *unit)
{
    struct err err = {0};

    unit->link.exists = false;
    /* If the unit is wanted again, its file is still good, or will be replaced. */
    if (unit->desired != AGENT_DESIRED_ABSENT) {
        unit->link.stale = AGENT_STALE_UNKNOWN;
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
    prepare_retire_tokens(agent, unit);
    revision_replace(&unit->written, NULL);
    unit->file.is_missing = false;
    unit->file.install = AGENT_INSTALL_NONE;
    agent_unit_set_error(agent, unit, NULL);
    if (unit->file.has_environment)
        agent_environment_remove(agent->dropin_directory, unit->name);
    unit->file.has_environment = false;
    unit->dropin = (struct agent_dropin){0};
    unit->claim.is_same = false;
    free(TAKE_PTR(unit->loaded.host_file));
    unit->loaded.has_failed = unit->loaded.was_asked = false;
    unit->record = (struct agent_record){.displaced = unit->record.displaced};
    agent_records_note(&agent->records, unit->name, unit->record.displaced ? &unit->record : NULL);
    agent_log(unit->name, LOG_INFO, "removed");
}
