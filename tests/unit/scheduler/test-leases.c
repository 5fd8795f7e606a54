/* SPDX-License-Identifier: Apache-2.0 */
/* Units under a lease: no other machine gets such a unit before the lease has ended. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/rollout-world.h"

#define LEASE_MS (TTL_MS - TTL_MS / 10)
/* What the leader's clock counts while another host counts 'ms': that clock may be slower by a tenth. */
#define ELSEWHERE(ms) ((ms) + (ms) / 10)

/* x.service runs on a, which has just been granted a lease. */
static void a_leased_unit(struct world *w, const char *text)
{
    three_machines(w);
    user_submits(w, "x.service", text, LAUNCHED);
    assert_string_equal(placed_on(w, "x.service"), "a");
    reports(w, "a", "x.service", "active");
    advance(w, BEAT_MS);
    sends_heartbeat(w, "a");
    assert_int_equal(machine_of(w, "a")->lease_until_ms, w->now_ms + LEASE_MS);
}

static bool is_assigned_elsewhere(struct world *w, const char *unit)
{
    return is_assigned(w, "b", unit) || is_assigned(w, "c", unit);
}

/* The unit moves after that time, not earlier, and then at once. */
static void assert_moves_after(struct world *w, uint64_t ms)
{
    advance(w, ms - 1);
    assert_false(is_assigned_elsewhere(w, "x.service"));
    advance(w, 1);
    assert_true(is_assigned_elsewhere(w, "x.service"));
    assert_string_not_equal(placed_on(w, "x.service"), "a");
}

static void test_a_leased_unit_moves_when_its_lease_has_ended(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    falls_silent(&w, "a");
    assert_moves_after(&w, ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS);
    world_done(&w);
}

static void test_status_says_how_long_a_lease_is_waited_for(void **state)
{
    struct world w;

    a_leased_unit(&w, PLAIN STOP);
    falls_silent(&w, "a");
    advance(&w, TTL_MS);
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(reason_of(&w, "x.service"),
                        "host-a is lost, and may keep running the unit for another 13 s");
    world_done(&w);
}

static void test_a_new_leader_waits_for_leases_it_did_not_grant(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_moves_after(&w, ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS);
    world_done(&w);
}

static void test_a_longer_lease_is_waited_for_after_the_ttl_was_shortened(void **state)
{
    for (int new_leader = 0; new_leader < 2; new_leader++) {
        struct world w;

        a_leased_unit(&w, STOP_3S);
        scheduler_set_ttl(w.scheduler, 3 * TTL_MS, w.now_ms);
        advance(&w, 1); /* The registry learns the longer length before such a lease is granted. */
        assert_int_equal(registry_lease_ms(w.registry), 3 * LEASE_MS);
        sends_heartbeat(&w, "a");
        assert_int_equal(machine_of(&w, "a")->lease_until_ms, w.now_ms + 3 * LEASE_MS);
        falls_silent(&w, "a");
        scheduler_set_ttl(w.scheduler, TTL_MS, w.now_ms);
        if (new_leader) {
            leads(&w);
            opens_session(&w, "b");
            opens_session(&w, "c");
        }
        assert_int_equal(registry_lease_ms(w.registry), 3 * LEASE_MS);
        assert_moves_after(&w, ELSEWHERE(3 * LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS);
        assert_int_equal(registry_lease_ms(w.registry), LEASE_MS); /* All longer leases have ended. */
        world_done(&w);
    }
}

static void test_what_may_run_counts_and_not_what_is_wanted(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    user_submits(&w, "x.service", PLAIN "TimeoutStopSec=60\n" STOP, LAUNCHED);
    sends_heartbeat(&w, "a");
    falls_silent(&w, "a");
    /* a may have carried out the generation between the two. */
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_moves_after(&w, ELSEWHERE(LEASE_MS + 60000) + SCHEDULER_LEASE_MARGIN_MS);
    world_done(&w);
}

static void test_the_same_name_again_while_the_first_may_run(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    falls_silent(&w, "a");
    advance(&w, TTL_MS);
    user_destroys(&w, "x.service");
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_moves_after(&w, ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS - TTL_MS);
    world_done(&w);
}

/* The registry still names the units that the removed machine had, long after their leases have ended. */
static void test_a_machine_that_was_removed_holds_up_nothing_else(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    is_removed(&w, "a");
    lets_go(&w, "a", "x.service");
    user_destroys(&w, "x.service");
    advance(&w, 10 * TTL_MS);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    user_submits(&w, "y.service", STOP_3S, LAUNCHED);
    assert_true(is_assigned_elsewhere(&w, "y.service"));
    /* For all that this leader knows, the unit may run there. */
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_false(is_assigned_elsewhere(&w, "x.service"));
    world_done(&w);
}

static void test_a_removed_machine_may_run_what_it_had(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    falls_silent(&w, "a");
    is_removed(&w, "a");
    assert_moves_after(&w, ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS);
    world_done(&w);
}

/* On a machine whose fleetd hangs, other units run on and stay, but nobody renews the lease. */
static void test_a_leased_unit_leaves_a_machine_that_hangs(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    user_submits(&w, "kept.service", ON_A, LAUNCHED);
    falls_silent(&w, "a");
    for (unsigned ms = 0; ms < ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS - 500; ms += 500) {
        advance(&w, 500);
        scheduler_probed(w.scheduler, machine_of(&w, "a")->id, true, w.now_ms);
        assert_false(is_assigned_elsewhere(&w, "x.service"));
    }
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_string_not_equal(placed_on(&w, "x.service"), "a");
    advance(&w, 500);
    assert_true(is_assigned_elsewhere(&w, "x.service"));
    assert_string_equal(placed_on(&w, "kept.service"), "a");
    opens_session(&w, "a"); /* a has something left of the unit, and is not assigned the unit again. */
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_true(is_assigned_elsewhere(&w, "x.service"));
    world_done(&w);
}

static void test_a_leased_unit_leaves_a_machine_that_hangs_from_the_first(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance_probing(&w, "a", true, ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS - 1);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_false(is_assigned_elsewhere(&w, "x.service"));
    advance_probing(&w, "a", true, 1);
    assert_true(is_assigned_elsewhere(&w, "x.service"));
    world_done(&w);
}

/* Much longer than a lease, the unit's time to stop, and the margin together. */
#define LONG_MS (10 * TTL_MS)

static void assert_stays_on_a(struct world *w)
{
    advance_probing(w, "a", true, LONG_MS);
    assert_int_equal(state_of(w, "a"), MACHINE_HUNG);
    assert_string_equal(placed_on(w, "x.service"), "a");
    assert_false(is_assigned_elsewhere(w, "x.service"));
    assert_string_equal(
        reason_of(w, "x.service"),
        "fleetd does not respond on host-a, but the machine is up: its units keep running and are not moved "
        "(to move them, stop them there and run: fleetctl confirm-lost host-a)");
}

static void assert_leaves_a(struct world *w)
{
    advance_probing(w, "a", true, LONG_MS);
    assert_int_equal(state_of(w, "a"), MACHINE_HUNG);
    assert_true(is_assigned_elsewhere(w, "x.service"));
}

/* A machine whose fleetd hangs does not run the content that was submitted meanwhile. */
static void test_what_hangs_without_a_lease_stays(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, TTL_MS);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_stays_on_a(&w);
    opens_session(&w, "a"); /* a carries out the change, and hangs again. */
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    assert_leaves_a(&w);
    world_done(&w);
}

/* a was told of the change, and may have hung before it carried that out. */
static void test_what_was_told_only_is_not_under_a_lease(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_true(is_assigned(&w, "a", "x.service"));
    falls_silent(&w, "a");
    assert_stays_on_a(&w);
    world_done(&w);
}

static void test_what_systemd_refuses_gives_no_lease(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", PLAIN, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    refuses(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    assert_stays_on_a(&w);
    world_done(&w);
}

static void test_what_never_reported_is_under_its_lease(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_true(is_assigned(&w, "a", "x.service"));
    falls_silent(&w, "a");
    assert_leaves_a(&w);
    world_done(&w);
}

/* a has not called the new leader. From the registry alone, that leader knows whether a's copy has a
 * lease. */
static void test_a_new_leader_knows_who_runs_without_a_lease(void **state)
{
    static const struct {
        const char *texts[4];
        bool again; /* The unit was destroyed before the last leader began. */
        bool stays;
    } table[] = {
        {{PLAIN, STOP_3S}, .again = false, .stays = true},
        {{PLAIN, STOP_3S, PLAIN STOP}, .again = false, .stays = true},
        {{STOP_3S, PLAIN, STOP_3S}, .again = false, .stays = true},
        {{STOP_3S, PLAIN STOP}, .again = false, .stays = false},
        {{PLAIN, STOP_3S}, .again = true, .stays = true},
        {{STOP_3S, PLAIN STOP}, .again = true, .stays = false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        struct world w;

        three_machines(&w);
        for (size_t j = 0; table[i].texts[j] != NULL; j++) {
            if (table[i].again && table[i].texts[j + 1] == NULL)
                user_destroys(&w, "x.service");
            user_submits(&w, "x.service", table[i].texts[j], LAUNCHED);
            if (j == 0)
                falls_silent(&w, "a");
        }
        leads(&w);
        opens_session(&w, "b");
        opens_session(&w, "c");
        advance_probing(&w, "a", true, LONG_MS);
        assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
        assert_int_equal(is_assigned_elsewhere(&w, "x.service"), !table[i].stays);
        world_done(&w);
    }
}

static void test_a_lease_survives_a_change_of_leader(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    leads(&w);
    opens_session(&w, "a"); /* The unit runs on a already, so a need not wait for others. */
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_stopped_by_its_lease_it_is_started_like_a_new_one(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    is_stopped_by_its_lease(&w, "a", "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    lets_go(&w, "a", "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(
        reason_of(&w, "x.service"),
        "host-c has not connected to the leader yet, and may keep running the unit for another 16 s");
    opens_session(&w, "c");
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_a_drained_unit_with_a_lease_stops_first(void **state)
{
    struct world w;

    a_leased_unit(&w, STOP_3S);
    assert_false(scheduler_may_hand_over(w.scheduler, registry_unit(w.registry, "x.service")));
    world_done(&w);
}

/* The removed machine keeps its session while it stops its units. It gets no lease, because they must not
 * run on. */
static void test_a_removed_machine_gets_no_lease(void **state)
{
    struct world w;
    const struct machine *a;

    three_machines(&w);
    a = machine_of(&w, "a");
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), LEASE_MS);
    is_removed(&w, "a");
    assert_int_equal(w.drops, 0);
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), 0);
    world_done(&w);
}

static void test_who_gets_no_lease(void **state)
{
    struct world w;
    struct machine *a;

    three_machines(&w);
    a = machine_of(&w, "a");
    /* No unit needs a lease. */
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), 0);
    w.refuse_lease = true;
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    /* The registry does not have the length yet. */
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), 0);
    advance(&w, SCHEDULER_RETRY_MS);
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), LEASE_MS);
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session + 100, w.now_ms), 0);
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, 0, w.now_ms), 0);
    falls_silent(&w, "a");
    advance(&w, TTL_MS);
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, 1, w.now_ms), 0);
    scheduler_step_down(w.scheduler);
    assert_int_equal(scheduler_lease_grant(w.scheduler, a->id, a->session, w.now_ms), 0);
    world_done(&w);
}

static void elect_leader_without_a(struct world *w)
{
    a_leased_unit(w, STOP_3S);
    leads(w);
    opens_session(w, "b");
    opens_session(w, "c");
}

static uint64_t extend_lease(struct world *w)
{
    return scheduler_lease_grant(w->scheduler, machine_of(w, "a")->id, 0, w->now_ms);
}

static void test_a_lease_that_was_extended_without_a_session_is_waited_for(void **state)
{
    struct world w;

    elect_leader_without_a(&w);
    advance(&w, TTL_MS / 2);
    assert_int_equal(extend_lease(&w), LEASE_MS);
    assert_moves_after(&w, ELSEWHERE(LEASE_MS + 3000) + SCHEDULER_LEASE_MARGIN_MS);
    world_done(&w);
}

static void test_extensions_end_when_the_machine_is_lost(void **state)
{
    struct world w;

    elect_leader_without_a(&w);
    advance(&w, TTL_MS / 2);
    assert_int_equal(extend_lease(&w), LEASE_MS);
    advance(&w, TTL_MS / 2 + BEAT_MS);
    assert_int_equal(extend_lease(&w), 0);
    world_done(&w);
}

static void test_an_expired_lease_needs_a_session(void **state)
{
    struct world w;

    elect_leader_without_a(&w);
    advance(&w, TTL_MS / 2);
    scheduler_excuse_waiting(w.scheduler, TTL_MS / 2);
    advance(&w, TTL_MS / 2 + BEAT_MS);
    assert_int_equal(scheduler_machine_state(w.scheduler, machine_of(&w, "a")->id), MACHINE_EXPECTED);
    assert_int_equal(extend_lease(&w), 0);
    world_done(&w);
}

#define WITH(unit) "[X-Fleet]\nMachineOf=" unit "\n"

/* "b" and "c" may still hold leases, so the new leader takes the unit away from "a". */
static void new_leader_withholds(struct world *w, const char *unit)
{
    leads(w);
    opens_session(w, "a");
    assert_false(is_assigned(w, "a", unit));
    lets_go(w, "a", unit);
}

static void a_first_start_waits_for_a_withheld_peer(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    user_submits(&w, "w.service", PLAIN WITH("x.service"), LAUNCHED);
    new_leader_withholds(&w, "x.service");
    assert_false(is_assigned(&w, "a", "w.service"));
    lets_go(&w, "a", "w.service");
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_true(is_assigned(&w, "a", "x.service") && is_assigned(&w, "a", "w.service"));
    world_done(&w);
}

static void an_update_waits_for_a_withheld_peer(void **state)
{
    static const char *const names[] = {"v.service", "w.service"};
    struct world w;
    struct item *item;

    three_machines(&w);
    w.hashes = true;
    raise_level(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    user_applies_both(&w, "w.service", PLAIN WITH("x.service"), "v.service", PLAIN WITH("w.service"));
    all_report(&w, "active");
    advance(&w, 11000);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        item = item_of(machine_of(&w, "a"), names[i]);
        item->asked = item->wanted;
    }
    user_applies_both(&w, "w.service", OTHER WITH("x.service"), "v.service", OTHER WITH("w.service"));
    is_stopped_by_its_lease(&w, "a", "x.service");
    new_leader_withholds(&w, "x.service");
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        item = item_of(machine_of(&w, "a"), names[i]);
        assert_int_equal(item->wanted, item->asked);
        assert_string_equal(item->wanted_hash, item->hash);
        assert_non_null(strstr(reason_of(&w, names[i]), "waiting for x.service"));
    }
    opens_session(&w, "b");
    opens_session(&w, "c");
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        item = item_of(machine_of(&w, "a"), names[i]);
        assert_string_not_equal(item->wanted_hash, item->hash);
    }
    world_done(&w);
}

static void a_wait_through_a_loaded_peer_ends(void **state)
{
    struct world w;

    three_machines(&w);
    w.hashes = true;
    raise_level(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    user_submits(&w, "w.service", PLAIN WITH("x.service") "Needs=absent\n", LOADED);
    reports(&w, "a", "x.service", "active");
    reports(&w, "a", "w.service", "inactive");
    item_of(machine_of(&w, "a"), "w.service")->launched = false;
    session_ends(&w, "a");
    opens_session(&w, "a");
    user_starts(&w, "w.service");
    is_stopped_by_its_lease(&w, "a", "x.service");
    user_submits(&w, "v.service", PLAIN WITH("w.service"), LAUNCHED);
    new_leader_withholds(&w, "x.service");
    lets_go(&w, "a", "v.service");
    assert_true(is_assigned(&w, "a", "w.service"));
    assert_non_null(strstr(reason_of(&w, "v.service"), "waiting for x.service"));
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_true(is_assigned(&w, "a", "v.service"));
    world_done(&w);
}

/* Otherwise the units that wait for it on its host would start without it. */
static void test_a_new_leader_withdraws_no_unit_that_its_machine_retries(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    has_no_room(&w, "a", "x.service");
    item_of(machine_of(&w, "a"), "x.service")->launched = false;
    leads(&w);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

/* The machine reports the moment between the stop and the start of a restart. */
static void test_a_new_leader_withdraws_no_unit_that_is_restarting(void **state)
{
    struct world w;
    struct item *item;

    three_machines(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_restarts(&w, "x.service");
    item = item_of(machine_of(&w, "a"), "x.service");
    assert_true(item->carried_out < item->wanted);
    item->asked = item->wanted;
    strcpy(item->active, "inactive");
    leads(&w);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_leased_unit_moves_when_its_lease_has_ended),
        cmocka_unit_test(test_status_says_how_long_a_lease_is_waited_for),
        cmocka_unit_test(test_a_new_leader_waits_for_leases_it_did_not_grant),
        cmocka_unit_test(test_a_longer_lease_is_waited_for_after_the_ttl_was_shortened),
        cmocka_unit_test(test_what_may_run_counts_and_not_what_is_wanted),
        cmocka_unit_test(test_the_same_name_again_while_the_first_may_run),
        cmocka_unit_test(test_a_machine_that_was_removed_holds_up_nothing_else),
        cmocka_unit_test(test_a_removed_machine_may_run_what_it_had),
        cmocka_unit_test(test_a_leased_unit_leaves_a_machine_that_hangs),
        cmocka_unit_test(test_a_leased_unit_leaves_a_machine_that_hangs_from_the_first),
        cmocka_unit_test(test_what_hangs_without_a_lease_stays),
        cmocka_unit_test(test_what_was_told_only_is_not_under_a_lease),
        cmocka_unit_test(test_what_systemd_refuses_gives_no_lease),
        cmocka_unit_test(test_what_never_reported_is_under_its_lease),
        cmocka_unit_test(test_a_new_leader_knows_who_runs_without_a_lease),
        cmocka_unit_test(test_a_lease_survives_a_change_of_leader),
        cmocka_unit_test(test_stopped_by_its_lease_it_is_started_like_a_new_one),
        cmocka_unit_test(test_a_removed_machine_gets_no_lease),
        cmocka_unit_test(test_who_gets_no_lease),
        cmocka_unit_test(test_a_drained_unit_with_a_lease_stops_first),
        cmocka_unit_test(test_a_lease_that_was_extended_without_a_session_is_waited_for),
        cmocka_unit_test(test_extensions_end_when_the_machine_is_lost),
        cmocka_unit_test(test_an_expired_lease_needs_a_session),
        cmocka_unit_test(test_a_new_leader_withdraws_no_unit_that_is_restarting),
        cmocka_unit_test(a_first_start_waits_for_a_withheld_peer),
        cmocka_unit_test(an_update_waits_for_a_withheld_peer),
        cmocka_unit_test(a_wait_through_a_loaded_peer_ends),
        cmocka_unit_test(test_a_new_leader_withdraws_no_unit_that_its_machine_retries),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
