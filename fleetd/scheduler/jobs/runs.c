/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/runs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/numbering.h"
#include "fleetd/scheduler/events/charges.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/state.h"
#include "fleetd/scheduler/jobs/timers.h"
#include "fleetd/scheduler/machine_budget.h"
#include "fleetd/scheduler/mirrors/migrations.h"
#include "protocol/limits.h"
#include "raftstore/registry/contents.h"

/* The estimated size that one RecordRuns command may have, and that of a run besides its texts. */
#define COMMAND_BYTES (COMMAND_MAX / 2)
#define RUN_BYTES     256u

/* Its key is the machine, the unit, and the run there. The runs are in the order in which they were reported.
 */
struct open_run {
    struct ended_run what;
    bool in_flight;
};

/* A unit with runs that the registry does not have. */
struct open_unit {
    size_t count;
    bool in_flight; /* One of them is. */
};

static const uint8_t no_invocation[INVOCATION_SIZE];

/* ---- runs that the registry does not have ---- */

static struct open_unit *find_unit(const struct scheduler *scheduler, const char *name)
{
    return name_map_get(&scheduler->jobs->open_units, name);
}

/* Copies the run's texts, within their limits. */
static struct ended_run ended_run_of(const struct host *host, const char *unit,
                                     const struct registry_run *run)
{
    struct ended_run ended = {.unit = xstrdup(unit), .run = *run};

    ended.run.machine_id = xstrdup(host->id);
    ended.run.hash = xstrndup(run->hash, strnlen(run->hash, UNIT_HASH_SIZE));
    ended.run.reason = xstrndup(run->reason, strnlen(run->reason, RUN_REASON_MAX));
    return ended;
}

static void remove_run(struct scheduler *scheduler, struct open_run *run)
{
    struct host *host = host_find(scheduler->hosts, run->what.run.machine_id);
    struct open_unit *unit = find_unit(scheduler, run->what.unit);

    if (host != NULL && host->open_run_count > 0)
        host->open_run_count--;
    if (--unit->count == 0)
        name_map_remove(&scheduler->jobs->open_units, unit);
    ended_run_done(&run->what);
    name_map_remove(&scheduler->jobs->open_runs, run);
}

static char *key_of(const char *machine_id, const char *unit, const struct registry_run *run)
{
    char invocation[2 * INVOCATION_SIZE + 1];

    for (size_t i = 0; i < INVOCATION_SIZE; i++)
        snprintf(invocation + 2 * i, 3, "%02x", run->invocation[i]);
    return xasprintf("%s %s %s %llu", machine_id, unit, invocation,
                     memcmp(run->invocation, no_invocation, INVOCATION_SIZE) == 0
                         ? (unsigned long long)run->generation
                         : 0);
}

static bool has_room_for_run(const struct scheduler *scheduler, const struct host *host, const char *name)
{
    const struct open_unit *unit = find_unit(scheduler, name);
    size_t own = 0;

    if (host->open_run_count >= RUNS_OPEN_MAX)
        return false;
    if (unit == NULL || unit->count < UNIT_RUNS_OPEN_MAX)
        return true;
    for (const struct open_run *run = name_map_first(&scheduler->jobs->open_runs);
         run != NULL && own < UNIT_RUNS_OPEN_MAX; run = name_map_next(run))
        own += streq(run->what.unit, name) && streq(run->what.run.machine_id, host->id);
    return own < UNIT_RUNS_OPEN_MAX;
}

/* A run without room is not acknowledged, so its machine reports it again. */
static void add_run(struct scheduler *scheduler, struct host *host, const char *unit,
                    const struct registry_run *run)
{
    _cleanup_(freep) char *key = key_of(host->id, unit, run);

    if (name_map_get(&scheduler->jobs->open_runs, key) != NULL || !has_room_for_run(scheduler, host, unit))
        return;
    NAME_MAP_ENSURE(&scheduler->jobs->open_runs, key, struct open_run)->what = ended_run_of(host, unit, run);
    NAME_MAP_ENSURE(&scheduler->jobs->open_units, unit, struct open_unit)->count++;
    host->open_run_count++;
    scheduler_mark(scheduler, unit);
}

/* A lost machine adds no runs, so the decision can wait for all of them. */
static bool must_be_proposed_first(const struct scheduler *scheduler, const struct open_run *run)
{
    const struct host *host = host_find(scheduler->hosts, run->what.run.machine_id);

    return !run->in_flight &&
           (!find_unit(scheduler, run->what.unit)->in_flight || host == NULL || host->state == MACHINE_LOST);
}

bool scheduler_move_awaits_run(const struct scheduler *scheduler,
                               bool (*may_move)(const struct scheduler *scheduler, const char *unit))
{
    NAME_MAP_FOREACH (const struct open_run, run, &scheduler->jobs->open_runs)
        if (must_be_proposed_first(scheduler, run) && may_move(scheduler, run->what.unit))
            return true;
    return false;
}

bool scheduler_has_open_run(const struct scheduler *scheduler, const char *unit)
{
    return jobs_have_open_run(scheduler->jobs, unit);
}

void scheduler_init_jobs(struct scheduler *scheduler)
{
    scheduler->jobs = NEW0(struct jobs);
}

void scheduler_forget_jobs(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct open_run, run, &scheduler->jobs->open_runs)
        remove_run(scheduler, run);
    name_map_done(&scheduler->jobs->open_timers, NULL);
    name_map_done(&scheduler->jobs->tries, NULL);
    name_set_done(&scheduler->jobs->due_tries);
    free(scheduler->jobs);
}

/* ---- what machines report ---- */

/* Tells the machine that it may forget the run. */
static void note(struct effects *out, const char *machine_id, const uint8_t *invocation)
{
    struct effect *effect = out->count > 0 ? &out->items[out->count - 1] : NULL;

    if (effect == NULL || effect->kind != EFFECT_RUNS_NOTED || !streq(effect->machine_id, machine_id)) {
        effect = effects_add(out, EFFECT_RUNS_NOTED);
        snprintf(effect->machine_id, sizeof effect->machine_id, "%s", machine_id);
    }
    GROW(effect->invocations, effect->invocation_capacity, effect->invocation_count + 1);
    memcpy(effect->invocations[effect->invocation_count++], invocation, INVOCATION_SIZE);
}

static bool is_known(const struct registry_unit *unit, const struct registry_run *run)
{
    const struct registry_run *known = registry_run_of(unit, run->invocation);

    /* A new fleetd repeats the last run of a timer's service, and cannot tell whether it was stopped. */
    return known != NULL && (known->result == run->result || !scheduler_is_job(unit));
}

/* The last run of a global unit on a machine is kept here only: there may be one on each machine every
 * minute. So is that of a job while the cluster's feature level has no runs. */
static void keep_last_run(struct host *host, const char *unit, const struct registry_run *run)
{
    struct ended_run *last = NAME_MAP_ENSURE(&host->global_runs, unit, struct ended_run);

    ended_run_done(last);
    *last = ended_run_of(host, unit, run);
}

static void take_run(struct scheduler *scheduler, struct host *host, const char *name,
                     const Fleet__Run *message, bool counts, struct effects *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct registry_run run = registry_run_from(message);
    const bool is_recorded = registry_level(scheduler->registry) >= FEATURE_LEVEL_JOBS;

    if (memcmp(run.invocation, no_invocation, INVOCATION_SIZE) == 0)
        return; /* It could not be noted. */
    if (counts && (unit->requirements->global || (!is_recorded && scheduler_is_job(unit))))
        keep_last_run(host, name, &run);
    if (!counts || unit->requirements->global || !is_recorded || is_known(unit, &run)) {
        note(out, host->id, run.invocation);
        return;
    }
    add_run(scheduler, host, name, &run);
    scheduler_take_timer_of_run(scheduler, name, &run);
}

void scheduler_take_runs(struct scheduler *scheduler, struct host *host, const struct checked_report *report,
                         struct effects *out)
{
    const Fleet__Run *run;
    bool counts;

    for (size_t i = 0; (run = checked_report_run(report, i, &counts)) != NULL; i++)
        take_run(scheduler, host, checked_report_unit(report), run, counts, out);
}

void scheduler_add_unseen_run(struct scheduler *scheduler, const struct registry_unit *unit,
                              enum run_result result, const char *reason)
{
    struct host *host = host_find(scheduler->hosts, unit->target);
    const struct registry_run *kept = scheduler_global_run(scheduler, unit->target, unit->name);

    if (kept != NULL && kept->generation == unit->generation) /* From before the level was raised. */
        add_run(scheduler, host, unit->name, kept);
    else if (host != NULL)
        add_run(scheduler, host, unit->name,
                &(struct registry_run){
                    .result = result,
                    .hash = (char *)unit->content->hash,
                    .generation = unit->generation,
                    .reason = (char *)reason,
                });
}

bool scheduler_carry_over_success(struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_run *last = registry_last_run(unit);
    const struct registry_content *content;
    struct registry_run run;

    if (unit->runs.edited_launch == 0 || last == NULL || last->result != RUN_SUCCEEDED ||
        last->generation < unit->runs.edited_launch || !streq(last->machine_id, unit->target))
        return false;
    content = registry_find_content(scheduler->registry, unit, last->hash);
    if (content == NULL ||
        !registry_content_runs_alike(content, unit->content->text, unit->content->text_size))
        return false;
    run = *last;
    run.hash = (char *)unit->content->hash;
    run.generation = unit->generation;
    add_run(scheduler, host_find(scheduler->hosts, unit->target), unit->name, &run);
    return true;
}

/* Whether the job has ended elsewhere, by the late report of a machine that was given up, and the registry
 * knows nothing of the second run on this one. */
static bool is_overtaken(const struct registry_unit *unit, const struct host *host, uint64_t generation)
{
    for (size_t i = 0; i < unit->runs.count; i++)
        if (streq(unit->runs.items[i].machine_id, host->id) && unit->runs.items[i].generation >= generation)
            return false;
    return unit->runs.finished != RUN_NONE && generation >= unit->runs.launch;
}

struct running_job *scheduler_running_jobs(const struct scheduler *scheduler, const struct host *host,
                                           size_t *ret_count)
{
    struct running_job *jobs = NULL;
    size_t count = 0, capacity = 0;

    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit == NULL || !scheduler_is_job(unit) || !copy_may_run(&entry->report) ||
            !copy_has_run(&entry->report))
            continue;
        if (!streq(unit->target, host->id) &&
            !is_overtaken(unit, host, copy_begun_generation(&entry->report)))
            continue;
        GROW(jobs, capacity, count + 1);
        jobs[count++] =
            (struct running_job){unit, entry->report.details->present_run, entry->report.generation};
    }
    *ret_count = count;
    return jobs;
}

void scheduler_find_vanished(struct scheduler *scheduler, struct host *host, const struct running_job *before,
                             size_t count, bool was_booted)
{
    for (size_t i = 0; i < count; i++) {
        const struct scheduler_report *report = host_report(host, before[i].unit->name);
        const uint8_t *present = copy_may_run(report) ? report->details->present_run.invocation : NULL;
        struct registry_run run = {
            .result = RUN_INTERRUPTED,
            .hash = (char *)before[i].unit->content->hash,
            .generation = before[i].generation,
            .begin_wall_ms = before[i].run.begin_wall_ms,
            .planned_wall_ms = before[i].run.planned_wall_ms,
            .reason = (char *)(was_booted ? "its machine went down" : RUN_REASON_UNSEEN_STOP),
        };

        /* A new fleetd reports a run that it has missed, but only of a job that it is to run. */
        if (!was_booted && streq(before[i].unit->target, host->id))
            continue;
        /* A fleetd that has just been started does not know yet which run it is. */
        if ((present != NULL && (memcmp(present, no_invocation, INVOCATION_SIZE) == 0 ||
                                 memcmp(present, before[i].run.invocation, INVOCATION_SIZE) == 0)) ||
            scheduler_has_open_run(scheduler, before[i].unit->name) ||
            registry_run_of(before[i].unit, before[i].run.invocation) != NULL)
            continue;
        memcpy(run.invocation, before[i].run.invocation, INVOCATION_SIZE);
        add_run(scheduler, host, before[i].unit->name, &run);
    }
}

/* An id for a run that nobody knows any more. It is not noted twice by it. */
static void make_invocation(const struct registry_unit *unit, const char *boot_id, uint8_t *ret)
{
    _cleanup_(freep) char *text =
        xasprintf("%s %s %llu", boot_id, unit->name, (unsigned long long)unit->generation);
    char hash[UNIT_HASH_SIZE];

    unit_hash(text, strlen(text), hash);
    hash[2 * INVOCATION_SIZE] = '\0';
    id_from_hex(hash, ret, INVOCATION_SIZE);
}

/* The timer had started a job before the machine went down, and no run of that has been noted since. */
static void find_forgotten_of_timer(struct scheduler *scheduler, struct host *host,
                                    const struct registry_unit *timer, const char *boot_id)
{
    const struct registry_unit *job = scheduler_service_of(scheduler, timer);
    const struct scheduler_report *report = job != NULL ? host_report(host, job->name) : NULL;
    struct registry_run run = {
        .result = RUN_INTERRUPTED,
        .begin_wall_ms = registry_extras(timer)->timer.triggered_wall_ms,
        .planned_wall_ms = registry_extras(timer)->timer.planned_wall_ms,
        .reason = (char *)"its machine went down",
    };

    if (job == NULL || job->desired != UNIT_STATE_LOADED ||
        !scheduler_timer_is_interrupted(scheduler, timer) || copy_may_run(report) ||
        scheduler_has_open_run(scheduler, job->name))
        return;
    run.hash = (char *)job->content->hash;
    run.generation = job->generation;
    make_invocation(timer, boot_id, run.invocation);
    add_run(scheduler, host, job->name, &run);
}

/* Whether the job's attempt has a run, and its machine has not started it again. A machine does that after
 * each reboot. The registry does not have the present reboot yet. */
static bool has_waited_since_run(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_run *run = scheduler_run_of_try(unit);
    const struct registry_event *event;
    struct event_reader reader;

    if (run == NULL || run->end_wall_ms == 0)
        return run != NULL;
    /* The run's end is by the machine's clock, which may be behind. The placement is by the events' clock. */
    event_reader_init(&reader, scheduler->registry, registry_last_event_number(scheduler->registry));
    while ((event = event_reader_previous(&reader)) != NULL &&
           event->wall_ms >= later_ms(run->end_wall_ms, unit->placed_wall_ms))
        if (event->kind == EVENT_MACHINE_REBOOTED && streq(event->machine_id, unit->target))
            return false;
    return true;
}

/* Whether the job may have been running on the host: it is placed there, or its next machine still waits for
 * the result of its last run there. */
static bool may_have_run(const struct scheduler *scheduler, const struct host *host,
                         const struct registry_unit *unit)
{
    const struct registry_run *last = registry_last_run(unit);

    if (streq(unit->target, host->id))
        return !has_waited_since_run(scheduler, unit);
    return registry_previous_on(unit, host->id) != NULL &&
           scheduler_report(scheduler, unit->target, unit->name) == NULL &&
           (last == NULL || (last->result != RUN_INTERRUPTED && last->generation < unit->runs.launch));
}

/* A run of which the registry has only the placement. */
static struct registry_run presumed_run(const struct scheduler *scheduler, const struct host *host,
                                        const struct registry_unit *unit)
{
    struct registry_run run = {
        .result = RUN_INTERRUPTED,
        .hash = (char *)unit->content->hash,
        .begin_wall_ms = unit->placed_wall_ms,
        .reason = (char *)"its machine went down",
    };

    make_invocation(unit, registry_machine(scheduler->registry, host->id)->boot_id, run.invocation);
    return run;
}

static bool may_lack_run(const struct scheduler *scheduler, const struct host *host,
                         const struct registry_unit *unit)
{
    return scheduler_is_job(unit) && unit->desired == UNIT_STATE_LAUNCHED &&
           !scheduler_has_open_run(scheduler, unit->name) && may_have_run(scheduler, host, unit);
}

void scheduler_find_abandoned(struct scheduler *scheduler, struct host *host)
{
    const struct registry_unit *unit;

    if (registry_level(scheduler->registry) < FEATURE_LEVEL_ARRIVALS ||
        registry_machine(scheduler->registry, host->id) == NULL)
        return;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id) {
        const struct scheduler_report *report = host_report(host, unit->name);
        struct registry_run run;

        if (streq(unit->target, host->id) || (host->called && !copy_may_run(report)) ||
            !may_lack_run(scheduler, host, unit))
            continue;
        run = presumed_run(scheduler, host, unit);
        if (report != NULL) { /* So the machine's late report replaces this run. */
            run.generation = report->generation;
            run.begin_wall_ms = report->details->present_run.begin_wall_ms;
            memcpy(run.invocation, report->details->present_run.invocation, INVOCATION_SIZE);
        }
        add_run(scheduler, host, unit->name, &run);
    }
}

void scheduler_find_forgotten(struct scheduler *scheduler, struct host *host)
{
    const char *boot_id = registry_machine(scheduler->registry, host->id)->boot_id;
    const struct registry_unit *unit;

    if (registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS)
        return;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id) {
        struct registry_run run;

        if (unit->requirements->timer_starts != NULL && streq(unit->target, host->id))
            find_forgotten_of_timer(scheduler, host, unit, boot_id);
        if (host_report(host, unit->name) != NULL || !may_lack_run(scheduler, host, unit))
            continue;
        run = presumed_run(scheduler, host, unit);
        add_run(scheduler, host, unit->name, &run);
    }
}

const struct registry_run *scheduler_global_run(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);
    const struct ended_run *last = host != NULL ? name_map_get(&host->global_runs, unit) : NULL;

    return last != NULL ? &last->run : NULL;
}

/* ---- the command ---- */

/* Each machine with a run in the command pays for the command once. */
static void charge_machines(struct scheduler *scheduler, const Fleet__RecordRuns *body)
{
    _cleanup_(numbering_done) struct numbering charged = {0};

    for (size_t i = 0; i < body->n_runs; i++) {
        const uint32_t before = charged.count;

        if (numbering_intern(&charged, body->runs[i]->machine_id) > before)
            machine_budget_charge(scheduler, body->runs[i]->machine_id, MACHINE_COST_ROUTINE,
                                  scheduler->now_ms);
    }
}

/* The message owns all its parts. */
static Fleet__Run *run_message_new(const struct ended_run *ended, bool final)
{
    Fleet__Run *message = NEW0(Fleet__Run);

    registry_run_message(&ended->run, message);
    message->unit = xstrdup(ended->unit);
    message->final = final;
    message->machine_id = xstrdup(message->machine_id);
    message->hash = xstrdup(message->hash);
    message->reason = xstrdup(message->reason);
    if (message->invocation.len > 0)
        message->invocation.data = xmemdup(message->invocation.data, message->invocation.len);
    return message;
}

/* Whether the unit is not started again by itself after this run. The registry checks in addition that the
 * unit has not changed meanwhile. */
static bool is_final(const struct scheduler *scheduler, const struct registry_unit *unit,
                     const struct registry_run *run)
{
    if (unit == NULL || !scheduler_is_job(unit))
        return false;
    if (run->result == RUN_FAILED)
        return unit->runs.failures + 1 >= scheduler_tries(scheduler, unit);
    return run->result == RUN_SUCCEEDED || run->result == RUN_EXPIRED;
}

void scheduler_propose_runs(struct scheduler *scheduler, struct effects *out)
{
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    size_t bytes = 0;

    if (scheduler->now_ms < proposal_next_ms(&scheduler->proposals[PROPOSAL_RUNS]))
        return;
    NAME_MAP_FOREACH (struct open_run, run, &scheduler->jobs->open_runs) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, run->what.unit);
        struct open_unit *open = find_unit(scheduler, run->what.unit);

        /* The outcome of each run decides what the next one means. */
        if (open->in_flight)
            continue;
        bytes += RUN_BYTES + 2 * strlen(run->what.unit) + strlen(run->what.run.reason);
        if (bytes > COMMAND_BYTES && body.n_runs > 0)
            break;
        PROPOSAL_APPEND(&body, runs) = run_message_new(&run->what, is_final(scheduler, unit, &run->what.run));
        run->in_flight = open->in_flight = true;
        if (run->what.run.result == RUN_SUCCEEDED && is_final(scheduler, unit, &run->what.run))
            migrations_note_job(scheduler, unit);
    }
    charge_machines(scheduler, &body);
    scheduler_add_timers(scheduler, &body);
    if (body.n_runs + body.n_timers > 0)
        scheduler_charge_events(scheduler, scheduler_propose(scheduler, PROPOSAL_RUNS, &body.base, out));
}

void scheduler_end_runs(struct scheduler *scheduler, bool applied, struct effects *out)
{
    NAME_MAP_FOREACH (struct open_run, run, &scheduler->jobs->open_runs) {
        if (!run->in_flight)
            continue;
        run->in_flight = find_unit(scheduler, run->what.unit)->in_flight = false;
        if (!applied)
            continue;
        scheduler_mark(scheduler, run->what.unit);
        if (memcmp(run->what.run.invocation, no_invocation, INVOCATION_SIZE) != 0)
            note(out, run->what.run.machine_id, run->what.run.invocation);
        remove_run(scheduler, run);
    }
    if (applied)
        scheduler_end_timers(scheduler);
    scheduler_replan(scheduler); /* Units whose runs are stored may leave their machines now. */
}

uint64_t scheduler_runs_deadline_ms(const struct scheduler *scheduler)
{
    const bool any =
        name_map_count(&scheduler->jobs->open_runs) + name_map_count(&scheduler->jobs->open_timers) > 0;

    return any ? proposal_next_ms(&scheduler->proposals[PROPOSAL_RUNS]) : UINT64_MAX;
}
