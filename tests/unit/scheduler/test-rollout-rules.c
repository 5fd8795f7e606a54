/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of docs/design/rollouts.md, with a real registry and a real scheduler. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/rollouts/deadline.h"
#include "tests/unit/support/rollout-world.h"

#define THIRD    "[Service]\nExecStart=/bin/sleep 2\n" REPLICAS
#define ROLLBACK "UpdateOnFailure=rollback\n"
#define CANARY   "UpdateCanary=1\n"

static const struct registry_unit *unit_of(const struct world *w, const char *name)
{
    return registry_unit(w->registry, name);
}

#define assert_text(w, unit, expected) assert_string_equal(unit_of(w, unit)->content->text, expected)

/* All instances have run for long enough. */
static void all_are_healthy(struct world *w)
{
    all_report(w, "active");
    advance(w, 5000);
}

/* ---- every rollout ends ---- */

/* Either only "b" will do, or each machine has a replica already. */
static void start_first_restarts_in_place_if_no_other_machine_fits(void **state)
{
    static const char *const options[] = {"MachineMetadata=role=web\n", "Conflicts=web@*\n",
                                          "MaxPer=machine=1\n"};

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        _cleanup_(freep) char *first = xasprintf("%sUpdateOrder=start-first\n%s", FIRST, options[i]),
                              *second = xasprintf("%sUpdateOrder=start-first\n%s", SECOND, options[i]);
        struct world w;

        three_machines(&w);
        raise_level(&w);
        gets_metadata(&w, "b", "role", "web");
        user_applies(&w, WEB, first);
        all_are_healthy(&w);
        user_applies(&w, WEB, second);
        for (unsigned step = 0; step < 3; step++)
            all_are_healthy(&w);
        assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
        assert_int_equal(count_updated(&w), 3);
        world_done(&w);
    }
}

static void a_program_that_starts_again_and_again_is_a_failure(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    for (unsigned run = 1; run <= 4; run++) {
        assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
        item_of(machine_of(&w, "a"), "web@1.service")->run = run;
        reports(&w, "a", "web@1.service", "active");
        advance(&w, 4000); /* A second less than it must run. */
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_int_equal(count_updated(&w), 1);
    world_done(&w);
}

static void content_that_fits_nowhere_is_a_failure(void **state)
{
    static const char *const options[] = {"", CANARY};

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        _cleanup_(freep) char *text = xasprintf("%sMachineMetadata=role=none\n%s", SECOND, options[i]);
        struct world w;

        three_replicas(&w, FIRST);
        user_applies(&w, WEB, text);
        lets_go(&w, "a", "web@1.service");
        advance(&w, 1000);
        assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
        assert_non_null(strstr(newest(&w)->reason, "web@1.service: "));
        assert_int_equal(count_updated(&w), 1);
        world_done(&w);
    }
}

static void a_canary_that_cannot_start_is_a_failure(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND CANARY ROLLBACK);
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    assert_true(newest(&w)->back);
    world_done(&w);
}

static void another_one_leads(struct world *w)
{
    leads(w);
    opens_session(w, "a");
    opens_session(w, "b");
    opens_session(w, "c");
}

/* web@2 never gets ready. That each new leader learns that web@1 is healthy is no progress. */
static void a_rollout_ends_although_leaders_come_and_go(void **state)
{
    struct world w;
    unsigned leaders = 0;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_are_healthy(&w);
    assert_int_equal(count_updated(&w), 2);
    reports(&w, "b", "web@2.service", "activating");
    for (; newest(&w)->state == ROLLOUT_RUNNING && leaders < 100; leaders++) {
        another_one_leads(&w);
        advance(&w, 4 * ROLLOUT_NOTE_MS + ROLLOUT_NOTE_MS / 2);
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_in_range(leaders * 4 * ROLLOUT_NOTE_MS, ROLLOUT_STALL_START_MS * 3 / 4,
                    ROLLOUT_STALL_START_MS * 5 / 4);
    world_done(&w);
}

static void a_rollout_ends_although_no_leader_lasts_a_minute(void **state)
{
    const uint64_t term_ms = 40000;
    struct world w;
    unsigned leaders = 0;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_report(&w, "activating");
    for (; newest(&w)->state == ROLLOUT_RUNNING && leaders < 1000; leaders++) {
        another_one_leads(&w);
        advance(&w, term_ms);
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_in_range(leaders * term_ms, ROLLOUT_STALL_START_MS, 2 * ROLLOUT_STALL_START_MS);
    world_done(&w);
}

/* The time is nearly over when the leader changes, and then the instance gets ready. */
static void a_new_leader_pauses_nothing_that_gets_ready(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_report(&w, "activating");
    advance(&w, ROLLOUT_STALL_START_MS);
    another_one_leads(&w);
    advance(&w, ROLLOUT_NOTE_MS / 2);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    all_are_healthy(&w);
    assert_int_equal(count_updated(&w), 2);
    advance(&w, ROLLOUT_STALL_MS); /* web@2 has as much time as any other. */
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    world_done(&w);
}

static void a_new_leader_ends_a_rollout_that_stands_still(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_report(&w, "activating");
    advance(&w, ROLLOUT_STALL_START_MS / 2);
    another_one_leads(&w);
    advance(&w, ROLLOUT_STALL_START_MS + 10000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

/* ---- the way back ---- */

/* web@1 is healthy with the second content, web@2 has failed with it, and web@3 never had it. */
static void fails_at_the_second(struct world *w, const char *first, const char *second)
{
    three_replicas(w, first);
    user_applies(w, WEB, second);
    all_are_healthy(w);
    if (newest(w)->state == ROLLOUT_PAUSED)
        user_changes_rollout(w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    assert_text(w, "web@2.service", second);
    start_fails(w, "b", "web@2.service");
    advance(w, 2000);
    assert_int_equal(newest(w)->number, 3);
    assert_true(newest(w)->back);
}

static void the_way_back_touches_only_what_had_the_new_content_one_by_one(void **state)
{
    struct world w;
    uint64_t never_updated;

    three_replicas(&w, FIRST ROLLBACK);
    never_updated = unit_of(&w, "web@3.service")->generation;
    world_done(&w);
    fails_at_the_second(&w, FIRST ROLLBACK, SECOND ROLLBACK);
    assert_text(&w, "web@2.service", FIRST ROLLBACK);
    all_report(&w, "active");
    advance(&w, 4000);
    assert_text(&w, "web@1.service", SECOND ROLLBACK); /* It runs until web@2 is healthy again. */
    advance(&w, 1000);
    assert_text(&w, "web@1.service", FIRST ROLLBACK);
    all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(unit_of(&w, "web@3.service")->generation, never_updated);
    world_done(&w);
}

static void the_way_back_needs_no_canary(void **state)
{
    struct world w;

    fails_at_the_second(&w, FIRST ROLLBACK CANARY, SECOND ROLLBACK CANARY);
    all_are_healthy(&w);
    all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(count_updated(&w), 3);
    world_done(&w);
}

static void a_failure_on_the_way_back_pauses(void **state)
{
    struct world w;

    three_replicas(&w, FIRST ROLLBACK);
    user_applies(&w, WEB, SECOND ROLLBACK);
    for (unsigned i = 0; i < 3; i++)
        all_are_healthy(&w);
    assert_true(newest(&w)->healthy); /* So there would be another content to go back to. */
    user_applies(&w, WEB, THIRD ROLLBACK);
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    assert_text(&w, "web@1.service", SECOND ROLLBACK);
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    assert_int_equal(newest(&w)->number, 4);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

/* Fewer replicas than a minute ago could be too few. */
static void the_way_back_keeps_the_number_of_replicas(void **state)
{
    static const char *const options[] = {"Replicas=5\n", ""}; /* The line has changed, or is gone. */

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        _cleanup_(freep) char *text = xasprintf("%s[X-Fleet]\n%s%s", OTHER, options[i], ROLLBACK);
        struct world w;

        three_replicas(&w, FIRST ROLLBACK);
        user_scales(&w, WEB, 5);
        all_are_healthy(&w);
        user_applies(&w, WEB, text);
        start_fails(&w, "a", "web@1.service");
        advance(&w, 2000);
        assert_true(newest(&w)->back);
        assert_int_equal(unit_of(&w, WEB)->replicas.number_count, 5);
        user_applies(&w, WEB, FIRST ROLLBACK); /* Its line is the stored one again. */
        assert_int_equal(unit_of(&w, WEB)->replicas.number_count, 5);
        world_done(&w);
    }
}

/* ---- changes during a rollout ---- */

static void the_newest_content_wins_and_replaces_the_one_between_first(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_are_healthy(&w);
    reports(&w, "b", "web@2.service", "activating");
    assert_text(&w, "web@2.service", SECOND);
    user_applies(&w, WEB, THIRD);
    assert_text(&w, "web@2.service", THIRD); /* It was away already. */
    assert_text(&w, "web@1.service", SECOND);
    assert_text(&w, "web@3.service", FIRST);
    all_are_healthy(&w);
    assert_text(&w, "web@1.service", THIRD);
    assert_text(&w, "web@3.service", FIRST);
    all_are_healthy(&w);
    all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(count_updated(&w), 3);
    world_done(&w);
}

static void scaling_changes_the_goal_of_the_running_rollout(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    user_scales(&w, WEB, 5);
    assert_int_equal(newest(&w)->number, 2);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    for (unsigned i = 0; i < 3; i++)
        all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(count_updated(&w), 5);
    user_scales(&w, WEB, 2);
    assert_int_equal(newest(&w)->number, 2);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

static void no_replicas_are_a_valid_goal(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    user_scales(&w, WEB, 0);
    advance(&w, 1000);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_string_equal(newest(&w)->reason, "");
    user_applies(&w, WEB, THIRD);
    advance(&w, 1000);
    assert_int_equal(newest(&w)->number, 3);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

static void options_of_fleet_alone_move_nothing(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, FIRST "UpdateOrder=start-first\n");
    for (unsigned i = 0; i < 3; i++)
        all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(count_updated(&w), 3);
    assert_string_equal(placed_on(&w, "web@1.service"), "a");
    assert_string_equal(placed_on(&w, "web@2.service"), "b");
    assert_string_equal(placed_on(&w, "web@3.service"), "c");
    world_done(&w);
}

/* ---- machines in trouble ---- */

static void a_silent_fleetd_is_skipped_and_named_and_updated_later(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    user_applies(&w, WEB, SECOND);
    for (unsigned i = 0; i < 2; i++) {
        reports(&w, i == 0 ? "b" : "c", i == 0 ? "web@2.service" : "web@3.service", "active");
        advance_probing(&w, "a", true, 6000);
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_non_null(strstr(newest(&w)->reason, "web@1.service"));
    assert_text(&w, "web@1.service", FIRST);
    opens_session(&w, "a");
    advance(&w, 1000);
    assert_text(&w, "web@1.service", SECOND);
    world_done(&w);
}

/* All replicas are on "a". The decision about web@1 is refused once. */
static void stricter_content_moves_only_the_updated_instance(void **state)
{
    static const char *const texts[] = {SECOND "Conflicts=web@*\n", SECOND "MaxPer=machine=1\n"};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct world w;
        uint64_t generation;

        three_replicas(&w, FIRST "MachineMetadata=machine-id~=a*\n");
        generation = item_of(machine_of(&w, "a"), "web@1.service")->wanted;
        w.refuse = 1;
        user_applies(&w, WEB, texts[i]);
        assert_int_equal(item_of(machine_of(&w, "a"), "web@1.service")->wanted, generation);
        advance(&w, 2000);
        assert_string_equal(placed_on(&w, "web@1.service"), "b");
        assert_string_equal(placed_on(&w, "web@2.service"), "a");
        assert_string_equal(placed_on(&w, "web@3.service"), "a");
        world_done(&w);
    }
}

/* No machine has the key. The API refuses such content, but a machine may also get lost during the rollout.
 */
static void stricter_content_without_a_machine_has_failed(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND "MaxPer=zone=1\n");
    advance(&w, 2000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_int_equal(count_updated(&w), 0);
    user_applies(&w, WEB, SECOND "MaxPer=zone=1\nUpdateOnFailure=rollback\n");
    advance(&w, 2000);
    assert_true(newest(&w)->back && is_assigned(&w, "a", "web@1.service"));
    assert_text(&w, "web@1.service", FIRST);
    world_done(&w);
}

static void a_unit_that_takes_over_late_stays(void **state)
{
    struct world w;

    running_on_a(&w);
    becomes(&w, "c", CORDONED);
    becomes(&w, "a", DRAINING);
    fails(&w, "b", "x.service", "failed");
    advance(&w, 3000);
    is_repaired(&w, "b");
    takes_over(&w, "b", "x.service");
    lets_go(&w, "a", "x.service");
    becomes(&w, "c", ACTIVE);
    advance(&w, 3000);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

static void a_global_unit_is_updated_first_where_it_has_failed(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "g.service", GLOBAL);
    all_report(&w, "active");
    advance(&w, 15000);
    fails(&w, "c", "g.service", "failed");
    user_applies(&w, "g.service", OTHER "[X-Fleet]\nGlobal=true\n");
    advance(&w, 1000);
    for (const char *name = "abc"; *name != '\0'; name++)
        assert_int_equal(registry_is_held_back(registry_unit(w.registry, "g.service"),
                                               machine_of(&w, (char[]){*name, '\0'})->id),
                         *name != 'c');
    world_done(&w);
}

/* web@1 has failed already, so no other replica may be away. */
static void a_failed_replica_on_a_silent_machine_counts(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    fails(&w, "a", "web@1.service", "failed");
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    user_applies(&w, WEB, SECOND);
    advance_probing(&w, "a", true, 3000);
    assert_int_equal(count_updated(&w), 0);
    opens_session(&w, "a");
    advance(&w, 1000);
    assert_text(&w, "web@1.service", SECOND);
    assert_int_equal(count_updated(&w), 1);
    world_done(&w);
}

/* Each replica needs a machine of its own, and one machine is lost. That says nothing of the content, but no
 * other replica may be away, too, unless a user wants it. */
static void a_replica_without_a_machine_is_no_failure(void **state)
{
    struct world w;

    three_replicas(&w, FIRST "Conflicts=web@*\n");
    loses_power(&w, "c");
    session_ends(&w, "c");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(outcome_of(&w, "web@3.service"), "unplaced");
    user_applies(&w, WEB, SECOND "Conflicts=web@*\n");
    all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    assert_text(&w, "web@1.service", FIRST "Conflicts=web@*\n");
    assert_text(&w, "web@2.service", FIRST "Conflicts=web@*\n");
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    for (unsigned i = 0; i < 3; i++)
        all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_text(&w, "web@1.service", SECOND "Conflicts=web@*\n");
    assert_text(&w, "web@2.service", SECOND "Conflicts=web@*\n");
    world_done(&w);
}

/* Its machine is lost during the watch, and it fits on no other one. */
static void a_power_cut_is_no_failure_of_the_content(void **state)
{
    struct world w;

    three_replicas(&w, FIRST "Conflicts=web@*\nUpdateOnFailure=rollback\n");
    user_applies(&w, WEB, SECOND "Conflicts=web@*\nUpdateOnFailure=rollback\n");
    all_report(&w, "active");
    loses_power(&w, "a");
    session_ends(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(outcome_of(&w, "web@1.service"), "unplaced");
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    assert_text(&w, "web@2.service", FIRST "Conflicts=web@*\nUpdateOnFailure=rollback\n");
    world_done(&w);
}

/* web@2 has just been told to take the second content, and its machine has not said anything about that yet.
 */
static void an_instance_that_is_about_to_restart_counts_as_away(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_are_healthy(&w);
    assert_text(&w, "web@2.service", SECOND);
    user_applies(&w, WEB, THIRD);
    assert_text(&w, "web@1.service", SECOND);
    assert_text(&w, "web@3.service", FIRST);
    world_done(&w);
}

/* Nor does it become healthy by that. */
/* systemd reports "failed" for a moment before it starts a unit again (Restart=). */
static void a_crash_at_the_first_start_is_no_failure(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    item_of(machine_of(&w, "a"), "web@1.service")->run = 1;
    reports(&w, "a", "web@1.service", "failed");
    advance(&w, 300);
    item_of(machine_of(&w, "a"), "web@1.service")->run = 2;
    reports(&w, "a", "web@1.service", "active");
    advance(&w, 5000);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

/* A service that has ended by itself serves nobody. No other one may be taken away. */
static void an_instance_that_has_ended_counts_as_away(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    reports(&w, "b", "web@2.service", "inactive");
    user_applies(&w, WEB, SECOND);
    assert_int_equal(count_updated(&w), 1);
    assert_string_equal(unit_of(&w, "web@2.service")->content->hash, newest(&w)->content->hash);
    reports(&w, "b", "web@2.service", "inactive"); /* And so with the new content. */
    advance(&w, 2000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(newest(&w)->reason, "exited on host-b"));
    world_done(&w);
}

static void a_program_that_ends_again_and_again_fails_after_each_resume(void **state)
{
    struct world w;
    uint64_t run = 1;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    for (unsigned time = 0; time < 3; time++) {
        for (unsigned i = 0; i < 5 && newest(&w)->state == ROLLOUT_RUNNING; i++) {
            item_of(machine_of(&w, "a"), "web@1.service")->run = run++;
            reports(&w, "a", "web@1.service", "active");
            advance(&w, 1000);
        }
        assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
        assert_text(&w, "web@2.service", FIRST);
        user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    }
    world_done(&w);
}

static void an_instance_that_moves_keeps_its_content(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND CANARY);
    all_are_healthy(&w);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    becomes(&w, "a", DRAINING);
    becomes(&w, "c", DRAINING);
    all_are_healthy(&w);
    assert_string_equal(placed_on(&w, "web@1.service"), "b");
    assert_string_equal(placed_on(&w, "web@3.service"), "b");
    assert_text(&w, "web@1.service", SECOND CANARY);
    assert_text(&w, "web@3.service", FIRST);
    world_done(&w);
}

static void replicas_of_one_peer_keep_their_own_pace(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies_both(&w, "db.service", PLAIN, WEB, FIRST "MachineOf=db.service\n");
    all_report(&w, "active");
    advance(&w, 3 * TTL_MS);
    user_applies_both(&w, "db.service", OTHER, WEB, SECOND "MachineOf=db.service\n");
    for (size_t i = 1; i <= 3; i++) {
        advance(&w, TTL_MS);
        assert_int_equal(count_updated(&w), i);
        all_report(&w, "active");
    }
    world_done(&w);
}

#define LOG      "log@.service"
#define TWO      "[X-Fleet]\nReplicas=2\nUpdateWatchSec=5\n"
#define WITH_WEB TWO "MachineOf=web@%i.service\n"

static bool is_second_log_new(const struct world *w)
{
    return registry_unit(w->registry, "log@2.service")->content == registry_unit(w->registry, LOG)->content;
}

static void a_joint_update_keeps_the_limit_of_each_unit(void **state)
{
    static const struct {
        const char *text;
        bool at_once;
    } cases[] = {
        {OTHER WITH_WEB "UpdateParallel=1\n", false},
        {OTHER WITH_WEB "UpdateParallel=50%\n", false},
        {OTHER WITH_WEB "UpdateParallel=2\n", true},
        {OTHER WITH_WEB, true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct world w;

        three_machines(&w);
        raise_level(&w);
        user_applies_both(&w, WEB, PLAIN TWO, LOG, PLAIN WITH_WEB);
        all_report(&w, "active");
        advance(&w, 6000);
        user_applies_both(&w, WEB, OTHER TWO "UpdateParallel=2\n", LOG, cases[i].text);
        reports(&w, "a", "web@1.service", "active");
        advance(&w, 6000);
        assert_int_equal(is_second_log_new(&w), cases[i].at_once);
        all_report(&w, "active");
        advance(&w, 6000);
        assert_true(is_second_log_new(&w));
        world_done(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replicas_of_one_peer_keep_their_own_pace),
        cmocka_unit_test(start_first_restarts_in_place_if_no_other_machine_fits),
        cmocka_unit_test(a_program_that_starts_again_and_again_is_a_failure),
        cmocka_unit_test(content_that_fits_nowhere_is_a_failure),
        cmocka_unit_test(a_canary_that_cannot_start_is_a_failure),
        cmocka_unit_test(a_rollout_ends_although_leaders_come_and_go),
        cmocka_unit_test(a_rollout_ends_although_no_leader_lasts_a_minute),
        cmocka_unit_test(a_new_leader_pauses_nothing_that_gets_ready),
        cmocka_unit_test(a_new_leader_ends_a_rollout_that_stands_still),
        cmocka_unit_test(the_way_back_touches_only_what_had_the_new_content_one_by_one),
        cmocka_unit_test(the_way_back_needs_no_canary),
        cmocka_unit_test(a_failure_on_the_way_back_pauses),
        cmocka_unit_test(the_way_back_keeps_the_number_of_replicas),
        cmocka_unit_test(the_newest_content_wins_and_replaces_the_one_between_first),
        cmocka_unit_test(scaling_changes_the_goal_of_the_running_rollout),
        cmocka_unit_test(no_replicas_are_a_valid_goal),
        cmocka_unit_test(options_of_fleet_alone_move_nothing),
        cmocka_unit_test(a_silent_fleetd_is_skipped_and_named_and_updated_later),
        cmocka_unit_test(stricter_content_moves_only_the_updated_instance),
        cmocka_unit_test(stricter_content_without_a_machine_has_failed),
        cmocka_unit_test(a_unit_that_takes_over_late_stays),
        cmocka_unit_test(a_global_unit_is_updated_first_where_it_has_failed),
        cmocka_unit_test(a_failed_replica_on_a_silent_machine_counts),
        cmocka_unit_test(a_replica_without_a_machine_is_no_failure),
        cmocka_unit_test(a_power_cut_is_no_failure_of_the_content),
        cmocka_unit_test(an_instance_that_is_about_to_restart_counts_as_away),
        cmocka_unit_test(a_crash_at_the_first_start_is_no_failure),
        cmocka_unit_test(an_instance_that_has_ended_counts_as_away),
        cmocka_unit_test(a_program_that_ends_again_and_again_fails_after_each_resume),
        cmocka_unit_test(an_instance_that_moves_keeps_its_content),
        cmocka_unit_test(a_joint_update_keeps_the_limit_of_each_unit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
