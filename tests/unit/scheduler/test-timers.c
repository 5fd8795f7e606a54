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
    return registry_unit(w->registry, "job.timer")->runs.timer.planned_wall_ms;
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

/* The job that it has started for this hour has succeeded. */
static void succeeds(struct world *w, const char *name, unsigned hour)
{
    struct machine *m = machine_of(w, name);
    Fleet__UnitReport *report = report_new(item_of(m, "job.service"), false, m->shares_taken);
    const uint8_t invocation[INVOCATION_SIZE] = {(uint8_t)hour};
    Fleet__Run *run = NEW0(Fleet__Run);

    fleet__run__init(run);
    run->unit = xstrdup("job.service");
    run->invocation = (ProtobufCBinaryData){sizeof invocation, xmemdup(invocation, sizeof invocation)};
    run->result = FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED;
    run->machine_id = xstrdup("");
    run->reason = xstrdup("");
    run->hash = xstrdup(registry_unit(w->registry, "job.service")->content->hash);
    run->planned_wall_ms = (uint64_t)hour * HOUR;
    run->end_wall_ms = (uint64_t)hour * HOUR + 2000;
    report->ended_runs = NEW0(Fleet__Run *);
    report->ended_runs[0] = run;
    report->n_ended_runs = 1;
    deliver_report(w, m, report);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_job_is_repeated),
        cmocka_unit_test(a_job_that_has_ended_is_not),
        cmocka_unit_test(a_service_that_is_no_job_is_not),
        cmocka_unit_test(a_global_timer_is_left_to_its_machines),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
