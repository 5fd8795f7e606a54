/* SPDX-License-Identifier: Apache-2.0 */
/* Sessions: how they begin and end, machines that report whatever they like, and members that come and go. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/scheduler-world.h"
#include "units/name.h"

/* ---- sessions ---- */

static void test_a_session_is_replaced(void **state)
{
    struct world w;
    struct effects effects = {0};
    uint64_t older;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    older = machine_of(&w, "a")->session;
    opens_session(&w, "a");
    world_forget(&w);
    scheduler_session_closed(w.scheduler, machine_of(&w, "a")->id, older, w.now_ms, &effects);
    assert_int_equal(effects.count, 0);
    assert_int_equal(state_of(&w, "a"), MACHINE_READY);
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_a_stale_session_is_not_listened_to(void **state)
{
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};
    struct effects effects = {0};
    struct world w;
    uint64_t older;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    older = machine_of(&w, "a")->session;
    opens_session(&w, "a");
    report.name = (char *)"x.service";
    report.gone = true;
    scheduler_session_report(w.scheduler, machine_of(&w, "a")->id, older, list, 1, w.now_ms, &effects);
    assert_int_equal(effects.count, 0);
    assert_non_null(scheduler_report(w.scheduler, machine_of(&w, "a")->id, "x.service"));
    falls_silent(&w, "a");
    for (unsigned i = 0; i < TTL_MS / BEAT_MS; i++) {
        advance(&w, BEAT_MS);
        scheduler_session_heard(w.scheduler, machine_of(&w, "a")->id, older, w.now_ms);
    }
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    world_done(&w);
}

/* ---- a host that says whatever it likes ---- */

/* Reports a unit with this name. Returns whether the leader has stored the report. */
static bool is_kept(struct world *w, const char *unit, const char *error, struct effects *effects)
{
    const struct machine *m = machine_of(w, "a");
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};

    report.name = (char *)unit;
    report.error = (char *)error;
    report.launched = true;
    scheduler_session_report(w->scheduler, m->id, m->session, list, 1, w->now_ms, effects);
    return scheduler_report(w->scheduler, m->id, unit) != NULL;
}

static unsigned refusals_told(struct effects *effects)
{
    unsigned count = 0;

    for (size_t i = 0; i < effects->count; i++)
        count += effects->items[i].kind == EFFECT_LOG && effects->items[i].news == NEWS_REPORTS_REFUSED;
    effects_done(effects);
    *effects = (struct effects){0};
    return count;
}

static void test_units_that_do_not_exist_are_kept_up_to_a_limit(void **state)
{
    Fleet__UnitReport *list[REPORTS_UNKNOWN_MAX + 3];
    struct effects effects = {0};
    const char *id;
    struct world w;

    three_machines(&w);
    id = machine_of(&w, "a")->id;
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    leads(&w);
    for (size_t i = 0; i < ARRAY_SIZE(list); i++) {
        list[i] = NEW0(Fleet__UnitReport);
        fleet__unit_report__init(list[i]);
        list[i]->name = i == 0                      ? xstrdup("../x.service")
                        : i == ARRAY_SIZE(list) - 1 ? xstrdup("x.service")
                                                    : xasprintf("strange-%zu.service", i);
    }
    scheduler_session_open(w.scheduler, id, ++w.sessions, list, ARRAY_SIZE(list), false, false, w.now_ms,
                           &effects);
    assert_int_equal(refusals_told(&effects), 1);
    for (size_t i = 0; i < ARRAY_SIZE(list); i++) {
        /* The cluster's own unit is still accepted. */
        assert_int_equal(scheduler_report(w.scheduler, id, list[i]->name) != NULL,
                         i != 0 && i != REPORTS_UNKNOWN_MAX + 1);
        fleet__unit_report__free_unpacked(list[i], NULL);
    }
    world_done(&w);
}

static void test_what_is_no_unit_is_not_kept(void **state)
{
    static const char *const names[] = {"", "x", "a b.service", "../x.service", "\xff\xfe.service"};
    char name[UNIT_NAME_MAX + 9], error[REPORT_ERROR_MAX + 100];
    struct effects effects = {0};
    struct world w;

    three_machines(&w);
    memset(name, 'x', sizeof name);
    strcpy(name + sizeof name - sizeof ".service", ".service");
    assert_false(is_kept(&w, name, "", &effects));
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_false(is_kept(&w, names[i], "", &effects));
    assert_int_equal(refusals_told(&effects), 1);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    /* A long text is cut, and the same text again changes nothing. */
    memset(error, 'e', sizeof error);
    error[sizeof error - 1] = '\0';
    for (unsigned i = 0; i < 2; i++) {
        assert_true(is_kept(&w, "x.service", error, &effects));
        assert_int_equal(strlen(scheduler_report(w.scheduler, machine_of(&w, "a")->id, "x.service")->error),
                         REPORT_ERROR_MAX);
        assert_int_equal(effects.count > 0, i == 0);
        effects_done(&effects);
        effects = (struct effects){0};
    }
    world_done(&w);
}

static void test_who_cannot_be_taken_in_is_dropped(void **state)
{
    struct world w;

    three_machines(&w);
    world_forget(&w);
    opens_session(&w, "f"); /* "f" is no member. */
    assert_int_equal(w.drops, 1);
    scheduler_step_down(w.scheduler);
    opens_session(&w, "a");
    assert_int_equal(w.drops, 2);
    world_done(&w);
}

static void test_a_short_break_moves_nothing(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", NULL, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    world_forget(&w);
    session_ends(&w, "a");
    assert_int_equal(state_of(&w, "a"), MACHINE_SUSPECTED);
    advance(&w, TTL_MS - 1000);
    opens_session(&w, "a");
    assert_int_equal(w.schedules, 0);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

/* ---- members come and go ---- */

static void test_registered_later(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "web.service", ON_WEB, LAUNCHED);
    user_submits(&w, "all.service", GLOBAL, LAUNCHED);
    assert_string_equal(outcome_of(&w, "web.service"), "unplaced");
    registers(&w, "d", "role=web");
    assert_int_equal(state_of(&w, "d"), MACHINE_EXPECTED);
    opens_session(&w, "d");
    assert_string_equal(placed_on(&w, "web.service"), "d");
    assert_true(is_assigned(&w, "d", "web.service"));
    assert_true(is_assigned(&w, "d", "all.service"));
    world_done(&w);
}

static void test_a_dead_machine_is_removed(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    advance(&w, 2 * TTL_MS);
    assert_string_equal(outcome_of(&w, "x.service"), "unplaced");
    is_removed(&w, "a");
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST); /* It will not connect. */
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_a_living_machine_is_removed(void **state)
{
    struct world w;

    active_on_a(&w);
    world_forget(&w);
    is_removed(&w, "a");
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(is_assigned(&w, "b", "x.service")); /* "a" is no member any more, but still runs the unit. */
    assert_int_equal(w.drops, 0);
    lets_go(&w, "a", "x.service");
    assert_int_equal(w.drops, 1); /* "a" has nothing any more, and is forgotten. */
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* The removed machine's session breaks, or another host begins to lead, while the machine is still
 * stopping its units. It opens a new session, and others wait for it. */
static void test_a_removed_machine_calls_again(void **state)
{
    struct world w;
    const struct machine *a = &w.machines[0];

    active_on_a(&w);
    assert_false(scheduler_awaits_removed(w.scheduler, a->id));
    is_removed(&w, "a");
    for (unsigned i = 0; i < 2; i++) {
        if (i == 1) {
            leads(&w);
            opens_session(&w, "b");
            opens_session(&w, "c");
        }
        assert_true(scheduler_awaits_removed(w.scheduler, a->id));
        opens_session(&w, "a");
        assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), 0);
        advance(&w, 3 * TTL_MS);
        assert_int_equal(w.drops, 0);
        assert_false(is_assigned(&w, "a", "x.service"));
        assert_string_equal(placed_on(&w, "x.service"), "b");
        assert_false(is_assigned(&w, "b", "x.service"));
        assert_non_null(strstr(reason_of(&w, "x.service"), "waiting for the removed machine"));
    }
    lets_go(&w, "a", "x.service");
    assert_int_equal(w.drops, 1);
    assert_false(scheduler_awaits_removed(w.scheduler, a->id));
    assert_true(is_assigned(&w, "b", "x.service"));
    opens_session(&w, "a"); /* The machine is not known any more. */
    assert_int_equal(w.drops, 2);
    world_done(&w);
}

/* Its reports of units that it never had are ignored, in a message and at the beginning of a session. */
static void test_a_removed_machine_holds_up_nothing_else(void **state)
{
    struct world w;
    struct machine *a = &w.machines[0];
    Fleet__UnitReport claims[] = {FLEET__UNIT_REPORT__INIT, FLEET__UNIT_REPORT__INIT},
                      *all[] = {claims, claims + 1};
    struct effects effects = {0};

    active_on_a(&w);
    is_removed(&w, "a");
    claims[0].name = (char *)"y.service";
    claims[1].name = (char *)"x.service";
    claims[0].active_state = claims[1].active_state = (char *)"deactivating";

    scheduler_session_report(w.scheduler, a->id, a->session, all, 1, w.now_ms, &effects);
    effects_done(&effects);
    user_submits(&w, "y.service", ON_C, LAUNCHED);
    assert_true(is_assigned(&w, "c", "y.service"));
    user_destroys(&w, "y.service");
    lets_go(&w, "c", "y.service");

    scheduler_session_open(w.scheduler, a->id, ++a->session, all, 2, false, false, w.now_ms, &effects);
    effects_done(&effects);
    assert_null(scheduler_report(w.scheduler, a->id, "y.service"));
    assert_non_null(scheduler_report(w.scheduler, a->id, "x.service"));
    user_submits(&w, "y.service", ON_C, LAUNCHED);
    assert_true(is_assigned(&w, "c", "y.service"));
    assert_false(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* The unit that it still stops was destroyed, and is created again when another host leads. */
static void test_a_removed_machine_stops_what_was_destroyed(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    user_starts(&w, "v.service");
    reports(&w, "a", "x.service", "active");
    assert_string_equal(placed_on(&w, "v.service"), "b");
    user_submits(&w, "u.service", ON_A, LAUNCHED);
    reports(&w, "a", "u.service", "active");
    user_destroys(&w, "x.service");
    is_removed(&w, "a");
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* Nothing in the registry's units names the machine any more. */
static void test_a_removed_machine_stops_the_last_that_it_had(void **state)
{
    for (int calls = 0; calls < 2; calls++) {
        struct world w;

        active_on_a(&w);
        is_removed(&w, "a");
        user_destroys(&w, "x.service");
        leads(&w);
        opens_session(&w, "b");
        opens_session(&w, "c");
        user_submits(&w, "x.service", ON_B, LAUNCHED);
        user_submits(&w, "y.service", ON_B, LAUNCHED);
        assert_true(is_assigned(&w, "b", "y.service"));
        assert_false(is_assigned(&w, "b", "x.service"));
        if (calls) {
            opens_session(&w, "a");
            assert_false(is_assigned(&w, "b", "x.service"));
            lets_go(&w, "a", "x.service");
        } else {
            advance(&w, TTL_MS - 1);
            assert_false(is_assigned(&w, "b", "x.service"));
            advance(&w, 1);
        }
        assert_true(is_assigned(&w, "b", "x.service"));
        world_done(&w);
    }
}

static void test_a_removed_machine_falls_silent(void **state)
{
    struct world w;

    active_on_a(&w);
    falls_silent(&w, "a");
    is_removed(&w, "a");
    advance(&w, TTL_MS - 1);
    assert_false(is_assigned(&w, "b", "x.service"));
    advance(&w, 1);
    assert_true(is_assigned(&w, "b", "x.service"));
    /* Nobody waits for the machine any more. */
    assert_false(scheduler_awaits_removed(w.scheduler, w.machines[0].id));
    world_done(&w);
}

static void test_removed_just_before_the_leader_changed(void **state)
{
    struct world w;

    active_on_a(&w);
    w.hold = true;
    is_removed(&w, "a");
    leads(&w);
    w.hold = false;
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    advance(&w, TTL_MS - 1);
    assert_false(is_assigned(&w, "b", "x.service")); /* "a" has not called yet, and may still run the unit. */
    advance(&w, 1);
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* The machine's unit was placed elsewhere, and not assigned to that machine yet. */
static void test_removed_and_moved_before_the_leader_changed(void **state)
{
    struct world w;

    active_on_a(&w);
    is_removed(&w, "a");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, TTL_MS - 1);
    assert_false(is_assigned(&w, "b", "x.service"));
    advance(&w, 1);
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_session_is_replaced),
        cmocka_unit_test(test_a_stale_session_is_not_listened_to),
        cmocka_unit_test(test_units_that_do_not_exist_are_kept_up_to_a_limit),
        cmocka_unit_test(test_what_is_no_unit_is_not_kept),
        cmocka_unit_test(test_who_cannot_be_taken_in_is_dropped),
        cmocka_unit_test(test_a_short_break_moves_nothing),
        cmocka_unit_test(test_registered_later),
        cmocka_unit_test(test_a_dead_machine_is_removed),
        cmocka_unit_test(test_a_living_machine_is_removed),
        cmocka_unit_test(test_a_removed_machine_calls_again),
        cmocka_unit_test(test_a_removed_machine_holds_up_nothing_else),
        cmocka_unit_test(test_a_removed_machine_stops_what_was_destroyed),
        cmocka_unit_test(test_a_removed_machine_stops_the_last_that_it_had),
        cmocka_unit_test(test_a_removed_machine_falls_silent),
        cmocka_unit_test(test_removed_just_before_the_leader_changed),
        cmocka_unit_test(test_removed_and_moved_before_the_leader_changed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
