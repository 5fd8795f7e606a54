/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs: which run is the last one, and where the next one begins (docs/design/jobs.md). */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/tries.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define JOB          "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"
#define JOB_TRIES(n) JOB "FailureLimitBurst=" #n "\n"

#define SUCCEEDED   FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED
#define FAILED      FLEET__RUN_RESULT__RUN_RESULT_FAILED
#define INTERRUPTED FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED
#define EXPIRED     FLEET__RUN_RESULT__RUN_RESULT_EXPIRED

static const struct registry_unit *job_of(const struct world *w)
{
    return registry_unit(w->registry, "job.service");
}

/* "job.service" runs on "a". */
static void running(struct world *w, const char *text)
{
    three_machines(w);
    raise_level(w);
    user_submits(w, "job.service", text, LAUNCHED);
    assert_string_equal(placed_on(w, "job.service"), "a");
    begins(w, "a", "job.service");
    assert_string_equal(outcome_of(w, "job.service"), "waiting");
    watch(w, "job.service");
    world_forget(w);
}

/* The machine reports the state first, and the run when it has asked systemd for the reason. */
static void a_shutdown_waits_for_the_record_of_a_failed_run(void **state)
{
    struct world w;

    running(&w, JOB);
    is_shut_down(&w, "a", true);
    advance(&w, 1500);
    start_fails(&w, "a", "job.service");
    advance(&w, 1500);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    job_ends(&w, "a", "job.service", FAILED);
    advance(&w, 100);
    assert_int_equal(job_of(&w)->runs.finished, RUN_FAILED);
    world_done(&w);
}

static void a_success_is_final(void **state)
{
    struct world w;

    running(&w, JOB);
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_int_equal(w.noted, 1);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    assert_string_equal(reason_of(&w, "job.service"), "succeeded on host-a");
    assert_string_equal(placed_on(&w, "job.service"), "");
    assert_false(is_assigned(&w, "a", "job.service"));
    reports_last_run(&w, "a", "job.service", SUCCEEDED); /* It has not heard that the run was noted. */
    assert_int_equal(w.noted, 2);
    assert_int_equal(w.records, 1);
    lets_go(&w, "a", "job.service");
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    leads(&w);
    opens_session(&w, "b");
    advance(&w, 3 * TTL_MS);
    assert_int_equal(w.moves, 0);
    user_starts(&w, "job.service"); /* Somebody wants it to run once more. */
    assert_string_equal(placed_on(&w, "job.service"), "b");
    check_watched(&w);
    world_done(&w);
}

static void the_first_failure_is_the_last_without_a_limit(void **state)
{
    struct world w;

    running(&w, JOB);
    job_ends(&w, "a", "job.service", FAILED);
    assert_string_equal(outcome_of(&w, "job.service"), "failed");
    assert_string_equal(reason_of(&w, "job.service"), "exit status 3");
    assert_string_equal(placed_on(&w, "job.service"), "");
    advance(&w, JOB_PAUSE_MAX_MS);
    assert_int_equal(w.schedules, 0);
    check_watched(&w);
    world_done(&w);
}

static void a_job_that_systemd_starts_again_has_not_failed(void **state)
{
    struct world w;

    running(&w, JOB);
    fails_for_now(&w, "a", "job.service");
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    assert_string_equal(reason_of(&w, "job.service"), "failed on host-a; systemd is restarting it there");
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    check_watched(&w);
    world_done(&w);
}

static void a_failed_unit_moves_when_its_run_is_stored(void **state)
{
    struct world w;

    running(&w, "[Service]\nType=oneshot\n[X-Fleet]\nFailureLimitBurst=1\n");
    job_ends(&w, "a", "job.service", FAILED);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    check_watched(&w);
    world_done(&w);
}

static void a_failed_job_is_tried_elsewhere(void **state)
{
    struct world w;

    running(&w, JOB_TRIES(3));
    job_ends(&w, "a", "job.service", FAILED);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_non_null(strstr(job_of(&w)->reason, "has failed on host-a (attempt 1 of 3)"));
    assert_int_equal(job_of(&w)->runs.count, 1); /* It was not interrupted. */
    lets_go(&w, "a", "job.service");
    reports(&w, "b", "job.service", "activating");
    leads(&w); /* The count survives that. */
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    job_ends(&w, "b", "job.service", FAILED);
    lets_go(&w, "b", "job.service");
    reports(&w, placed_on(&w, "job.service"), "job.service", "activating");
    job_ends(&w, placed_on(&w, "job.service"), "job.service", FAILED);
    assert_string_equal(outcome_of(&w, "job.service"), "failed");
    assert_string_equal(reason_of(&w, "job.service"), "exit status 3, in the last of 3 attempts");
    check_watched(&w);
    world_done(&w);
}

static void a_job_that_fits_nowhere_else_is_tried_again_there(void **state)
{
    struct world w;

    running(&w, JOB_TRIES(3) "MachineID=aaaaaaaa\n");
    for (unsigned i = 1; i <= 2; i++) {
        const uint64_t generation = job_of(&w)->generation;

        job_ends(&w, "a", "job.service", FAILED);
        assert_string_equal(outcome_of(&w, "job.service"), "waiting");
        assert_non_null(strstr(reason_of(&w, "job.service"), "retrying within"));
        advance(&w, i * JOB_PAUSE_MS - 1000);
        assert_int_equal(job_of(&w)->generation, generation);
        advance(&w, 2000);
        assert_true(job_of(&w)->generation > generation);
        assert_string_equal(placed_on(&w, "job.service"), "a");
        reports(&w, "a", "job.service", "activating");
    }
    job_ends(&w, "a", "job.service", FAILED);
    assert_string_equal(outcome_of(&w, "job.service"), "failed");
    check_watched(&w);
    world_done(&w);
}

static void a_job_that_systemd_does_not_start_has_failed(void **state)
{
    struct world w;

    running(&w, JOB);
    fails(&w, "a", "job.service", "dependency");
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    advance(&w, JOB_SILENT_MS);
    assert_string_equal(outcome_of(&w, "job.service"), "failed");
    assert_non_null(strstr(reason_of(&w, "job.service"), "systemd did not start it (dependency)"));
    check_watched(&w);
    world_done(&w);
}

static void a_job_that_systemd_refuses_has_failed(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    refuses(&w, "a", "job.service", "inactive");
    advance(&w, JOB_SILENT_MS);
    assert_string_equal(outcome_of(&w, "job.service"), "failed");
    world_done(&w);
}

/* What the machine had told before it fell silent says nothing of the next start. */
static void a_job_of_a_silent_machine_has_not_failed(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    refuses(&w, "a", "job.service", "inactive");
    falls_silent(&w, "a");
    advance(&w, JOB_SILENT_MS + JOB_SILENT_AGAIN_MS);
    assert_int_equal(job_of(&w)->runs.count, 0);
    world_done(&w);
}

/* With a long agent_ttl, the machine is not even late when the wait for its run ends. */
static void a_job_of_a_briefly_silent_machine_has_not_failed(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    scheduler_set_ttl(w.scheduler, UINT64_C(6) * TTL_MS, w.now_ms);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    refuses(&w, "a", "job.service", "inactive");
    falls_silent(&w, "a");
    advance(&w, JOB_SILENT_MS + JOB_SILENT_AGAIN_MS);
    assert_int_equal(job_of(&w)->runs.count, 0);
    world_done(&w);
}

/* systemd cannot make a process for it, for example. */
static void a_job_for_which_its_machine_has_no_resources_is_tried_elsewhere(void **state)
{
    struct world w;

    running(&w, JOB);
    has_no_resources(&w, "a", "job.service");
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_non_null(strstr(job_of(&w)->reason, "was interrupted on host-a: exit status 3"));
    assert_int_equal(job_of(&w)->runs.failures, 0);
    world_done(&w);
}

/* There are ever longer pauses, if no other machine fits. */
static void a_job_that_is_interrupted_again_and_again_slows_down(void **state)
{
    struct world w;

    running(&w, JOB "MachineID=aaaaaaaa\n");
    for (unsigned i = 0; i < 3; i++) {
        const uint64_t generation = job_of(&w)->generation;

        has_no_resources(&w, "a", "job.service");
        advance(&w, (JOB_PAUSE_MS << i) - 1000);
        assert_int_equal(job_of(&w)->generation, generation);
        advance(&w, 2000);
        assert_true(job_of(&w)->generation > generation);
        reports(&w, "a", "job.service", "activating");
    }
    assert_int_equal(job_of(&w)->runs.failures, 0);
    world_done(&w);
}

/* A full disk is no failure of the job, which has one try only. */
static void a_job_leaves_a_machine_that_cannot_start_it(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    has_no_room(&w, "a", "job.service");
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_non_null(strstr(job_of(&w)->reason, "could not start on host-a: cannot write it: No space left"));
    lets_go(&w, "a", "job.service");
    has_no_room(&w, "b", "job.service");
    assert_string_equal(placed_on(&w, "job.service"), "c");
    lets_go(&w, "b", "job.service");
    reports(&w, "c", "job.service", "activating");
    job_ends(&w, "c", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    assert_int_equal(job_of(&w)->runs.count, 1);
    world_done(&w);
}

/* The machine tries again by itself. The cluster does nothing until another one fits. */
static void a_job_waits_for_its_only_machine(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    becomes(&w, "b", CORDONED);
    becomes(&w, "c", CORDONED);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    has_no_room(&w, "a", "job.service");
    world_forget(&w);
    advance(&w, 3600000);
    assert_int_equal(w.schedules, 0);
    assert_int_equal(job_of(&w)->runs.count, 0);
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    assert_string_equal(reason_of(&w, "job.service"),
                        "cannot start on host-a (cannot write it: No space left on device); it will move "
                        "as soon as another machine fits");
    leads(&w); /* The next leader knows as much. */
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, 3600000);
    assert_int_equal(job_of(&w)->runs.count, 0);
    becomes(&w, "b", ACTIVE);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_int_equal(job_of(&w)->runs.count, 0);
    world_done(&w);
}

/* Somebody stops the job while fleetd is restarted, so nobody tells of the run. */
static void a_stopped_job_has_not_failed(void **state)
{
    struct world w;

    running(&w, JOB);
    fails(&w, "a", "job.service", "canceled");
    advance(&w, JOB_SILENT_MS);
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    check_watched(&w);
    world_done(&w);
}

static void a_job_of_a_lost_machine_was_interrupted(void **state)
{
    struct world w;

    running(&w, JOB);
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    reports(&w, "b", "job.service", "activating");
    world_done(&w);
}

static void a_reboot_interrupts_a_job(void **state)
{
    struct world w;

    running(&w, JOB);
    item_of(machine_of(&w, "a"), "job.service")->run = 7;
    reports(&w, "a", "job.service", "activating");
    loses_power(&w, "a");
    advance(&w, 1000);
    opens_session(&w, "a");
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_int_equal(job_of(&w)->runs.count, 1);
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    reports(&w, "a", "job.service", "activating");
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    world_done(&w);
}

static void a_reboot_interrupts_a_job_that_has_moved_on(void **state)
{
    struct world w;

    running(&w, JOB);
    item_of(machine_of(&w, "a"), "job.service")->run = 7;
    reports(&w, "a", "job.service", "activating");
    user_submits(&w, "job.service", JOB "MachineID=bbbbbbbb\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_int_equal(job_of(&w)->runs.count, 0);
    loses_power(&w, "a");
    advance(&w, 1000);
    opens_session(&w, "a");
    assert_int_equal(job_of(&w)->runs.count, 1);
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    assert_true(is_assigned(&w, "b", "job.service"));
    world_done(&w);
}

/* The first machine was given up, and is back with its success. */
static void a_reboot_interrupts_a_second_run_of_a_job_that_has_succeeded(void **state)
{
    struct world w;

    running(&w, JOB);
    falls_silent(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    item_of(machine_of(&w, "b"), "job.service")->run = 7;
    reports(&w, "b", "job.service", "activating");
    loses_power(&w, "b");
    opens_session(&w, "a");
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_int_equal(job_of(&w)->runs.finished, RUN_SUCCEEDED);
    assert_int_equal(job_of(&w)->runs.count, 1);
    opens_session(&w, "b");
    assert_int_equal(job_of(&w)->runs.count, 2);
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    assert_string_equal(registry_last_run(job_of(&w))->machine_id, machine_of(&w, "b")->id);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    assert_string_equal(reason_of(&w, "job.service"), "succeeded on host-a");
    world_done(&w);
}

static void a_second_run_is_listed_if_its_stop_ends_without_fleetd(void **state)
{
    struct world w;

    running(&w, JOB);
    falls_silent(&w, "a");
    advance(&w, 3 * TTL_MS);
    item_of(machine_of(&w, "b"), "job.service")->run = 7;
    begins(&w, "b", "job.service");
    opens_session(&w, "a");
    job_ends(&w, "a", "job.service", FAILED);
    session_ends(&w, "b");
    opens_session(&w, "b"); /* It still runs. */
    assert_int_equal(job_of(&w)->runs.count, 1);
    session_ends(&w, "b");
    strcpy(item_of(machine_of(&w, "b"), "job.service")->active, "inactive");
    opens_session(&w, "b");
    assert_int_equal(job_of(&w)->runs.count, 2);
    assert_string_equal(registry_last_run(job_of(&w))->reason, RUN_REASON_UNSEEN_STOP);
    assert_int_equal(job_of(&w)->runs.finished, RUN_FAILED);
    world_done(&w);
}

/* Nobody has told the next leader that the job was running. */
static void a_reboot_interrupts_a_job_under_a_new_leader(void **state)
{
    struct world w;

    running(&w, JOB);
    loses_power(&w, "a");
    leads(&w);
    advance(&w, 1000);
    opens_session(&w, "b");
    opens_session(&w, "c");
    opens_session(&w, "a");
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_true(is_assigned(&w, "a", "job.service"));
    assert_int_equal(job_of(&w)->runs.count, 1);
    reports(&w, "a", "job.service", "activating");
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    assert_int_equal(job_of(&w)->runs.count, 2);
    assert_int_equal(job_of(&w)->runs.items[0].result, RUN_INTERRUPTED);
    world_done(&w);
}

static void the_run_after_a_restart_is_interrupted_like_the_first(void **state)
{
    struct world w;

    for (unsigned returns = 0; returns < 2; returns++) {
        running(&w, JOB);
        job_is_restarted(&w, "a", "job.service");
        assert_int_equal(job_of(&w)->runs.count, 1);
        loses_power(&w, "a");
        leads(&w);
        opens_session(&w, "b");
        opens_session(&w, "c");
        if (returns)
            opens_session(&w, "a");
        advance(&w, 3 * TTL_MS);
        assert_string_equal(placed_on(&w, "job.service"), returns ? "a" : "b");
        assert_int_equal(job_of(&w)->runs.count, 2);
        assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
        world_done(&w);
    }
}

/* The first reboot comes between two attempts, and starts the job again. */
static void a_second_reboot_interrupts_a_job_again(void **state)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    running(&w, JOB);
    job_ends(&w, "a", "job.service", INTERRUPTED);
    loses_power(&w, "a");
    opens_session(&w, "a");
    assert_int_equal(job_of(&w)->runs.count, 1);
    body.machine_id = machine_of(&w, "a")->id;
    body.hostname = (char *)"host-a";
    body.server_id = registry_machine(w.registry, body.machine_id)->server_id;
    body.boot_id = (char *)"b1b1b1b1b1b1b1b1b1b1b1b1b1b1b1b1";
    body.level = w.level;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    command.wall_ms = registry_last_run(job_of(&w))->end_wall_ms + 1000;
    applies(&w, &command);
    loses_power(&w, "a");
    leads(&w);
    opens_session(&w, "a");
    assert_int_equal(job_of(&w)->runs.count, 2);
    world_done(&w);
}

/* The job has ended while fleetd did not run there. The next fleetd is about to say how. */
static void a_run_that_ends_without_fleetd_is_told_once(void **state)
{
    struct world w;

    running(&w, JOB);
    item_of(machine_of(&w, "a"), "job.service")->run = 7;
    reports(&w, "a", "job.service", "activating");
    strcpy(item_of(machine_of(&w, "a"), "job.service")->active, "inactive");
    opens_session(&w, "a");
    assert_int_equal(job_of(&w)->runs.count, 0);
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_int_equal(job_of(&w)->runs.count, 1);
    world_done(&w);
}

/* The next fleetd finds the job running, and does not know its run yet. */
static void a_restart_of_fleetd_interrupts_no_job(void **state)
{
    struct world w;

    running(&w, JOB);
    item_of(machine_of(&w, "a"), "job.service")->run = 7;
    reports(&w, "a", "job.service", "activating");
    item_of(machine_of(&w, "a"), "job.service")->run = 0;
    opens_session(&w, "a");
    advance(&w, 1000);
    assert_int_equal(job_of(&w)->runs.count, 0);
    job_ends(&w, "a", "job.service", INTERRUPTED);
    assert_int_equal(job_of(&w)->runs.count, 1);
    assert_int_equal(job_of(&w)->runs.failures, 0);
    world_done(&w);
}

/* The leader must not place the job anew while it does not know yet whether it has succeeded. */
static void nothing_is_decided_before_the_runs_are_stored(void **state)
{
    struct world w;

    running(&w, JOB);
    w.hold_runs = true;
    job_ends(&w, "a", "job.service", SUCCEEDED);
    becomes(&w, "a", DRAINING);
    loses_power(&w, "a");
    user_starts(&w, "other.service");
    advance(&w, 1000);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    held_runs_end(&w, false);
    advance(&w, SCHEDULER_RETRY_MS);
    assert_int_equal(w.records, 2);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    assert_int_equal(job_of(&w)->runs.count, 1);
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, "job.service"), "");
    world_done(&w);
}

static void drains(struct world *w, const char *name, uint64_t wait_ms)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.machine_id = machine_of(w, name)->id;
    change.availability = DRAINING;
    change.drain_wait_ms = wait_ms;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
    command.change_machines = &body;
    command.wall_ms = w->now_ms;
    applies(w, &command);
}

static void a_drain_lets_a_running_job_finish(void **state)
{
    struct world w;

    running(&w, JOB);
    drains(&w, "a", 600000);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    assert_string_equal(reason_of(&w, "job.service"),
                        "still running on host-a; it will be interrupted unless it finishes within 10min");
    advance(&w, 300000);
    assert_true(is_assigned(&w, "a", "job.service"));
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    world_done(&w);
}

/* Otherwise "fleetctl rollback" would report a success. */
static void a_rollout_fails_with_its_job(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "job.service", JOB);
    job_ends(&w, "a", "job.service", FAILED);
    advance(&w, 15000);
    assert_int_equal(job_of(&w)->runs.finished, RUN_FAILED);
    assert_int_equal(registry_newest_revision(job_of(&w))->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static enum unit_state desired_on(struct world *w, const char *name)
{
    struct scheduler_part part;

    scheduler_part(w->scheduler, machine_of(w, name)->id, job_of(w), &part);
    return part.desired;
}

/* A new leader lets "a" finish its run, and does not know that it was told to stop. */
static void a_previous_machine_does_not_start_the_job_again(void **state)
{
    struct world w;

    running(&w, JOB);
    user_destroys(&w, "job.service");
    item_of(machine_of(&w, "a"), "job.service")->launched = false;
    user_submits(&w, "job.service", JOB "MachineID=bbbbbbbb\n", LAUNCHED);
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    assert_int_equal(desired_on(&w, "a"), UNIT_STATE_LOADED);
    assert_int_equal(desired_on(&w, "b"), UNIT_STATE_LAUNCHED);
    world_done(&w);
}

/* Between the end of the run and its note, neither of them is said to fit nowhere else. */
static void a_drain_waits_for_the_note_of_a_run(void **state)
{
    static const char text[] = "the run of job.service has ended; recording its result";
    struct world w;

    running(&w, "[Service]\nType=oneshot\n");
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=daily\n", LAUNCHED);
    reports(&w, "a", "job.timer", "active");
    user_loads(&w, "job.service");
    drains(&w, "a", 600000);
    w.hold_runs = true;
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    assert_string_equal(reason_of(&w, "job.service"), text);
    assert_string_equal(outcome_of(&w, "job.timer"), "waiting");
    assert_string_equal(reason_of(&w, "job.timer"), text);
    world_done(&w);
}

/* The machine tells of the end before it knows how the run has ended. */
static void a_timer_and_its_job_leave_when_that_ends(void **state)
{
    struct world w;

    running(&w, JOB);
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=daily\n", LAUNCHED);
    reports(&w, "a", "job.timer", "active");
    user_loads(&w, "job.service");
    begins(&w, "a", "job.service");
    drains(&w, "a", 600000);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_string_equal(outcome_of(&w, "job.service"), "waiting");
    reports(&w, "a", "job.service", "inactive");
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_string_equal(placed_on(&w, "job.timer"), "b");
    world_done(&w);
}

/* The unit is no job, but what it does would be lost as well. */
static void a_timers_service_may_finish(void **state)
{
    struct world w;

    running(&w, "[Service]\nType=oneshot\n");
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=daily\n", LAUNCHED);
    reports(&w, "a", "job.timer", "active");
    user_loads(&w, "job.service");
    item_of(machine_of(&w, "a"), "job.service")->run = 7;
    begins(&w, "a", "job.service");
    drains(&w, "a", 600000);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_string_equal(reason_of(&w, "job.service"),
                        "still running on host-a; it will be interrupted unless it finishes within 10min");
    advance(&w, 300000);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_string_equal(placed_on(&w, "job.timer"), "a");
    advance(&w, 301000);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_string_equal(placed_on(&w, "job.timer"), "b");
    world_done(&w);
}

/* It does not stay because nothing else fits. */
static void a_timer_leaves_with_its_running_job(void **state)
{
    struct world w;

    running(&w, JOB);
    user_submits(&w, "job.timer", "[Timer]\nOnCalendar=daily\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "job.timer"), "a");
    reports(&w, "a", "job.timer", "active");
    drains(&w, "a", 600000);
    assert_string_equal(outcome_of(&w, "job.timer"), "waiting");
    assert_string_equal(reason_of(&w, "job.timer"),
                        "it will leave host-a together with job.service, which is still running");
    world_done(&w);
}

static void a_drain_ends_in_time(void **state)
{
    struct world w;

    running(&w, JOB);
    drains(&w, "a", 600000);
    advance(&w, 300000);
    leads(&w); /* The next leader goes on with it. */
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, 299000);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    advance(&w, 2000);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_false(is_handed_over(&w, "job.service"));
    assert_false(is_assigned(&w, "b", "job.service")); /* "a" must stop it first. */
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    job_ends(&w, "a", "job.service", INTERRUPTED);
    assert_int_equal(job_of(&w)->runs.count, 1);
    lets_go(&w, "a", "job.service");
    assert_true(is_assigned(&w, "b", "job.service"));
    world_done(&w);
}

static void a_drain_without_time_interrupts_at_once(void **state)
{
    struct world w;

    running(&w, JOB);
    drains(&w, "a", 0);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    assert_int_equal(registry_last_run(job_of(&w))->result, RUN_INTERRUPTED);
    world_done(&w);
}

static void a_shutdown_moves_what_has_not_begun(void **state)
{
    Fleet__HostCapacity two_jobs = FLEET__HOST_CAPACITY__INIT;
    struct effects effects = {0};
    struct world w;

    running(&w, JOB);
    two_jobs.installed_memory = two_jobs.memory = 1u << 30;
    two_jobs.cpu = 200;
    scheduler_set_capacity(w.scheduler, machine_of(&w, "a")->id, &two_jobs, w.now_ms, &effects);
    carry_out(&w, &effects);
    becomes(&w, "b", CORDONED);
    becomes(&w, "c", CORDONED);
    user_submits(&w, "new.service", JOB, LAUNCHED);
    assert_string_equal(placed_on(&w, "new.service"), "a");
    becomes(&w, "b", ACTIVE);
    is_shut_down(&w, "a", true);
    advance(&w, 3000);
    assert_string_equal(placed_on(&w, "new.service"), "b");
    lets_go(&w, "a", "new.service");
    reports(&w, "b", "new.service", "activating");
    assert_string_equal(placed_on(&w, "job.service"), "a");
    assert_false(machine_of(&w, "a")->ready); /* The job has as much time as the host can give. */
    job_ends(&w, "a", "job.service", SUCCEEDED);
    world_done(&w);
}

/* A compromised host may send anything. */
static void only_a_machine_of_the_job_can_finish_it(void **state)
{
    struct world w;

    running(&w, JOB);
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    reports(&w, "b", "x.service", "active");
    {
        struct machine *b = machine_of(&w, "b");
        Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *reports[] = {&report};
        Fleet__Run run = FLEET__RUN__INIT, *runs[] = {&run};
        uint8_t invocation[INVOCATION_SIZE] = {7};
        struct effects effects = {0};

        report.name = (char *)"job.service";
        report.gone = true;
        report.ended_runs = runs;
        report.n_ended_runs = 1;
        run.invocation = (ProtobufCBinaryData){sizeof invocation, invocation};
        run.result = SUCCEEDED;
        run.hash = (char *)job_of(&w)->content->hash;
        run.generation = job_of(&w)->generation;
        scheduler_session_report(w.scheduler, b->id, b->session, reports, 1, w.now_ms, &effects);
        assert_int_equal(effects.items[0].kind, EFFECT_RUNS_NOTED);
        effects_done(&effects);
    }
    assert_int_equal(job_of(&w)->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(job_of(&w)->runs.count, 0);
    world_done(&w);
}

/* Its machine has run a later try than those that the backup knows. */
static void a_success_after_the_backup_counts(void **state)
{
    struct world w;

    running(&w, JOB);
    registry_renew(w.registry,
                   &(struct registry_renewal){.history = {1, {5}}, .machine_id = "none", .server_id = 7});
    item_of(machine_of(&w, "a"), "job.service")->wanted = job_of(&w)->generation + 5;
    job_ends(&w, "a", "job.service", SUCCEEDED);
    assert_string_equal(outcome_of(&w, "job.service"), "finished");
    assert_string_equal(placed_on(&w, "job.service"), "");
    check_watched(&w);
    world_done(&w);
}

static void a_moved_job_says_that_it_waits_for_its_run(void **state)
{
    struct world w;

    running(&w, JOB);
    w.hold = true;
    user_submits(&w, "job.service", JOB "MachineID=bbbbbbbb\n", LAUNCHED);
    assert_string_equal(reason_of(&w, "job.service"),
                        "about to leave host-a, so the change is not applied there");
    held_schedule_ends(&w, true);
    w.hold_runs = true;
    job_ends(&w, "a", "job.service", SUCCEEDED);
    lets_go(&w, "a", "job.service");
    assert_false(is_assigned(&w, "b", "job.service"));
    assert_string_equal(reason_of(&w, "job.service"), "the run has ended; recording its result");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_success_is_final),
        cmocka_unit_test(a_shutdown_waits_for_the_record_of_a_failed_run),
        cmocka_unit_test(the_first_failure_is_the_last_without_a_limit),
        cmocka_unit_test(a_job_that_systemd_starts_again_has_not_failed),
        cmocka_unit_test(a_failed_unit_moves_when_its_run_is_stored),
        cmocka_unit_test(a_failed_job_is_tried_elsewhere),
        cmocka_unit_test(a_job_that_fits_nowhere_else_is_tried_again_there),
        cmocka_unit_test(a_job_that_systemd_does_not_start_has_failed),
        cmocka_unit_test(a_job_that_systemd_refuses_has_failed),
        cmocka_unit_test(a_job_of_a_silent_machine_has_not_failed),
        cmocka_unit_test(a_job_of_a_briefly_silent_machine_has_not_failed),
        cmocka_unit_test(a_job_for_which_its_machine_has_no_resources_is_tried_elsewhere),
        cmocka_unit_test(a_job_that_is_interrupted_again_and_again_slows_down),
        cmocka_unit_test(a_job_leaves_a_machine_that_cannot_start_it),
        cmocka_unit_test(a_job_waits_for_its_only_machine),
        cmocka_unit_test(a_stopped_job_has_not_failed),
        cmocka_unit_test(a_job_of_a_lost_machine_was_interrupted),
        cmocka_unit_test(a_reboot_interrupts_a_job),
        cmocka_unit_test(a_reboot_interrupts_a_job_that_has_moved_on),
        cmocka_unit_test(a_reboot_interrupts_a_second_run_of_a_job_that_has_succeeded),
        cmocka_unit_test(a_second_run_is_listed_if_its_stop_ends_without_fleetd),
        cmocka_unit_test(a_reboot_interrupts_a_job_under_a_new_leader),
        cmocka_unit_test(the_run_after_a_restart_is_interrupted_like_the_first),
        cmocka_unit_test(a_second_reboot_interrupts_a_job_again),
        cmocka_unit_test(a_run_that_ends_without_fleetd_is_told_once),
        cmocka_unit_test(a_restart_of_fleetd_interrupts_no_job),
        cmocka_unit_test(nothing_is_decided_before_the_runs_are_stored),
        cmocka_unit_test(a_drain_lets_a_running_job_finish),
        cmocka_unit_test(a_rollout_fails_with_its_job),
        cmocka_unit_test(a_previous_machine_does_not_start_the_job_again),
        cmocka_unit_test(a_drain_waits_for_the_note_of_a_run),
        cmocka_unit_test(a_timer_and_its_job_leave_when_that_ends),
        cmocka_unit_test(a_timers_service_may_finish),
        cmocka_unit_test(a_timer_leaves_with_its_running_job),
        cmocka_unit_test(a_drain_ends_in_time),
        cmocka_unit_test(a_drain_without_time_interrupts_at_once),
        cmocka_unit_test(a_shutdown_moves_what_has_not_begun),
        cmocka_unit_test(only_a_machine_of_the_job_can_finish_it),
        cmocka_unit_test(a_success_after_the_backup_counts),
        cmocka_unit_test(a_moved_job_says_that_it_waits_for_its_run),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
