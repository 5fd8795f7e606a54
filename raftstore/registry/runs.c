/* SPDX-License-Identifier: Apache-2.0 */
/* The runs of a unit, and the last ones of a timer. */
#include <config.h>

#include "raftstore/registry/runs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/pipe.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/state.h"
#include "units/timer.h"

static const uint8_t no_invocation[INVOCATION_SIZE];

const char *run_result_to_string(enum run_result result)
{
    static const char *const names[RUN_RESULT_COUNT] = {
        [RUN_NONE] = "",           [RUN_SUCCEEDED] = "succeeded",
        [RUN_FAILED] = "failed",   [RUN_INTERRUPTED] = "interrupted",
        [RUN_EXPIRED] = "expired",
    };

    assert(result < RUN_RESULT_COUNT);
    return names[result];
}

bool registry_job_has_pipe(const struct registry_unit *job)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(job->content);

    UNIT_OPTION_FOREACH (option, file, "Unit", "Requires")
        if (str_has_prefix(option->value, PIPE_ONCE_UNIT_PREFIX))
            return true;
    return false;
}

const struct registry_run *registry_last_run(const struct registry_unit *unit)
{
    return unit->runs.count > 0 ? &unit->runs.items[unit->runs.count - 1] : NULL;
}

const struct registry_run *registry_run(const struct registry_unit *unit, uint32_t number)
{
    for (size_t i = 0; i < unit->runs.count; i++)
        if (unit->runs.items[i].number == number)
            return &unit->runs.items[i];
    return NULL;
}

const struct registry_run *registry_run_of(const struct registry_unit *unit,
                                           const uint8_t invocation[INVOCATION_SIZE])
{
    for (size_t i = 0; i < unit->runs.count; i++)
        if (memcmp(unit->runs.items[i].invocation, invocation, INVOCATION_SIZE) == 0)
            return &unit->runs.items[i];
    return NULL;
}

static void free_run(struct registry_run *run)
{
    free(run->machine_id);
    free(run->hash);
    free(run->reason);
}

void registry_runs_done(struct registry_runs *runs)
{
    for (size_t i = 0; i < runs->count; i++)
        free_run(&runs->items[i]);
    free(runs->items);
}

/* Copies 'what' to 'to', which keeps its number. */
static void set_run(struct registry_run *to, const struct registry_run *what)
{
    const struct registry_run old = *to;

    *to = *what;
    to->number = old.number;
    to->machine_id = xstrdup(what->machine_id);
    to->hash = xstrdup(what->hash);
    to->reason = xstrdup(what->reason);
    free_run((struct registry_run *)&old);
}

void registry_run_add(struct registry_runs *runs, const struct registry_run *what)
{
    if (runs->count == RUNS_MAX) {
        free_run(&runs->items[0]);
        memmove(&runs->items[0], &runs->items[1], --runs->count * sizeof *runs->items);
    }
    GROW(runs->items, runs->capacity, runs->count + 1);
    runs->items[runs->count] = (struct registry_run){
        .number = what->number > runs->all ? what->number : runs->all + 1,
    };
    runs->all = runs->items[runs->count].number;
    set_run(&runs->items[runs->count++], what);
}

/* The run that the cluster has noted already: by the machine's own report, or because the machine was silent
 * and the unit was placed elsewhere. */
static struct registry_run *find_known(struct registry_runs *runs, const struct registry_run *what)
{
    for (size_t i = 0; i < runs->count; i++) {
        struct registry_run *run = &runs->items[i];

        if (memcmp(run->invocation, no_invocation, INVOCATION_SIZE) != 0
                ? memcmp(run->invocation, what->invocation, INVOCATION_SIZE) == 0
                : streq(run->machine_id, what->machine_id) && run->generation == what->generation)
            return run;
    }
    return NULL;
}

bool registry_timer_is_new(const struct registry_unit *unit, const struct registry_timer *run)
{
    const struct registry_timer *before = &registry_extras(unit)->timer_before;

    return run->planned_wall_ms > registry_extras(unit)->timer.planned_wall_ms &&
           (run->planned_wall_ms != before->planned_wall_ms ||
            run->triggered_wall_ms != before->triggered_wall_ms);
}

void registry_timer_set(struct registry_unit *unit, struct registry_timer run)
{
    struct registry_extras *extras = registry_change_extras(unit);

    extras->timer_before = extras->timer;
    extras->timer = run;
}

void registry_timer_start(struct registry_unit *unit, uint64_t wall_ms)
{
    if (registry_extras(unit)->timer.planned_wall_ms > wall_ms + TIMER_AHEAD_MS)
        registry_timer_set(unit, (struct registry_timer){.triggered_wall_ms = wall_ms});
}

void registry_timer_change(const struct registry *registry, struct registry_unit *unit,
                           const struct registry_content *content)
{
    _cleanup_(unit_file_freep) struct unit_file *before = NULL, *after = NULL;

    if (registry->level < FEATURE_LEVEL_KEEP_RUNS || !str_has_suffix(unit->name, ".timer"))
        return;
    before = registry_content_parse(unit->content);
    after = registry_content_parse(content);
    if (!timer_has_same_times(before, after, "OnCalendar"))
        unit->runs.calendar_wall_ms = registry->wall_ms;
}

/* Whether the machine has told how the run has ended that its timer started then. */
static bool has_run_since(const struct registry_unit *job, const char *machine_id, uint64_t triggered_wall_ms)
{
    for (size_t i = 0; i < job->runs.count; i++)
        if (streq(job->runs.items[i].machine_id, machine_id) &&
            job->runs.items[i].end_wall_ms >= triggered_wall_ms)
            return true;
    return false;
}

/* The timer forgets its last run, which is noted as an interrupted one of the job that it has started. */
static void interrupt_timer(struct registry *registry, struct registry_unit *timer, struct registry_run *run)
{
    const char *starts = timer->requirements->timer_starts;
    struct registry_unit *job =
        starts != NULL ? (struct registry_unit *)registry_unit(registry, starts) : NULL;
    const struct registry_timer last = registry_extras(timer)->timer;

    if (last.planned_wall_ms <= registry_extras(timer)->timer_before.planned_wall_ms)
        return;
    registry_timer_set(timer, registry_extras(timer)->timer_before);
    if (job == NULL || has_run_since(job, timer->target, last.triggered_wall_ms))
        return;
    run->hash = (char *)job->content->hash;
    run->generation = job->generation;
    run->planned_wall_ms = last.planned_wall_ms;
    run->begin_wall_ms = last.triggered_wall_ms;
    registry_run_add(&job->runs, run);
}

void registry_run_interrupt(struct registry *registry, const Fleet__Placement *placement)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, placement->unit);
    struct registry_run run = {
        .result = RUN_INTERRUPTED,
        .machine_id = unit->target,
        .hash = (char *)unit->content->hash,
        .generation = unit->generation,
        .begin_wall_ms = unit->placed_wall_ms,
        .end_wall_ms = registry->wall_ms,
        .reason = placement->reason,
    };

    if (unit->target[0] == '\0')
        return;
    if (str_has_suffix(unit->name, ".timer"))
        interrupt_timer(registry, unit, &run);
    else if (find_known(&unit->runs, &run) == NULL)
        registry_run_add(&unit->runs, &run);
}

_Static_assert((int)RUN_EXPIRED == (int)FLEET__RUN_RESULT__RUN_RESULT_EXPIRED,
               "the same numbers in both enums");

#define RUN_FIELDS(F)                                                                                       \
    F(number), F(machine_id), F(hash), F(generation), F(planned_wall_ms), F(begin_wall_ms), F(end_wall_ms), \
        F(exit_status), F(reason), F(cpu_usec), F(memory_peak)

enum run_result registry_run_result_of(Fleet__RunResult message)
{
    return (unsigned)message < RUN_RESULT_COUNT ? (enum run_result)message : RUN_NONE;
}

void registry_run_message(const struct registry_run *run, Fleet__Run *ret)
{
    assert(run->result < RUN_RESULT_COUNT);
    fleet__run__init(ret);
    COPY_FIELDS(RUN_FIELDS, ret, run);
    ret->result = (Fleet__RunResult)run->result;
    if (memcmp(run->invocation, no_invocation, INVOCATION_SIZE) != 0)
        ret->invocation = message_bytes(run->invocation, INVOCATION_SIZE);
}

struct registry_run registry_run_from(const Fleet__Run *message)
{
    struct registry_run run = {.result = registry_run_result_of(message->result)};

    COPY_FIELDS(RUN_FIELDS, &run, message);
    if (message->invocation.len == INVOCATION_SIZE)
        memcpy(run.invocation, message->invocation.data, INVOCATION_SIZE);
    return run;
}

enum run_result registry_run_store(struct registry_runs *runs, const struct registry_run *run)
{
    struct registry_run *known = find_known(runs, run);
    const enum run_result before = known != NULL ? known->result : RUN_NONE;

    if (known != NULL)
        set_run(known, run);
    else
        registry_run_add(runs, run);
    return before;
}
