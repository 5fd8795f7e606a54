/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs (RunOnce=yes): what users do about them, and laws 13 to 15. */
#include <config.h>

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-menu.h"
#include "tests/sim/sim-systemd.h"

#define JOBS 4u

static uint64_t last_round;

void sim_jobs_begin(void)
{
    last_round = 0;
}

/* ---- deeds ---- */

static const char *job_of(const struct sim_deed *deed)
{
    static const char *const jobs[JOBS] = {"j0.service", "j1.service", "j2.service", "j3.service"};

    return jobs[deed->mask % JOBS];
}

static void ask(const struct sim_deed *deed, const char *method, const char *body)
{
    _cleanup_(freep) char *path = xasprintf("/fleet/v1/units/%s", job_of(deed));

    sim_http(host_a(deed), method, path, body, sim_ignore_answer, NULL);
}

/* Each text is new. Some jobs fail everywhere or on some hosts, and some run for half a minute. */
void deed_submit_job(const struct sim_deed *deed)
{
    static const char *const programs[VARIANT_COUNT] = {"/bin/true",    "/bin/true",    "/bin/true",
                                                        SIM_FALSE "-1", SIM_FALSE "-2", SIM_FALSE};
    static const unsigned lengths_ms[] = {100, 3000, 12000, 30000};
    _cleanup_(strbuf_done) struct strbuf body = {0};

    strbuf_add(&body, "{\"desiredState\":\"launched\",\"options\":["
                      "{\"section\":\"Service\",\"name\":\"Type\",\"value\":\"oneshot\"},"
                      "{\"section\":\"X-Fleet\",\"name\":\"RunOnce\",\"value\":\"yes\"},");
    strbuf_addf(&body, "{\"section\":\"X-Fleet\",\"name\":\"FailureLimitBurst\",\"value\":\"%llu\"},",
                (unsigned long long)(deed->mask / JOBS % 4));
    strbuf_addf(&body,
                "{\"section\":\"Service\",\"name\":\"Environment\",\"value\":\"" SIM_WORK "%u ROUND=%llu\"},",
                lengths_ms[deed->mask / 16 % ARRAY_SIZE(lengths_ms)], (unsigned long long)++last_round);
    strbuf_addf(&body, "{\"section\":\"Service\",\"name\":\"ExecStart\",\"value\":\"%s\"}]}",
                programs[deed->variant]);
    sim_note(host_a(deed), "client: submit %s, round %llu", job_of(deed), (unsigned long long)last_round);
    ask(deed, "PUT", body.text);
}

void deed_change_job(const struct sim_deed *deed)
{
    static const char *const states[VARIANT_COUNT] = {"launched", "launched", "launched",
                                                      "loaded",   "inactive", NULL};
    const char *state = states[deed->variant];
    _cleanup_(freep) char *body = state != NULL ? xasprintf("{\"desiredState\":\"%s\"}", state) : NULL;

    sim_note(host_a(deed), "client: %s %s", state != NULL ? state : "destroy", job_of(deed));
    ask(deed, state != NULL ? "PUT" : "DELETE", body);
}

/* A running job dies, or an operator stops it, on whatever host it is. */
void deed_end_job(const struct sim_deed *deed)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        struct sim_unit *unit = sim_systemd_unit(&sim.hosts[i], job_of(deed));

        if (unit != NULL)
            sim_systemd_end_job(&sim.hosts[i], unit, deed->variant < 3);
    }
}

/* ---- laws ---- */

/* The launch for which a process was started with this generation; 0: unknown. */
static uint64_t launch_at(const struct history *history, uint64_t generation)
{
    const ssize_t i = sim_history_index(history, generation);

    return i >= 0 ? history->versions[i].launch : 0;
}

/* Whether the host may have missed what the others know: it was given up, or removed, since it was told to
 * run the job. */
static bool was_given_up(const struct sim_host *host, const struct history *history)
{
    const struct host_facts *facts = &laws.hosts[sim_original_index(host)];

    return facts->doubled || facts->removed_version > 0 ||
           (facts->lost_ms > 0 && facts->lost_ms >= sim_assigned(host, history->unit)->at_ms);
}

static void note_begun(struct history *history, uint64_t launch, const struct sim_host *host)
{
    if (launch != history->begun_launch)
        history->begun_count = 0;
    history->begun_launch = launch;
    if (history->begun_count < RUNS_MAX)
        history->begun[history->begun_count] = sim_original_index(host);
    history->begun_count++;
}

/* A second copy of a job that has succeeded elsewhere was stopped. If fleetd is killed just then, the next
 * one does not tell of the run: it only learns that the unit is to go. */
void sim_law_job_stopped(const struct sim_host *host, const struct sim_unit *unit)
{
    struct history *history = sim_history_of(unit->name);
    const unsigned index = sim_original_index(host);

    if (history->success_launch != history->begun_launch)
        return;
    for (size_t i = 0; i < history->begun_count && i < RUNS_MAX; i++)
        if (history->begun[i] == index) {
            history->begun[i] = UINT_MAX;
            return;
        }
}

void sim_law_job_started(const struct sim_host *host, const struct sim_unit *unit)
{
    struct history *history = sim_history_of(unit->name);
    const uint64_t launch = launch_at(history, unit->generation);

    if (unit->triggered_for_wall_ms != 0)
        return;
    if (sim_fleetd_acts(host)) /* Otherwise nobody may see how it ends. */
        note_begun(history, launch, host);
    if (launch == 0 || laws.hosts[sim_original_index(host)].doubled)
        return;
    if (sim_has_success(host, unit->name, launch))
        sim_fail("law 13: %s starts %s once more, though it has noted its success", host->name, unit->name);
    if (history->success_launch == launch &&
        sim_assigned(host, unit->name)->told_version >= history->success_version)
        sim_fail("law 13: %s starts %s once more, though the registry has its success", host->name,
                 unit->name);
}

/* Whether one host is a copy of the other. Only the disk of the first one has the note of the success: a
 * machine that comes back with another disk cannot know of it. */
static bool is_copy(const struct sim_host *host, const struct sim_host *other)
{
    return host != other && sim_original_index(host) == sim_original_index(other);
}

/* Whether the other success is of a host that was lost, and a new revision has come since. That success does
 * not finish the job, so nothing stops the second copy. */
static bool has_outlived_launch(const struct history *history, uint64_t launch)
{
    return launch != history->launch &&
           laws.hosts[sim_original_index(&sim.hosts[history->done_index])].lost_ms > 0;
}

void sim_law_job_succeeded(const struct sim_host *host, const struct sim_unit *unit)
{
    struct history *history = sim_history_of(unit->name);
    const uint64_t launch = launch_at(history, unit->since_generation);

    if (launch == 0 || unit->triggered_for_wall_ms != 0)
        return;
    if (history->done_launch == launch && !is_copy(host, &sim.hosts[history->done_index]) &&
        !has_outlived_launch(history, launch) && !was_given_up(host, history) &&
        !was_given_up(&sim.hosts[history->done_index], history))
        sim_fail("law 14: %s succeeds on %s, and has succeeded on %s", unit->name, host->name,
                 sim.hosts[history->done_index].name);
    /* A full disk may have no room for the note, or has had none for the drop-in that writes it. If fleetd is
     * restarted before a leader hears of the success, nobody knows of it. */
    history->done_launch = host->disk_full || unit->loaded_dropin.job == 0 ? 0 : launch;
    history->done_index = host->index;
}

void sim_note_runs(const Fleet__RecordRuns *command)
{
    for (size_t i = 0; i < command->n_timers; i++)
        sim_note(NULL, "    trigger: %s, planned for %llu", command->timers[i]->unit,
                 (unsigned long long)command->timers[i]->planned_wall_ms);
    for (size_t i = 0; i < command->n_runs; i++) {
        const Fleet__Run *run = command->runs[i];

        sim_note(NULL, "    run: %s on %s, %s%s (generation %llu, %.8s) %s", run->unit,
                 sim_host_by_id(run->machine_id)->name, run_result_to_string(registry_run_from(run).result),
                 run->final ? " for good" : "", (unsigned long long)run->generation, run->hash, run->reason);
    }
}

void sim_note_job(struct history *history, const struct registry_unit *unit)
{
    if (history->launch != unit->runs.launch) {
        history->launch = unit->runs.launch;
        history->launched_after = unit->runs.all;
    }
    if (unit->runs.finished != RUN_SUCCEEDED || history->success_launch == unit->runs.launch)
        return;
    history->success_launch = unit->runs.launch;
    history->success_version = registry_version(laws.truth);
}

static size_t count_begun(const struct history *history, unsigned index)
{
    size_t count = 0;

    for (size_t i = 0; i < history->begun_count; i++)
        count += history->begun[i] == index;
    return count;
}

static size_t count_listed(const struct registry_unit *unit, uint32_t after, const char *machine_id)
{
    size_t count = 0;

    for (size_t i = 0; i < unit->runs.count; i++)
        count += unit->runs.items[i].number > after && streq(unit->runs.items[i].machine_id, machine_id);
    return count;
}

/* The registry does not list the run of a job that the loss of its home has interrupted. A failover also
 * gives up a home that only hangs (law 14), with the writes of a success that it could not report. */
void sim_law_failed_over(const struct sim_host *old_home, const char *unit)
{
    const struct registry_unit *job = registry_unit(laws.truth, unit);
    struct history *history = sim_history_of(unit);
    const size_t count = history->begun_count;

    if (history->done_index == old_home->index && history->success_launch != history->done_launch)
        history->done_launch = 0;
    if (job == NULL || count == 0 || count > RUNS_MAX || history->begun[count - 1] != old_home->index ||
        history->done_launch == history->begun_launch)
        return;
    if (count_begun(history, old_home->index) >
        count_listed(job, history->launched_after, old_home->machine_id))
        history->begun[count - 1] = UINT_MAX;
}

const char *sim_unlisted_job(void)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count; i++) {
        const struct history *history = sim_is_job(units[i]->name) ? sim_history_of(units[i]->name) : NULL;

        /* What a user has stopped may have ended on a machine that was silent then. */
        if (history == NULL || units[i]->runs.finished == RUN_NONE ||
            history->begun_launch != units[i]->runs.launch || history->begun_count > RUNS_MAX ||
            units[i]->runs.all > history->launched_after + RUNS_MAX)
            continue;
        for (unsigned host = 0; host < sim.host_count; host++)
            /* The leader may take a copy for the host. */
            if (!sim.hosts[host].was_copied &&
                count_begun(history, host) >
                    count_listed(units[i], history->launched_after, sim.hosts[host].machine_id))
                return units[i]->name;
    }
    return NULL;
}
