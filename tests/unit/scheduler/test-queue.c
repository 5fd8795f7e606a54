/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs wait for a machine in the order of their launches, their status says so, and a long queue costs
 * little. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "fleetd/scheduler/state.h"
#include "tests/unit/support/effort.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world.h"
#include "tests/unit/support/steps.h"

#define MIB       ((uint64_t)1024 * 1024)
#define JOB       "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"
#define ON_A_ONLY "MachineMetadata=hostname=host-a\n"

static void has_room(struct world *w, const char *id, uint64_t memory_mib)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;
    struct effects effects = {0};

    capacity.installed_memory = capacity.memory = memory_mib * MIB;
    capacity.cpu = 100;
    scheduler_set_capacity(w->scheduler, id, &capacity, w->now_ms, &effects);
    effects_done(&effects);
}

/* The job ends for good, as the scheduler notes it. */
static void succeeds(struct world *w, const char *unit)
{
    const struct registry_unit *known = registry_unit(w->registry, unit);
    Fleet__Command command = FLEET__COMMAND__INIT;
    Fleet__RecordRuns runs = FLEET__RECORD_RUNS__INIT;
    Fleet__Run run = FLEET__RUN__INIT, *list[] = {&run};

    run.unit = (char *)unit;
    run.machine_id = (char *)known->target;
    run.hash = (char *)known->content->hash;
    run.generation = known->generation;
    run.result = FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED;
    run.final = true;
    runs.runs = list;
    runs.n_runs = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &runs;
    applies(w, &command);
    assert_int_equal(registry_unit(w->registry, unit)->desired, UNIT_STATE_INACTIVE);
}

static const char *queued(const struct world *w, size_t index)
{
    const char *found = "";
    size_t count;
    const struct registry_unit *const *units = registry_units(w->registry, &count);

    for (size_t i = 0; i < count; i++) {
        const struct plan_pending *job = scheduler_queued_job(w->scheduler, units[i]->name);

        if (job == NULL || job->place != index + 1)
            continue;
        assert_string_equal(found, ""); /* Each place has one job. */
        found = units[i]->name;
    }
    return found;
}

static void test_the_oldest_job_gets_the_next_room(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w); /* Older clusters note no launches. */
    has_room(&w, machine_of(&w, "a")->id, 1000);
    user_submits(&w, "z.service", JOB ON_A_ONLY, LAUNCHED);
    user_submits(&w, "y.service", JOB ON_A_ONLY, LAUNCHED);
    user_submits(&w, "x.service", JOB ON_A_ONLY, LAUNCHED);
    assert_string_equal(placed_on(&w, "z.service"), "a");
    assert_string_equal(queued(&w, 0), "y.service");
    assert_string_equal(queued(&w, 1), "x.service");
    assert_string_equal(queued(&w, 2), "");

    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(
        reason_of(&w, "x.service"),
        "position 2 of 2 in the queue: 0 of 3 machines fit (2 MachineMetadata, 1 at the job limit)");
    succeeds(&w, "z.service");
    assert_string_equal(placed_on(&w, "y.service"), "a");
    assert_string_equal(placed_on(&w, "x.service"), "");
    succeeds(&w, "y.service");
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_string_equal(queued(&w, 0), "");
    world_done(&w);
}

/* If a job would not fit on an empty machine, "fleetctl start" says so at once. */
static void test_a_job_that_can_never_run_does_not_just_wait(void **state)
{
    struct world w;

    three_machines(&w);
    has_room(&w, machine_of(&w, "a")->id, 1000);
    user_submits(&w, "x.service", JOB ON_A_ONLY "ReserveMemory=1001M\n", LAUNCHED);
    assert_string_equal(outcome_of(&w, "x.service"), "unplaced");
    assert_string_equal(
        reason_of(&w, "x.service"),
        "position 1 of 1 in the queue: 0 of 3 machines fit (2 MachineMetadata, 1 too little memory); on "
        "host-a it needs 1001M of memory (ReserveMemory), and 1000M of 1000M is free");
    world_done(&w);
}

/* ---- costs ---- */

/* The steps from the end of one job to the start of the next one, while so many others wait. */
static uint64_t costs_of_an_end(size_t machines, size_t waiting)
{
    struct world w;
    uint64_t begin;
    char name[64];

    world_init(&w);
    w.unchecked = true;
    scheduler_check_plans(false);
    for (size_t i = 0; i < machines; i++) {
        snprintf(name, sizeof name, "%032zx", i + 1);
        registers(&w, name, NULL);
    }
    leads(&w);
    for (size_t i = 0; i < machines; i++) {
        snprintf(name, sizeof name, "%032zx", i + 1);
        has_room(&w, name, 1000);
        opens_unchecked_session(&w, name, i + 1);
    }
    may_place(&w, false);
    for (size_t i = 0; i < machines + waiting; i++) {
        snprintf(name, sizeof name, "job@%zu.service", 100000 + i);
        user_submits(&w, name, JOB "ReserveMemory=600M\n", LAUNCHED);
    }
    may_place(&w, true);
    assert_int_equal(w.placements, machines);
    succeeds(&w, "job@100000.service"); /* The first end ranks the machines. */
    begin = steps;
    succeeds(&w, "job@100001.service");
    begin = steps - begin;
    snprintf(name, sizeof name, "job@%zu.service", 100001 + machines);
    assert_string_not_equal(registry_unit(w.registry, name)->target, "");
    world_done(&w);
    return begin;
}

/* Ten times as many machines may take ten times as many steps for the plan, but not for each job that waits.
 */
static void test_what_the_end_of_a_job_costs(void **state)
{
    const size_t waiting = effort_size(1500);
    const uint64_t few = costs_of_an_end(10, waiting), many = costs_of_an_end(100, waiting);

    if (steps_are_left_out())
        skip();
    print_message("%zu jobs wait: %ju steps with 10 machines, %ju with 100\n", waiting, (uintmax_t)few,
                  (uintmax_t)many);
    assert_in_range(many, 1, 3 * few);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_oldest_job_gets_the_next_room),
        cmocka_unit_test(test_a_job_that_can_never_run_does_not_just_wait),
        cmocka_unit_test(test_what_the_end_of_a_job_costs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
