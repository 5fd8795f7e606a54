/* SPDX-License-Identifier: Apache-2.0 */
/* Machines that are cordoned or drained: units that leave a drained machine are handed over. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/rollout-world.h"

static void test_a_cordoned_machine_keeps_what_it_has(void **state)
{
    struct world w;

    active_on_a(&w);
    becomes(&w, "a", CORDONED);
    user_starts(&w, "y.service");
    user_starts(&w, "z.service");
    user_starts(&w, "zz.service");
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_string_equal(placed_on(&w, "y.service"), "b");
    assert_string_equal(placed_on(&w, "z.service"), "c");
    assert_string_equal(placed_on(&w, "zz.service"), "b");
    user_submits(&w, "only-a.service", ON_A, LAUNCHED);
    assert_string_equal(outcome_of(&w, "only-a.service"), "unplaced");
    becomes(&w, "a", ACTIVE);
    assert_string_equal(placed_on(&w, "only-a.service"), "a");
    world_done(&w);
}

/* A reboot takes longer than the ttl, and the leader changes meanwhile. */
static void test_a_unit_that_stays_returns_with_its_machine(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "db.service", ON_A, LAUNCHED);
    user_submits(&w, "log.service", PLAIN "[X-Fleet]\nMachineOf=db.service\n", LAUNCHED);
    all_report(&w, "active");
    becomes(&w, "a", DRAINING);
    user_submits(&w, "new.service", ON_A, LAUNCHED);
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, "db.service"), "");
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, 3 * TTL_MS);
    opens_session(&w, "a");
    advance(&w, 2000);
    assert_true(is_assigned(&w, "a", "db.service"));
    assert_true(is_assigned(&w, "a", "log.service"));
    assert_string_equal(placed_on(&w, "new.service"), "");
    assert_non_null(strstr(reason_of(&w, "new.service"), "(fleetctl uncordon host-a)"));
    world_done(&w);
}

/* "x.service" runs on "a". "a" is drained, and the unit moves to "b". */
static void drained(struct world *w, const char *text)
{
    three_machines(w);
    user_submits(w, "x.service", text, LAUNCHED);
    reports(w, "a", "x.service", "active");
    world_forget(w);
    becomes(w, "a", DRAINING);
    assert_string_equal(placed_on(w, "x.service"), "b");
}

static void test_a_drained_unit_is_handed_over(void **state)
{
    struct world w;

    drained(&w, NULL);
    assert_true(is_handed_over(&w, "x.service"));
    assert_true(is_assigned(&w, "a", "x.service")); /* "a" also keeps the unit, and runs it on. */
    assert_true(is_assigned(&w, "b", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    reports(&w, "b", "x.service", "activating");
    assert_true(is_assigned(&w, "a", "x.service"));
    takes_over(&w, "b", "x.service");
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(reason_of(&w, "x.service"), "waiting for the old copy on host-a to stop");
    lets_go(&w, "a", "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    advance(&w, SCHEDULER_UPDATES_MS);
    assert_false(is_handed_over(&w, "x.service"));
    world_forget(&w);
    advance(&w, 10 * TTL_MS);
    assert_int_equal(w.schedules, 0);
    becomes(&w, "a", ACTIVE); /* Units do not move back. */
    assert_int_equal(w.schedules, 0);
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_a_drained_unit_that_fails_elsewhere_runs_on(void **state)
{
    struct world w;

    drained(&w, NULL);
    fails(&w, "b", "x.service", "failed");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    assert_true(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "b", "x.service");
    fails(&w, "c", "x.service", "failed");
    advance(&w, 10 * TTL_MS);
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "failed");
    assert_non_null(strstr(reason_of(&w, "x.service"), "failed on host-c ("));
    assert_non_null(strstr(reason_of(&w, "x.service"), "the old copy still runs on host-a"));
    world_done(&w);
}

static void test_the_new_machine_is_lost_meanwhile(void **state)
{
    struct world w;

    drained(&w, NULL);
    falls_silent(&w, "b");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    assert_true(is_assigned(&w, "a", "x.service") && is_assigned(&w, "c", "x.service"));
    takes_over(&w, "c", "x.service");
    assert_false(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_a_new_leader_goes_on_with_a_handover(void **state)
{
    struct world w;

    drained(&w, NULL);
    leads(&w);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_true(is_assigned(&w, "a", "x.service") && is_assigned(&w, "b", "x.service"));
    assert_false(is_assigned(&w, "c", "x.service"));
    takes_over(&w, "b", "x.service");
    assert_false(is_assigned(&w, "a", "x.service"));
    leads(&w); /* Another leader begins while the old machine stops the unit. */
    opens_session(&w, "b");
    opens_session(&w, "a");
    opens_session(&w, "c");
    advance(&w, FATE_ACTIVE_MS);
    assert_false(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "a", "x.service");
    advance(&w, SCHEDULER_UPDATES_MS);
    assert_false(is_handed_over(&w, "x.service"));
    world_done(&w);
}

/* The old machine has stopped the unit and not removed it yet, or is stopping it: another leader must not
 * start it there again. */
static void test_who_has_stopped_hands_nothing_over(void **state)
{
    static const char *const states[] = {"inactive", "deactivating"};

    for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
        struct world w;
        struct item *item;

        drained(&w, NULL);
        takes_over(&w, "b", "x.service");
        assert_false(is_assigned(&w, "a", "x.service"));
        item = item_of(machine_of(&w, "a"), "x.service");
        item->launched = !streq(states[i], "inactive");
        strcpy(item->active, states[i]);
        leads(&w);
        opens_session(&w, "a");
        assert_false(is_assigned(&w, "a", "x.service"));
        opens_session(&w, "b");
        assert_true(is_assigned(&w, "b", "x.service"));
        world_done(&w);
    }
}

/* The old machine has let go of the unit, and the registry does not know it yet: another move is an
 * ordinary move. */
static void test_a_handover_that_is_through_is_over(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    gets_metadata(&w, "b", "role", "web");
    gets_metadata(&w, "c", "role", "web");
    user_submits(&w, "x.service", ON_WEB, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    becomes(&w, "a", DRAINING);
    takes_over(&w, "b", "x.service");
    lets_go(&w, "a", "x.service");
    gets_metadata(&w, "b", "role", "db");
    assert_string_equal(placed_on(&w, "x.service"), "c");
    assert_false(is_handed_over(&w, "x.service"));
    assert_false(is_assigned(&w, "b", "x.service") || is_assigned(&w, "c", "x.service"));
    lets_go(&w, "b", "x.service");
    assert_true(is_assigned(&w, "c", "x.service"));
    world_done(&w);
}

/* Handovers that end at about the same time are noted in one command, because each decision plans the
 * whole cluster. */
static void test_handovers_end_together(void **state)
{
    struct world w;

    three_machines(&w);
    becomes(&w, "b", CORDONED);
    becomes(&w, "c", CORDONED);
    for (unsigned i = 0; i < 30; i++) {
        _cleanup_(freep) char *name = xasprintf("u%u.service", i);

        user_starts(&w, name);
        reports(&w, "a", name, "active");
    }
    becomes(&w, "b", ACTIVE);
    becomes(&w, "a", DRAINING);
    for (unsigned i = 0; i < 30; i++)
        reports(&w, "b", (const char *)registry_units(w.registry, &(size_t){0})[i]->name, "active");
    advance(&w, FATE_ACTIVE_MS);
    world_forget(&w);
    for (unsigned i = 0; i < 30; i++)
        lets_go(&w, "a", machine_of(&w, "a")->items[0].unit);
    advance(&w, TTL_MS);
    assert_int_equal(w.schedules, 1);
    assert_int_equal(w.placements, 30);
    world_done(&w);
}

/* A new leader does not know yet what the machine runs. Its units can be handed over when it has called. */
static void test_a_new_leader_goes_on_with_a_drain(void **state)
{
    struct world w;

    active_on_a(&w);
    leads(&w);
    becomes(&w, "a", DRAINING);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, TTL_MS / 4);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    opens_session(&w, "a");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_true(is_handed_over(&w, "x.service"));
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_a_drained_machine_is_silent_for_a_moment(void **state)
{
    struct world w;

    running_on_a(&w);
    session_ends(&w, "a");
    becomes(&w, "a", DRAINING);
    advance(&w, 1000);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_non_null(strstr(reason_of(&w, "x.service"), "does not respond"));
    opens_session(&w, "a");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_true(is_handed_over(&w, "x.service"));
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_a_stop_ends_a_handover(void **state)
{
    struct world w;

    drained(&w, NULL);
    user_stops(&w, "x.service");
    assert_false(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_false(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_new_content_ends_a_handover(void **state)
{
    struct world w;

    drained(&w, NULL);
    user_submits(&w, "x.service", PLAIN "Environment=A=B\n", LAUNCHED);
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_false(is_handed_over(&w, "x.service"));
    world_done(&w);
}

/* There must never be two copies of the unit: the old one stops first. */
static void test_a_unit_that_conflicts_with_itself_is_stopped_first(void **state)
{
    struct world w;

    drained(&w, PLAIN "[X-Fleet]\nConflicts=x*\n");
    assert_false(is_handed_over(&w, "x.service"));
    assert_false(is_assigned(&w, "a", "x.service") || is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_what_does_not_run_needs_no_handover(void **state)
{
    struct world w;

    three_machines(&w);
    user_starts(&w, "x.service");
    fails(&w, "a", "x.service", "failed");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* The unit is about to be restarted on its machine: it would start there and elsewhere at the same time. */
static void test_what_is_being_changed_waits_for_that(void **state)
{
    struct world w;

    running_on_a(&w);
    user_submits(&w, "x.service", PLAIN "Environment=A=B\n", LAUNCHED);
    becomes(&w, "a", DRAINING); /* "a" has not reported the new content yet. */
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    reports(&w, "a", "x.service", "active");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_true(is_handed_over(&w, "x.service"));
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_what_fits_nowhere_else_stays(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    becomes(&w, "a", DRAINING);
    advance(&w, 10 * TTL_MS);
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    assert_non_null(strstr(reason_of(&w, "x.service"), "fits on no other machine"));
    world_done(&w);
}

static void test_what_belongs_together_leaves_together(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "db.service", NULL, LAUNCHED);
    user_submits(&w, "log.service", PLAIN "[X-Fleet]\nMachineOf=db.service\n", LAUNCHED);
    reports(&w, "a", "db.service", "active");
    reports(&w, "a", "log.service", "active");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "db.service"), "b");
    assert_string_equal(placed_on(&w, "log.service"), "b");
    assert_true(is_assigned(&w, "b", "db.service") && is_assigned(&w, "b", "log.service"));
    assert_true(is_assigned(&w, "a", "db.service") && is_assigned(&w, "a", "log.service"));
    world_done(&w);
}

/* The timer needs its service to start. Neither is handed over: two timers would both start the service. */
static void test_what_belongs_together_arrives_together(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.timer", "[Timer]\nOnActiveSec=1h\n", LAUNCHED);
    user_submits(&w, "x.service", PLAIN "[X-Fleet]\nMachineOf=x.timer\n", LOADED);
    user_submits(&w, "y.service", PLAIN "[X-Fleet]\nMachineOf=x.service\n", LOADED);
    reports(&w, "a", "x.timer", "active");
    reports(&w, "a", "x.service", "inactive");
    reports(&w, "a", "y.service", "inactive");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.timer"), "b");
    assert_false(is_assigned(&w, "b", "x.timer") || is_assigned(&w, "b", "x.service"));
    assert_false(is_assigned(&w, "a", "x.timer"));
    lets_go(&w, "a", "x.timer");
    lets_go(&w, "a", "x.service");
    assert_false(is_assigned(&w, "b", "x.timer") || is_assigned(&w, "b", "x.service"));
    world_forget(&w);
    lets_go(&w, "a", "y.service");
    assert_true(is_assigned(&w, "b", "x.timer") && is_assigned(&w, "b", "x.service") &&
                is_assigned(&w, "b", "y.service"));
    assert_int_equal(w.shares, 1);
    world_done(&w);
}

/* Nobody knows how long the silent machine will keep the service. */
static void test_a_silent_machine_keeps_no_timer_waiting(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.timer", "[Timer]\nOnActiveSec=1h\n", LAUNCHED);
    user_submits(&w, "x.service", PLAIN "[X-Fleet]\nMachineOf=x.timer\n", LOADED);
    reports(&w, "a", "x.timer", "active");
    reports(&w, "a", "x.service", "inactive");
    becomes(&w, "a", DRAINING);
    falls_silent(&w, "a");
    advance(&w, 2 * TTL_MS);
    assert_true(is_assigned(&w, "b", "x.timer") && is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_nobody_is_left_behind(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "db.service", NULL, LAUNCHED);
    user_submits(&w, "log.service", ON_A "MachineOf=db.service\n", LAUNCHED);
    user_submits(&w, "log-log.service", PLAIN "[X-Fleet]\nMachineOf=db.service\n", LAUNCHED);
    for (const char *const *name =
             (const char *const[]){"db.service", "log.service", "log-log.service", NULL};
         *name != NULL; name++)
        reports(&w, "a", *name, "active");
    world_forget(&w);
    becomes(&w, "a", DRAINING);
    advance(&w, TTL_MS);
    assert_int_equal(w.schedules, 0);
    assert_non_null(strstr(reason_of(&w, "db.service"), "fits on no other machine"));
    world_done(&w);
}

#define TIMER "[Timer]\nOnCalendar=daily\n"

static void test_a_timer_leaves_with_the_unit_that_it_starts(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", NULL, LOADED);
    user_submits(&w, "x.timer", TIMER, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.timer"), "a");
    reports(&w, "a", "x.service", "inactive");
    reports(&w, "a", "x.timer", "active");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_string_equal(placed_on(&w, "x.timer"), "b");
    lets_go(&w, "a", "x.service");
    assert_false(is_assigned(&w, "b", "x.timer"));
    lets_go(&w, "a", "x.timer");
    assert_true(is_assigned(&w, "b", "x.timer") && is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_a_timer_that_fits_nowhere_else_keeps_nothing_back(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", NULL, LOADED);
    user_submits(&w, "x.timer", TIMER "[X-Fleet]\nMachineID=aaaaaaaa\n", LAUNCHED);
    reports(&w, "a", "x.service", "inactive");
    reports(&w, "a", "x.timer", "active");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_string_equal(placed_on(&w, "x.timer"), "a");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_cordoned_machine_keeps_what_it_has),
        cmocka_unit_test(test_a_unit_that_stays_returns_with_its_machine),
        cmocka_unit_test(test_a_drained_unit_is_handed_over),
        cmocka_unit_test(test_a_drained_unit_that_fails_elsewhere_runs_on),
        cmocka_unit_test(test_the_new_machine_is_lost_meanwhile),
        cmocka_unit_test(test_a_new_leader_goes_on_with_a_handover),
        cmocka_unit_test(test_a_new_leader_goes_on_with_a_drain),
        cmocka_unit_test(test_a_drained_machine_is_silent_for_a_moment),
        cmocka_unit_test(test_who_has_stopped_hands_nothing_over),
        cmocka_unit_test(test_a_handover_that_is_through_is_over),
        cmocka_unit_test(test_handovers_end_together),
        cmocka_unit_test(test_a_stop_ends_a_handover),
        cmocka_unit_test(test_new_content_ends_a_handover),
        cmocka_unit_test(test_a_unit_that_conflicts_with_itself_is_stopped_first),
        cmocka_unit_test(test_what_does_not_run_needs_no_handover),
        cmocka_unit_test(test_what_is_being_changed_waits_for_that),
        cmocka_unit_test(test_what_fits_nowhere_else_stays),
        cmocka_unit_test(test_what_belongs_together_leaves_together),
        cmocka_unit_test(test_what_belongs_together_arrives_together),
        cmocka_unit_test(test_a_silent_machine_keeps_no_timer_waiting),
        cmocka_unit_test(test_nobody_is_left_behind),
        cmocka_unit_test(test_a_timer_leaves_with_the_unit_that_it_starts),
        cmocka_unit_test(test_a_timer_that_fits_nowhere_else_keeps_nothing_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
