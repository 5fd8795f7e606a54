/* SPDX-License-Identifier: Apache-2.0 */
/* What the cluster remembers of timers, and whether a job that a lost machine had begun is repeated. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/timers.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define JOB       "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"
#define PLAIN_JOB "[Service]\nType=oneshot\nExecStart=/bin/true\n"
#define TIMER     "[Timer]\nOnCalendar=hourly\nPersistent=yes\n[X-Fleet]\nMachineOf=job.service\n"
#define HOUR      3600000u

static uint64_t remembered(const struct world *w)
{
    return registry_extras(registry_unit(w->registry, "job.timer"))->timer.planned_wall_ms;
}

/* The timer has started its job for this hour, a second late. */
static void elapses(struct world *w, const char *name, unsigned hour)
{
    struct machine *m = machine_of(w, name);
    Fleet__UnitReport *report = report_new(item_of(m, "job.timer"), false, m->shares_taken);

    report->timer = NEW0(Fleet__TimerReport);
    fleet__timer_report__init(report->timer);
    report->timer->planned_wall_ms = (uint64_t)hour * HOUR;
    report->timer->triggered_wall_ms = (uint64_t)hour * HOUR + 1000;
    deliver_report(w, m, report);
}

static Fleet__Run *run_new(struct world *w, unsigned hour)
{
    const uint8_t invocation[INVOCATION_SIZE] = {(uint8_t)hour};
    Fleet__Run *run = NEW0(Fleet__Run);

    fleet__run__init(run);
    run->unit = xstrdup("job.service");
    run->invocation = (ProtobufCBinaryData){sizeof invocation, xmemdup(invocation, sizeof invocation)};
    run->machine_id = xstrdup("");
    run->reason = xstrdup("");
    run->hash = xstrdup(registry_unit(w->registry, "job.service")->content->hash);
    run->planned_wall_ms = (uint64_t)hour * HOUR;
    return run;
}

/* The job that it has started for this hour is running. */
static void works(struct world *w, const char *name, unsigned hour, uint64_t begin_ms)
{
    struct machine *m = machine_of(w, name);
    Fleet__UnitReport *report;

    strcpy(item_of(m, "job.service")->active, "activating");
    item_of(m, "job.service")->run = 0;
    report = report_new(item_of(m, "job.service"), false, m->shares_taken);
    report->present_run = run_new(w, hour);
    report->present_run->begin_wall_ms = begin_ms;
    deliver_report(w, m, report);
}

static void ends(struct world *w, const char *name, unsigned hour, Fleet__RunResult result)
{
    struct machine *m = machine_of(w, name);
    struct item *item = item_of(m, "job.service");
    Fleet__Run *run = run_new(w, hour);
    Fleet__UnitReport *report;

    strcpy(item->active, "inactive");
    report = report_new(item, false, m->shares_taken);
    run->result = result;
    run->generation = item->wanted;
    run->end_wall_ms = (uint64_t)hour * HOUR + 2000;
    report->ended_runs = NEW0(Fleet__Run *);
    report->ended_runs[0] = run;
    report->n_ended_runs = 1;
    deliver_report(w, m, report);
}

static void succeeds(struct world *w, const char *name, unsigned hour)
{
    ends(w, name, hour, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
}

/* The timer runs on "a", and has run for the first two hours. */
static void running(struct world *w, const char *job)
{
    three_machines(w);
    raise_level(w);
    scheduler_set_wall_clock(w->scheduler, 3 * (uint64_t)HOUR, w->now_ms);
    user_submits(w, "job.service", job, LOADED);
    user_submits(w, "job.timer", TIMER, LAUNCHED);
    assert_string_equal(placed_on(w, "job.timer"), "a");
    reports(w, "a", "job.service", "inactive");
    reports(w, "a", "job.timer", "active");
    elapses(w, "a", 1);
    succeeds(w, "a", 1);
    elapses(w, "a", 2);
    assert_int_equal(remembered(w), 2 * HOUR);
}

static void goes_elsewhere(struct world *w)
{
    falls_silent(w, "a");
    advance(w, 3 * TTL_MS);
    assert_string_not_equal(placed_on(w, "job.timer"), "a");
    assert_string_not_equal(placed_on(w, "job.timer"), "");
}

static void a_lost_job_is_repeated(void **state)
{
    struct world w;

    running(&w, JOB);
    leads(&w); /* The new leader knows it from the registry. */
    opens_session(&w, "b");
    opens_session(&w, "c");
    goes_elsewhere(&w);
    assert_int_equal(remembered(&w), HOUR);
    opens_session(&w, "a"); /* It still says that it has run. */
    elapses(&w, "a", 2);
    assert_int_equal(remembered(&w), HOUR);
    world_done(&w);
}

static void a_run_proves_a_trigger_that_was_not_reported(void **state)
{
    static const struct {
        unsigned hour;
        Fleet__RunResult result;
        bool has_second_timer;
        unsigned remembered;
    } cases[] = {
        {3, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, false, 3},
        {3, FLEET__RUN_RESULT__RUN_RESULT_FAILED, false, 3},
        {3, FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED, false, 2},
        {3, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, true, 2},
        {9, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, false, 2}, /* The machine's clock is wrong. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct world w;

        running(&w, PLAIN_JOB);
        succeeds(&w, "a", 2);
        if (cases[i].has_second_timer)
            user_submits(&w, "other.timer", "[Timer]\nOnCalendar=daily\nUnit=job.service\n", LAUNCHED);
        ends(&w, "a", cases[i].hour, cases[i].result);
        assert_int_equal(remembered(&w), cases[i].remembered * HOUR);
        world_done(&w);
    }
}

static void a_run_in_the_future_hides_no_lost_job(void **state)
{
    struct world w;

    running(&w, JOB);
    succeeds(&w, "a", 100);
    goes_elsewhere(&w);
    assert_int_equal(remembered(&w), HOUR);
    world_done(&w);
}

static void a_job_that_has_ended_is_not(void **state)
{
    struct world w;

    running(&w, JOB);
    succeeds(&w, "a", 2);
    goes_elsewhere(&w);
    assert_int_equal(remembered(&w), 2 * HOUR);
    world_done(&w);
}

static void a_service_that_is_no_job_is_not(void **state)
{
    struct world w;

    running(&w, PLAIN_JOB);
    goes_elsewhere(&w);
    assert_int_equal(remembered(&w), 2 * HOUR);
    elapses(&w, placed_on(&w, "job.timer"), 3);
    assert_int_equal(remembered(&w), 3 * HOUR);
    world_done(&w);
}

/* The planned time after which the timer's next machine goes on. */
static uint64_t resumes_from(struct world *w)
{
    return scheduler_timer_run(w->scheduler, registry_unit(w->registry, "job.timer")).planned_wall_ms;
}

static void a_later_interruption_undoes_no_result(void **state)
{
    for (int fails = 0; fails <= 1; fails++) {
        struct world w;

        running(&w, JOB);
        ends(&w, "a", 2,
             fails ? FLEET__RUN_RESULT__RUN_RESULT_FAILED : FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
        ends(&w, "a", 3, FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED);
        assert_int_equal(registry_last_run(registry_unit(w.registry, "job.service"))->result,
                         RUN_INTERRUPTED);
        goes_elsewhere(&w);
        assert_int_equal(resumes_from(&w), 2 * HOUR);
        world_done(&w);
    }
}

static void drains(struct world *w, uint64_t wait_ms)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.machine_id = machine_of(w, "a")->id;
    change.availability = DRAINING;
    change.drain_wait_ms = wait_ms;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
    command.change_machines = &body;
    command.wall_ms = 3 * (uint64_t)HOUR;
    applies(w, &command);
}

/* The drain is decided after the timer's report, and before that of its job. */
static void drained_as_it_elapses(struct world *w)
{
    running(w, JOB);
    drains(w, HOUR);
    assert_string_equal(placed_on(w, "job.timer"), "b");
    assert_false(is_assigned(w, "a", "job.timer"));
    assert_true(is_assigned(w, "a", "job.service"));
}

static void a_run_that_begins_with_a_drain_finishes_and_is_not_repeated(void **state)
{
    struct world w;

    drained_as_it_elapses(&w);
    works(&w, "a", 2, 2 * (uint64_t)HOUR + 1000);
    lets_go(&w, "a", "job.timer");
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_string_equal(reason_of(&w, "job.service"), "waiting for its last run on host-a to end");
    succeeds(&w, "a", 2);
    assert_false(is_assigned(&w, "a", "job.service"));
    lets_go(&w, "a", "job.service");
    assert_true(is_assigned(&w, "b", "job.timer"));
    assert_int_equal(resumes_from(&w), 2 * HOUR);
    assert_int_equal(registry_unit(w.registry, "job.service")->runs.count, 2);
    world_done(&w);
}

/* The timer leaves "a" for "b", and its job finishes a run on "a", whose clock is ahead by this time. */
static void moved_at_work(struct world *w, uint64_t ahead_ms)
{
    running(w, JOB);
    works(w, "a", 2, 2 * (uint64_t)HOUR + 1000);
    w->wall_ms = 2 * (uint64_t)HOUR + 1500 - ahead_ms;
    gets_metadata(w, "b", "role", "jobs");
    gets_metadata(w, "c", "role", "jobs");
    user_submits(w, "job.service", JOB "MachineMetadata=role=jobs\n", LOADED);
    assert_string_equal(placed_on(w, "job.timer"), "b");
    lets_go(w, "a", "job.timer");
    assert_true(is_assigned(w, "a", "job.service"));
}

static void a_second_move_interrupts_no_last_run(void **state)
{
    struct world w;

    moved_at_work(&w, 0);
    gets_metadata(&w, "b", "role", "web");
    assert_string_equal(placed_on(&w, "job.timer"), "c");
    succeeds(&w, "a", 2);
    assert_int_equal(resumes_from(&w), 2 * HOUR);
    assert_int_equal(registry_unit(w.registry, "job.service")->runs.count, 2);
    world_done(&w);
}

static void a_last_run_on_a_lost_machine_is_repeated(void **state)
{
    for (uint64_t ahead_ms = 0; ahead_ms <= HOUR / 2; ahead_ms += HOUR / 2) {
        struct world w;

        moved_at_work(&w, ahead_ms);
        goes_elsewhere(&w);
        assert_int_equal(resumes_from(&w), HOUR);
        world_done(&w);
    }
}

/* For example, the job was waiting for a unit that it requires. */
static void a_run_that_a_drain_keeps_from_beginning_is_repeated(void **state)
{
    struct world w;

    drained_as_it_elapses(&w);
    lets_go(&w, "a", "job.timer");
    assert_false(is_assigned(&w, "a", "job.service"));
    lets_go(&w, "a", "job.service");
    assert_int_equal(resumes_from(&w), HOUR);
    world_done(&w);
}

static void the_deadline_or_a_user_ends_a_last_run(void **state)
{
    for (unsigned by_user = 0; by_user < 2; by_user++) {
        struct world w;

        drained_as_it_elapses(&w);
        works(&w, "a", 2, 2 * (uint64_t)HOUR + 1000);
        lets_go(&w, "a", "job.timer");
        if (by_user)
            user_destroys(&w, "job.service");
        else
            advance(&w, HOUR);
        assert_false(is_assigned(&w, "a", "job.service"));
        world_done(&w);
    }
}

/* A job that a user has started leaves its machine when it has finished, and is then loaded again. */
static void a_job_returns_to_its_timer_on_a_cordoned_machine(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "job.service", JOB "MachineID=aaaaaaaa\n", LOADED);
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=hourly\n", LAUNCHED);
    reports(&w, "a", "job.service", "inactive");
    reports(&w, "a", "job.timer", "active");
    becomes(&w, "a", CORDONED);
    user_starts(&w, "job.service");
    job_ends(&w, "a", "job.service", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    lets_go(&w, "a", "job.service");
    advance(&w, 2000);
    assert_int_equal(registry_unit(w.registry, "job.service")->desired, UNIT_STATE_LOADED);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    world_done(&w);
}

/* A timer that is started without its job fails, and stays failed when the job arrives. */
static void a_timer_waits_for_a_job_that_cannot_follow_it(void **state)
{
    for (int is_started = 0; is_started < 2; is_started++) {
        struct world w;

        three_machines(&w);
        raise_level(&w);
        user_submits(&w, "db.service", PLAIN "[X-Fleet]\nMachineMetadata=role=db\n", LAUNCHED);
        user_submits(&w, "job.service", JOB "MachineOf=db.service\n", is_started ? LAUNCHED : LOADED);
        user_submits(&w, "job.timer", "[Timer]\nOnCalendar=hourly\n", LAUNCHED);
        assert_string_equal(placed_on(&w, "job.timer"), "");
        gets_metadata(&w, "b", "role", "db");
        assert_true(is_assigned(&w, "b", "job.service"));
        assert_true(is_assigned(&w, "b", "job.timer"));
        world_done(&w);
    }
}

static void a_run_that_a_user_has_stopped_is_not_repeated(void **state)
{
    struct world w;

    running(&w, JOB);
    ends(&w, "a", 2, FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED);
    drains(&w, HOUR);
    assert_string_equal(placed_on(&w, "job.timer"), "b");
    assert_int_equal(resumes_from(&w), 2 * HOUR);
    world_done(&w);
}

static void a_drain_gets_past_runs_without_a_pause(void **state)
{
    struct world w;

    running(&w, JOB);
    succeeds(&w, "a", 2);
    elapses(&w, "a", 3);
    works(&w, "a", 3, 2 * (uint64_t)HOUR + 2001);
    drains(&w, HOUR);
    assert_false(is_assigned(&w, "a", "job.timer"));
    lets_go(&w, "a", "job.timer");
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_int_equal(resumes_from(&w), 3 * HOUR);
    world_done(&w);
}

static void a_revision_for_another_machine_waits_for_the_run(void **state)
{
    uint64_t generation;
    struct world w;

    running(&w, JOB);
    works(&w, "a", 2, 2 * (uint64_t)HOUR + 1000);
    generation = item_of(machine_of(&w, "a"), "job.service")->wanted;
    user_submits(&w, "job.service", JOB "MachineID=cccccccc\n", LOADED);
    assert_int_equal(item_of(machine_of(&w, "a"), "job.service")->wanted, generation);
    assert_string_equal(placed_on(&w, "job.service"), "c");
    lets_go(&w, "a", "job.timer");
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_false(is_assigned(&w, "c", "job.service"));
    succeeds(&w, "a", 2);
    lets_go(&w, "a", "job.service");
    assert_true(is_assigned(&w, "c", "job.timer"));
    assert_int_equal(resumes_from(&w), 2 * HOUR);
    world_done(&w);
}

/* A machine that joins has missed nothing. */
static void a_global_timer_is_left_to_its_machines(void **state)
{
    struct world w;

    running(&w, PLAIN_JOB);
    assert_int_equal(scheduler_timer_run(w.scheduler, registry_unit(w.registry, "job.timer")).planned_wall_ms,
                     2 * HOUR);
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=hourly\n[X-Fleet]\nGlobal=yes\n", LAUNCHED);
    assert_int_equal(
        scheduler_timer_run(w.scheduler, registry_unit(w.registry, "job.timer")).triggered_wall_ms, 0);
    world_done(&w);
}

static void a_run_ends_before_its_service_follows_new_data(void **state)
{
    struct world w;

    running(&w, PLAIN_JOB "StateDirectory=db\n");
    item_of(machine_of(&w, "a"), "job.service")->launched = false; /* Only its timer starts it. */
    works(&w, "a", 2, 2 * (uint64_t)HOUR + 1000);
    user_submits(&w, "db.service", PLAIN "StateDirectory=db\n[X-Fleet]\nSticky=yes\n", LAUNCHED);
    reports(&w, "b", "db.service", "active");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_false(is_assigned(&w, "b", "job.service"));
    lets_go(&w, "a", "job.timer");
    assert_true(is_assigned(&w, "a", "job.service"));
    succeeds(&w, "a", 2);
    assert_false(is_assigned(&w, "a", "job.service"));
    lets_go(&w, "a", "job.service");
    advance(&w, TTL_MS);
    assert_true(is_assigned(&w, "b", "job.service") && is_assigned(&w, "b", "job.timer"));
    world_done(&w);
}

static void a_timer_waits_for_its_queued_job(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "job.service", JOB "MachineMetadata=role=db\n", LAUNCHED);
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=hourly\n", LAUNCHED);
    assert_false(is_assigned(&w, "a", "job.timer"));
    assert_non_null(strstr(reason_of(&w, "job.timer"), "waiting for job.service"));
    gets_metadata(&w, "b", "role", "db");
    assert_true(is_assigned(&w, "b", "job.timer"));
    world_done(&w);
}

/* systemd refuses to start a timer whose service it does not have. */
static void a_timer_waits_for_its_finished_job(void **state)
{
    struct world w;
    const char *name;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    name = placed_on(&w, "job.service");
    assert_string_equal(name, "a");
    job_ends(&w, "a", "job.service", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    lets_go(&w, "a", "job.service");
    assert_int_equal(registry_unit(w.registry, "job.service")->desired, UNIT_STATE_INACTIVE);
    w.refuse_timer_jobs = true;
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=hourly\n", LAUNCHED);
    assert_false(is_assigned(&w, "a", "job.timer"));
    assert_non_null(strstr(reason_of(&w, "job.timer"), "waiting for job.service"));
    w.refuse_timer_jobs = false;
    advance(&w, 2 * BEAT_MS);
    name = placed_on(&w, "job.service");
    assert_true(is_assigned(&w, name, "job.service") && is_assigned(&w, name, "job.timer"));
    world_done(&w);
}

static void a_boot_repeats_no_start_by_hand(void **state)
{
    for (unsigned has_run = 0; has_run < 2; has_run++) {
        struct world w;

        running(&w, PLAIN_JOB);
        user_starts(&w, "job.service");
        if (has_run)
            succeeds(&w, "a", 2);
        loses_power(&w, "a");
        opens_session(&w, "a");
        assert_int_equal(registry_unit(w.registry, "job.service")->desired,
                         has_run ? UNIT_STATE_LOADED : UNIT_STATE_LAUNCHED);
        assert_true(is_assigned(&w, "a", "job.service") && is_assigned(&w, "a", "job.timer"));
        world_done(&w);
    }
}

static void a_job_stays_with_its_timer_after_a_start_by_hand(void **state)
{
    struct world w;

    running(&w, JOB);
    user_starts(&w, "job.service");
    succeeds(&w, "a", 3);
    assert_int_equal(registry_unit(w.registry, "job.service")->desired, UNIT_STATE_LOADED);
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_true(registry_unit(w.registry, "job.service")->runs.stop <
                registry_unit(w.registry, "job.service")->runs.launch);
    world_done(&w);
}

static void a_start_of_a_global_service_is_not_repeated(void **state)
{
    for (unsigned is_loaded = 0; is_loaded < 2; is_loaded++) {
        struct world w;

        three_machines(&w);
        raise_level(&w);
        user_submits(&w, "job.service", PLAIN_JOB "[X-Fleet]\nGlobal=yes\n", is_loaded ? LOADED : INACTIVE);
        user_submits(&w, "job.timer", "[Timer]\nOnCalendar=hourly\n[X-Fleet]\nGlobal=yes\n", LAUNCHED);
        user_starts(&w, "job.service");
        assert_int_equal(registry_unit(w.registry, "job.service")->desired, UNIT_STATE_LAUNCHED);
        reports(&w, "a", "job.service", "inactive");
        reports(&w, "b", "job.service", "activating");
        opens_session(&w, "b"); /* A restart of fleetd changes nothing. */
        assert_int_equal(registry_unit(w.registry, "job.service")->desired, UNIT_STATE_LAUNCHED);

        loses_power(&w, "a");
        opens_session(&w, "a");
        assert_int_equal(registry_unit(w.registry, "job.service")->desired, UNIT_STATE_LOADED);
        assert_true(is_assigned(&w, "a", "job.service") && is_assigned(&w, "a", "job.timer"));
        assert_true(registry_unit(w.registry, "job.service")->runs.stop <
                    registry_unit(w.registry, "job.service")->runs.launch);
        world_done(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_job_is_repeated),
        cmocka_unit_test(a_second_move_interrupts_no_last_run),
        cmocka_unit_test(a_last_run_on_a_lost_machine_is_repeated),
        cmocka_unit_test(a_later_interruption_undoes_no_result),
        cmocka_unit_test(a_run_proves_a_trigger_that_was_not_reported),
        cmocka_unit_test(a_run_in_the_future_hides_no_lost_job),
        cmocka_unit_test(a_job_that_has_ended_is_not),
        cmocka_unit_test(a_service_that_is_no_job_is_not),
        cmocka_unit_test(a_run_that_begins_with_a_drain_finishes_and_is_not_repeated),
        cmocka_unit_test(a_run_that_a_drain_keeps_from_beginning_is_repeated),
        cmocka_unit_test(the_deadline_or_a_user_ends_a_last_run),
        cmocka_unit_test(a_run_that_a_user_has_stopped_is_not_repeated),
        cmocka_unit_test(a_drain_gets_past_runs_without_a_pause),
        cmocka_unit_test(a_revision_for_another_machine_waits_for_the_run),
        cmocka_unit_test(a_global_timer_is_left_to_its_machines),
        cmocka_unit_test(a_start_of_a_global_service_is_not_repeated),
        cmocka_unit_test(a_job_returns_to_its_timer_on_a_cordoned_machine),
        cmocka_unit_test(a_timer_waits_for_a_job_that_cannot_follow_it),
        cmocka_unit_test(a_run_ends_before_its_service_follows_new_data),
        cmocka_unit_test(a_timer_waits_for_its_queued_job),
        cmocka_unit_test(a_timer_waits_for_its_finished_job),
        cmocka_unit_test(a_boot_repeats_no_start_by_hand),
        cmocka_unit_test(a_job_stays_with_its_timer_after_a_start_by_hand),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
