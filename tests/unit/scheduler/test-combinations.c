/* SPDX-License-Identifier: Apache-2.0 */
/* Situations in which two features meet. Swarm testing (tests/sim/README.md) has found each of them. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/support/rollout-world.h"

#define X           "x.service"
#define Y           "y.service"
#define BAD         "[Service]\nExecStart=/bin/false\n"
#define START_FIRST "[X-Fleet]\nUpdateOrder=start-first\nUpdateWatchSec=5\n"

static void begin(struct world *w, const char *text)
{
    three_machines(w);
    raise_level(w);
    w->hashes = true;
    user_applies(w, X, text);
    reports(w, "a", X, "active");
    advance(w, 11000);
}

/* If the machine lost the unit for a moment, it would start the unit again. */
static void a_new_leader_leaves_a_failed_unit_with_a_lease_alone(void **state)
{
    struct world w;

    begin(&w, STOP_3S);
    fails(&w, "a", X, "done");
    leads(&w);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", X));
    world_done(&w);
}

static void a_stop_waits_for_the_old_copy_of_a_handover(void **state)
{
    struct world w;

    begin(&w, PLAIN);
    becomes(&w, "a", DRAINING);
    assert_true(is_handed_over(&w, X));
    reports(&w, "b", X, "active");
    user_loads(&w, X);
    reports(&w, "b", X, "inactive");
    assert_string_equal(outcome_of(&w, X), "waiting");
    lets_go(&w, "a", X);
    assert_string_equal(outcome_of(&w, X), "loaded");
    world_done(&w);
}

static void a_stop_waits_for_a_unit_that_has_lost_its_machine(void **state)
{
    struct world w;

    begin(&w, PLAIN "[X-Fleet]\nMachineMetadata=role!=db\n");
    user_loads(&w, X);
    for (const char *const *name = (const char *[]){"c", "b", "a", NULL}; *name != NULL; name++)
        gets_metadata(&w, *name, "role", "db");
    assert_string_equal(outcome_of(&w, X), "waiting");
    lets_go(&w, "a", X);
    assert_string_equal(outcome_of(&w, X), "unplaced");
    world_done(&w);
}

/* Revision 1 runs on "a", and revision 2, which conflicts with nothing, has failed on "b". */
static void pause_rollout(struct world *w)
{
    begin(w, PLAIN START_FIRST "Conflicts=y*\n");
    user_applies(w, X, BAD START_FIRST);
    start_fails(w, "b", X);
    advance(w, 3000);
    assert_true(is_assigned(w, "a", X));
}

static void a_unit_avoids_an_old_copy_that_conflicts_with_it(void **state)
{
    struct world w;

    pause_rollout(&w);
    user_submits(&w, Y, PLAIN, LAUNCHED);
    assert_string_equal(placed_on(&w, Y), "c");
    user_submits(&w, "y2.service", ON_A, LAUNCHED);
    assert_string_equal(outcome_of(&w, "y2.service"), "unplaced");
    world_done(&w);
}

static void a_global_unit_does_not_wait_for_an_old_copy(void **state)
{
    struct world w;

    pause_rollout(&w);
    user_submits(&w, Y, GLOBAL, LAUNCHED);
    reports(&w, "b", Y, "active");
    reports(&w, "c", Y, "active");
    assert_string_equal(outcome_of(&w, Y), "active");
    user_destroys(&w, X);
    lets_go(&w, "a", X);
    assert_true(is_assigned(&w, "a", Y));
    world_done(&w);
}

static void a_restart_reaches_the_copy_that_a_unit_falls_back_to(void **state)
{
    struct world w;

    pause_rollout(&w);
    user_restarts(&w, X);
    becomes(&w, "a", DRAINING);
    start_fails(&w, "b", X);
    advance(&w, 3000);
    assert_string_equal(registry_unit(w.registry, X)->content->text, PLAIN START_FIRST "Conflicts=y*\n");
    assert_int_not_equal(registry_unit(w.registry, X)->restart, 0);
    world_done(&w);
}

static void a_rollout_does_not_wait_for_the_service_of_its_old_revision(void **state)
{
    struct world w;

    begin(&w, PLAIN "[X-Fleet]\nAnnounce=http:80\n");
    user_applies(&w, X, OTHER "[X-Fleet]\nNeeds=http\n");
    advance(&w, 1000);
    assert_non_null(strstr(registry_unit(w.registry, X)->content->text, "Needs=http"));
    world_done(&w);
}

static void a_drain_names_the_old_copy_of_a_unit_without_a_machine(void **state)
{
    struct scheduler_status *status;
    struct world w;

    begin(&w, PLAIN "[X-Fleet]\nMachineMetadata=role!=db\n");
    becomes(&w, "a", DRAINING);
    gets_metadata(&w, "c", "role", "db");
    gets_metadata(&w, "b", "role", "db");
    status = scheduler_status_new(w.scheduler, X);
    assert_string_equal(status->machine_id, machine_of(&w, "a")->id);
    scheduler_status_free(status);
    world_done(&w);
}

static void a_rollout_learns_that_another_unit_took_the_last_machine(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    w.hold = true;
    user_submits(&w, "z.service", PLAIN, LAUNCHED);
    user_applies(&w, X, PLAIN "[X-Fleet]\nMachineMetadata=hostname=host-b\nConflicts=a*\n");
    user_submits(&w, "a.service", ON_B, LAUNCHED);
    held_schedule_ends(&w, true);
    advance(&w, 1000);
    assert_string_equal(placed_on(&w, X), "");
    assert_int_equal(registry_newest_revision(registry_unit(w.registry, X))->state, ROLLOUT_PAUSED);
    world_done(&w);
}

/* The time limit of the wait must not stay due: the leader would turn without a pause. */
static void a_wait_for_a_service_ends_with_its_unit(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, X, PLAIN "[X-Fleet]\nNeeds=db\n", LAUNCHED);
    user_destroys(&w, X);
    advance(&w, 60000);
    assert_true(scheduler_deadline_ms(w.scheduler) > w.now_ms);
    world_done(&w);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_leader_leaves_a_failed_unit_with_a_lease_alone),
        cmocka_unit_test(a_stop_waits_for_the_old_copy_of_a_handover),
        cmocka_unit_test(a_stop_waits_for_a_unit_that_has_lost_its_machine),
        cmocka_unit_test(a_unit_avoids_an_old_copy_that_conflicts_with_it),
        cmocka_unit_test(a_global_unit_does_not_wait_for_an_old_copy),
        cmocka_unit_test(a_restart_reaches_the_copy_that_a_unit_falls_back_to),
        cmocka_unit_test(a_rollout_does_not_wait_for_the_service_of_its_old_revision),
        cmocka_unit_test(a_drain_names_the_old_copy_of_a_unit_without_a_machine),
        cmocka_unit_test(a_rollout_learns_that_another_unit_took_the_last_machine),
        cmocka_unit_test(a_wait_for_a_service_ends_with_its_unit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
