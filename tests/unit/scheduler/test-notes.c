/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader records beside its decisions: crashes, and the beginning and end of problems. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/events/charges.h"
#include "fleetd/scheduler/events/crashes.h"
#include "fleetd/scheduler/events/lease_stops.h"
#include "fleetd/scheduler/events/notes.h"
#include "tests/unit/support/rollout-world.h"

#define KIND "invented" /* The leader's own problems do not count in these tests. */

static void begin(struct world *w)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    active_on_a(w);
    body.level = FEATURE_LEVEL_EVENTS;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(w, &command);
}

static unsigned count(const struct world *w, enum registry_event_kind kind)
{
    struct event_reader reader;
    const struct registry_event *event;
    unsigned found = 0;

    event_reader_init(&reader, w->registry, 0);
    while ((event = event_reader_next(&reader)) != NULL)
        found += event->kind == kind && (event->problem[0] == '\0' || streq(event->problem, KIND));
    return found;
}

/* systemd says "failed" for a moment, and then restarts the unit. */
static void crashes(struct world *w)
{
    reports_sub(w, "a", "x.service", "failed", "failed");
    reports_sub(w, "a", "x.service", "activating", "auto-restart");
    reports(w, "a", "x.service", "active");
    advance(w, 3000);
}

static void problem_begins(struct world *w, const char *unit, const char *machine_id, enum severity severity)
{
    scheduler_problem_begins(w->scheduler, &(struct registry_problem){.kind = (char *)KIND,
                                                                      .unit = (char *)unit,
                                                                      .machine_id = (char *)machine_id,
                                                                      .severity = severity});
}

static void test_a_crash_every_3_seconds_gives_3_events(void **state)
{
    struct world w;

    begin(&w);
    crashes(&w);
    assert_int_equal(count(&w, EVENT_CRASHED), 1);
    for (unsigned i = 0; i < 20; i++)
        crashes(&w);
    assert_int_equal(count(&w, EVENT_CRASHED), 3);
    scheduler_set_wall_clock(w.scheduler, 0, w.now_ms); /* The time of all commands in this world. */
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    crashes(&w);
    assert_int_equal(count(&w, EVENT_CRASHED), 3);
    advance(&w, CRASH_PERIOD_MS);
    crashes(&w);
    assert_int_equal(count(&w, EVENT_CRASHED), 4);
    assert_int_equal(count(&w, EVENT_OMITTED), 0);
    world_done(&w);
}

static void test_a_new_leader_does_not_report_an_old_failure(void **state)
{
    struct world w;

    begin(&w);
    fails(&w, "a", "x.service", "done");
    advance(&w, 2000);
    leads(&w);
    opens_session(&w, "a");
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_CRASHED), 1);
    world_done(&w);
}

/* Sends the stop twice in one message. Returns whether the host may forget it. */
static bool sends_stop(struct world *w, const char *machine_id, const char *unit, uint64_t began_wall_ms)
{
    Fleet__LeaseStop stop = FLEET__LEASE_STOP__INIT, *list[] = {&stop, &stop},
                     *noted[LEASE_STOPS_PER_MESSAGE_MAX];
    Fleet__LeaseStops message = FLEET__LEASE_STOPS__INIT;

    stop.unit = (char *)unit;
    stop.began_wall_ms = began_wall_ms;
    stop.duration_ms = 11200;
    stop.has_resumed = true;
    message.stops = list;
    message.n_stops = ARRAY_SIZE(list);
    return scheduler_note_lease_stops(w->scheduler, machine_id, &message, noted) > 0;
}

static void test_a_stop_by_the_lease_is_one_event(void **state)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    const struct registry_event *event;
    struct world w;

    begin(&w);
    assert_false(sends_stop(&w, "a", "x.service", 60000)); /* It waits for the upgrade. */
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_LEASE_STOPPED), 0);
    body.level = FEATURE_LEVEL_LEASE_STOPS;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(&w, &command);

    assert_false(sends_stop(&w, "a", "x.service", 60000));
    leads(&w); /* The new leader has not got the queue of the old one. */
    assert_false(sends_stop(&w, "a", "x.service", 60000));
    assert_false(sends_stop(&w, "a", "x.service", 60000));
    advance(&w, 2000);
    leads(&w);
    assert_true(sends_stop(&w, "a", "x.service", 60000));
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_LEASE_STOPPED), 1);
    for (event = registry_events(w.registry); event->kind != EVENT_LEASE_STOPPED;)
        event = event->next;
    assert_string_equal(
        event->reason,
        "stopped for 12s, from 1970-01-01 00:01:00 UTC: its host reached no leader, and its lease ended");
    assert_true(event->began_wall_ms == 60000 && event->duration_ms == 11200);

    assert_false(sends_stop(&w, "a", "x.service", 90000));
    assert_false(sends_stop(&w, "b", "x.service", 60000));
    assert_true(sends_stop(&w, "a", "destroyed.service", 60000));
    assert_true(sends_stop(&w, "a", "x.service", UINT64_MAX));
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_LEASE_STOPPED), 3);
    world_done(&w);
}

static void test_an_idle_cluster_writes_nothing(void **state)
{
    struct world w;
    uint64_t version;

    begin(&w);
    crashes(&w);
    problem_begins(&w, "y.service", "", SEVERITY_ERROR);
    advance(&w, 5000);
    version = registry_version(w.registry);
    problem_begins(&w, "y.service", "", SEVERITY_ERROR);
    scheduler_problem_ends(w.scheduler, KIND, "z.service", "");
    advance(&w, 3600000);
    assert_int_equal(registry_version(w.registry), version);
    world_done(&w);
}

static void test_a_problem_is_announced_once_and_keeps_its_time(void **state)
{
    struct world w;
    uint64_t since_ms;

    begin(&w);
    problem_begins(&w, "y.service", "", SEVERITY_WARNING);
    since_ms = scheduler_problem_since(w.scheduler, KIND, "y.service", "");
    assert_int_not_equal(since_ms, 0);
    advance(&w, 2000);
    problem_begins(&w, "y.service", "", SEVERITY_WARNING);
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_PROBLEM_BEGAN), 1);
    problem_begins(&w, "y.service", "", SEVERITY_ERROR);
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_PROBLEM_BEGAN), 2);
    assert_int_equal(registry_problem(w.registry, KIND, "y.service", "")->since_wall_ms, since_ms);
    scheduler_problem_ends(w.scheduler, KIND, "y.service", "");
    problem_begins(&w, "brief.service", "", SEVERITY_ERROR);
    scheduler_problem_ends(w.scheduler, KIND, "brief.service", "");
    advance(&w, 2000);
    assert_null(registry_problem(w.registry, KIND, "y.service", ""));
    assert_int_equal(count(&w, EVENT_PROBLEM_BEGAN), 2);
    assert_int_equal(count(&w, EVENT_PROBLEM_ENDED), 1);
    world_done(&w);
}

static void test_many_problems_are_delayed_and_bounded(void **state)
{
    struct world w;

    begin(&w);
    for (unsigned i = 0; i < REGISTRY_PROBLEMS_MAX + 1; i++) {
        _cleanup_(freep) char *unit = xasprintf("u%u.service", i);

        problem_begins(&w, unit, "", SEVERITY_ERROR);
    }
    problem_begins(&w, "", "gone", SEVERITY_ERROR);
    advance(&w, 2500);
    assert_in_range(count(&w, EVENT_PROBLEM_BEGAN), 200, 300);
    assert_non_null(registry_problem(w.registry, KIND, "", "gone"));
    advance(&w, 30000);
    assert_int_equal(count(&w, EVENT_PROBLEM_BEGAN), REGISTRY_PROBLEMS_MAX + 1);
    scheduler_problem_ends(w.scheduler, KIND, "u0.service", "");
    advance(&w, 3000);
    assert_non_null(registry_problem(w.registry, KIND, "u2000.service", ""));
    world_done(&w);
}

static void test_one_machine_cannot_fill_the_list(void **state)
{
    struct world w;
    const char *id;

    begin(&w);
    id = machine_of(&w, "a")->id;
    for (unsigned i = 0; i < 60; i++) {
        for (unsigned j = 0; j < 200; j++)
            scheduler_note_event(w.scheduler, &(struct registry_event){.kind = EVENT_CRASHED,
                                                                       .unit = (char *)"x.service",
                                                                       .machine_id = (char *)id});
        problem_begins(&w, "", id, SEVERITY_ERROR);
        advance(&w, 1000);
        scheduler_problem_ends(w.scheduler, KIND, "", id);
        advance(&w, 1000);
    }
    scheduler_note_event(w.scheduler,
                         &(struct registry_event){.kind = EVENT_BACKUP_MADE, .user = (char *)"root"});
    advance(&w, 1000);
    assert_in_range(count(&w, EVENT_CRASHED), 300, 360);
    assert_in_range(count(&w, EVENT_PROBLEM_BEGAN), 30, 36);
    assert_in_range(count(&w, EVENT_OMITTED), 1, 3);
    assert_int_equal(count(&w, EVENT_BACKUP_MADE), 1);
    world_done(&w);
}

static void fail_runs(struct world *w, const char *machine, const char *unit, unsigned times)
{
    for (unsigned i = 0; i < times; i++) {
        job_ends(w, machine, unit, FLEET__RUN_RESULT__RUN_RESULT_FAILED);
        advance(w, 100);
    }
}

static void begin_with_jobs(struct world *w)
{
    begin(w);
    user_submits(w, "noisy.service", ON_A, LOADED);
    user_submits(w, "backup.service", ON_A, LOADED);
    user_submits(w, "far.service", ON_B, LOADED);
}

static void test_failed_runs_share_the_budget_of_their_machine(void **state)
{
    struct world w;
    unsigned before;

    begin_with_jobs(&w);
    raise_level(&w);
    fail_runs(&w, "a", "noisy.service", 1000);
    assert_int_equal(registry_unit(w.registry, "noisy.service")->runs.all, 1000);
    assert_in_range(count(&w, EVENT_RUN_FAILED), 250, 350);
    assert_in_range(count(&w, EVENT_OMITTED), 1, 2);

    /* That hides neither the first failure of another unit, nor a problem, nor those of another machine. */
    before = count(&w, EVENT_RUN_FAILED);
    fail_runs(&w, "a", "backup.service", 1);
    problem_begins(&w, "x.service", "", SEVERITY_ERROR);
    fail_runs(&w, "b", "far.service", 20);
    assert_int_equal(count(&w, EVENT_RUN_FAILED), before + 21);
    assert_int_equal(count(&w, EVENT_PROBLEM_BEGAN), 1);
    world_done(&w);
}

static void test_an_older_level_records_each_failed_run(void **state)
{
    struct world w;

    begin_with_jobs(&w);
    fail_runs(&w, "a", "noisy.service", 400);
    assert_int_equal(count(&w, EVENT_RUN_FAILED), 400);
    world_done(&w);
}

/* As the leader proposes it. */
static void apply_charged(struct world *w, Fleet__Command *command)
{
    scheduler_charge_events(w->scheduler, command);
    assert_true(command->n_muted == 0 || level_of_command(command) == FEATURE_LEVEL_EVENT_ORIGINS);
    applies(w, command);
    strlist_done(&(struct strlist){.items = command->muted, .count = command->n_muted});
}

static void reregisters(struct world *w, const char *version, const char *boot_id)
{
    const struct registry_machine *known = registry_machine(w->registry, machine_of(w, "c")->id);
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = machine_of(w, "c")->id;
    body.hostname = (char *)"host-c";
    body.server_id = known->server_id;
    body.version = (char *)version;
    body.boot_id = (char *)boot_id;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    apply_charged(w, &command);
    assert_string_equal(known->version, version);
}

static void test_registrations_share_the_budget_of_their_machine(void **state)
{
    struct world w;

    begin(&w);
    raise_level(&w);
    for (unsigned i = 0; i < 100; i++)
        reregisters(&w, "", BOOT); /* Without an event, they cost nothing. */
    for (unsigned i = 0; i < 3000; i++)
        reregisters(&w, i % 2 == 0 ? "1" : "", BOOT);
    assert_in_range(count(&w, EVENT_MACHINE_CHANGED), 20, 30);
    reregisters(&w, "", "another");
    assert_int_equal(count(&w, EVENT_MACHINE_REBOOTED), 1);
    for (unsigned i = 0; i < 100; i++)
        reregisters(&w, "", i % 2 == 0 ? BOOT : "another");
    assert_in_range(count(&w, EVENT_MACHINE_REBOOTED), 1, 10);
    advance(&w, 2000);
    assert_int_equal(count(&w, EVENT_OMITTED), 1);
    world_done(&w);
}

static void test_stops_and_returns_are_left_out_in_pairs(void **state)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    struct world w;

    begin(&w);
    raise_level(&w);
    change.machine_id = machine_of(&w, "c")->id;
    change.daemon = FLEET__DAEMON_STATE__DAEMON_STOPPED;
    body.changes = list;
    body.n_changes = 1;
    for (unsigned i = 0; i < 100; i++) {
        Fleet__Command command = FLEET__COMMAND__INIT;

        command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
        command.change_machines = &body;
        session_ends(&w, "c");
        apply_charged(&w, &command);
        assert_true(registry_machine(w.registry, change.machine_id)->daemon_stopped);
        opens_session(&w, "c");
        advance(&w, 6000);
        assert_false(registry_machine(w.registry, change.machine_id)->daemon_stopped);
    }
    assert_in_range(count(&w, EVENT_MACHINE_STOPPED), 10, 30);
    assert_int_equal(count(&w, EVENT_MACHINE_BACK), count(&w, EVENT_MACHINE_STOPPED));
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_crash_every_3_seconds_gives_3_events),
        cmocka_unit_test(test_a_new_leader_does_not_report_an_old_failure),
        cmocka_unit_test(test_a_stop_by_the_lease_is_one_event),
        cmocka_unit_test(test_an_idle_cluster_writes_nothing),
        cmocka_unit_test(test_a_problem_is_announced_once_and_keeps_its_time),
        cmocka_unit_test(test_many_problems_are_delayed_and_bounded),
        cmocka_unit_test(test_one_machine_cannot_fill_the_list),
        cmocka_unit_test(test_failed_runs_share_the_budget_of_their_machine),
        cmocka_unit_test(test_an_older_level_records_each_failed_run),
        cmocka_unit_test(test_registrations_share_the_budget_of_their_machine),
        cmocka_unit_test(test_stops_and_returns_are_left_out_in_pairs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
