/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/agent.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <systemd/sd-login.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/containers/step.h"
#include "fleetd/agent/credentials/grant.h"
#include "fleetd/agent/files/on_disk.h"
#include "fleetd/agent/health/serving.h"
#include "fleetd/agent/health/urls.h"
#include "fleetd/agent/jobs/clock_watch.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timers.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/ports/private_ports.h"
#include "fleetd/agent/prepare/phase.h"
#include "fleetd/agent/reconcile.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/connection.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "fleetd/agent/systemd/unload.h"
#include "units/name.h"
#include "units/requirements.h"

/* ---- the desired state ---- */

/* Whether this host has the unit's revision 'hash', so that the text need not be sent again. */
static bool has_text(const struct agent *agent, const char *name, const char *hash)
{
    const struct local_unit *unit = agent_find(agent, name);

    return unit != NULL &&
           (revision_has_hash(unit->written, hash) || (unit->wanted != NULL && streq(unit->hash, hash)));
}

/* Checks a unit from the leader. Its name becomes a file name and an argument for systemd. */
static int check_wanted(const struct agent *agent, const Fleet__ShareUnit *wanted, struct err *err)
{
    char hash[UNIT_HASH_SIZE];
    int r;

    if (wanted->desired != FLEET__DESIRED_STATE__DESIRED_LOADED && !assignment_launches(wanted))
        return -EINVAL;
    r = unit_name_check_stored(wanted->name, err);
    if (r < 0)
        return err_prefix(err, r, "unit %s", wanted->name);
    if (unit_name_is_template(wanted->name))
        return err_set(err, -EINVAL, "unit %s is a template: only its instances can be loaded", wanted->name);
    for (size_t i = 0; i < wanted->n_jobs; i++)
        if (unit_name_check(wanted->jobs[i], NULL) < 0 || unit_name_is_template(wanted->jobs[i]) ||
            !str_has_suffix(wanted->jobs[i], ".service"))
            return err_set(err, -EINVAL, "unit %s names an invalid job", wanted->name);
    if (wanted->text.len == 0)
        return has_text(agent, wanted->name, wanted->hash)
                   ? 0
                   : err_set(err, -ENODATA, "the unit file of %s is not on this host", wanted->name);
    if (wanted->text.len > UNIT_FILE_SIZE_MAX)
        return err_set(err, -E2BIG, "unit %s is %zu bytes, the limit is %d", wanted->name, wanted->text.len,
                       UNIT_FILE_SIZE_MAX);
    unit_hash((const char *)wanted->text.data, wanted->text.len, hash);
    if (!streq(hash, wanted->hash))
        return err_set(err, -EINVAL, "the unit file of %s does not match its hash", wanted->name);
    return 0;
}

static void drop_wanted(struct agent *agent, struct local_unit *unit)
{
    agent->prepare.collect_due = agent->prepare.collect_due || unit->wanted != NULL;
    revision_replace(&unit->wanted, NULL);
}

static void want_absent(struct agent *agent, struct local_unit *unit)
{
    if (unit->desired == AGENT_DESIRED_ABSENT)
        return;
    if (unit->desired == AGENT_DESIRED_UNKNOWN) /* Its next machine must learn of a timer's last run. */
        agent_timer_outdated(agent, unit);
    unit->desired = AGENT_DESIRED_ABSENT;
    agent_unit_leave_stopped(agent, unit);
    unit->batch = agent->batch;
    drop_wanted(agent, unit);
    agent_unit_reset_retry(unit); /* A new desired state is tried at once. */
    agent_runs_update_unit(agent, unit);
    agent_unit_mark_dirty(agent, unit);
    agent_unit_mark_unreported(agent, unit);
}

static void unassign(struct agent *agent, struct local_unit *unit)
{
    prepare_cancel(unit);
    want_absent(agent, unit);
}

static enum agent_desired desired_of(const Fleet__ShareUnit *wanted)
{
    return assignment_launches(wanted) ? AGENT_DESIRED_LAUNCHED : AGENT_DESIRED_LOADED;
}

/* An equal hash is not enough: the steps of the prepare phase can add different lines to a stored text. */
static bool is_wanted_already(const struct local_unit *unit, const Fleet__ShareUnit *wanted,
                              const struct revision *revision)
{
    if (revision != NULL && revision != (unit->wanted != NULL ? unit->wanted : unit->written))
        return false;
    return unit->desired == desired_of(wanted) && unit->generation == wanted->generation &&
           unit->is_job == wanted->job && unit->launch == wanted->launch && streq(unit->hash, wanted->hash);
}

static void want_environment(struct agent *agent, struct local_unit *unit, const char *text)
{
    const bool none = text[0] == '\0' || !str_has_suffix(unit->name, ".service");

    free(unit->environment);
    unit->environment = none ? NULL : xstrdup(text);
    if (unit->written == NULL || agent_unit_is_foreign(unit))
        return; /* They are written with the unit's file. */
    agent_unit_write_environment(agent, unit);
    agent_unit_mark_dirty(agent, unit);
}

static void want_one(struct agent *agent, const Fleet__ShareUnit *wanted)
{
    _cleanup_(revision_releasep) struct revision *revision = assignment_revision(agent, wanted);
    struct local_unit *unit = agent_find(agent, wanted->name);

    if (unit == NULL)
        unit = agent_unit_new(agent, wanted->name);
    agent_timer_want(agent, unit, wanted);
    urls_want(agent, unit, wanted);
    unit->token = wanted->token;
    unit->stop_ms = wanted->stop_ms;
    unit->legacy = wanted->legacy;
    unit->loaded.refuses_host_file = wanted->refuses_host_file;
    unit->named_batch = agent->batch;
    strlist_done(&unit->jobs);
    for (size_t i = 0; i < wanted->n_jobs; i++) {
        struct local_unit *job = agent_find(agent, wanted->jobs[i]);

        strlist_add(&unit->jobs, wanted->jobs[i]);
        if (job != NULL && job->is_job)
            agent_unit_mark_dirty(agent, job); /* For placeholder_update_job(). */
    }
    if (unit->environment != NULL || unit->file.has_environment || wanted->environment[0] != '\0')
        want_environment(agent, unit, wanted->environment);
    if (is_wanted_already(unit, wanted, revision))
        return;
    if (revision != NULL || !streq(unit->hash, wanted->hash))
        drop_wanted(agent, unit);
    if (revision != NULL && revision != unit->written)
        unit->wanted = TAKE_PTR(revision);
    memcpy(unit->hash, wanted->hash, sizeof unit->hash);
    unit->may_run |= !placeholder_is(unit);
    agent_templates_update_needs(agent, unit, false);
    unit->desired = desired_of(wanted);
    if (unit->desired != AGENT_DESIRED_LAUNCHED)
        agent_unit_leave_stopped(agent, unit);
    unit->generation = wanted->generation;
    unit->restart = wanted->restart;
    unit->stop = wanted->stop;
    unit->is_job = wanted->job;
    /* Not if systemd would apply the drop-in to other units, too. Then fleetd notes the success itself. */
    unit->is_noted = unit->is_job && agent->runs.directory != NULL &&
                     requirements_check_leased_name(unit->name, NULL) >= 0;
    unit->launch = wanted->launch;
    agent_runs_update_unit(agent, unit);
    unit->batch = agent->batch;
    agent_unit_reset_retry(unit); /* A new desired state is tried at once. */
    agent_unit_mark_dirty(agent, unit);
    agent_unit_mark_unreported(agent, unit);
}

static void want_placeholders(struct agent *agent)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    placeholder_add_names(agent, &names);
    for (size_t i = 0; i < names.count; i++) {
        const Fleet__ShareUnit placeholder = placeholder_assignment(names.items[i]);

        want_one(agent, &placeholder);
    }
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (placeholder_is(unit) && unit->named_batch != agent->batch)
            want_absent(agent, unit);
}

/* Whether no work is under way or expected that would parse the revisions again. */
static bool is_idle(const struct agent *agent)
{
    return agent->prepare.has_all_assignments && agent->surges == NULL && agent->dirty == NULL &&
           agent->calls == NULL;
}

/* A service that was running when it was unassigned gets its placeholder only when it has ended. */
static void on_reconcile(uv_idle_t *idle)
{
    struct agent *agent = idle->data;

    if (prepare_advance(agent, want_one))
        want_placeholders(agent);
    for (const struct local_unit *unit = agent->dirty; unit != NULL && agent->timers != NULL;
         unit = unit->work.dirty_next)
        if (placeholder_must_replace(agent, unit)) {
            const Fleet__ShareUnit placeholder = placeholder_assignment(unit->name);

            want_one(agent, &placeholder);
        }
    agent_reconcile(idle);
    prepare_collect(agent);
    if (is_idle(agent))
        revisions_trim(&agent->revisions);
    if (agent->prepare.changed)
        agent_wake(agent);
}

int agent_want(struct agent *agent, const Fleet__ShareUnit *wanted, size_t wanted_count,
               const char *const *removed, size_t removed_count, bool complete, struct err *err)
{
    struct local_unit *unit, *tmp;
    int r;

    assert(!agent->closing);
    for (size_t i = 0; i < wanted_count; i++) {
        r = check_wanted(agent, &wanted[i], err);
        if (r < 0)
            return r;
    }
    agent->batch++;
    for (size_t i = 0; i < removed_count; i++) {
        unit = agent_find(agent, removed[i]);
        if (unit != NULL)
            unassign(agent, unit);
    }
    prepare_accept(agent, wanted, wanted_count, want_one);
    if (complete) {
        HASH_ITER (hh, agent->units, unit, tmp)
            if (unit->named_batch != agent->batch)
                unassign(agent, unit);
        prepare_note_complete(agent);
        agent_lease_kill_overdue(agent);
    }
    want_placeholders(agent);
    return 0;
}

int agent_prepare(struct agent *agent, const Fleet__ShareUnit *wanted, struct err *err)
{
    const int r = check_wanted(agent, wanted, err);

    if (r >= 0)
        prepare_ahead(agent, wanted);
    return r;
}

void agent_set_ports(struct agent *agent, unsigned first, unsigned last)
{
    if (agent->first_port != first || agent->last_port != last)
        port_pool_done(&agent->port_pool);
    agent->first_port = first;
    agent->last_port = last;
}

void agent_cancel_preparation(struct agent *agent, const char *name)
{
    prepare_end_ahead(agent, name);
}

/* ---- the units and their states ---- */

static int compare_names(const void *a, const void *b)
{
    const struct local_unit *const *x = a, *const *y = b;

    return strcmp((*x)->name, (*y)->name);
}

/* Returns all units ordered by name. The caller frees the array, not the units. */
static struct local_unit **sorted_units(const struct agent *agent, size_t *ret_count)
{
    size_t count = HASH_COUNT(agent->units), n = 0;
    struct local_unit **sorted = xcalloc(count, sizeof *sorted), *unit, *tmp;

    HASH_ITER (hh, agent->units, unit, tmp)
        sorted[n++] = unit;
    if (count > 1)
        qsort(sorted, count, sizeof *sorted, compare_names);
    *ret_count = count;
    return sorted;
}

uint64_t agent_restart_count(const struct agent *agent)
{
    return agent->restart_count;
}

void agent_each(const struct agent *agent, agent_report_handler *each, void *data)
{
    size_t count;
    _cleanup_(freep) struct local_unit **sorted = sorted_units(agent, &count);

    for (size_t i = 0; i < count; i++)
        agent_report_unit(agent, sorted[i], false, each, data);
    agent_runs_report_left(agent, true, each, data);
}

void agent_wanted_each(const struct agent *agent,
                       void (*each)(const char *name, enum unit_state desired, void *data), void *data)
{
    size_t count;
    _cleanup_(freep) struct local_unit **sorted = sorted_units(agent, &count);

    for (size_t i = 0; i < count; i++) {
        if (placeholder_is(sorted[i]))
            continue;
        if (sorted[i]->desired == AGENT_DESIRED_LAUNCHED)
            each(sorted[i]->name, UNIT_STATE_LAUNCHED, data);
        else if (sorted[i]->desired == AGENT_DESIRED_LOADED)
            each(sorted[i]->name, UNIT_STATE_LOADED, data);
    }
}

bool agent_owns(const struct agent *agent, const char *name)
{
    const struct local_unit *unit = agent_find(agent, name);

    return unit != NULL && !agent_unit_is_foreign(unit) &&
           (unit->written != NULL || unit->record.hash[0] != '\0');
}

bool agent_may_use_api(const struct agent *agent, const char *name)
{
    const struct local_unit *unit = agent_find(agent, name);

    /* The agent does not have the text of an older revision that is still running. */
    return unit != NULL &&
           (unit->record.restart || !revision_has_hash(unit->written, unit->record.hash) ||
            revision_contains(unit->written, "MaySetCredential") ||
            revision_contains(unit->written, "MayNotify") || revision_contains(unit->written, "MayRead") ||
            revision_contains(unit->written, "MayClaim"));
}

bool agent_is_job(const struct agent *agent, const char *name)
{
    const struct local_unit *unit = agent_find(agent, name);

    return unit != NULL && (unit->is_job || placeholder_is(unit));
}

size_t agent_unit_count(const struct agent *agent)
{
    return HASH_COUNT(agent->units);
}

bool agent_is_informed(const struct agent *agent)
{
    if (!agent->attached)
        return false;
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (!unit->state.known || systemd_runs_is_being_identified(unit))
            return false;
    return true;
}

bool agent_bus_connected(const struct agent *agent)
{
    return agent->attached;
}

/* ---- begin and end ---- */

/* The state file or a link names this unit, but its file is missing. systemd may still run it, and only
 * the agent would stop it. */
static void on_leftover(const char *name, void *data)
{
    if (!unit_name_is_template(name) && agent_find(data, name) == NULL)
        agent_unit_adopt(data, name, NULL, 0);
}

static void on_record(const char *name, const struct agent_record *record, void *data)
{
    struct agent *agent = data;
    struct local_unit *unit;

    if (record != NULL)
        on_leftover(name, agent);
    unit = agent_find(agent, name);
    if (unit == NULL)
        return;
    unit->record = record != NULL ? *record : (struct agent_record){0};
    agent_unit_set_skipped(agent, unit, unit->record.skipped);
}

static void on_file(const char *name, const char *text, size_t size, void *data)
{
    if (unit_name_is_template(name))
        agent_templates_add_installed(data, name, text, size);
    else
        agent_unit_adopt(data, name, text, size);
}

/* A new value of a credential changes the unit's file, but not its revision. So the record does not tell
 * whether systemd has read the file. */
static bool has_values(const struct local_unit *unit)
{
    _cleanup_(strlist_done) struct strlist granted = {0};

    written_unit_select(revision_tokens(unit->written), GRANT_STEP ":", &granted);
    return granted.count > 0;
}

/* Continues what an earlier fleetd had begun: files that were written, but that systemd has not loaded. */
static void adopt_files(struct agent *agent)
{
    struct local_unit *unit, *tmp;

    /* These units were never loaded by systemd, or were forgotten: if one runs, it is not the cluster's. */
    HASH_ITER (hh, agent->units, unit, tmp)
        if (unit->file.is_missing && unit->record.hash[0] == '\0' && !unit->record.displaced)
            agent_unit_free(agent, unit);
    if (agent->links != NULL)
        agent_files_links(agent->links, agent->directory, on_leftover, agent);
    HASH_ITER (hh, agent->units, unit, tmp) {
        unit->link.exists = !unit->file.is_missing && revision_has_hash(unit->written, unit->record.hash);
        unit->link.stale = unit->link.exists && !unit->record.halfway && !has_values(unit)
                               ? AGENT_STALE_NO
                               : AGENT_STALE_UNKNOWN;
        if (agent_dropin_notes(&unit->dropin)) /* systemd may still have the command of an older form. */
            unit->link.stale = AGENT_STALE_UNKNOWN;
        unit->may_run = true;
        unit->link.untried = !unit->link.exists;
        unit->record.earlier_run |= !unit->link.exists;
        unit->link.must_disable = !unit->link.exists; /* An older content may have been enabled. */
        /* Running units get the same drop-in as those that are started from now on. */
        if (unit->dropin.old)
            agent_unit_renew_dropin(agent, unit);
    }
}

static void agent_free(struct agent *agent)
{
    struct local_unit *unit, *tmp;

    HASH_ITER (hh, agent->units, unit, tmp)
        agent_unit_free(agent, unit);
    name_set_done(&agent->awaited);
    failure_reason_drop(agent);
    serving_free(agent);
    agent_templates_done(agent);
    agent_records_done(&agent->records);
    agent_runs_done(agent);
    agent_lease_done(agent);
    port_pool_done(&agent->port_pool);
    free(agent->dropin_directory);
    if (agent->directory_fd >= 0)
        close(agent->directory_fd);
    free(agent->directory);
    free(agent->credentials_directory);
    free(agent->links);
    free(agent->own_unit);
    free(agent);
}

/* Returns the path as systemd writes it into its links. The caller owns it. */
static char *without_slashes(const char *path)
{
    size_t size = strlen(path);

    while (size > 1 && path[size - 1] == '/')
        size--;
    return xstrndup(path, size);
}

/* Returns the directory in which LinkUnitFiles and EnableUnitFiles create links (systemd.unit(5)). */
static char *links_directory(bool user)
{
    const char *runtime = getenv("XDG_RUNTIME_DIR");

    if (!user)
        return xstrdup("/run/systemd/system");
    return runtime != NULL ? xasprintf("%s/systemd/user", runtime) : NULL;
}

int agent_new(uv_loop_t *loop, const struct agent_config *config, const struct agent_callbacks *callbacks,
              void *data, struct agent **ret, struct err *err)
{
    struct agent *agent = NEW0(struct agent);
    int r;

    agent->loop = loop;
    agent->callbacks = callbacks;
    agent->data = data;
    agent->own_address = config->own_address;
    agent->directory = without_slashes(config->units_directory);
    agent->credentials_directory = xstrdup(config->credentials_directory);
    agent->links = links_directory(config->user_bus);
    agent->user = config->user_bus;
    if ((config->user_bus ? sd_pid_get_user_unit : sd_pid_get_unit)(0, &agent->own_unit) < 0)
        agent->own_unit = NULL;
    agent->dropin_directory =
        xstrdup(config->dropin_directory != NULL ? config->dropin_directory : agent->links);
    agent->directory_fd = -1;
    agent->records.fd = -1;
    agent->closing = true; /* There are no handles on the loop yet. */
    agent_runs_init(agent, config->runs_directory);
    r = agent_files_open(agent->directory, &agent->directory_fd, err);
    if (r >= 0)
        r = agent_files_scan(agent->directory_fd, agent->directory, on_file, agent, err);
    if (r < 0) {
        agent_free(agent);
        return r;
    }
    if (config->boot_id != NULL)
        agent_records_expire(config->state_file, config->boot_id);
    agent_records_open(&agent->records, config->state_file, on_record, agent);
    agent->records.boot_id = xstrdup(config->boot_id);
    adopt_files(agent);
    agent_lease_init(agent, config->lease_file);
    agent->closing = false;
    uv_idle_init(loop, &agent->idle);
    uv_timer_init(loop, &agent->retry);
    agent->idle.data = agent->retry.data = agent;
    agent->reconcile = on_reconcile;
    agent_runs_start(agent);
    containers_start(agent, config);
    private_ports_start(agent, config);
    prepare_start(agent);
    serving_start(agent, config);
    agent->bus =
        bus_new(loop, config->user_bus ? BUS_SYSTEMD_USER : BUS_SYSTEMD, &agent_bus_callbacks, agent);
    agent->clock_watch = clock_watch_new(loop, agent_timers_clock_set, agent);
    agent_wake(agent);
    *ret = agent;
    return 0;
}

void agent_set_trees(struct agent *agent, struct trees *trees)
{
    agent->trees = trees;
    agent_templates_adopt_trees(agent);
}

static void on_closed(struct agent *agent)
{
    void (*done)(void *data) = agent->done;
    void *data = agent->done_data;

    agent_free(agent);
    if (done != NULL)
        done(data);
}

void agent_close(struct agent *agent, void (*done)(void *data), void *data)
{
    assert(!agent->closing);
    agent->closing = true;
    agent->on_closed = on_closed;
    agent->done = done;
    agent->done_data = data;
    agent->open_parts = 3 + agent->why_works + agent_runs_close(agent) + (agent->clock_watch != NULL);
    agent->open_parts += prepare_close(agent) + serving_close(agent);
    urls_close(agent);
    systemd_start_halfway(agent);
    agent_records_flush(&agent->records);
    systemd_calls_deliver(agent);
    agent_detach(agent);
    uv_close((uv_handle_t *)&agent->idle, agent_handle_closed);
    uv_close((uv_handle_t *)&agent->retry, agent_handle_closed);
    bus_close(agent->bus, agent_part_closed, agent);
    if (agent->clock_watch != NULL)
        clock_watch_close(agent->clock_watch, agent_part_closed, agent);
}
