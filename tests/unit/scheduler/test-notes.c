/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader records beside its decisions: crashes, and the beginning and end of problems. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/events/crashes.h"
#include "fleetd/scheduler/events/notes.h"
#include "tests/unit/support/scheduler-world.h"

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
    assert_in_range(count(&w, EVENT_OMITTED), 1, 61);
    assert_int_equal(count(&w, EVENT_BACKUP_MADE), 1);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_crash_every_3_seconds_gives_3_events),
        cmocka_unit_test(test_a_new_leader_does_not_report_an_old_failure),
        cmocka_unit_test(test_an_idle_cluster_writes_nothing),
        cmocka_unit_test(test_a_problem_is_announced_once_and_keeps_its_time),
        cmocka_unit_test(test_many_problems_are_delayed_and_bounded),
        cmocka_unit_test(test_one_machine_cannot_fill_the_list),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
