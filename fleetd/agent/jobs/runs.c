/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/runs.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/jobs/planned_time.h"
#include "fleetd/agent/jobs/run_disk.h"
#include "fleetd/agent/jobs/run_files.h"
#include "fleetd/agent/jobs/run_peak.h"
#include "fleetd/agent/state.h"

#define SYNC_MS  2000u /* A leader that can be reached has noted a success by then. */
#define LEFT_MAX 1000u /* Units that have left the host, and whose runs an older leader never notes. */

/* ---- the runs ---- */

/* NULL: there is no such run, or not any more. */
static struct agent_run *find_run(const struct agent *agent, const char *invocation,
                                  struct unit_runs **ret_runs)
{
    struct unit_runs **found = name_map_get(&agent->runs.invocations, invocation),
                     *runs = found != NULL ? *found : NULL;

    *ret_runs = runs;
    for (size_t i = 0; runs != NULL && i < runs->count; i++)
        if (streq(runs->items[i].invocation, invocation))
            return &runs->items[i];
    return NULL;
}

static void on_sync(uv_timer_t *timer)
{
    struct agent *agent = timer->data;
    struct strlist *unsynced = &agent->runs.unsynced;

    for (size_t i = 0; i < unsynced->count; i++) {
        struct unit_runs *runs;
        const struct agent_run *run = find_run(agent, unsynced->items[i], &runs);

        if (run != NULL && !run->is_noted)
            run_disk_sync(agent, run->invocation);
    }
    strlist_done(unsynced);
}

static void remove_run(struct agent *agent, struct unit_runs *runs, size_t index)
{
    name_map_remove(&agent->runs.invocations,
                    name_map_get(&agent->runs.invocations, runs->items[index].invocation));
    runs->count--;
    memmove(&runs->items[index], &runs->items[index + 1], (runs->count - index) * sizeof *runs->items);
}

static void runs_free(struct agent *agent, struct unit_runs *runs)
{
    while (runs->count > 0)
        remove_run(agent, runs, runs->count - 1);
    free(runs->items);
    name_map_remove(&agent->runs.units, runs);
}

/* Forgets the oldest run, but a success only if there is nothing else. */
static void drop_oldest(struct agent *agent, struct unit_runs *runs)
{
    size_t i = 0;

    while (i < runs->count && runs->items[i].result == RUN_SUCCEEDED)
        i++;
    i = i < runs->count ? i : 0;
    run_disk_remove(agent, runs->items[i].invocation);
    remove_run(agent, runs, i);
}

/* Forgets the runs of the unit that has left this host first, if there are too many such units. */
static void limit_left(struct agent *agent)
{
    if (name_map_count(&agent->runs.units) <= HASH_COUNT(agent->units) + LEFT_MAX)
        return;
    NAME_MAP_FOREACH (struct unit_runs, runs, &agent->runs.units) {
        if (agent_find(agent, name_map_name(runs)) != NULL)
            continue;
        while (runs->count > 0)
            drop_oldest(agent, runs);
        runs_free(agent, runs);
        return;
    }
}

static void find_planned_time(const struct agent *agent, struct agent_run *run)
{
    if (run->planned_ms == 0)
        run->planned_ms = agent_timer_planned_ms(agent, run->unit, run->begin_ms);
    if (run->begin_ms < run->planned_ms && run->planned_ms <= run->end_ms)
        run->begin_ms = run->planned_ms; /* The clock of files is a little behind. */
}

/* Adds the run in the order of the ends. */
static void keep(struct agent *agent, const struct agent_run *run)
{
    struct unit_runs *runs;
    size_t at;

    if (find_run(agent, run->invocation, &runs) != NULL)
        return;
    runs = NAME_MAP_ENSURE(&agent->runs.units, run->unit, struct unit_runs);
    *NAME_MAP_ENSURE(&agent->runs.invocations, run->invocation, struct unit_runs *) = runs;
    if (runs->count == RUNS_MAX)
        drop_oldest(agent, runs);
    GROW(runs->items, runs->capacity, runs->count + 1);
    for (at = runs->count++; at > 0 && runs->items[at - 1].end_ms > run->end_ms; at--)
        runs->items[at] = runs->items[at - 1];
    runs->items[at] = *run;
    find_planned_time(agent, &runs->items[at]);
    runs->unreported = true;
    if (run->result != RUN_SUCCEEDED)
        return;
    strlist_add(&agent->runs.unsynced, run->invocation);
    if (!agent->closing && !uv_is_active((uv_handle_t *)&agent->runs.sync))
        uv_timer_start(&agent->runs.sync, on_sync, SYNC_MS, 0);
}

void agent_runs_add(struct agent *agent, const struct agent_run *run, bool is_on_disk)
{
    struct local_unit *unit = agent_find(agent, run->unit);
    struct unit_runs *runs;

    /* An earlier fleetd may have told it. */
    if (run->result != RUN_SUCCEEDED && find_run(agent, run->invocation, &runs) == NULL)
        agent_log(run->unit, LOG_INFO, "its run %s: %s",
                  run->result == RUN_INTERRUPTED ? "was interrupted"
                  : run->result == RUN_EXPIRED   ? "has expired"
                                                 : "has failed",
                  run->reason);
    keep(agent, run);
    limit_left(agent);
    if (!is_on_disk)
        run_disk_write(agent, run);
    if (unit != NULL) {
        agent_unit_mark_dirty(agent, unit);
        agent_unit_mark_unreported(agent, unit);
    }
    agent_wake(agent);
}

/* ---- what the leader has noted ---- */

/* Whether the job has succeeded with the content that it has now, since it was launched. */
static bool is_success_of(const struct agent_run *run, const struct local_unit *unit)
{
    return run->result == RUN_SUCCEEDED && run->generation >= unit->launch && streq(run->hash, unit->hash);
}

/* Removes the notes of noted successes, unless the share still has this launch of the job. */
static void tidy(struct agent *agent, struct unit_runs *runs)
{
    const struct local_unit *unit = agent_find(agent, name_map_name(runs));

    for (size_t i = runs->count; i-- > 0;) {
        const bool is_needed = unit != NULL && (unit->desired == AGENT_DESIRED_UNKNOWN ||
                                                (unit->desired == AGENT_DESIRED_LAUNCHED && unit->is_job &&
                                                 is_success_of(&runs->items[i], unit)));

        if (!runs->items[i].is_noted || is_needed)
            continue;
        run_disk_remove(agent, runs->items[i].invocation);
        remove_run(agent, runs, i);
    }
    if (runs->count == 0)
        runs_free(agent, runs);
}

void agent_run_noted(struct agent *agent, const char *invocation)
{
    struct unit_runs *runs;
    struct agent_run *run = find_run(agent, invocation, &runs);

    if (run == NULL)
        return;
    if (run->result == RUN_SUCCEEDED) {
        run->is_noted = true;
    } else {
        run_disk_remove(agent, run->invocation);
        remove_run(agent, runs, (size_t)(run - runs->items));
    }
    tidy(agent, runs);
}

static bool has_succeeded(const struct unit_runs *runs, const struct local_unit *unit)
{
    for (size_t i = 0; i < runs->count; i++)
        if (is_success_of(&runs->items[i], unit))
            return true;
    return false;
}

void agent_runs_update_unit(struct agent *agent, struct local_unit *unit)
{
    struct unit_runs *runs = name_map_get(&agent->runs.units, unit->name);

    unit->has_succeeded = unit->is_job && runs != NULL && has_succeeded(runs, unit);
    if (runs != NULL)
        tidy(agent, runs);
}

/* ---- reports ---- */

static Fleet__Run *run_message(struct unit_report *report, struct agent_run *run)
{
    Fleet__Run *message = unit_report_run(report, run->invocation);

    message->result = (Fleet__RunResult)run->result; /* The same numbers (run_note.h). */
    message->planned_wall_ms = run->planned_ms;
    message->begin_wall_ms = run->begin_ms;
    message->end_wall_ms = run->end_ms;
    message->exit_status = run->exit_status;
    message->reason = run->reason;
    message->cpu_usec = run->cpu_usec;
    message->memory_peak = run->memory_peak;
    message->hash = run->hash;
    message->generation = run->generation;
    return message;
}

void agent_runs_fill_report(const struct agent *agent, struct unit_report *report)
{
    struct unit_runs *runs = name_map_get(&agent->runs.units, report->message.name);

    if (runs == NULL)
        return;
    report->message.ended_runs = unit_report_keep(report, xcalloc(runs->count, sizeof(Fleet__Run *)));
    report->message.n_ended_runs = runs->count;
    for (size_t i = 0; i < runs->count; i++) {
        /* At the start of fleetd, notes are read before timers are known. */
        find_planned_time(agent, &runs->items[i]);
        report->message.ended_runs[i] = run_message(report, &runs->items[i]);
    }
    runs->unreported = false;
}

void agent_runs_report_left(const struct agent *agent, bool all, agent_report_handler *each, void *data)
{
    NAME_MAP_FOREACH (struct unit_runs, runs, &agent->runs.units) {
        _cleanup_(unit_report_done) struct unit_report report = {.message = FLEET__UNIT_REPORT__INIT};

        if (runs->count == 0 || (!all && !runs->unreported) || agent_find(agent, name_map_name(runs)) != NULL)
            continue;
        report.message.name = (char *)name_map_name(runs);
        report.message.gone = true;
        agent_runs_fill_report(agent, &report);
        each(&report.message, data);
    }
}

/* ---- life ---- */

static void on_note(const struct agent_run *run, void *data)
{
    keep(data, run);
}

void agent_runs_init(struct agent *agent, const char *directory)
{
    struct err err = {0};
    int r;

    if (directory == NULL)
        return;
    agent->runs.directory = xstrdup(directory);
    r = run_files_open(directory, on_note, agent, &err);
    if (r < 0)
        log_error("%s: after a restart of fleetd, a job that has succeeded may run once more",
                  err_text(&err, r));
}

/* The newest success of a job that some note tells. */
struct success {
    const struct local_unit *unit;
    struct agent_run *run;
    bool is_found;
};

static void on_success(const struct agent_run *run, void *data)
{
    struct success *success = data;

    if (!streq(run->unit, success->unit->name) || !is_success_of(run, success->unit) ||
        (success->is_found && run->generation < success->run->generation))
        return;
    *success->run = *run;
    success->is_found = true;
}

bool agent_runs_find_success(const struct agent *agent, const struct local_unit *unit, struct agent_run *ret)
{
    struct success success = {.unit = unit, .run = ret};

    return agent->runs.directory != NULL &&
           run_files_open(agent->runs.directory, on_success, &success, NULL) >= 0 && success.is_found;
}

bool agent_runs_add_missed_success(struct agent *agent, const struct local_unit *unit)
{
    struct agent_run run;

    /* An earlier fleetd may have started it, or this one just before it lost its connection to systemd. */
    if (!unit->is_job || unit->record.asked == 0 || !agent_runs_find_success(agent, unit, &run))
        return false;
    agent_runs_add(agent, &run, true);
    return true;
}

void agent_runs_start(struct agent *agent)
{
    uv_timer_init(agent->loop, &agent->runs.sync);
    agent->runs.sync.data = agent;
    uv_timer_init(agent->loop, &agent->runs.sample);
    agent->runs.sample.data = agent;
    if (agent->runs.unsynced.count > 0)
        uv_timer_start(&agent->runs.sync, on_sync, SYNC_MS, 0);
}

int agent_runs_close(struct agent *agent)
{
    uv_close((uv_handle_t *)&agent->runs.sync, agent_handle_closed);
    uv_close((uv_handle_t *)&agent->runs.sample, agent_handle_closed);
    return 2 + run_disk_is_busy(agent);
}

void agent_runs_done(struct agent *agent)
{
    NAME_MAP_FOREACH (struct unit_runs, runs, &agent->runs.units)
        runs_free(agent, runs);
    run_peak_done(agent);
    strlist_done(&agent->runs.unsynced);
    free(agent->runs.directory);
}
