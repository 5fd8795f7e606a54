/* SPDX-License-Identifier: Apache-2.0 */
/* Rollouts and moves stop a copy only after a machine has prepared its replacement. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/prepare/old_copy.h"
#include "fleetd/scheduler/rollouts/rollback_group.h"
#include "tests/unit/support/rollout-world.h"

#define UNIT     "s.service"
#define PREPARES "[X-Fleet]\nExecPrepare=/bin/pull\n"
#define ALONE    "[X-Fleet]\nConflicts=s.service\n" /* It moves without a handover. */
#define DONE     FLEET__PREPARATION_STATE__PREPARATION_DONE
#define FAILED   FLEET__PREPARATION_STATE__PREPARATION_FAILED
#define RUNNING  FLEET__PREPARATION_STATE__PREPARATION_RUNNING

static bool is_asked(struct world *w, const char *machine, const char *unit)
{
    return scheduler_prepared_hash(w->scheduler, machine_of(w, machine)->id, unit) != NULL;
}

static void assert_has(const char *text, const char *part)
{
    if (strstr(text, part) == NULL)
        fail_msg("'%s' lacks '%s'", text, part);
}

static void the_other_machines_prepare_after_the_first(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND PREPARES);
    assert_true(is_asked(&w, "a", "web@1.service"));
    prepares(&w, "a", "web@1.service", RUNNING, "pulling x");
    assert_has(reason_of(&w, "web@1.service"), "preparing: pulling x");
    assert_false(is_asked(&w, "b", "web@2.service"));
    assert_int_equal(count_updated(&w), 0);

    prepares(&w, "a", "web@1.service", DONE, "");
    advance(&w, 300);
    assert_int_equal(count_updated(&w), 1);
    assert_true(is_asked(&w, "b", "web@2.service") && is_asked(&w, "c", "web@3.service"));
    all_report(&w, "active");
    advance(&w, 6000);
    assert_int_equal(count_updated(&w), 1);
    prepares(&w, "b", "web@2.service", DONE, "");
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

static void a_failure_pauses_and_resume_asks_again(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND PREPARES);
    prepares(&w, "a", "web@1.service", FAILED, "no such tag");
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_has(newest(&w)->reason, "no such tag");
    assert_int_equal(count_updated(&w), 0);
    assert_false(is_asked(&w, "a", "web@1.service"));

    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    prepares(&w, "a", "web@1.service", DONE, "");
    assert_int_equal(count_updated(&w), 1);
    world_done(&w);
}

static void a_failure_rolls_back_without_a_restart(void **state)
{
    struct world w;
    uint64_t generation;

    three_replicas(&w, FIRST);
    generation = registry_unit(w.registry, "web@1.service")->generation;
    user_applies(&w, WEB, SECOND PREPARES "UpdateOnFailure=rollback\n");
    prepares(&w, "a", "web@1.service", FAILED, "no such tag");
    advance(&w, 1000);
    assert_true(newest(&w)->back);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(registry_unit(w.registry, "web@1.service")->generation, generation);
    assert_false(is_asked(&w, "a", "web@1.service"));
    world_done(&w);
}

#define TIED_TO(unit) "[X-Fleet]\nMachineOf=" unit "\n"
#define GOES_BACK     "[X-Fleet]\nUpdateOnFailure=rollback\n"

static void a_tied_unit_that_has_only_waited_goes_back_too(void **state)
{
    static const struct {
        const char *failing, *tied;
        bool has_started, pauses_first, goes_back;
    } cases[] = {
        {"", TIED_TO(UNIT), false, false, true},
        {TIED_TO("t.service"), "", false, false, true},
        {"", TIED_TO(UNIT), true, false, false},
        {"", TIED_TO(UNIT) "UpdateOnFailure=continue\n", false, false, false},
        {"", "", false, false, false},
        {"", TIED_TO(UNIT), false, true, true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *good = xasprintf(PLAIN "%s", cases[i].failing),
                              *bad = xasprintf(OTHER GOES_BACK "%s", cases[i].failing),
                              *first = xasprintf(PLAIN "%s", cases[i].tied),
                              *second = xasprintf(OTHER "%s", cases[i].tied);
        struct world w;

        three_machines(&w);
        raise_level(&w);
        user_applies_both(&w, UNIT, good, "t.service", first);
        all_report(&w, "active");
        advance(&w, 15000);
        user_applies_both(&w, UNIT, bad, "t.service", second);
        if (cases[i].has_started)
            reports(&w, "a", "t.service", "active");
        if (cases[i].pauses_first) {
            has_no_room(&w, "a", "t.service"); /* An error, with the hash of the old revision. */
            advance(&w, 6000);
            assert_int_equal(registry_rollout(registry_unit(w.registry, "t.service"))->state, ROLLOUT_PAUSED);
        }
        refuses(&w, "a", UNIT, "active");
        advance(&w, 6000);
        assert_string_equal(registry_unit(w.registry, UNIT)->content->text, good);
        assert_string_equal(registry_unit(w.registry, "t.service")->content->text,
                            cases[i].goes_back ? first : second);
        world_done(&w);
    }
}

static void a_tied_unit_that_cannot_go_back_is_named(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "x.service", PLAIN);
    user_applies_both(&w, UNIT, PLAIN TIED_TO("t.service"), "t.service", PLAIN TIED_TO("x.service"));
    all_report(&w, "active");
    advance(&w, 15000);
    user_applies_both(&w, UNIT, OTHER GOES_BACK TIED_TO("t.service"), "t.service", OTHER);
    user_applies(&w, "x.service", PLAIN TIED_TO("t.service")); /* The old t.service would close a cycle. */
    refuses(&w, "a", UNIT, "active");
    advance(&w, 6000);
    assert_true(registry_newest_revision(registry_unit(w.registry, UNIT))->back);
    assert_false(registry_newest_revision(registry_unit(w.registry, "t.service"))->back);
    assert_non_null(strstr(registry_revision(registry_unit(w.registry, UNIT), 2)->reason,
                           "not rolling back t.service, which may now start the new revision: unresolvable"));
    world_done(&w);
}

/* The cluster has one machine, which has got both new revisions and started neither. */
static void both_wait(struct world *w, const char *name, const char *text)
{
    _cleanup_(freep) char *second = xasprintf("%s[Unit]\nConditionPathExists=/\n", text);

    world_init(w);
    registers(w, "a", NULL);
    leads(w);
    opens_session(w, "a");
    raise_level(w);
    w->hashes = true; /* Also of global units. */
    user_applies_both(w, UNIT, PLAIN, name, text);
    advance(w, 15000);
    all_report(w, "active");
    advance(w, 15000);
    w->hashes = false;
    user_applies_both(w, UNIT, OTHER GOES_BACK, name, second);
    advance(w, 300);
}

#define REQUIRES PLAIN "[Unit]\nRequires=" UNIT "\n"

static void a_unit_that_its_machine_holds_back_goes_back_or_is_named(void **state)
{
    static const struct {
        const char *name, *text;
        bool goes_back, is_named;
    } cases[] = {
        {"t.service", REQUIRES, true, false},
        {"t.service", REQUIRES "[X-Fleet]\nGlobal=yes\n", true, false},
        {"s.socket", "[Socket]\nListenStream=80\n", true, false},
        {"t.path", "[Path]\nPathExists=/x\nUnit=" UNIT "\n", true, false},
        {"s.timer", "[Timer]\nOnCalendar=daily\n", true, false},
        {"t.service", REQUIRES "[X-Fleet]\nUpdateOnFailure=continue\n", false, true},
        {"t.socket", "[Socket]\nListenStream=80\n", false, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct registry_revision *own, *other;
        struct world w;

        both_wait(&w, cases[i].name, cases[i].text);
        has_no_room(&w, "a", UNIT); /* An error, with the hash of the old revision. */
        advance(&w, 6000);
        own = registry_newest_revision(registry_unit(w.registry, UNIT));
        other = registry_newest_revision(registry_unit(w.registry, cases[i].name));
        if (!own->back || other->back != cases[i].goes_back)
            fail_msg("case %zu: %s", i, own[-1].reason);
        assert_int_equal(strlist_has(&other[-1].failed, UNIT), cases[i].goes_back);
        assert_int_equal(strstr(own[-1].reason, "not rolling back") != NULL, cases[i].is_named);
        world_done(&w);
    }
}

static void a_new_leader_names_a_unit_that_may_wait(void **state)
{
    const char *const texts[] = {REQUIRES, REQUIRES "[X-Fleet]\nGlobal=yes\n", PLAIN TIED_TO(UNIT)};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        _cleanup_(rollback_group_done) struct rollback_group group = {0};
        struct world w;

        both_wait(&w, "t.service", texts[i]);
        leads(&w);
        strlist_add(&group.names, UNIT);
        scheduler_rollback_group(w.scheduler, false, &group);
        assert_true(strlist_has(&group.left, "t.service"));
        assert_has(group.causes.items[0], "no machine has reported");
        world_done(&w);
    }
}

#define ON_ALL_WEB "[X-Fleet]\nGlobal=yes\nMachineMetadata=role=web\n"

static void a_global_unit_of_other_machines_has_not_waited(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "b", "role", "web");
    raise_level(&w);
    w.hashes = true;
    user_applies_both(&w, UNIT, ON_A, "s.socket", "[Socket]\nListenStream=80\n" ON_ALL_WEB);
    advance(&w, 15000);
    all_report(&w, "active");
    advance(&w, 15000);
    w.hashes = false;
    w.at_once = true;
    user_applies_both(&w, UNIT, OTHER GOES_BACK, "s.socket", "[Socket]\nListenStream=81\n" ON_ALL_WEB);
    advance(&w, 300);
    has_no_room(&w, "a", UNIT);
    advance(&w, 6000);
    assert_true(registry_newest_revision(registry_unit(w.registry, UNIT))->back);
    assert_false(registry_newest_revision(registry_unit(w.registry, "s.socket"))->back);
    world_done(&w);
}

/* The least processor time of three searches. */
static clock_t search_time(unsigned replicas)
{
    _cleanup_(freep) char *service = xasprintf(PLAIN "[X-Fleet]\nReplicas=%u\n", replicas);
    _cleanup_(freep) char *socket =
        xasprintf("%sReplicas=%u\n", "[Socket]\nListenStream=/run/%i\n" TIED_TO("web@%i.service"), replicas);
    struct world w;
    clock_t least = 0;

    three_machines(&w);
    raise_level(&w);
    user_applies_both(&w, WEB, service, "web@.socket", socket);
    advance(&w, 1000);
    for (int i = 0; i < 3; i++) {
        _cleanup_(rollback_group_done) struct rollback_group group = {0};
        clock_t used = -clock();

        strlist_add(&group.names, WEB);
        scheduler_rollback_group(w.scheduler, false, &group);
        used += clock();
        assert_true(strlist_has(&group.left, "web@.socket"));
        if (i == 0 || used < least)
            least = used;
    }
    world_done(&w);
    return least;
}

/* Twenty times as many replicas have 400 times as many pairs. */
static void the_search_does_not_compare_all_pairs_of_replicas(void **state)
{
    assert_in_range(search_time(1000) / search_time(50), 1, 100);
}

static void the_progress_deadline_allows_for_the_preparation(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND PREPARES "PrepareTimeoutSec=30min\n");
    advance(&w, UINT64_C(31) * 60 * 1000);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    advance(&w, UINT64_C(11) * 60 * 1000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static void a_new_leader_asks_again(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND PREPARES);
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_int_equal(count_updated(&w), 0);
    prepares(&w, "a", "web@1.service", DONE, "");
    assert_int_equal(count_updated(&w), 1);
    world_done(&w);
}

static void only_the_asked_machine_is_believed(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND PREPARES);
    prepares(&w, "b", "web@1.service", FAILED, "a lie");
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    world_done(&w);
}

/* The unit runs on "a", which is drained, and is placed on "b". */
static void begin_move(struct world *w)
{
    three_machines(w);
    raise_level(w);
    user_submits(w, UNIT, PLAIN ALONE PREPARES, LAUNCHED);
    reports(w, "a", UNIT, "active");
    becomes(w, "a", DRAINING);
    assert_string_equal(placed_on(w, UNIT), "b");
    assert_true(is_assigned(w, "a", UNIT) && !is_assigned(w, "b", UNIT));
}

static void a_move_stops_the_old_copy_after_the_preparation(void **state)
{
    struct world w;

    begin_move(&w);
    leads(&w);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", UNIT));
    opens_session(&w, "b");
    opens_session(&w, "c");
    prepares(&w, "b", UNIT, RUNNING, "pulling x");
    assert_has(reason_of(&w, UNIT), "preparing: pulling x");
    prepares(&w, "b", UNIT, DONE, "");
    assert_false(is_assigned(&w, "a", UNIT));
    assert_true(is_asked(&w, "b", UNIT));
    lets_go(&w, "a", UNIT);
    assert_true(is_assigned(&w, "b", UNIT));
    world_done(&w);
}

static void a_move_tries_each_machine_and_keeps_the_old_copy(void **state)
{
    struct world w;

    begin_move(&w);
    prepares(&w, "b", UNIT, FAILED, "the disk is full");
    advance(&w, 100);
    assert_string_equal(placed_on(&w, UNIT), "c");
    assert_false(is_asked(&w, "b", UNIT));
    prepares(&w, "c", UNIT, FAILED, "no such tag");
    assert_string_equal(outcome_of(&w, UNIT), "failed");
    assert_has(reason_of(&w, UNIT), "no such tag); the old copy still runs on");
    assert_true(is_assigned(&w, "a", UNIT));

    user_loads(&w, UNIT); /* A stop does not wait. */
    assert_false(is_assigned(&w, "a", UNIT));
    world_done(&w);
}

static void units_that_move_together_wait_for_each_other(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, UNIT, PLAIN ALONE, LAUNCHED);
    user_submits(&w, "t.service", PLAIN PREPARES "MachineOf=s.service\nConflicts=t.service\n", LAUNCHED);
    all_report(&w, "active");
    becomes(&w, "a", DRAINING);
    assert_true(is_assigned(&w, "a", UNIT) && is_assigned(&w, "a", "t.service"));
    assert_true(
        scheduler_old_copy_reserves(w.scheduler, registry_first_previous(registry_unit(w.registry, UNIT))));
    prepares(&w, "b", "t.service", DONE, "");
    assert_true(!is_assigned(&w, "a", UNIT) && !is_assigned(&w, "a", "t.service"));
    world_done(&w);
}

static void a_group_leaves_a_machine_that_cannot_prepare_a_member(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, UNIT, PLAIN ALONE, LAUNCHED);
    user_submits(&w, "t.service", PLAIN PREPARES "MachineOf=s.service\nConflicts=t.service\n", LAUNCHED);
    all_report(&w, "active");
    becomes(&w, "a", DRAINING);
    prepares(&w, "b", "t.service", FAILED, "no space");
    advance(&w, 1000);
    assert_string_equal(placed_on(&w, UNIT), "c");
    assert_string_equal(placed_on(&w, "t.service"), "c");
    assert_true(is_assigned(&w, "a", UNIT) && is_assigned(&w, "a", "t.service"));
    world_done(&w);
}

static void a_handover_names_the_failure_that_holds_it_back(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, UNIT, PLAIN, LAUNCHED);
    user_submits(&w, "t.service", PLAIN PREPARES "MachineOf=s.service\nOnDisconnect=stop\n", LAUNCHED);
    all_report(&w, "active");
    all_report(&w, "active");
    becomes(&w, "c", CORDONED);
    becomes(&w, "a", DRAINING);
    prepares(&w, "b", "t.service", FAILED, "no space");
    advance(&w, 1000);
    assert_true(registry_in_handover(registry_unit(w.registry, UNIT)));
    assert_string_equal(outcome_of(&w, UNIT), "failed");
    assert_has(reason_of(&w, UNIT), "no space");
    world_done(&w);
}

static void a_unit_that_runs_nowhere_tries_each_machine_once(void **state)
{
    static const char *const machines[] = {"a", "b", "c"};
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, UNIT, PLAIN PREPARES, LAUNCHED);
    for (size_t i = 0; i < 3; i++) {
        assert_string_equal(placed_on(&w, UNIT), machines[i]);
        if (i > 0)
            lets_go(&w, machines[i - 1], UNIT);
        has_no_room(&w, machines[i], UNIT);
        advance(&w, 1000);
    }
    assert_string_equal(placed_on(&w, UNIT), "c");
    assert_string_equal(outcome_of(&w, UNIT), "failed");
    advance(&w, UINT64_C(11) * 60 * 1000);
    assert_string_equal(placed_on(&w, UNIT), "a");
    world_done(&w);
}

static void the_pauses_grow_even_if_a_round_outlasts_them(void **state)
{
    char machine[2] = "a";
    unsigned moves = 0;
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, UNIT, PLAIN PREPARES "FailureLimitIntervalSec=10s\n", LAUNCHED);
    for (unsigned second = 0; second < 3600; second += 9) { /* Each preparation takes that long. */
        advance(&w, 9000);
        if (streq(placed_on(&w, UNIT), machine))
            has_no_room(&w, machine, UNIT);
        if (streq(placed_on(&w, UNIT), machine))
            continue;
        lets_go(&w, machine, UNIT);
        machine[0] = placed_on(&w, UNIT)[0];
        moves++;
    }
    assert_in_range(moves, 6, 40);
    world_done(&w);
}

static void a_later_unit_does_not_move_its_running_peer(void **state)
{
    struct world w;

    running_on_a(&w);
    raise_level(&w);
    user_submits(&w, UNIT, PLAIN PREPARES "MachineOf=x.service\n", LAUNCHED);
    has_no_room(&w, "a", UNIT);
    advance(&w, 5000);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    world_done(&w);
}

static void a_late_failure_does_not_move_a_running_peer(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies_both(&w, "x.service", PLAIN, UNIT,
                      PLAIN PREPARES "PrepareTimeoutSec=10\nMachineOf=x.service\n");
    reports(&w, "a", "x.service", "active");
    advance(&w, 100000);
    has_no_room(&w, "a", UNIT);
    advance(&w, 5000);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    world_done(&w);
}

static void finish_rollout(struct world *w)
{
    for (unsigned round = 0; round < 40; round++) {
        for (char name[] = "a"; name[0] <= 'c'; name[0]++)
            for (size_t i = machine_of(w, name)->count; i-- > 0;) {
                const struct item *item = &machine_of(w, name)->items[i];
                char unit[32];

                snprintf(unit, sizeof unit, "%s", item->unit);
                if (item->wanted == 0)
                    lets_go(w, name, unit);
            }
        all_report(w, "active");
        advance(w, 3000);
    }
    assert_int_equal(newest(w)->state, ROLLOUT_DONE);
}

static void start_first_keeps_the_spread(void **state)
{
    for (unsigned each = 1; each <= 2; each++)
        for (unsigned parallel = 1; parallel <= 3 * each; parallel++) {
            char text[200];
            struct world w;

            three_replicas(&w, FIRST);
            user_scales(&w, WEB, 3 * each);
            user_submits(&w, "x.service", ON_C, LAUNCHED);
            user_submits(&w, "y.service", ON_C, LAUNCHED);
            all_report(&w, "active");
            snprintf(text, sizeof text, SECOND "UpdateOrder=start-first\nUpdateParallel=%u\n", parallel);
            user_applies(&w, WEB, text);
            finish_rollout(&w);
            assert_int_equal(machine_of(&w, "a")->count, each);
            assert_int_equal(machine_of(&w, "b")->count, each);
            world_done(&w);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_other_machines_prepare_after_the_first),
        cmocka_unit_test(a_failure_pauses_and_resume_asks_again),
        cmocka_unit_test(a_failure_rolls_back_without_a_restart),
        cmocka_unit_test(a_tied_unit_that_has_only_waited_goes_back_too),
        cmocka_unit_test(a_tied_unit_that_cannot_go_back_is_named),
        cmocka_unit_test(a_unit_that_its_machine_holds_back_goes_back_or_is_named),
        cmocka_unit_test(a_new_leader_names_a_unit_that_may_wait),
        cmocka_unit_test(a_global_unit_of_other_machines_has_not_waited),
        cmocka_unit_test(the_search_does_not_compare_all_pairs_of_replicas),
        cmocka_unit_test(the_progress_deadline_allows_for_the_preparation),
        cmocka_unit_test(a_new_leader_asks_again),
        cmocka_unit_test(only_the_asked_machine_is_believed),
        cmocka_unit_test(a_move_stops_the_old_copy_after_the_preparation),
        cmocka_unit_test(a_move_tries_each_machine_and_keeps_the_old_copy),
        cmocka_unit_test(units_that_move_together_wait_for_each_other),
        cmocka_unit_test(a_group_leaves_a_machine_that_cannot_prepare_a_member),
        cmocka_unit_test(a_handover_names_the_failure_that_holds_it_back),
        cmocka_unit_test(a_unit_that_runs_nowhere_tries_each_machine_once),
        cmocka_unit_test(the_pauses_grow_even_if_a_round_outlasts_them),
        cmocka_unit_test(a_later_unit_does_not_move_its_running_peer),
        cmocka_unit_test(a_late_failure_does_not_move_a_running_peer),
        cmocka_unit_test(start_first_keeps_the_spread),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
