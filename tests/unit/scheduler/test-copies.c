/* SPDX-License-Identifier: Apache-2.0 */
/* Each copy has its own revision: an old copy is protected, restarted, moved, counted and announced as what
 * it is.
 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/scenarios/scenario.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define UNIT        "s.service"
#define BAD         "[Service]\nExecStart=/bin/false\n"
#define WORSE       "[Service]\nExecStart=/bin/false 2\n"
#define START_FIRST "[X-Fleet]\nUpdateOrder=start-first\nUpdateWatchSec=5\n"
#define EVERYWHERE  "[X-Fleet]\nGlobal=true\nUpdateWatchSec=5\n"
#define MIB         (UINT64_C(1) << 20)
#define RESUME      FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME

static const struct registry_unit *unit_of(const struct world *w)
{
    return registry_unit(w->registry, UNIT);
}

static const struct registry_revision *latest(const struct world *w)
{
    return registry_newest_revision(unit_of(w));
}

/* The revision that the machine is to run; 0: none. */
static unsigned assigned_revision(struct world *w, const char *name)
{
    const struct item *item = item_of(machine_of(w, name), UNIT);

    if (item == NULL || item->wanted == 0)
        return 0;
    return registry_revision_with(w->registry, unit_of(w),
                                  registry_find_content(w->registry, unit_of(w), item->wanted_hash))
        ->number;
}

/* Every machine carries out what it was told of the unit, which runs unless it is BAD or WORSE. */
static void carry_out_once(struct world *w)
{
    for (const char *name = "abc"; *name != '\0'; name++) {
        const char word[] = {*name, '\0'};
        const struct item *item = item_of(machine_of(w, word), UNIT);

        if (item == NULL || machine_of(w, word)->session == 0 ||
            (item->wanted != 0 && item->wanted == item->carried_out))
            continue;
        if (item->wanted == 0)
            lets_go(w, word, UNIT);
        else if (strstr(registry_find_content(w->registry, unit_of(w), item->wanted_hash)->text, "false") !=
                 NULL)
            start_fails(w, word, UNIT);
        else
            reports(w, word, UNIT, "active");
    }
}

static void run_for(struct world *w, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += 250) {
        carry_out_once(w);
        advance(w, 250);
    }
}

static void set_level(struct world *w, unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(w, &command);
}

static void begin_at(struct world *w, unsigned level, const char *text)
{
    three_machines(w);
    w->hashes = true;
    set_level(w, level);
    user_applies(w, UNIT, text);
    run_for(w, 6000);
    assert_true(latest(w)->healthy);
}

/* Revision 1 runs on "a", revision 2 has failed on "b", and the rollout is paused. */
static void pause_at(struct world *w, unsigned level, const char *good, const char *bad)
{
    begin_at(w, level, good);
    user_applies(w, UNIT, bad);
    run_for(w, 3000);
    assert_int_equal(latest(w)->state, ROLLOUT_PAUSED);
    assert_int_equal(assigned_revision(w, "a"), 1);
    assert_string_equal(placed_on(w, UNIT), "b");
}

static void paused(struct world *w)
{
    pause_at(w, FEATURE_LEVEL, PLAIN START_FIRST, BAD START_FIRST);
}

static void new_leader(struct world *w)
{
    leads(w);
    opens_session(w, "c");
    opens_session(w, "b");
    opens_session(w, "a");
}

static void reboots(struct world *w, const char *name)
{
    loses_power(w, name);
    session_ends(w, name);
    opens_session(w, name);
}

/* The copy on "a" has never been touched. */
static void assert_untouched(struct world *w, uint64_t generation)
{
    assert_int_equal(assigned_revision(w, "a"), 1);
    assert_int_equal(item_of(machine_of(w, "a"), UNIT)->wanted, generation);
}

/* ---- further attempts ---- */

static void further_attempts_spare_the_old_copy(void **state)
{
    for (unsigned level = FEATURE_LEVEL_COPIES - 1; level <= FEATURE_LEVEL_COPIES; level++) {
        struct world w;
        uint64_t generation;

        pause_at(&w, level, PLAIN START_FIRST, BAD START_FIRST);
        generation = item_of(machine_of(&w, "a"), UNIT)->wanted;
        for (unsigned i = 0; i < 6; i++) {
            if (i == 2)
                new_leader(&w);
            if (i == 4)
                user_applies(&w, UNIT, WORSE START_FIRST);
            else
                user_changes_rollout(&w, UNIT, RESUME);
            run_for(&w, 4000);
            assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
            assert_untouched(&w, generation);
        }
        world_done(&w);
    }
}

static void the_failure_limit_spares_the_old_copy(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
    user_applies(&w, UNIT, BAD START_FIRST "FailureLimitBurst=1\n");
    for (unsigned i = 0; i < 100; i++) {
        run_for(&w, 250);
        assert_int_equal(assigned_revision(&w, "a"), 1);
    }
    world_done(&w);
}

static void an_attempt_waits_for_a_silent_machine(void **state)
{
    struct world w;

    paused(&w);
    becomes(&w, "c", CORDONED);
    session_ends(&w, "b");
    user_applies(&w, UNIT, WORSE START_FIRST);
    run_for(&w, 2000);
    opens_session(&w, "b");
    run_for(&w, 4000);
    assert_int_equal(assigned_revision(&w, "a"), 1);
    assert_int_equal(assigned_revision(&w, "b"), 3);
    world_done(&w);
}

/* Only the machine of the old copy is left. */
static void the_failed_copy_is_not_moved_onto_the_old_one(void **state)
{
    for (int lost = 0; lost <= 1; lost++) {
        struct world w;

        paused(&w);
        becomes(&w, "c", CORDONED);
        if (lost)
            loses_power(&w, "b");
        else
            becomes(&w, "b", DRAINING);
        for (unsigned i = 0; i < 30; i++) {
            run_for(&w, 1000);
            assert_int_equal(assigned_revision(&w, "a"), 1);
        }
        assert_string_equal(placed_on(&w, UNIT), "a");
        assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
        world_done(&w);
    }
}

/* ---- the machine of the old copy ---- */

static void the_old_revision_starts_after_a_reboot(void **state)
{
    struct world w;

    paused(&w);
    loses_power(&w, "a");
    new_leader(&w);
    assert_int_equal(assigned_revision(&w, "a"), 1);
    assert_non_null(strstr(reason_of(&w, UNIT), "the old copy is about to start again on host-a"));
    run_for(&w, 3000);
    assert_non_null(strstr(reason_of(&w, UNIT), "the old copy still runs on host-a"));
    user_applies(&w, UNIT, OTHER START_FIRST);
    run_for(&w, 8000);
    assert_true(latest(&w)->healthy);
    assert_int_equal(assigned_revision(&w, "a"), 0);
    world_done(&w);
}

static void assert_fallen_back(struct world *w, const char *threat)
{
    assert_string_not_equal(placed_on(w, UNIT), "a");
    assert_int_equal(assigned_revision(w, placed_on(w, UNIT)), 1);
    assert_string_equal(outcome_of(w, UNIT), "active");
    assert_int_equal(latest(w)->state, ROLLOUT_PAUSED);
    assert_null(strstr(latest(w)->reason, "still runs"));
    assert_non_null(strstr(latest(w)->reason, threat));
}

static void the_old_revision_moves_off_a_lost_machine(void **state)
{
    for (int only_b = 0; only_b <= 1; only_b++) {
        struct world w;

        paused(&w);
        if (only_b)
            becomes(&w, "c", CORDONED);
        loses_power(&w, "a");
        run_for(&w, 3 * TTL_MS);
        assert_fallen_back(&w, "host-a is lost");
        opens_session(&w, "a");
        user_changes_rollout(&w, UNIT, RESUME); /* It starts first again. */
        run_for(&w, 4000);
        assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
        assert_int_equal(
            registry_revision_with(w.registry, unit_of(&w), registry_kept_copy(unit_of(&w))->content)->number,
            1);
        world_done(&w);
    }
}

/* The new revision fails only after the machine of the old one was lost. */
static void the_old_revision_is_remembered_while_the_new_one_starts(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
    user_applies(&w, UNIT, BAD START_FIRST);
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    run_for(&w, 5000);
    assert_fallen_back(&w, "host-a is lost");
    world_done(&w);
}

static bool runs_anywhere(struct world *w)
{
    for (const char *name = "abc"; *name != '\0'; name++) {
        const struct item *item = item_of(machine_of(w, (const char[]){*name, '\0'}), UNIT);

        if (item != NULL && item->wanted != 0 && streq(item->active, "active"))
            return true;
    }
    return false;
}

static void the_old_revision_moves_off_a_drained_machine(void **state)
{
    for (int shuts_down = 0; shuts_down <= 1; shuts_down++) {
        struct world w;

        paused(&w);
        if (shuts_down)
            is_shut_down(&w, "a", true);
        else
            becomes(&w, "a", DRAINING);
        for (unsigned i = 0; i < 20; i++) {
            assert_true(runs_anywhere(&w));
            if (assigned_revision(&w, "a") != 0 && !shuts_down)
                assert_string_equal(outcome_of(&w, UNIT), "waiting");
            if (machine_of(&w, "a")->ready)
                assert_int_equal(assigned_revision(&w, placed_on(&w, UNIT)), 1);
            run_for(&w, 250);
        }
        assert_fallen_back(&w, shuts_down ? "host-a is shutting down" : "host-a is being drained");
        assert_null(item_of(machine_of(&w, "a"), UNIT));
        world_done(&w);
    }
}

static void a_replaced_file_spares_the_old_copy_until_it_works(void **state)
{
    struct world w;
    uint64_t generation;

    paused(&w);
    generation = item_of(machine_of(&w, "a"), UNIT)->wanted;
    user_submits(&w, UNIT, WORSE, LAUNCHED);
    run_for(&w, 3000);
    assert_untouched(&w, generation);
    assert_string_equal(outcome_of(&w, UNIT), "failed");
    user_submits(&w, UNIT, PLAIN, LAUNCHED);
    run_for(&w, 3000);
    assert_int_equal(assigned_revision(&w, "a"), 0);
    assert_int_equal(assigned_revision(&w, "b"), 4);
    world_done(&w);
}

static void a_replaced_file_is_not_lost_by_a_fallback(void **state)
{
    struct world w;

    paused(&w);
    user_submits(&w, UNIT, PLAIN "[X-Fleet]\nMachineID=aaaaaaaa\n", LAUNCHED);
    run_for(&w, 3000);
    assert_int_equal(assigned_revision(&w, "a"), 3);
    assert_int_equal(assigned_revision(&w, "b"), 0);
    world_done(&w);
}

static void a_plan_knows_that_a_unit_falls_back(void **state)
{
    struct scenario scenario = {0};
    struct scenario_outcome *outcome;
    struct world w;

    paused(&w);
    becomes(&w, "a", CORDONED);
    becomes(&w, "c", CORDONED);
    name_set_add(&scenario.lost, machine_of(&w, "b")->id);
    outcome = scheduler_try_scenario(w.scheduler, &scenario);
    assert_int_equal(outcome->prospect_count, 1);
    assert_int_equal(outcome->prospects[0].kind, PROSPECT_MOVES);
    assert_string_equal(outcome->prospects[0].to, machine_of(&w, "a")->id);
    scenario_outcome_free(outcome);
    name_set_done(&scenario.lost);
    loses_power(&w, "b");
    run_for(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, UNIT), "a");
    world_done(&w);
}

/* The move has failed everywhere while the old copy was down. */
static void a_unit_returns_to_its_old_copy_when_that_is_active_again(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
    becomes(&w, "c", CORDONED);
    becomes(&w, "a", DRAINING);
    start_fails(&w, "b", UNIT);
    advance(&w, 2000);
    reports(&w, "a", UNIT, "activating");
    becomes(&w, "a", ACTIVE);
    advance(&w, 2000);
    assert_string_equal(placed_on(&w, UNIT), "b");
    reports(&w, "a", UNIT, "active");
    assert_string_equal(placed_on(&w, UNIT), "a");
    world_done(&w);
}

/* The handover begins when "a" has written the file of an earlier change, but has not started it yet. */
static void an_old_copy_never_gets_an_earlier_generation(void **state)
{
    for (unsigned changes = 1; changes <= 2; changes++) {
        struct item *item;
        uint64_t generation;
        struct world w;

        begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
        user_submits(&w, UNIT, OTHER START_FIRST, LAUNCHED);
        item = item_of(machine_of(&w, "a"), UNIT);
        generation = item->wanted;
        strcpy(item->hash, item->wanted_hash);
        send_report(&w, machine_of(&w, "a"), item, false);
        if (changes == 2) /* The machine has not received this one when the handover begins. */
            user_submits(&w, UNIT, WORSE START_FIRST, LAUNCHED);
        user_applies(&w, UNIT, BAD START_FIRST);
        assert_string_equal(registry_kept_copy(unit_of(&w))->content->hash, item->hash);
        if (changes == 1)
            assert_int_equal(registry_kept_copy(unit_of(&w))->generation, generation);
        item->wanted = generation;
        strcpy(item->wanted_hash, item->hash);
        start_fails(&w, "a", UNIT);
        advance(&w, 250);
        assert_int_equal(registry_kept_copy(unit_of(&w))->generation, generation);
        new_leader(&w);
        assert_int_equal(item->wanted, generation);
        world_done(&w);
    }
}

static void a_replaced_copy_is_not_started_again(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
    user_applies(&w, UNIT, OTHER START_FIRST);
    reports(&w, "b", UNIT, "active");
    advance(&w, 5500);
    assert_int_equal(assigned_revision(&w, "a"), 0);
    loses_power(&w, "a");
    new_leader(&w);
    assert_int_equal(assigned_revision(&w, "a"), 0);
    world_done(&w);
}

/* The instance has failed by its many starts. Otherwise its handover, and a drain, would never end. */
static void a_copy_that_lasts_at_last_replaces_the_old_one(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
    user_applies(&w, UNIT, OTHER START_FIRST);
    for (uint64_t run = 1; run <= 4; run++) {
        item_of(machine_of(&w, "b"), UNIT)->run = run;
        reports(&w, "b", UNIT, "active");
    }
    run_for(&w, 4000);
    assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
    assert_int_equal(assigned_revision(&w, "a"), 1);
    run_for(&w, 2000);
    assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
    assert_int_equal(assigned_revision(&w, "a"), 0);
    world_done(&w);
}

/* Below its feature level the registry has not recorded the revision. */
static void an_upgrade_records_the_old_revision(void **state)
{
    struct world w;
    uint64_t generation;

    pause_at(&w, FEATURE_LEVEL_COPIES - 1, PLAIN START_FIRST, BAD START_FIRST);
    generation = item_of(machine_of(&w, "a"), UNIT)->wanted;
    user_changes_rollout(&w, UNIT, RESUME);
    run_for(&w, 4000);
    assert_null(registry_kept_copy(unit_of(&w)));
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    raise_level(&w);
    run_for(&w, 2000);
    opens_session(&w, "a");
    run_for(&w, 2000);
    assert_untouched(&w, generation);
    reboots(&w, "a");
    assert_int_equal(assigned_revision(&w, "a"), 1);
    world_done(&w);
}

static void the_history_keeps_a_revision_in_use(void **state)
{
    struct world w;

    /* Revision 2 is not the last healthy one, which the history keeps anyway. */
    begin_at(&w, FEATURE_LEVEL, PLAIN START_FIRST);
    user_applies(&w, UNIT, OTHER START_FIRST);
    run_for(&w, 2000);
    lets_go(&w, "a", UNIT);
    loses_power(&w, "a");
    is_confirmed_lost(&w, "a");
    for (unsigned i = 0; i < 2 * REVISIONS_MAX; i++) {
        _cleanup_(freep) char *text = xasprintf(BAD "Environment=N=%u\n" START_FIRST, i);

        user_applies(&w, UNIT, text);
        run_for(&w, 3000);
    }
    assert_int_equal(assigned_revision(&w, "b"), 2);
    assert_int_equal(unit_of(&w)->revision_count, REVISIONS_MAX);
    world_done(&w);
}

static void step_updates(struct world *w, unsigned number)
{
    _cleanup_(freep) char *name = xasprintf("web@%u.service", number);
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.unit = (char *)WEB;
    change.revision = newest(w)->number;
    change.instances = &name;
    change.n_instances = 1;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    applies(w, &command);
}

/* A registry that is restored from a snapshot has the same copies and revisions. */
static void assert_restores(struct world *w, const char *name)
{
    struct registry *restored = registry_from_snapshot(w);
    const struct registry_unit *unit = registry_unit(w->registry, name), *other;

    other = registry_unit(restored, name);
    assert_int_equal(other->revision_count, unit->revision_count);
    assert_int_equal(other->excused, unit->excused);
    assert_int_equal(other->copies.count, unit->copies.count);
    for (size_t i = 0; i < unit->copies.count; i++) {
        const struct registry_copy *a = &unit->copies.items[i], *b = &other->copies.items[i];

        assert_string_equal(a->machine_id, b->machine_id);
        assert_int_equal(a->role, b->role);
        assert_int_equal(a->generation, b->generation);
        assert_string_equal(a->content != NULL ? a->content->hash : "",
                            b->content != NULL ? b->content->hash : "");
    }
    registry_free(restored);
}

static void the_history_grows_if_all_revisions_are_in_use(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_scales(&w, WEB, REVISIONS_MAX + 3);
    may_place(&w, false); /* The leader takes no steps. */
    for (unsigned i = 1; i <= REVISIONS_MAX + 2; i++) {
        _cleanup_(freep) char *text = xasprintf(PLAIN "Environment=N=%u\n" REPLICAS, i);

        user_applies(&w, WEB, text);
        step_updates(&w, i);
    }
    assert_int_equal(registry_unit(w.registry, WEB)->revision_count, REVISIONS_MAX + 3);
    assert_restores(&w, WEB);
    user_scales(&w, WEB, 1);
    user_applies(&w, WEB, SECOND);
    assert_int_equal(registry_unit(w.registry, WEB)->revision_count, REVISIONS_MAX);
    assert_non_null(registry_revision(registry_unit(w.registry, WEB), 2));
    world_done(&w);
}

/* Below the level, a host that gets a snapshot must not know less than one that has applied the log. */
static void snapshots_have_all_copies(void **state)
{
    for (unsigned level = FEATURE_LEVEL_COPIES - 1; level <= FEATURE_LEVEL_COPIES; level++) {
        struct world w;

        pause_at(&w, level, PLAIN START_FIRST, BAD START_FIRST);
        user_changes_rollout(&w, UNIT, RESUME);
        assert_restores(&w, UNIT);
        world_done(&w);
        begin_at(&w, level, PLAIN EVERYWHERE);
        user_applies(&w, UNIT, OTHER EVERYWHERE "UpdateCanary=2\n");
        run_for(&w, 12000);
        assert_restores(&w, UNIT);
        user_applies(&w, UNIT, BAD EVERYWHERE);
        run_for(&w, 3000);
        assert_restores(&w, UNIT);
        world_done(&w);
    }
}

/* ---- reservations ---- */

static uint64_t reserved_mib(struct world *w, const char *name)
{
    struct plan_room room;

    assert_true(scheduler_room(w->scheduler, machine_of(w, name)->id, &room));
    return room.memory / MIB;
}

static void each_copy_reserves_what_its_revision_says(void **state)
{
    struct world w;

    pause_at(&w, FEATURE_LEVEL, PLAIN "MemoryMax=600M\n" START_FIRST, BAD "MemoryMax=100M\n" START_FIRST);
    assert_int_equal(reserved_mib(&w, "a"), 600);
    assert_int_equal(reserved_mib(&w, "b"), 100);
    loses_power(&w, "a");
    leads(&w);
    assert_int_equal(reserved_mib(&w, "a"), 600);
    world_done(&w);
}

static void a_held_back_copy_reserves_what_its_revision_says(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN "MemoryMax=600M\n" EVERYWHERE);
    user_applies(&w, UNIT, OTHER "MemoryMax=100M\n" EVERYWHERE "UpdateCanary=1\n");
    run_for(&w, 6000);
    assert_int_equal(reserved_mib(&w, "a"), 100);
    assert_int_equal(reserved_mib(&w, "b"), 600);
    world_done(&w);
}

/* The world compares each kept plan with a plan from scratch. */
static void the_same_file_again_leaves_the_plan_current(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN EVERYWHERE);
    user_applies(&w, UNIT, BAD EVERYWHERE);
    run_for(&w, 3000);
    user_submits(&w, UNIT, BAD EVERYWHERE, LAUNCHED);
    assert_string_equal(outcome_of(&w, UNIT), "failed");
    assert_int_equal(assigned_revision(&w, "c"), 1);
    world_done(&w);
}

/* The canary keeps its revision when another rollout replaces the paused one. */
static void a_held_back_copy_starts_with_its_revision(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN EVERYWHERE);
    user_applies(&w, UNIT, OTHER EVERYWHERE "UpdateCanary=2\n");
    run_for(&w, 12000);
    user_applies(&w, UNIT, BAD EVERYWHERE);
    run_for(&w, 3000);
    assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
    loses_power(&w, "b");
    loses_power(&w, "c");
    new_leader(&w);
    assert_int_equal(assigned_revision(&w, "a"), 3);
    assert_int_equal(assigned_revision(&w, "b"), 2);
    assert_int_equal(assigned_revision(&w, "c"), 1);
    world_done(&w);
}

/* The leader changes before the machine has got the update. */
static void a_new_leader_checks_whether_a_larger_revision_fits(void **state)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN "MemoryMax=100M\n[X-Fleet]\nUpdateWatchSec=5\n");
    falls_silent(&w, "a");
    machine_of(&w, "a")->off = true;
    user_applies(&w, UNIT, OTHER "MemoryMax=600M\n[X-Fleet]\nUpdateWatchSec=5\n");
    assert_true(unit_of(&w)->content == latest(&w)->content);
    leads(&w);
    for (const char *name = "cba"; *name != '\0'; name++) {
        struct effects effects = {0};

        capacity.installed_memory = capacity.memory = (*name == 'a' ? 500 : 1000) * MIB;
        scheduler_set_capacity(w.scheduler, machine_of(&w, name)->id, &capacity, w.now_ms, &effects);
        effects_done(&effects);
        opens_session(&w, (const char[]){*name, '\0'});
    }
    assert_int_not_equal(assigned_revision(&w, "a"), 2);
    run_for(&w, 8000);
    assert_string_not_equal(placed_on(&w, UNIT), "a");
    assert_true(latest(&w)->healthy);
    world_done(&w);
}

/* ---- where a global unit runs ---- */

#define OLD_ROLE "MachineMetadata=role!=new\n"
#define NEW_ROLE "MachineMetadata=role!=old\n"

static void assert_revisions(struct world *w, const char *expected)
{
    char text[16];

    snprintf(text, sizeof text, "%u%u%u", assigned_revision(w, "a"), assigned_revision(w, "b"),
             assigned_revision(w, "c"));
    assert_string_equal(text, expected);
}

/* Only revision 1 applies to "a", both apply to "b", and only revision 2 applies to "c". */
static void each_revision_chooses_its_machines(void **state)
{
    for (unsigned level = FEATURE_LEVEL_COPIES - 1; level <= FEATURE_LEVEL_COPIES; level++) {
        struct world w;

        begin_at(&w, level, PLAIN EVERYWHERE OLD_ROLE);
        gets_metadata(&w, "a", "role", "old");
        gets_metadata(&w, "c", "role", "new");
        run_for(&w, 1000);
        may_place(&w, false); /* The rollout takes no step. */
        user_applies(&w, UNIT, BAD EVERYWHERE NEW_ROLE);
        assert_revisions(&w, "110");
        may_place(&w, true);
        run_for(&w, 4000);
        assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
        assert_revisions(&w, "112");
        loses_power(&w, "a");
        new_leader(&w);
        assert_revisions(&w, "112");
        user_applies(&w, UNIT, OTHER EVERYWHERE NEW_ROLE);
        run_for(&w, 8000);
        assert_revisions(&w, "133");
        run_for(&w, 8000);
        assert_true(latest(&w)->healthy);
        assert_revisions(&w, "033");
        world_done(&w);
    }
}

static void a_new_conflict_stops_no_held_back_copy(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN EVERYWHERE);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    user_submits(&w, "x-all.service", GLOBAL, LAUNCHED);
    user_applies(&w, UNIT, OTHER EVERYWHERE "Conflicts=x*\nUpdateCanary=1\n");
    run_for(&w, 8000);
    assert_revisions(&w, "121");
    assert_true(is_assigned(&w, "c", "x-all.service"));
    user_changes_rollout(&w, UNIT, RESUME);
    run_for(&w, 12000);
    assert_revisions(&w, "022");
    world_done(&w);
}

static void a_held_back_copy_keeps_its_conflicts(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN EVERYWHERE "Conflicts=x.service\n");
    user_applies(&w, UNIT, OTHER EVERYWHERE "UpdateCanary=1\n");
    run_for(&w, 8000);
    user_submits(&w, "x.service", ON_C, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.service"), "");
    assert_revisions(&w, "211");
    user_changes_rollout(&w, UNIT, RESUME);
    run_for(&w, 12000);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    world_done(&w);
}

static void an_old_copy_does_not_wait_for_new_needs(void **state)
{
    static const char *const texts[][2] = {
        {PLAIN START_FIRST, BAD START_FIRST "Needs=db\n"},
        {PLAIN EVERYWHERE, BAD EVERYWHERE "Needs=db\n"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        const char *old = i == 0 ? "a" : "b";
        struct world w;

        begin_at(&w, FEATURE_LEVEL, texts[i][0]);
        user_submits(&w, "db.service", ON_C "Announce=5432\n", LAUNCHED);
        reports(&w, "c", "db.service", "active");
        user_applies(&w, UNIT, texts[i][1]);
        run_for(&w, 4000);
        assert_int_equal(latest(&w)->state, ROLLOUT_PAUSED);
        fails(&w, "c", "db.service", "failed");
        reboots(&w, old);
        assert_int_equal(assigned_revision(&w, old), 1);
        world_done(&w);
    }
}

/* ---- names and ports ---- */

/* "a:8001 b:8002", or "none". Valid until the next call. */
static const char *ports_of(const struct world *w, const char *service)
{
    static char text[128];
    Fleet__ServiceRecord *record = scheduler_service(w->scheduler, service);
    size_t used = 0;

    snprintf(text, sizeof text, "%s", record->exists ? "" : "none");
    for (size_t i = 0; i < record->n_instances; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s%.1s:%u", i > 0 ? " " : "",
                                 record->instances[i]->machine_id, record->instances[i]->ports[0]->port);
    fleet__service_record__free_unpacked(record, NULL);
    return text;
}

static void a_global_unit_announces_the_port_of_each_revision(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN EVERYWHERE "Announce=http:8001\n");
    watches(&w, "c", "http");
    user_applies(&w, UNIT, OTHER EVERYWHERE "Announce=web:8002\nUpdateCanary=1\n");
    run_for(&w, 8000);
    assert_string_equal(ports_of(&w, "s"), "a:8002 b:8001 c:8001");
    assert_string_equal(ports_of(&w, "web"), "a:8002");
    assert_string_equal(knows(&w, "c", "http"), "b c");
    new_leader(&w);
    assert_string_equal(ports_of(&w, "http"), "b:8001 c:8001");
    user_changes_rollout(&w, UNIT, RESUME);
    run_for(&w, 30000);
    assert_string_equal(ports_of(&w, "s"), "a:8002 b:8002 c:8002");
    assert_string_equal(ports_of(&w, "http"), "none");
    world_done(&w);
}

static void the_old_copy_keeps_its_name_and_port(void **state)
{
    for (unsigned level = FEATURE_LEVEL_COPIES - 1; level <= FEATURE_LEVEL_COPIES; level++) {
        struct world w;

        pause_at(&w, level, PLAIN START_FIRST "Announce=http:8001\n", BAD START_FIRST);
        assert_string_equal(ports_of(&w, "http"), "a:8001");
        assert_string_equal(ports_of(&w, "s"), "a:8001");
        world_done(&w);
    }
}

static void a_machine_that_has_not_carried_out_an_update_keeps_its_port(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN "[X-Fleet]\nUpdateWatchSec=5\nAnnounce=http:8001\n");
    user_applies(&w, UNIT, OTHER "[X-Fleet]\nUpdateWatchSec=5\nAnnounce=web:8002\n");
    assert_string_equal(ports_of(&w, "http"), "a:8001");
    assert_string_equal(ports_of(&w, "web"), "");
    run_for(&w, 1000);
    assert_string_equal(ports_of(&w, "http"), "none");
    assert_string_equal(ports_of(&w, "web"), "a:8002");
    world_done(&w);
}

static void a_held_back_copy_takes_its_port_only_where_it_runs(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, PLAIN EVERYWHERE OLD_ROLE "Announce=80\n");
    gets_metadata(&w, "c", "role", "new");
    user_applies(&w, UNIT, OTHER EVERYWHERE OLD_ROLE "Announce=81\nUpdateCanary=1\n");
    run_for(&w, 8000);
    user_submits(&w, "x.service", ON_B "Announce=80\n", LAUNCHED);
    user_submits(&w, "y.service", ON_C "Announce=80\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "x.service"), "");
    assert_string_equal(placed_on(&w, "y.service"), "c");
    world_done(&w);
}

static void a_unit_waits_until_its_port_is_free(void **state)
{
    struct world w;

    begin_at(&w, FEATURE_LEVEL, ON_A "UpdateWatchSec=5\nAnnounce=80\n");
    user_submits(&w, "x.service", ON_A "Announce=80\n", LAUNCHED);
    user_destroys(&w, UNIT);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_non_null(strstr(reason_of(&w, "x.service"), UNIT));
    lets_go(&w, "a", UNIT);
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

/* The global unit runs regardless, so both have port 80. */
static void only_a_new_port_moves_a_unit(void **state)
{
    static const char *const added[] = {"Conflicts=none.service\n", "Announce=more:81\n",
                                        "Announce=more:82\n"};

    for (size_t i = 0; i < ARRAY_SIZE(added); i++) {
        _cleanup_(freep) char *text = xasprintf(OTHER "[X-Fleet]\nAnnounce=80\n%s", added[i]);
        struct world w;

        begin_at(&w, FEATURE_LEVEL, PLAIN "[X-Fleet]\nUpdateWatchSec=5\nAnnounce=80\n");
        gets_metadata(&w, "a", "role", "web");
        user_submits(&w, "g.service", WEB_ALL "Announce=80 other:82\n", LAUNCHED);
        user_applies(&w, UNIT, text);
        run_for(&w, 2000);
        assert_string_equal(placed_on(&w, UNIT), i < 2 ? "a" : "b");
        world_done(&w);
    }
}

/* Each replica needs a machine of its own, and one machine is free. */
static void the_next_replica_starts_first_on_the_freed_machine(void **state)
{
    static const char *const apart[] = {"Announce=80\n", "Announce=80\nUpdateParallel=2\n",
                                        "Conflicts=web@*\n"};

    for (size_t i = 0; i < ARRAY_SIZE(apart); i++) {
        _cleanup_(freep) char *first = xasprintf(FIRST "UpdateOrder=start-first\n%s", apart[i]),
                              *second = xasprintf(SECOND "UpdateOrder=start-first\n%s", apart[i]);
        struct world w;

        three_replicas(&w, first);
        registers(&w, "d", NULL);
        opens_session(&w, "d");
        user_applies(&w, WEB, second);
        reports(&w, "d", "web@1.service", "active");
        advance(&w, 7000);
        assert_string_equal(placed_on(&w, "web@2.service"), "a");
        assert_false(is_assigned(&w, "a", "web@2.service"));
        lets_go(&w, "a", "web@1.service");
        assert_true(is_assigned(&w, "a", "web@2.service"));
        assert_true(is_assigned(&w, "b", "web@2.service"));
        world_done(&w);
    }
}

/* ---- instances without a machine ---- */

#define APART REPLICAS "Conflicts=web@*\nUpdateOnFailure=rollback\n"

static void assert_survives_a_new_leader(struct world *w)
{
    all_report(w, "active");
    advance(w, 2000);
    assert_restores(w, "web@1.service");
    new_leader(w);
    all_report(w, "active");
    advance(w, 2000);
    becomes(w, "c", CORDONED);
    advance(w, 2000);
    assert_int_equal(newest(w)->number, 2);
    assert_int_equal(newest(w)->state, ROLLOUT_RUNNING);
}

static void a_new_leader_does_not_blame_the_revision(void **state)
{
    for (unsigned level = FEATURE_LEVEL_COPIES - 1; level <= FEATURE_LEVEL_COPIES; level++) {
        struct scheduler_progress progress;
        struct world w;

        three_machines(&w);
        set_level(&w, level);
        user_applies(&w, WEB, PLAIN APART);
        all_report(&w, "active");
        advance(&w, 5000);
        user_scales(&w, WEB, 4);
        user_applies(&w, WEB, OTHER APART);
        new_leader(&w);
        assert_true(scheduler_rollout_progress(w.scheduler, WEB, &progress));
        assert_null(strstr(progress.waits_for, "has not connected"));
        assert_survives_a_new_leader(&w);
        raise_level(&w);
        assert_survives_a_new_leader(&w);
        world_done(&w);
    }
}

static void a_replica_added_later_does_not_fail_the_rollout(void **state)
{
    struct world w;

    three_replicas(&w, PLAIN APART);
    user_applies(&w, WEB, OTHER APART);
    user_scales(&w, WEB, 4);
    assert_survives_a_new_leader(&w);
    world_done(&w);
}

static void an_instance_that_lost_its_machine_later_does_not_fail_the_rollout(void **state)
{
    struct world w;

    three_replicas(&w, PLAIN APART);
    user_applies(&w, WEB, OTHER APART "MachineMetadata=role!=db\n");
    all_report(&w, "active");
    gets_metadata(&w, "a", "role", "db");
    lets_go(&w, "a", "web@1.service");
    assert_string_equal(placed_on(&w, "web@1.service"), "");
    assert_survives_a_new_leader(&w);
    world_done(&w);
}

static void a_revision_that_fits_nowhere_fails_under_a_new_leader(void **state)
{
    struct world w;

    three_replicas(&w, PLAIN APART);
    w.hold = true;
    user_applies(&w, WEB, OTHER APART "MachineMetadata=role=db\n");
    w.hold = false;
    new_leader(&w);
    advance(&w, 3000);
    assert_true(newest(&w)->back);
    world_done(&w);
}

static void a_stop_waits_for_a_machine_that_a_global_unit_leaves(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    gets_metadata(&w, "b", "role", "web");
    user_submits(&w, "g.service", WEB_ALL, LAUNCHED);
    all_report(&w, "active");
    user_loads(&w, "g.service");
    gets_metadata(&w, "a", "role", "db");
    reports(&w, "b", "g.service", "inactive");
    assert_string_equal(outcome_of(&w, "g.service"), "waiting");
    watch(&w, "g.service");
    lets_go(&w, "a", "g.service");
    check_watched(&w);
    assert_string_equal(outcome_of(&w, "g.service"), "loaded");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(further_attempts_spare_the_old_copy),
        cmocka_unit_test(the_failure_limit_spares_the_old_copy),
        cmocka_unit_test(an_attempt_waits_for_a_silent_machine),
        cmocka_unit_test(the_failed_copy_is_not_moved_onto_the_old_one),
        cmocka_unit_test(the_old_revision_starts_after_a_reboot),
        cmocka_unit_test(the_old_revision_moves_off_a_lost_machine),
        cmocka_unit_test(the_old_revision_is_remembered_while_the_new_one_starts),
        cmocka_unit_test(the_old_revision_moves_off_a_drained_machine),
        cmocka_unit_test(a_replaced_file_spares_the_old_copy_until_it_works),
        cmocka_unit_test(a_replaced_file_is_not_lost_by_a_fallback),
        cmocka_unit_test(a_plan_knows_that_a_unit_falls_back),
        cmocka_unit_test(a_unit_returns_to_its_old_copy_when_that_is_active_again),
        cmocka_unit_test(an_old_copy_never_gets_an_earlier_generation),
        cmocka_unit_test(a_replaced_copy_is_not_started_again),
        cmocka_unit_test(a_copy_that_lasts_at_last_replaces_the_old_one),
        cmocka_unit_test(an_upgrade_records_the_old_revision),
        cmocka_unit_test(the_history_keeps_a_revision_in_use),
        cmocka_unit_test(the_history_grows_if_all_revisions_are_in_use),
        cmocka_unit_test(snapshots_have_all_copies),
        cmocka_unit_test(each_copy_reserves_what_its_revision_says),
        cmocka_unit_test(a_held_back_copy_reserves_what_its_revision_says),
        cmocka_unit_test(the_same_file_again_leaves_the_plan_current),
        cmocka_unit_test(a_held_back_copy_starts_with_its_revision),
        cmocka_unit_test(a_new_leader_checks_whether_a_larger_revision_fits),
        cmocka_unit_test(each_revision_chooses_its_machines),
        cmocka_unit_test(a_new_conflict_stops_no_held_back_copy),
        cmocka_unit_test(a_held_back_copy_keeps_its_conflicts),
        cmocka_unit_test(an_old_copy_does_not_wait_for_new_needs),
        cmocka_unit_test(a_global_unit_announces_the_port_of_each_revision),
        cmocka_unit_test(the_old_copy_keeps_its_name_and_port),
        cmocka_unit_test(a_machine_that_has_not_carried_out_an_update_keeps_its_port),
        cmocka_unit_test(a_held_back_copy_takes_its_port_only_where_it_runs),
        cmocka_unit_test(a_unit_waits_until_its_port_is_free),
        cmocka_unit_test(only_a_new_port_moves_a_unit),
        cmocka_unit_test(the_next_replica_starts_first_on_the_freed_machine),
        cmocka_unit_test(a_new_leader_does_not_blame_the_revision),
        cmocka_unit_test(a_replica_added_later_does_not_fail_the_rollout),
        cmocka_unit_test(an_instance_that_lost_its_machine_later_does_not_fail_the_rollout),
        cmocka_unit_test(a_revision_that_fits_nowhere_fails_under_a_new_leader),
        cmocka_unit_test(a_stop_waits_for_a_machine_that_a_global_unit_leaves),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
