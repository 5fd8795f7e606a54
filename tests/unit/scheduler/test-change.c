/* SPDX-License-Identifier: Apache-2.0 */
/* A unit that is changed from OnDisconnect=keep to stop. A machine with the older content may run it for
 * ever: the unit is not assigned to another machine until that one has carried out the change, let go of
 * the unit, or was confirmed as lost. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/state.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world.h"

#define STOPS PLAIN "TimeoutStopSec=3\n" STOP

/* Much longer than a lease, the unit's time to stop, and the margin together. */
#define LONG_MS (10 * TTL_MS)

/* x.service runs on a. a falls silent, and then the unit gets OnDisconnect=stop. */
static void changed_while_a_is_away(struct world *w)
{
    three_machines(w);
    user_submits(w, "x.service", PLAIN, LAUNCHED);
    assert_string_equal(placed_on(w, "x.service"), "a");
    reports(w, "a", "x.service", "active");
    falls_silent(w, "a");
    user_submits(w, "x.service", STOPS, LAUNCHED);
}

static void another_leads(struct world *w)
{
    leads(w);
    opens_session(w, "b");
    opens_session(w, "c");
}

static bool is_assigned_elsewhere(struct world *w)
{
    return is_assigned(w, "b", "x.service") || is_assigned(w, "c", "x.service");
}

static bool is_leased(struct world *w)
{
    return registry_unit(w->registry, "x.service")->leased;
}

static void assert_stays(struct world *w)
{
    advance(w, LONG_MS);
    assert_int_equal(state_of(w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(w, "x.service"), "a");
    assert_false(is_assigned_elsewhere(w));
    assert_string_equal(outcome_of(w, "x.service"), "waiting");
    assert_string_equal(
        reason_of(w, "x.service"),
        "host-a was lost before OnDisconnect=stop took effect there, and may still run an older copy; the "
        "unit waits until that machine is back (if it is off: fleetctl confirm-lost host-a)");
}

static void assert_moves(struct world *w)
{
    advance(w, LONG_MS);
    assert_string_not_equal(placed_on(w, "x.service"), "a");
    assert_true(is_assigned_elsewhere(w));
}

static void test_a_lost_machine_keeps_what_it_did_not_change(void **state)
{
    struct world w;
    _cleanup_(freep) char *said = NULL;
    size_t size;

    changed_while_a_is_away(&w);
    user_submits(&w, "other.service", PLAIN, LAUNCHED); /* Other units are not delayed. */
    w.transcript = open_memstream(&said, &size);
    assert_stays(&w);
    fclose(w.transcript);
    w.transcript = NULL;
    assert_non_null(strstr(said, "rescheduled, except 1 that may still be running there"));
    assert_string_not_equal(placed_on(&w, "other.service"), "");
    another_leads(&w); /* The new leader has never had a session with a. */
    assert_stays(&w);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_false(is_leased(&w));
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    advance(&w, TTL_MS);
    assert_true(is_leased(&w)); /* From now on the unit is like any other with OnDisconnect=stop. */
    falls_silent(&w, "a");
    assert_moves(&w);
    world_done(&w);
}

static void test_a_change_that_was_carried_out_outlives_leaders(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", STOPS, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    advance(&w, TTL_MS);
    another_leads(&w);
    assert_moves(&w);
    world_done(&w);
}

/* a was told of the change, and may have failed before it did anything. */
static void test_told_is_not_done(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", STOPS, LAUNCHED);
    assert_true(is_assigned(&w, "a", "x.service"));
    falls_silent(&w, "a");
    assert_stays(&w);
    world_done(&w);
}

/* If systemd refuses the new content, an older copy may run on. If no older copy runs, the change is done. */
static void test_what_systemd_refuses_is_not_done(void **state)
{
    for (int runs = 0; runs < 2; runs++) {
        struct world w;

        three_machines(&w);
        user_submits(&w, "x.service", PLAIN, LAUNCHED);
        reports(&w, "a", "x.service", "active");
        user_submits(&w, "x.service", STOPS, LAUNCHED);
        refuses(&w, "a", "x.service", runs ? "active" : "failed");
        advance(&w, TTL_MS);
        assert_int_equal(is_leased(&w), !runs);
        world_done(&w);
    }
}

static void test_a_person_knows_better(void **state)
{
    for (int new_leader = 0; new_leader < 2; new_leader++) {
        struct world w;

        changed_while_a_is_away(&w);
        assert_stays(&w);
        /* If this leader must not place, the next one has to know of the confirmation. */
        may_place(&w, !new_leader);
        is_confirmed_lost(&w, "a");
        if (new_leader)
            another_leads(&w);
        may_place(&w, true);
        assert_moves(&w);
        /* a was not switched off after all. A person's confirmation does not hold any longer. */
        opens_session(&w, "a");
        assert_false(registry_machine(w.registry, machine_of(&w, "a")->id)->lost_confirmed);
        world_done(&w);
    }
}

/* A person was wrong: a had only been cut off, and returns with the unit. Meanwhile the registry has
 * forgotten that a had it. a is cut off again before it can stop the unit. */
static void returns_after_its_confirmed_loss(struct world *w)
{
    three_machines(w);
    raise_level(w);
    user_submits(w, "x.service", PLAIN, LAUNCHED);
    reports(w, "a", "x.service", "active");
    falls_silent(w, "a");
    advance(w, LONG_MS);
    is_confirmed_lost(w, "a");
    reports(w, "b", "x.service", "active");
    advance(w, TTL_MS);
    assert_null(registry_first_previous(registry_unit(w->registry, "x.service")));
    user_stops(w, "x.service");
    lets_go(w, "b", "x.service");
    opens_session(w, "a");
    falls_silent(w, "a");
}

static void test_a_person_was_wrong(void **state)
{
    for (int new_leader = 0; new_leader < 2; new_leader++) {
        struct world w;

        returns_after_its_confirmed_loss(&w);
        if (new_leader)
            another_leads(&w);
        user_submits(&w, "x.service", ON_B "OnDisconnect=stop\n", LAUNCHED);
        advance_probing(&w, "a", true, LONG_MS);
        assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
        assert_false(is_assigned(&w, "b", "x.service"));
        advance(&w, LONG_MS);
        assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
        assert_false(is_assigned(&w, "b", "x.service"));
        assert_non_null(
            strstr(reason_of(&w, "x.service"), "host-a was lost before OnDisconnect=stop took effect"));
        opens_session(&w, "a");
        assert_false(is_assigned(&w, "b", "x.service"));
        lets_go(&w, "a", "x.service");
        assert_true(is_assigned(&w, "b", "x.service"));
        /* a has nothing left, so its next loss delays nothing. */
        advance(&w, TTL_MS);
        falls_silent(&w, "a");
        another_leads(&w);
        user_submits(&w, "y.service", ON_B "OnDisconnect=stop\n", LAUNCHED);
        advance(&w, LONG_MS);
        assert_true(is_assigned(&w, "b", "y.service"));
        world_done(&w);
    }
}

/* This time, the person is right. */
static void test_a_person_confirms_again(void **state)
{
    struct world w;

    returns_after_its_confirmed_loss(&w);
    another_leads(&w);
    user_submits(&w, "x.service", ON_B "OnDisconnect=stop\n", LAUNCHED);
    advance(&w, LONG_MS);
    assert_false(is_assigned(&w, "b", "x.service"));
    is_confirmed_lost(&w, "a");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* a was cut off for a while. Its copy runs under a lease, and is in nobody's way. */
static void test_a_leased_copy_is_not_noted(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "x.service", STOPS, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    assert_moves(&w);
    reports(&w, "b", "x.service", "active");
    advance(&w, TTL_MS);
    assert_null(registry_first_previous(registry_unit(w.registry, "x.service")));
    opens_session(&w, "a");
    assert_false(registry_machine(w.registry, machine_of(&w, "a")->id)->unlisted);
    world_done(&w);
}

/* A previous machine had the unit, was lost, and may still run it. */
static void test_a_former_machine_counts(void **state)
{
    for (int confirmed = 0; confirmed < 2; confirmed++) {
        struct world w;

        three_machines(&w);
        user_submits(&w, "x.service", PLAIN, LAUNCHED);
        reports(&w, "a", "x.service", "active");
        falls_silent(&w, "a");
        advance(&w, LONG_MS);
        assert_string_equal(placed_on(&w, "x.service"), "b");
        user_submits(&w, "x.service", STOPS, LAUNCHED);
        reports(&w, "b", "x.service", "active");
        advance(&w, TTL_MS);
        assert_false(is_leased(&w));
        assert_string_equal(outcome_of(&w, "x.service"), "active");
        assert_non_null(
            strstr(reason_of(&w, "x.service"), "but host-a was lost before OnDisconnect=stop took effect"));
        falls_silent(&w, "b");
        advance(&w, LONG_MS);
        assert_false(is_assigned(&w, "c", "x.service"));
        if (confirmed) {
            is_confirmed_lost(&w, "a");
            is_confirmed_lost(&w, "b");
        } else {
            opens_session(&w, "a");
            /* The previous machine must still let go of the unit. */
            assert_false(is_assigned(&w, "c", "x.service"));
            lets_go(&w, "a", "x.service");
            opens_session(&w, "b");
            reports(&w, "b", "x.service", "active");
            advance(&w, TTL_MS);
            assert_true(is_leased(&w));
            falls_silent(&w, "b");
            advance(&w, LONG_MS);
        }
        assert_string_not_equal(placed_on(&w, "x.service"), "b");
        assert_true(is_assigned(&w, placed_on(&w, "x.service"), "x.service"));
        world_done(&w);
    }
}

/* The unit moves once more, under another leader. The registry still remembers the first machine. */
static void test_each_former_machine_counts(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    advance(&w, LONG_MS);
    reports(&w, "b", "x.service", "active");
    loses_power(&w, "b"); /* b has nothing of the unit any more when it returns. */
    advance(&w, LONG_MS);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    another_leads(&w);
    reports(&w, "c", "x.service", "active");
    user_submits(&w, "x.service", STOPS, LAUNCHED);
    reports(&w, "c", "x.service", "active");
    advance(&w, LONG_MS);
    assert_false(is_leased(&w));
    falls_silent(&w, "c");
    advance(&w, LONG_MS);
    assert_false(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_stopped_while_its_machine_is_away(void **state)
{
    for (int again = 0; again < 2; again++) {
        struct world w;

        changed_while_a_is_away(&w);
        advance(&w, LONG_MS);
        if (again)
            user_destroys(&w, "x.service"); /* A new unit with the same name is not assigned either. */
        else
            user_stops(&w, "x.service");
        another_leads(&w);
        advance(&w, LONG_MS);
        user_submits(&w, "x.service", STOPS, LAUNCHED);
        advance(&w, LONG_MS);
        assert_false(is_assigned_elsewhere(&w));
        assert_non_null(
            strstr(reason_of(&w, "x.service"), "host-a was lost before OnDisconnect=stop took effect"));
        opens_session(&w, "a");
        if (is_assigned(&w, "a", "x.service"))
            reports(&w, "a", "x.service", "active");
        else
            lets_go(&w, "a", "x.service");
        assert_true(is_assigned(&w, placed_on(&w, "x.service"), "x.service"));
        world_done(&w);
    }
}

/* A global unit is not placed, and may run on any machine. */
static void test_it_was_global(void **state)
{
    for (int again = 0; again < 2; again++) {
        struct world w;

        three_machines(&w);
        user_submits(&w, "x.service", GLOBAL, LAUNCHED);
        reports(&w, "a", "x.service", "active");
        reports(&w, "c", "x.service", "active");
        falls_silent(&w, "c");
        advance(&w, LONG_MS);
        if (again)
            user_destroys(&w, "x.service");
        leads(&w);
        opens_session(&w, "a");
        opens_session(&w, "b");
        user_submits(&w, "x.service", STOPS, LAUNCHED);
        lets_go(&w, "a", "x.service");
        lets_go(&w, "b", "x.service");
        advance(&w, LONG_MS);
        assert_string_equal(placed_on(&w, "x.service"), "a");
        assert_false(is_assigned(&w, "a", "x.service"));
        assert_false(is_leased(&w));
        is_confirmed_lost(&w, "c");
        assert_true(is_assigned(&w, "a", "x.service"));
        world_done(&w);
    }
}

/* The registry of an older version has no leases. */
static void forget_leases(struct world *w)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(w->registry, "x.service");

    unit->leased = false;
    unit->leased_since = 0;
    registry_index_update(w->registry, unit);
    registry_unit_open(w->registry, unit);
    registry_close_units(w->registry);
    scheduler_drop_plan(w->scheduler);
}

static void test_a_registry_of_an_older_version(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", STOPS, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    forget_leases(&w);
    another_leads(&w);
    advance_probing(&w, "a", true, LONG_MS); /* The fleetd of a hangs, and has not called this leader. */
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_false(is_assigned_elsewhere(&w));
    advance(&w, LONG_MS);
    assert_stays(&w);
    opens_session(&w, "a"); /* a has carried out the present content, which runs under a lease. */
    advance(&w, TTL_MS);
    assert_true(is_leased(&w));
    falls_silent(&w, "a");
    assert_moves(&w);
    world_done(&w);
}

/* None of this delays a unit that has had OnDisconnect=stop from the beginning. */
static void test_from_its_first_start_on(void **state)
{
    for (int new_leader = 0; new_leader < 2; new_leader++) {
        struct world w;

        three_machines(&w);
        user_submits(&w, "x.service", STOPS, LAUNCHED);
        assert_true(is_assigned(&w, "a", "x.service"));
        falls_silent(&w, "a");
        if (new_leader)
            another_leads(&w);
        assert_moves(&w);
        world_done(&w);
    }
}

/* When all previous machines have let go of the unit, the registry forgets them. */
static void test_former_machines_are_forgotten(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    advance(&w, LONG_MS);
    reports(&w, "b", "x.service", "active");
    advance(&w, LONG_MS);
    assert_non_null(registry_first_previous(registry_unit(w.registry, "x.service")));
    opens_session(&w, "a");
    advance(&w, TTL_MS);
    assert_non_null(registry_first_previous(registry_unit(w.registry, "x.service")));
    world_forget(&w);
    lets_go(&w, "a", "x.service");
    advance(&w, TTL_MS);
    assert_null(registry_first_previous(registry_unit(w.registry, "x.service")));
    assert_int_equal(w.schedules, 1);
    assert_int_equal(w.moves, 0);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lost_machine_keeps_what_it_did_not_change),
        cmocka_unit_test(test_a_change_that_was_carried_out_outlives_leaders),
        cmocka_unit_test(test_told_is_not_done),
        cmocka_unit_test(test_what_systemd_refuses_is_not_done),
        cmocka_unit_test(test_a_person_knows_better),
        cmocka_unit_test(test_a_person_was_wrong),
        cmocka_unit_test(test_a_person_confirms_again),
        cmocka_unit_test(test_a_leased_copy_is_not_noted),
        cmocka_unit_test(test_a_former_machine_counts),
        cmocka_unit_test(test_each_former_machine_counts),
        cmocka_unit_test(test_stopped_while_its_machine_is_away),
        cmocka_unit_test(test_it_was_global),
        cmocka_unit_test(test_a_registry_of_an_older_version),
        cmocka_unit_test(test_from_its_first_start_on),
        cmocka_unit_test(test_former_machines_are_forgotten),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
