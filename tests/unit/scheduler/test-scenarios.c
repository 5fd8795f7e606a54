/* SPDX-License-Identifier: Apache-2.0 */
/* What a loss, a drain or new units would do, and the survey behind the problem no-spare-room. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/scenarios/scenario.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/rollout-world.h"

#define MIB          ((uint64_t)1024 * 1024)
#define MINUTE_MS    UINT64_C(60000)
#define FLEET(lines) PLAIN "[X-Fleet]\n" lines "\n"
#define NEEDS(size)  FLEET("ReserveMemory=" size)
#define JOB          "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"

static void has_memory(struct world *w, const char *name, uint64_t mib)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;
    struct effects effects = {0};

    capacity.installed_memory = capacity.memory = mib * MIB;
    capacity.cpu = 100;
    scheduler_set_capacity(w->scheduler, machine_of(w, name)->id, &capacity, w->now_ms, &effects);
    effects_done(&effects);
}

/* Each of the machines a, b and c has 1000M. */
static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
    has_memory(w, "a", 1000);
    has_memory(w, "b", 1000);
    has_memory(w, "c", 1000);
}

static void runs(struct world *w, const char *unit, const char *text, const char *on)
{
    user_submits(w, unit, text, LAUNCHED);
    assert_string_equal(placed_on(w, unit), on);
    reports(w, on, unit, "active");
}

static void add_machines(struct world *w, struct name_set *set, const char *names)
{
    for (; *names != '\0'; names++)
        name_set_add(set, machine_of(w, (char[]){*names, '\0'})->id);
}

/* 'lost' and 'drained' have a letter for each machine. */
static struct scenario_outcome *try(struct world *w, const char *lost, const char *drained,
                                    const struct forecast *units)
{
    struct scenario scenario = {.units = units, .lists_waiting = true};
    struct scenario_outcome *outcome;

    add_machines(w, &scenario.lost, lost);
    add_machines(w, &scenario.drained, drained);
    outcome = scheduler_try_scenario(w->scheduler, &scenario);
    name_set_done(&scenario.lost);
    name_set_done(&scenario.drained);
    assert_non_null(outcome);
    return outcome;
}

/* Compares "x.service b, y.service room, down x.service, brake". */
static void assert_outcome(struct scenario_outcome *outcome, const char *expected)
{
    static const char *const prospects[PROSPECT_COUNT] = {"",       "",          "waiting ",
                                                          "queued", "finishing", "unknown"};
    static const char *const obstacles[OBSTACLE_COUNT] = {"",      "room",        "rules",  "sticky",
                                                          "lease", "unreachable", "budget", "missing"};
    _cleanup_(strlist_done) struct strlist parts = {0};
    _cleanup_(freep) char *text = NULL;

    for (const struct prospect *f = outcome->prospects; f < outcome->prospects + outcome->prospect_count; f++)
        strlist_take(&parts,
                     xasprintf("%s %.1s%s%s", f->unit, f->to, prospects[f->kind], obstacles[f->obstacle]));
    for (size_t i = 0; i < outcome->outage_count; i++)
        strlist_take(&parts, xasprintf("down %s", outcome->outages[i].unit));
    if (outcome->brakes)
        strlist_add(&parts, "brake");
    scenario_outcome_free(outcome);
    text = strlist_join(&parts, ", ");
    assert_string_equal(text, expected);
}

static void is_lost(struct world *w, const char *name)
{
    loses_power(w, name);
    advance(w, 2 * TTL_MS);
    assert_int_equal(state_of(w, name), MACHINE_LOST);
}

/* ---- losses ---- */

static void test_a_loss_comes_as_planned_and_the_plan_changes_nothing(void **state)
{
    struct scenario_outcome *outcome;
    struct world w;
    uint64_t version;

    begin(&w);
    runs(&w, "big.service", NEEDS("700M"), "a");
    runs(&w, "mid.service", NEEDS("500M"), "b");
    runs(&w, "other.service", NEEDS("750M"), "c");
    runs(&w, "small.service", NEEDS("200M"), "b");
    version = registry_version(w.registry);
    outcome = try(&w, "b", "", NULL);
    assert_int_equal(outcome->fullest[0], 'a');
    assert_int_equal(outcome->fullest_percent, 90);
    assert_non_null(
        strstr(outcome->prospects[0].reason, "0 of 3 machines fit (1 lost, 2 too little memory)"));
    assert_outcome(outcome, "mid.service room, small.service a, down mid.service, down small.service");
    assert_outcome(try(&w, "", "", NULL), "");
    assert_int_equal(registry_version(w.registry), version);
    assert_string_equal(placed_on(&w, "mid.service"), "b");

    is_lost(&w, "b");
    assert_string_equal(placed_on(&w, "small.service"), "a");
    assert_outcome(try(&w, "", "", NULL), "mid.service waiting room");
    world_done(&w);
}

static void test_two_of_five_lost_machines_pull_the_brake(void **state)
{
    struct world w;

    begin(&w);
    registers(&w, "d", NULL);
    registers(&w, "e", NULL);
    opens_session(&w, "d");
    opens_session(&w, "e");
    runs(&w, "x.service", PLAIN, "a");
    assert_outcome(try(&w, "a", "", NULL), "x.service b, down x.service");
    assert_outcome(try(&w, "ab", "", NULL), "x.service c, down x.service, brake");
    assert_outcome(try(&w, "", "ab", NULL), "x.service c");

    is_lost(&w, "e"); /* It counts for a while. */
    assert_outcome(try(&w, "a", "", NULL), "x.service b, down x.service, brake");
    assert_outcome(try(&w, "e", "", NULL), "");
    loses_power(&w, "a");
    advance(&w, TTL_MS + 1000);
    assert_int_equal(state_of(&w, "a"), MACHINE_MISSING);
    world_done(&w);
}

static void test_units_that_do_not_move_say_why(void **state)
{
    struct world w;

    begin(&w);
    runs(&w, "db.service", PLAIN "StateDirectory=db\n[X-Fleet]\nSticky=yes\n", "a");
    advance(&w, TTL_MS);
    runs(&w, "helper.service", FLEET("MachineOf=db.service"), "a");
    runs(&w, "pinned.service", ON_A, "a");
    user_submits(&w, "packed.service", FLEET("Scheduler=packer"), LAUNCHED);
    assert_outcome(try(&w, "", "", NULL), "packed.service unknown");
    packer_places(&w, registry_version(w.registry), "packed.service", "host-a");
    assert_outcome(try(&w, "", "a", NULL),
                   "db.service sticky, helper.service rules, packed.service unknown, pinned.service rules");
    is_lost(&w, "a");
    assert_outcome(try(&w, "", "", NULL), "helper.service waiting rules, packed.service unknown, "
                                          "pinned.service waiting rules, db.service waiting sticky");
    world_done(&w);
}

static void test_a_unit_without_a_lease_yet_stays_on_a_lost_machine(void **state)
{
    struct world w;

    begin(&w);
    runs(&w, "x.service", PLAIN, "a");
    user_submits(&w, "x.service", STOP_3S, LAUNCHED);
    assert_outcome(try(&w, "a", "", NULL), "x.service lease, down x.service");
    is_lost(&w, "a");
    assert_string_equal(placed_on(&w, "x.service"), "a");
    world_done(&w);
}

static void test_only_the_last_instance_is_an_outage(void **state)
{
    struct world w;

    begin(&w);
    runs(&w, "web@1.service", FLEET("Conflicts=web@*"), "a");
    runs(&w, "web@2.service", FLEET("Conflicts=web@*"), "b");
    user_submits(&w, "agent.service", GLOBAL "MachineMetadata=hostname=host-b\n", LAUNCHED);
    reports(&w, "b", "agent.service", "active");
    assert_outcome(try(&w, "a", "", NULL), "web@1.service c");
    assert_outcome(try(&w, "", "a", NULL), "web@1.service c");
    assert_outcome(try(&w, "ab", "", NULL), "web@1.service c, web@2.service rules, down web@1.service, "
                                            "down web@2.service, down agent.service, brake");
    fails(&w, "b", "web@2.service", "exit-code");
    assert_outcome(try(&w, "", "a", NULL), "web@1.service c, down web@1.service");
    world_done(&w);
}

/* ---- drains ---- */

static void test_a_drain_keeps_units_together_and_lets_jobs_end(void **state)
{
    struct world w;

    begin(&w);
    runs(&w, "app.service", PLAIN, "a");
    runs(&w, "side.service", ON_A "MachineOf=app.service\n", "a");
    user_submits(&w, "job.service", JOB "MachineID=host-a\n", LAUNCHED);
    begins(&w, "a", "job.service");
    assert_outcome(try(&w, "", "a", NULL), "app.service rules, job.service finishing, side.service rules");
    assert_outcome(
        try(&w, "a", "", NULL),
        "app.service b, job.service rules, side.service rules, down app.service, down side.service");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "app.service"), "a");

    falls_silent(&w, "a");
    advance(&w, TTL_MS / 2 + 1000);
    assert_outcome(try(&w, "", "a", NULL),
                   "app.service unreachable, job.service unreachable, side.service unreachable");
    world_done(&w);
}

static void test_a_drain_stops_no_replica_while_another_has_failed(void **state)
{
    struct world w;

    three_replicas(&w, FIRST "Conflicts=web@*\n");
    registers(&w, "d", NULL);
    opens_session(&w, "d");
    assert_outcome(try(&w, "", "a", NULL), "web@1.service d");
    fails(&w, "b", "web@2.service", "exit-code");
    advance(&w, TTL_MS);
    assert_outcome(try(&w, "", "a", NULL), "web@1.service budget");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "web@1.service"), "a");
    world_done(&w);
}

/* No unit is without a machine here, so only the drain waits for the memory. */
static void test_memory_that_a_stopping_unit_frees_counts(void **state)
{
    struct world w;

    begin(&w);
    has_memory(&w, "c", 100);
    runs(&w, "x.service", NEEDS("700M"), "a");
    runs(&w, "slow.service", NEEDS("700M"), "b");
    user_submits(&w, "slow.service", NEEDS("700M"), INACTIVE);
    assert_outcome(try(&w, "", "a", NULL), "x.service room");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    lets_go(&w, "b", "slow.service");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

static void test_dry_runs_see_memory_that_has_just_become_free(void **state)
{
    struct world w;

    begin(&w);
    has_memory(&w, "c", 100);
    runs(&w, "x.service", NEEDS("700M"), "a");
    runs(&w, "slow.service", NEEDS("700M"), "b");
    user_submits(&w, "slow.service", NEEDS("700M"), INACTIVE);
    assert_outcome(try(&w, "a", "", NULL), "x.service room, down x.service");
    assert_int_equal(scheduler_facts(w.scheduler)->machines[1].capacity.memory, 300 * MIB);
    lets_go(&w, "b", "slow.service");
    assert_int_equal(scheduler_facts(w.scheduler)->machines[1].capacity.memory, 1000 * MIB);
    assert_outcome(try(&w, "a", "", NULL), "x.service b, down x.service");
    world_done(&w);
}

/* ---- files ---- */

static void add_file(struct forecast *forecast, const char *unit, const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_true(text == NULL || unit_file_parse(text, strlen(text), &file, NULL) >= 0);
    forecast_add(forecast, unit, file, UNIT_STATE_LAUNCHED)->rechecks = true;
}

static void test_files_are_planned_together_with_a_loss(void **state)
{
    _cleanup_(forecast_done) struct forecast units = {0};
    struct world w;

    begin(&w);
    runs(&w, "old.service", NEEDS("700M"), "a");
    runs(&w, "x.service", NEEDS("700M"), "b");
    add_file(&units, "new.service", NEEDS("700M"));
    assert_outcome(try(&w, "", "", &units), "new.service c");
    assert_outcome(try(&w, "b", "", &units), "x.service c, new.service room, down x.service");
    add_file(&units, "old.service", NULL);
    assert_outcome(try(&w, "b", "", &units), "x.service a, new.service c, down x.service");
    add_file(&units, "x.service", ON_A);
    assert_outcome(try(&w, "", "", &units), "new.service b, x.service a");
    assert_null(kept_plan_unit(w.scheduler->planning.kept, "new.service"));
    world_done(&w);
}

static void test_a_forecast_reads_only_its_own_units(void **state)
{
    struct forecast units = {0};
    _cleanup_(freep) char *why = NULL;
    struct world w;

    begin(&w);
    runs(&w, "old.service", NEEDS("700M"), "a");
    runs(&w, "x.service", NEEDS("700M"), "b");
    add_file(&units, "new@1.service", NEEDS("700M"));
    forecast_add_alike(&units, "new@2.service", UNIT_STATE_LAUNCHED);
    scheduler_forecast(w.scheduler, &units);
    assert_int_equal(units.facts.unit_count, 2);
    why = forecast_why_unplaced(&units, &units.units[1]);
    assert_non_null(why);
    forecast_end(&units);
    assert_string_equal(plan_find_change(units.plan, "new@1.service")->to, machine_of(&w, "c")->id);
    forecast_done(&units);
    runs(&w, "y.service", NEEDS("700M"), "c");
    world_done(&w);
}

/* ---- spare room ---- */

/* The reason of the problem after this time; "": there is none. */
static const char *warning_after(struct world *w, uint64_t ms)
{
    const struct problem *problem;

    advance(w, ms);
    scheduler_set_cluster_health(w->scheduler, &(struct cluster_health){0});
    problem = scheduler_problems(w->scheduler, PROBLEM_NO_SPARE_ROOM);
    return problem != NULL ? problem->reason : "";
}

static void assert_survey_is_idle(struct world *w)
{
    advance(w, 3 * MINUTE_MS);
    assert_int_equal(spare_room_deadline_ms(w->scheduler), UINT64_MAX);
}

static void test_the_leader_warns_after_changes_once_a_minute(void **state)
{
    static const char shortage[] = "if host-a is lost, no other machine has capacity for x.service";
    struct world w;

    begin(&w);
    runs(&w, "x.service", NEEDS("700M"), "a");
    runs(&w, "y.service", NEEDS("200M"), "b");
    runs(&w, "z.service", NEEDS("400M"), "c");
    assert_string_equal(warning_after(&w, 10000), "");
    has_memory(&w, "b", 800);
    assert_string_equal(warning_after(&w, MINUTE_MS - 10000), "");
    assert_string_equal(warning_after(&w, 10000), shortage);
    assert_survey_is_idle(&w);

    leads(&w); /* It knows no capacity yet. */
    assert_string_equal(warning_after(&w, 0), shortage);
    for (const char *name = "abc"; *name != '\0'; name++) {
        has_memory(&w, (char[]){*name, '\0'}, 800);
        opens_session(&w, (char[]){*name, '\0'});
    }
    assert_string_equal(warning_after(&w, 10000), shortage);
    user_destroys(&w, "y.service");
    assert_string_equal(warning_after(&w, 2 * MINUTE_MS), shortage);
    lets_go(&w, "b", "y.service");
    assert_string_equal(warning_after(&w, MINUTE_MS), "");
    assert_survey_is_idle(&w);
    world_done(&w);
}

static void test_units_that_cannot_move_anyway_raise_no_warning(void **state)
{
    struct world w;

    begin(&w);
    runs(&w, "db.service", PLAIN "StateDirectory=db\n[X-Fleet]\nSticky=yes\nReserveMemory=500M\n", "a");
    advance(&w, TTL_MS);
    runs(&w, "pinned.service", ON_B "ReserveMemory=500M\n", "b");
    runs(&w, "chosen.service", NEEDS("500M") "MachineMetadata=hostname=host-c\n", "c");
    for (const char *name = "abc"; *name != '\0'; name++) {
        _cleanup_(freep) char *web = xasprintf("web@%c.service", *name),
                              *api = xasprintf("api@%c.service", *name);

        user_submits(&w, web, NEEDS("200M") "Conflicts=web@*\n", LAUNCHED);
        user_submits(&w, api, NEEDS("200M") "MaxPer=machine=1\n", LAUNCHED);
    }
    assert_string_equal(warning_after(&w, 2 * MINUTE_MS), "");
    assert_true(w.scheduler->problems->spare_room.is_known);
    has_memory(&w, "a", 1200);
    user_submits(&w, "free.service", NEEDS("200M"), LAUNCHED);
    assert_string_equal(warning_after(&w, MINUTE_MS),
                        "if host-a is lost, no other machine has capacity for free.service");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_loss_comes_as_planned_and_the_plan_changes_nothing),
        cmocka_unit_test(test_two_of_five_lost_machines_pull_the_brake),
        cmocka_unit_test(test_units_that_do_not_move_say_why),
        cmocka_unit_test(test_a_unit_without_a_lease_yet_stays_on_a_lost_machine),
        cmocka_unit_test(test_only_the_last_instance_is_an_outage),
        cmocka_unit_test(test_a_drain_keeps_units_together_and_lets_jobs_end),
        cmocka_unit_test(test_a_drain_stops_no_replica_while_another_has_failed),
        cmocka_unit_test(test_memory_that_a_stopping_unit_frees_counts),
        cmocka_unit_test(test_dry_runs_see_memory_that_has_just_become_free),
        cmocka_unit_test(test_a_forecast_reads_only_its_own_units),
        cmocka_unit_test(test_files_are_planned_together_with_a_loss),
        cmocka_unit_test(test_the_leader_warns_after_changes_once_a_minute),
        cmocka_unit_test(test_units_that_cannot_move_anyway_raise_no_warning),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
