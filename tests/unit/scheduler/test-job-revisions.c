/* SPDX-License-Identifier: Apache-2.0 */
/* A job that gets a new revision before the leader has the result of the previous one (docs/design/jobs.md).
 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "fleetd/scheduler/jobs/tries.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define JOB(command) "[Service]\nType=oneshot\nExecStart=" command "\n[X-Fleet]\nRunOnce=yes\n"

static const struct registry_unit *job_of(const struct world *w)
{
    return registry_unit(w->registry, "job.service");
}

/* The first revision runs on "a", which has answered the second one with 'result'. */
static void refused(struct world *w, const char *text, bool has_timer, const char *result)
{
    three_machines(w);
    w->hashes = true;
    raise_level(w);
    becomes(w, "b", CORDONED);
    becomes(w, "c", CORDONED);
    user_submits(w, "job.service", JOB("/bin/old"), LAUNCHED);
    strcpy(item_of(machine_of(w, "a"), "job.service")->hash, job_of(w)->content->hash);
    begins(w, "a", "job.service");
    if (has_timer) {
        user_submits(w, "job.timer", "[Timer]\nOnCalendar=minutely\n", LAUNCHED);
        reports(w, "a", "job.timer", "active");
    }
    user_submits(w, "job.service", text, LAUNCHED);
    keeps_previous_run(w, "a", "job.service", result);
}

/* The runs are shorter than any time for which the leader waits. The machine is never told to stop one. */
static void timer_runs_for(struct world *w, unsigned ms)
{
    for (unsigned passed = 0; passed < ms; passed += 1000) {
        advance(w, 1000);
        assert_true(is_assigned(w, "a", "job.service"));
        repeats_previous_run(w, "a", "job.service");
    }
}

static void a_failed_preparation_ends_the_start_beside_a_busy_timer(void **state)
{
    struct world w;

    refused(&w, JOB("/bin/new"), true, "failed");
    timer_runs_for(&w, JOB_SILENT_MS - 1000);
    advance(&w, 1000);
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_FAILED);
    assert_string_equal(registry_last_run(job_of(&w))->reason, "it is not ready");
    assert_int_equal(job_of(&w)->desired, UNIT_STATE_LOADED);
    assert_true(job_of(&w)->runs.stop < job_of(&w)->runs.launch); /* No stop ends the run. */
    assert_string_equal(placed_on(&w, "job.service"), "a");
    world_done(&w);
}

static void a_busy_timer_does_not_put_off_the_next_try(void **state)
{
    struct world w;
    uint64_t generation;

    refused(&w, JOB("/bin/new") "FailureLimitBurst=2\n", true, "failed");
    generation = job_of(&w)->generation;
    timer_runs_for(&w, JOB_SILENT_MS + 1000);
    assert_int_equal(job_of(&w)->runs.failures, 1);
    assert_string_equal(reason_of(&w, "job.service"),
                        "failed on host-a (attempt 1 of 2): it is not ready; retrying within 10s");
    timer_runs_for(&w, JOB_PAUSE_MS + JOB_SILENT_MS); /* They are more than the registry keeps. */
    assert_true(job_of(&w)->generation > generation);
    assert_int_equal(job_of(&w)->runs.failures, 1);
    world_done(&w);
}

static void a_full_disk_costs_no_try_beside_a_busy_timer(void **state)
{
    struct world w;

    refused(&w, JOB("/bin/new"), true, "error");
    timer_runs_for(&w, JOB_SILENT_MS + JOB_PAUSE_MS);
    assert_int_equal(job_of(&w)->runs.failures, 0);
    assert_string_equal(
        reason_of(&w, "job.service"),
        "cannot start on host-a (it is not ready); it will move as soon as another machine fits");
    world_done(&w);
}

/* A job that has finished is stopped, unless a timer keeps it. */
static void a_failed_preparation_waits_for_a_run_without_a_timer(void **state)
{
    struct world w;

    refused(&w, JOB("/bin/new"), false, "failed");
    advance(&w, JOB_PAUSE_MAX_MS);
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_string_equal(reason_of(&w, "job.service"),
                        "waiting for the run of the previous revision on host-a to end (to interrupt it: "
                        "fleetctl stop job.service)");
    world_done(&w);
}

/* A run has succeeded on "a". The leader hears of it after the job has got 'text', and "a" starts nothing. */
static void succeeded_before(struct world *w, const char *text, bool is_started_again)
{
    three_machines(w);
    w->hashes = true;
    raise_level(w);
    user_submits(w, "job.service", JOB("/bin/old"), LAUNCHED);
    strcpy(item_of(machine_of(w, "a"), "job.service")->hash, job_of(w)->content->hash);
    begins(w, "a", "job.service");
    if (is_started_again)
        user_submits(w, "job.service", JOB("/bin/old"), LOADED);
    user_submits(w, "job.service", JOB("/bin/old") "FailureLimitBurst=3\n", LAUNCHED);
    user_submits(w, "job.service", text, LAUNCHED);
    repeats_previous_run(w, "a", "job.service");
    reports(w, "a", "job.service", "inactive");
    advance(w, JOB_SILENT_MS + JOB_SILENT_AGAIN_MS);
}

static void a_success_counts_for_a_revision_that_runs_alike(void **state)
{
    static const struct {
        const char *text;
        bool is_started_again;
        enum run_result finished;
    } cases[] = {
        {JOB("/bin/old") "FailureLimitBurst=2\n", false, RUN_SUCCEEDED},
        {JOB("/bin/old") "FailureLimitBurst=2\n", true, RUN_NONE},
        {JOB("/bin/new"), false, RUN_NONE},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const bool counts = cases[i].finished == RUN_SUCCEEDED;
        struct world w;

        succeeded_before(&w, cases[i].text, cases[i].is_started_again);
        assert_int_equal(job_of(&w)->runs.finished, cases[i].finished);
        assert_int_equal(job_of(&w)->runs.count, counts ? 1 : 2);
        assert_int_equal(registry_last_run(job_of(&w))->result, counts ? RUN_SUCCEEDED : RUN_INTERRUPTED);
        assert_string_equal(registry_last_run(job_of(&w))->hash, job_of(&w)->content->hash);
        world_done(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_preparation_ends_the_start_beside_a_busy_timer),
        cmocka_unit_test(a_busy_timer_does_not_put_off_the_next_try),
        cmocka_unit_test(a_full_disk_costs_no_try_beside_a_busy_timer),
        cmocka_unit_test(a_failed_preparation_waits_for_a_run_without_a_timer),
        cmocka_unit_test(a_success_counts_for_a_revision_that_runs_alike),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
