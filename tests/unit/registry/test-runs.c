/* SPDX-License-Identifier: Apache-2.0 */
/* The runs of jobs in the registry: which one is the last, and what is remembered. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/registry.h"

#define ID_A     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_B     "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define JOB      "job.service"
#define TIMER    "job.timer"
#define LAUNCHED FLEET__DESIRED_STATE__DESIRED_LAUNCHED

static void registry_freep(struct registry **registry)
{
    registry_free(*registry);
}

static int apply(struct registry *registry, Fleet__Command *command)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = 1000 * (registry_version(registry) + 1);
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    return registry_apply(registry, bytes, size)->status;
}

/* 'text' NULL: the content stays. */
static void change(struct registry *registry, const char *unit, const char *text, Fleet__DesiredState desired)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT, *list[] = {&item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.name = (char *)unit;
    item.has_text = text != NULL;
    if (text != NULL)
        item.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    item.desired = desired;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    assert_int_equal(apply(registry, &command), 0);
}

static void place(struct registry *registry, const char *name, const char *to, bool interrupts)
{
    Fleet__Placement item = FLEET__PLACEMENT__INIT, *list[] = {&item};
    Fleet__Schedule body = FLEET__SCHEDULE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    const struct registry_unit *unit = registry_unit(registry, name);

    item.unit = (char *)name;
    item.from = (char *)unit->target;
    item.to = (char *)to;
    item.if_generation = unit->generation;
    item.reason = (char *)"because";
    item.interrupts = interrupts;
    item.again = streq(to, unit->target);
    body.placements = list;
    body.n_placements = 1;
    command.body_case = FLEET__COMMAND__BODY_SCHEDULE;
    command.schedule = &body;
    assert_int_equal(apply(registry, &command), 0);
}

/* A launched unit on machine A. */
static struct registry *with_unit(const char *unit, unsigned level)
{
    struct registry *registry = registry_new();
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    assert_int_equal(apply(registry, &command), 0);
    change(registry, unit, "[Service]\nType=oneshot\n", LAUNCHED);
    place(registry, unit, ID_A, false);
    return registry;
}

static void record(struct registry *registry, Fleet__Run *run)
{
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.runs = &run;
    body.n_runs = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &body;
    assert_int_equal(apply(registry, &command), 0);
}

/* What machine A says of its run of the present content. */
static Fleet__Run run_on_a(const struct registry *registry, const char *invocation, Fleet__RunResult result)
{
    const struct registry_unit *unit = registry_unit(registry, JOB);
    Fleet__Run run = FLEET__RUN__INIT;

    run.unit = (char *)JOB;
    run.machine_id = (char *)ID_A;
    run.invocation = (ProtobufCBinaryData){.len = INVOCATION_SIZE, .data = (uint8_t *)invocation};
    run.result = result;
    run.hash = (char *)unit->content->hash;
    run.generation = unit->generation;
    run.begin_wall_ms = 5000;
    run.final = result != FLEET__RUN_RESULT__RUN_RESULT_FAILED;
    return run;
}

#define SUCCEEDED FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED
#define FAILED    FLEET__RUN_RESULT__RUN_RESULT_FAILED
#define FIRST     "0123456789abcdef"
#define SECOND    "fedcba9876543210"

static void a_success_finishes_the_job(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL);
    const struct registry_unit *unit = registry_unit(registry, JOB);
    Fleet__Run run = run_on_a(registry, FIRST, FAILED);

    record(registry, &run);
    assert_int_equal(unit->desired, UNIT_STATE_LAUNCHED);
    run = run_on_a(registry, SECOND, SUCCEEDED);
    record(registry, &run);
    record(registry, &run); /* The machine has not heard that it was noted. */
    assert_int_equal(unit->desired, UNIT_STATE_INACTIVE);
    assert_string_equal(unit->target, "");
    assert_int_equal(unit->runs.finished, RUN_SUCCEEDED);
    assert_int_equal(unit->runs.count, 2);
    assert_int_equal(registry_last_run(unit)->number, 2);
    change(registry, JOB, NULL, LAUNCHED);
    assert_int_equal(unit->runs.finished, RUN_NONE);
}

static void the_failures_of_a_launch_are_counted(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL);
    const struct registry_unit *unit = registry_unit(registry, JOB);
    const uint64_t launch = unit->runs.launch, generation = unit->generation;
    Fleet__Run run = run_on_a(registry, FIRST, FAILED);

    record(registry, &run);
    record(registry, &run);
    assert_int_equal(unit->runs.failures, 1);
    place(registry, JOB, ID_A, false); /* Its next try there. */
    assert_true(unit->generation > generation);
    assert_string_equal(unit->reason, "because");
    assert_int_equal(unit->runs.launch, launch);
    run = run_on_a(registry, SECOND, FAILED);
    record(registry, &run);
    assert_int_equal(unit->runs.failures, 2);
    change(registry, JOB, "[Service]\nType=oneshot\nNice=1\n", LAUNCHED);
    assert_int_equal(unit->runs.failures, 0);
    record(registry, &run);
    assert_int_equal(unit->runs.failures, 0);
}

static void a_run_of_something_older_finishes_nothing(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL);
    const struct registry_unit *unit = registry_unit(registry, JOB);
    Fleet__Run run = run_on_a(registry, FIRST, SUCCEEDED);
    char hash[UNIT_HASH_SIZE];

    strcpy(hash, run.hash);
    run.hash = hash;
    change(registry, JOB, "[Service]\nType=oneshot\nNice=1\n", LAUNCHED);
    record(registry, &run);
    assert_int_equal(unit->desired, UNIT_STATE_LAUNCHED);

    change(registry, JOB, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED);
    run = run_on_a(registry, SECOND, SUCCEEDED);
    change(registry, JOB, NULL, LAUNCHED); /* Somebody wants it to run once more. */
    record(registry, &run);
    assert_int_equal(unit->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(unit->runs.count, 2);
}

static void the_cluster_moves_a_job_and_its_success_counts(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL);
    const struct registry_unit *unit = registry_unit(registry, JOB);
    Fleet__Run run = run_on_a(registry, FIRST, SUCCEEDED);

    place(registry, JOB, ID_B, true);
    assert_int_equal(registry_last_run(unit)->result, RUN_INTERRUPTED);
    assert_string_equal(registry_last_run(unit)->machine_id, ID_A);
    assert_string_equal(registry_last_run(unit)->reason, "because");
    record(registry, &run); /* Machine A is back. */
    assert_int_equal(unit->runs.count, 1);
    assert_int_equal(registry_last_run(unit)->result, RUN_SUCCEEDED);
    assert_int_equal(unit->desired, UNIT_STATE_INACTIVE);
    assert_non_null(registry_previous_on(unit, ID_B));
}

static void record_timer(struct registry *registry, uint64_t planned_ms)
{
    Fleet__TimerRun timer = FLEET__TIMER_RUN__INIT, *list[] = {&timer};
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    timer.unit = (char *)TIMER;
    timer.planned_wall_ms = planned_ms;
    timer.triggered_wall_ms = planned_ms + 1;
    body.timers = list;
    body.n_timers = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &body;
    assert_int_equal(apply(registry, &command), 0);
}

static void a_timer_forgets_an_interrupted_run(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(TIMER, FEATURE_LEVEL);
    const struct registry_unit *unit = registry_unit(registry, TIMER), *job;

    change(registry, JOB, "[Service]\nType=oneshot\n", FLEET__DESIRED_STATE__DESIRED_LOADED);
    job = registry_unit(registry, JOB);
    record_timer(registry, 1000);
    record_timer(registry, 2000);
    record_timer(registry, 2000);
    place(registry, TIMER, ID_B, true);
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 1000);
    assert_int_equal(job->runs.count, 1);
    assert_int_equal(registry_last_run(job)->result, RUN_INTERRUPTED);
    assert_int_equal(registry_last_run(job)->planned_wall_ms, 2000);
    assert_string_equal(registry_last_run(job)->machine_id, ID_A);
    record_timer(registry, 2000); /* The machine is back, and reports it again. */
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 1000);
    place(registry, TIMER, ID_A, true); /* There is nothing more to forget. */
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 1000);
    record_timer(registry, 3000);
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 3000);
}

/* Otherwise the timer would wait for that time on all machines. */
static void a_start_ends_the_wait_for_a_time_by_a_wrong_clock(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(TIMER, FEATURE_LEVEL);
    const struct registry_unit *unit = registry_unit(registry, TIMER);
    const uint64_t year = UINT64_C(365) * 24 * 3600 * 1000;

    record_timer(registry, 1800000); /* The clocks may differ a little. */
    change(registry, TIMER, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED);
    change(registry, TIMER, NULL, LAUNCHED);
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 1800000);
    record_timer(registry, year);
    change(registry, TIMER, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED);
    change(registry, TIMER, NULL, LAUNCHED);
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 0);
    assert_true(registry_extras(unit)->timer.triggered_wall_ms > 0 &&
                registry_extras(unit)->timer.triggered_wall_ms < year);
    record_timer(registry, year); /* It is running there still. */
    assert_int_equal(registry_extras(unit)->timer.planned_wall_ms, 0);
}

/* The caller frees the result. */
static struct registry *through_snapshot(struct registry *registry)
{
    struct registry_snapshot *snapshot = registry_snapshot_new(registry);
    struct registry *copy = registry_new();
    struct strbuf bytes = {0};

    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
    assert_int_equal(registry_restore(copy, bytes.text, bytes.size, NULL), 0);
    strbuf_done(&bytes);
    return copy;
}

static void a_new_revision_is_no_stop(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL), *copy = NULL;
    uint64_t stop;

    change(registry, JOB, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED);
    stop = registry_version(registry);
    change(registry, JOB, "[Service]\nType=simple\n", FLEET__DESIRED_STATE__DESIRED_LOADED);
    place(registry, JOB, ID_B, false);
    copy = through_snapshot(registry);
    assert_int_equal(registry_unit(copy, JOB)->runs.stop, stop);
}

static void a_job_remembers_its_start_through_new_revisions(void **state)
{
    static const char *const texts[] = {
        "[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes\nFailureLimitBurst=2\n",
        "[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes\nFailureLimitBurst=3\n"};

    for (unsigned level = FEATURE_LEVEL_EDITED_LAUNCHES - 1; level <= FEATURE_LEVEL_EDITED_LAUNCHES;
         level++) {
        _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, level), *copy = NULL;
        const uint64_t launch = registry_unit(registry, JOB)->runs.launch;

        assert_true(launch > 0);
        for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
            change(registry, JOB, texts[i], FLEET__DESIRED_STATE__DESIRED_LAUNCHED);
        copy = through_snapshot(registry);
        assert_int_equal(registry_unit(copy, JOB)->runs.edited_launch,
                         level < FEATURE_LEVEL_EDITED_LAUNCHES ? 0 : launch);
        change(registry, JOB, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED);
        change(registry, JOB, texts[0], FLEET__DESIRED_STATE__DESIRED_LAUNCHED);
        assert_int_equal(registry_unit(registry, JOB)->runs.edited_launch, 0);
    }
}

static void only_a_new_schedule_is_recorded(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(TIMER, FEATURE_LEVEL), *copy = NULL;
    uint64_t changed_ms;

    change(registry, TIMER, "[Timer]\nOnCalendar=09:00\nOnCalendar=10:00\n", LAUNCHED);
    changed_ms = 1000 * registry_version(registry);
    change(registry, TIMER, "[Timer]\nOnCalendar=10:00\nOnCalendar=09:00\nPersistent=yes\n", LAUNCHED);
    copy = through_snapshot(registry);
    assert_int_equal(registry_unit(copy, TIMER)->runs.calendar_wall_ms, changed_ms);
}

static void snapshots_have_the_latest_runs(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL), *copy = NULL;
    const struct registry_unit *unit = registry_unit(registry, JOB);

    for (unsigned i = 1; i <= RUNS_MAX + 2; i++) {
        char invocation[INVOCATION_SIZE + 1];
        Fleet__Run run;

        snprintf(invocation, sizeof invocation, "invocation %5u", i);
        run = run_on_a(registry, invocation, FAILED);
        run.exit_status = i;
        record(registry, &run);
    }
    assert_int_equal(unit->runs.count, RUNS_MAX);
    copy = through_snapshot(registry);
    unit = registry_unit(copy, JOB);
    assert_int_equal(unit->runs.items[0].number, 3);
    assert_null(registry_run(unit, 2));
    assert_int_equal(registry_run(unit, RUNS_MAX + 2)->exit_status, RUNS_MAX + 2);
    assert_non_null(registry_run_of(unit, (const uint8_t *)"invocation     5"));
    assert_int_equal(unit->runs.launch, registry_unit(registry, JOB)->runs.launch);
}

static void older_hosts_reach_the_same_registry(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = with_unit(JOB, FEATURE_LEVEL_JOBS - 1);

    assert_int_equal(registry_unit(registry, JOB)->runs.launch, 0);
    assert_int_equal(registry_unit(registry, JOB)->runs.first_start_wall_ms, 0);
    change(registry, JOB, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED);
    assert_int_equal(registry_unit(registry, JOB)->runs.stop, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_success_finishes_the_job),
        cmocka_unit_test(the_failures_of_a_launch_are_counted),
        cmocka_unit_test(a_run_of_something_older_finishes_nothing),
        cmocka_unit_test(the_cluster_moves_a_job_and_its_success_counts),
        cmocka_unit_test(a_timer_forgets_an_interrupted_run),
        cmocka_unit_test(a_start_ends_the_wait_for_a_time_by_a_wrong_clock),
        cmocka_unit_test(a_new_revision_is_no_stop),
        cmocka_unit_test(a_job_remembers_its_start_through_new_revisions),
        cmocka_unit_test(only_a_new_schedule_is_recorded),
        cmocka_unit_test(snapshots_have_the_latest_runs),
        cmocka_unit_test(older_hosts_reach_the_same_registry),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
