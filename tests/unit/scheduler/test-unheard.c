/* SPDX-License-Identifier: Apache-2.0 */
/* Units that may run on a machine that cannot be reached: what the scheduler answers, for each state of
 * the machine and each command. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/separated_units.h"
#include "tests/unit/support/scheduler-world-parts.h"
#include "tests/unit/support/scheduler-world.h"

#define UNTIL_BACK ": x.service may keep running there until it is back"

/* ---- into which situation its machine, a, gets ---- */

static void is_well(struct world *w)
{
}

static void is_suspected(struct world *w)
{
    session_ends(w, "a");
}

static void is_lost(struct world *w)
{
    falls_silent(w, "a");
    advance(w, 2 * TTL_MS);
}

static void hangs(struct world *w)
{
    falls_silent(w, "a");
    advance_probing(w, "a", true, 3 * TTL_MS);
}

static void is_missing(struct world *w)
{
    falls_silent(w, "a");
    falls_silent(w, "b");
    advance(w, 3 * TTL_MS);
}

static void has_a_new_leader(struct world *w)
{
    leads(w);
}

static void is_lost_and_confirmed(struct world *w)
{
    is_lost(w);
    is_confirmed_lost(w, "a");
}

static void is_lost_and_has_a_new_leader(struct world *w)
{
    is_lost(w);
    leads(w);
    opens_session(w, "b");
    opens_session(w, "c");
    advance(w, 2 * TTL_MS);
}

/* ---- commands ---- */

static void user_unloads(struct world *w, const char *unit)
{
    user_submits(w, unit, ON_A, INACTIVE);
}

static const struct row {
    const char *situation;
    void (*get_into)(struct world *w);
    void (*command)(struct world *w, const char *unit);
    const char *outcome;
    const char *unheard; /* The text after the machine's name; NULL: no machine may run the unit. */
} rows[] = {
    {"well, stop", is_well, user_loads, "waiting", NULL},
    {"suspected, stop", is_suspected, user_loads, "waiting", "does not respond at the moment" UNTIL_BACK},
    {"hung, stop", hangs, user_loads, "waiting", "is up, but fleetd does not respond there" UNTIL_BACK},
    {"missing, stop", is_missing, user_loads, "waiting", "is missing, together with others" UNTIL_BACK},
    {"lost, stop", is_lost, user_loads, "unplaced", "is lost" UNTIL_BACK},
    {"new leader, stop", has_a_new_leader, user_loads, "waiting",
     "has not connected to the leader yet" UNTIL_BACK},
    {"confirmed as lost, stop", is_lost_and_confirmed, user_loads, "unplaced", NULL},
    {"hung, unload", hangs, user_unloads, "waiting", "is up, but fleetd does not respond there" UNTIL_BACK},
    {"missing, unload", is_missing, user_unloads, "waiting", "is missing, together with others" UNTIL_BACK},
    {"lost, unload", is_lost, user_unloads, "inactive", "is lost" UNTIL_BACK},
    {"lost, new leader, unload", is_lost_and_has_a_new_leader, user_unloads, "inactive",
     "is lost" UNTIL_BACK},
    {"well, destroy", is_well, user_destroys, "waiting", NULL},
    {"missing, destroy", is_missing, user_destroys, "waiting", "is missing, together with others" UNTIL_BACK},
    {"lost, destroy", is_lost, user_destroys, "gone", "is lost" UNTIL_BACK},
    {"lost, new leader, destroy", is_lost_and_has_a_new_leader, user_destroys, "gone", "is lost" UNTIL_BACK},
    {"confirmed as lost, destroy", is_lost_and_confirmed, user_destroys, "gone", NULL},
};

static bool is_as_said(const struct row *row, const struct scheduler_status *status)
{
    const char *text = status->unheard.count > 0 ? status->unheard.items[0].reason : NULL;

    if (!streq(unit_outcome_to_string(status->outcome), row->outcome) ||
        status->unheard.count != (row->unheard != NULL))
        return false;
    return text == NULL || (str_has_prefix(text, "host-a (aaaaaaaa) ") && str_has_suffix(text, row->unheard));
}

static void test_rows(void **state)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct row *row = &rows[i];
        _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
        struct world w;

        three_machines(&w);
        user_submits(&w, "x.service", ON_A, LAUNCHED);
        reports(&w, "a", "x.service", "active");
        row->get_into(&w);
        row->command(&w, "x.service");
        status = scheduler_status_new(w.scheduler, "x.service");
        if (!is_as_said(row, status))
            fprintf(stderr, "%s: %s, %s\n", row->situation, unit_outcome_to_string(status->outcome),
                    status->unheard.count > 0 ? status->unheard.items[0].reason : "nobody in doubt");
        assert_true(is_as_said(row, status));
        world_done(&w);
    }
}

/* A global unit may run on a lost machine, too, and a new leader knows that. */
static void test_a_global_unit(void **state)
{
    static const char text[] = "[Service]\nExecStart=/bin/x\n[X-Fleet]\nGlobal=true\n";

    for (int new_leader = 0; new_leader <= 1; new_leader++)
        for (int destroys = 0; destroys <= 1; destroys++) {
            _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
            struct world w;

            three_machines(&w);
            user_submits(&w, "x.service", text, LAUNCHED);
            for (const char *name = "a"; *name != '\0'; name = *name == 'a' ? "b" : *name == 'b' ? "c" : "")
                reports(&w, name, "x.service", "active");
            if (new_leader)
                is_lost_and_has_a_new_leader(&w);
            else
                is_lost(&w);
            if (destroys)
                user_destroys(&w, "x.service");
            else
                user_submits(&w, "x.service", text, LOADED);
            status = scheduler_status_new(w.scheduler, "x.service");
            assert_int_equal(status->unheard.count, 1);
            assert_string_equal(status->unheard.items[0].reason, "host-a (aaaaaaaa) is lost" UNTIL_BACK);
            world_done(&w);
        }
}

static size_t count_unheard(struct world *w, const char *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_new(w->scheduler, unit);

    return status->unheard.count;
}

/* The older copy of a unit that was moved may run on. A unit that was down there runs only if another unit
 * may start it. */
static void test_what_may_run_on_a_lost_machine(void **state)
{
    struct world w;

    active_on_a(&w);
    user_submits(&w, "done.service", ON_A, LAUNCHED);
    reports(&w, "a", "done.service", "inactive");
    is_lost(&w);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_int_equal(count_unheard(&w, "x.service"), 1);
    assert_int_equal(count_unheard(&w, "done.service"), 0);
    assert_int_equal(count_unheard(&w, "never.service"), 0);
    opens_session(&w, "a");
    assert_int_equal(count_unheard(&w, "x.service"), 0);
    world_done(&w);

    active_on_a(&w);
    user_submits(&w, "job.service", ON_A, LOADED);
    user_submits(&w, "job.timer", ON_A, LAUNCHED);
    reports(&w, "a", "job.service", "inactive");
    reports(&w, "a", "job.timer", "active");
    is_lost(&w);
    assert_int_equal(count_unheard(&w, "job.service"), 1);
    world_done(&w);
}

/* A lease ends the unit, even on a machine that cannot be reached. */
static void test_a_lease_that_has_ended(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    reports(&w, placed_on(&w, "x.service"), "x.service", "active");
    advance(&w, TTL_MS);
    falls_silent(&w, "a");
    advance(&w, TTL_MS + 1000);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    user_destroys(&w, "x.service");
    if (count_unheard(&w, "x.service") > 0) {
        _cleanup_(scheduler_status_freep) struct scheduler_status *status =
            scheduler_status_new(w.scheduler, "x.service");

        assert_non_null(
            strstr(status->unheard.items[0].reason, "x.service may keep running there for another "));
    }
    advance(&w, 3 * TTL_MS);
    assert_int_equal(count_unheard(&w, "x.service"), 0);
    world_done(&w);
}

/* For a global unit: the machines to which it does not apply, and that it applies nowhere. */
static void test_where_a_global_unit_does_not_apply(void **state)
{
    struct scheduler_status *status;
    struct world w;

    three_machines(&w);
    user_submits(&w, "g.service", WEB_ALL, LAUNCHED);
    status = scheduler_status_new(w.scheduler, "g.service");
    assert_int_equal(status->outcome, OUTCOME_UNPLACED);
    assert_int_equal(status->machines.count, 3);
    scheduler_status_free(status);
    gets_metadata(&w, "b", "role", "web");
    reports(&w, "b", "g.service", "active");
    status = scheduler_status_new(w.scheduler, "g.service");
    assert_int_equal(status->outcome, OUTCOME_ACTIVE);
    assert_int_equal(status->unfit.count, 2);
    assert_string_equal(status->unfit.items[1].hostname, "host-c");
    scheduler_status_free(status);
    world_done(&w);
}

static void assert_apart(struct world *w, const char *error, const char *wanted)
{
    const struct registry_unit *unit = registry_unit(w->registry, "app.service");
    _cleanup_(freep) char *text = scheduler_separated_text(w->scheduler, unit, unit->target, error);

    if (wanted == NULL)
        assert_null(text);
    else
        assert_string_equal(text, wanted);
}

static void test_units_that_are_apart(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "app.service", ON_A, LAUNCHED);
    user_submits(&w, "db@1.service", ON_B, LAUNCHED);
    user_submits(&w, "here.service", ON_A, LAUNCHED);
    user_submits(&w, "idle.service", ON_A, INACTIVE);
    reports(&w, "a", "here.service", "active");
    assert_apart(&w, "cannot start it: Unit db@1.service not found.",
                 "db@1.service is on host-b: MachineOf=db@1.service keeps them together");
    assert_apart(&w, "Refusing to start, unit idle.service to trigger not loaded.",
                 "idle.service is on no machine: MachineOf=idle.service keeps them together");
    assert_apart(&w, "app.service: Unit strange.service and here.service, ..., @", NULL);
    assert_apart(&w, "", NULL);
    world_done(&w);
}

static void test_a_preparation_may_end_on_a_silent_machine(void **state)
{
    for (int has_failed = 0; has_failed <= 1; has_failed++) {
        struct world w;
        struct item *item;

        three_machines(&w);
        user_submits(&w, "x.service", ON_A, LAUNCHED);
        item = item_of(machine_of(&w, "a"), "x.service");
        item->carried_out = has_failed ? item->wanted : 0;
        strcpy(item->active, "inactive");
        strcpy(item->result, has_failed ? "error" : "");
        send_report(&w, machine_of(&w, "a"), item, false);
        falls_silent(&w, "a");
        user_destroys(&w, "x.service");
        advance(&w, 2 * TTL_MS);
        assert_int_equal(count_unheard(&w, "x.service"), 1);
        world_done(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows),
        cmocka_unit_test(test_a_global_unit),
        cmocka_unit_test(test_what_may_run_on_a_lost_machine),
        cmocka_unit_test(test_a_lease_that_has_ended),
        cmocka_unit_test(test_a_preparation_may_end_on_a_silent_machine),
        cmocka_unit_test(test_where_a_global_unit_does_not_apply),
        cmocka_unit_test(test_units_that_are_apart),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
