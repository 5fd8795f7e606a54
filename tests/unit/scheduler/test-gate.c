/* SPDX-License-Identifier: Apache-2.0 */
/* What a machine can do with reports about units that were not assigned to it (fleetd/scheduler/gate.h), and
 * with many reports about its own (fleetd/scheduler/jobs/runs.h). The machine "c" is the one that lies. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/gate.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/machine_budget.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define JOB     "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"
#define TIMER   "[Timer]\nOnCalendar=hourly\n[X-Fleet]\nMachineID=aaaaaaaa\n"
#define HOUR_MS UINT64_C(3600000)

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
    advance(w, 2 * (uint64_t)TTL_MS);
    world_forget(w);
}

static Fleet__UnitReport *claim(const char *unit, const char *active)
{
    struct item item = {.unit = (char *)unit, .launched = true, .carried_out = 1, .result = "done"};

    snprintf(item.active, sizeof item.active, "%s", active);
    return report_new(&item, false, 0);
}

static Fleet__UnitReport *timer_claim(uint64_t planned_wall_ms)
{
    Fleet__UnitReport *report = claim("x.timer", "active");

    report->timer = NEW0(Fleet__TimerReport);
    fleet__timer_report__init(report->timer);
    report->timer->planned_wall_ms = report->timer->triggered_wall_ms = planned_wall_ms;
    return report;
}

static Fleet__UnitReport *runs_claim(struct world *w, const char *unit, size_t count)
{
    Fleet__UnitReport *report = claim(unit, "inactive");

    report->generation = registry_unit(w->registry, unit)->generation;
    report->ended_runs = xcalloc(count, sizeof(Fleet__Run *));
    while (report->n_ended_runs < count) {
        Fleet__Run *run = report->ended_runs[report->n_ended_runs++] = NEW0(Fleet__Run);

        fleet__run__init(run);
        run->invocation = (ProtobufCBinaryData){INVOCATION_SIZE, xcalloc(1, INVOCATION_SIZE)};
        w->runs++;
        memcpy(run->invocation.data, &w->runs, sizeof w->runs);
        run->result = FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED;
        run->generation = report->generation;
    }
    return report;
}

static void says(struct world *w, const char *name, Fleet__UnitReport *report)
{
    deliver_report(w, machine_of(w, name), report);
}

/* "c" opens a session with this report. It has nothing, and so never reports that the unit is gone. */
static void opens_with(struct world *w, Fleet__UnitReport *report)
{
    struct machine *m = machine_of(w, "c");
    struct effects effects = {0};

    m->session = ++w->sessions;
    m->called_term = w->term;
    m->shares_taken = 0;
    m->beats = true;
    m->given_up = m->dead = false;
    m->heard_ms = w->now_ms;
    scheduler_session_open(w->scheduler, m->id, m->session, &report, 1, false, false, w->now_ms, &effects);
    fleet__unit_report__free_unpacked(report, NULL);
    carry_out(w, &effects);
}

static void new_leader_hears(struct world *w, Fleet__UnitReport *report)
{
    leads(w);
    opens_session(w, "a");
    opens_session(w, "b");
    opens_with(w, report);
}

static uint64_t last_run_of_timer(const struct world *w)
{
    return registry_extras(registry_unit(w->registry, "x.timer"))->timer.planned_wall_ms;
}

/* ---- units of other machines ---- */

static void test_it_is_told_to_remove_the_unit(void **state)
{
    Fleet__UnitReport *report = claim("x.service", "active");
    struct effects effects = {0};
    struct world w;

    begin(&w);
    scheduler_session_report(w.scheduler, machine_of(&w, "c")->id, machine_of(&w, "c")->session, &report, 1,
                             w.now_ms, &effects);
    assert_int_equal(effects.count, 2);
    assert_int_equal(effects.items[0].kind, EFFECT_SHARE);
    assert_true(strlist_has(&effects.items[0].removed, "x.service"));
    assert_non_null(
        strstr(effects.items[1].text, "(host-c) sent 1 unexpected report: x.service is not assigned"));
    carry_out(&w, &effects);
    fleet__unit_report__free_unpacked(report, NULL);

    for (unsigned i = 0; i < 100; i++)
        says(&w, "c", claim("x.service", "active"));
    assert_int_equal(w.logs, 1);
    advance(&w, GATE_LOG_MS);
    says(&w, "c", claim("x.service", "active"));
    assert_int_equal(w.logs, 2);
    world_done(&w);
}

static void test_it_gets_no_traffic_of_a_service(void **state)
{
    struct world w;

    begin(&w);
    gets_metadata(&w, "a", "role", "web");
    user_submits(&w, "web.service", WEB_ALL "Announce=80\n", LAUNCHED);
    reports(&w, "a", "web.service", "active");
    watches(&w, "b", "web");
    says(&w, "c", claim("web.service", "active"));
    assert_string_equal(knows(&w, "b", "web"), "a");
    new_leader_hears(&w, claim("web.service", "active"));
    watches(&w, "b", "web");
    assert_string_equal(knows(&w, "b", "web"), "a");
    world_done(&w);
}

static void test_it_is_not_asked_for_journals(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    says(&w, "c", claim("x.service", "active"));
    assert_false(scheduler_machine_has(w.scheduler, machine_of(&w, "c")->id, "x.service"));
    new_leader_hears(&w, claim("x.service", "active"));
    assert_false(scheduler_machine_has(w.scheduler, machine_of(&w, "c")->id, "x.service"));
    assert_true(scheduler_machine_has(w.scheduler, machine_of(&w, "a")->id, "x.service"));
    falls_silent(&w, "c");
    advance(&w, TTL_MS + BEAT_MS);
    assert_int_equal(state_of(&w, "c"), MACHINE_LOST);
    assert_false(scheduler_machine_had(w.scheduler, machine_of(&w, "c")->id, "x.service"));
    world_done(&w);
}

static void test_it_keeps_no_unit_from_starting(void **state)
{
    struct world w;

    begin(&w);
    says(&w, "c", claim("x.service", "inactive"));
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    assert_true(is_assigned(&w, "a", "x.service"));
    opens_with(&w, claim("y.service", "active"));
    user_submits(&w, "y.service", ON_A, LAUNCHED);
    assert_true(is_assigned(&w, "a", "y.service"));
    world_done(&w);
}

static void test_a_new_leader_waits_for_one_ttl(void **state)
{
    struct world w;

    begin(&w);
    new_leader_hears(&w, claim("x.service", "active"));
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    advance(&w, TTL_MS - 1);
    opens_with(&w, claim("x.service", "active")); /* That does not begin another wait. */
    assert_false(is_assigned(&w, "a", "x.service"));
    advance(&w, 1);
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_its_silence_holds_back_no_unit_with_a_lease(void **state)
{
    struct world w;

    begin(&w);
    new_leader_hears(&w, claim("x.service", "active"));
    falls_silent(&w, "c");
    user_submits(&w, "x.service", STOP_3S "MachineID=aaaaaaaa\n", LAUNCHED);
    advance(&w, 3 * (uint64_t)TTL_MS);
    assert_false(registry_machine(w.registry, machine_of(&w, "c")->id)->unlisted);
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_it_silences_no_timer(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "x.timer", TIMER, LAUNCHED);
    says(&w, "c", timer_claim(w.now_ms));
    new_leader_hears(&w, timer_claim(w.now_ms));
    assert_int_equal(last_run_of_timer(&w), 0);
    says(&w, "a", timer_claim(w.now_ms + HOUR_MS + 1));
    assert_int_equal(last_run_of_timer(&w), 0);
    says(&w, "a", timer_claim(w.now_ms));
    assert_int_equal(last_run_of_timer(&w), w.now_ms);
    world_done(&w);
}

static void test_it_finishes_no_job(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "x.service", JOB "MachineID=aaaaaaaa\n", LAUNCHED);
    says(&w, "c", runs_claim(&w, "x.service", 1));
    new_leader_hears(&w, runs_claim(&w, "x.service", 1));
    assert_int_equal(registry_unit(w.registry, "x.service")->runs.count, 0);
    assert_int_equal(w.noted, 2);
    world_done(&w);
}

/* ---- copies that a machine really has ---- */

/* "c" runs x.service, which is destroyed while "c" is cut off. */
static void left_behind_on_c(struct world *w)
{
    begin(w);
    user_submits(w, "x.service", ON_C, LAUNCHED);
    reports(w, "c", "x.service", "active");
    session_ends(w, "c");
    advance(w, 2 * (uint64_t)TTL_MS);
    user_destroys(w, "x.service");
}

static void test_a_copy_of_a_destroyed_unit_is_awaited(void **state)
{
    struct world w;

    left_behind_on_c(&w);
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    advance(&w, HOUR_MS);
    assert_false(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "c", "x.service");
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

/* The user waits until no machine reports the unit. */
static void test_a_new_leader_gives_an_unloaded_global_unit_time_to_stop(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "x.service", GLOBAL, INACTIVE);
    new_leader_hears(&w, claim("x.service", "deactivating"));
    advance(&w, TTL_MS + GATE_STRAY_WAIT_MS - 1);
    assert_non_null(scheduler_report(w.scheduler, machine_of(&w, "c")->id, "x.service"));
    advance(&w, 1);
    assert_null(scheduler_report(w.scheduler, machine_of(&w, "c")->id, "x.service"));
    world_done(&w);
}

static void test_a_wrong_confirmation_gives_time_to_stop(void **state)
{
    struct world w;

    begin(&w);
    session_ends(&w, "c");
    advance(&w, 2 * (uint64_t)TTL_MS);
    is_confirmed_lost(&w, "c");
    new_leader_hears(&w, claim("x.service", "active"));
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    assert_true(registry_machine(w.registry, machine_of(&w, "c")->id)->unlisted);
    advance(&w, GATE_STRAY_WAIT_MS - 1);
    assert_false(is_assigned(&w, "a", "x.service"));
    advance(&w, 1);
    assert_true(is_assigned(&w, "a", "x.service"));
    advance(&w, TTL_MS);
    assert_false(registry_machine(w.registry, machine_of(&w, "c")->id)->unlisted);
    world_done(&w);
}

static void test_the_time_to_stop_stands_still_while_fleetd_is_away(void **state)
{
    struct world w;

    begin(&w);
    session_ends(&w, "c");
    advance(&w, 2 * (uint64_t)TTL_MS);
    is_confirmed_lost(&w, "c");
    opens_with(&w, claim("x.service", "active"));
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    session_ends(&w, "c");
    accepts_probes(&w, "c", true);
    advance(&w, 2 * (uint64_t)GATE_STRAY_WAIT_MS);
    assert_int_equal(state_of(&w, "c"), MACHINE_HUNG);
    opens_with(&w, claim("x.service", "active"));
    advance(&w, GATE_STRAY_WAIT_MS / 2);
    assert_false(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_a_restore_gives_time_to_stop(void **state)
{
    struct world w;

    begin(&w);
    is_restored(&w, "a");
    leads(&w);
    opens_session(&w, "a");
    registers(&w, "b", NULL);
    registers(&w, "c", NULL);
    new_leader_hears(&w, claim("x.service", "active"));
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    advance(&w, GATE_STRAY_WAIT_MS - 1);
    assert_false(is_assigned(&w, "a", "x.service"));
    advance(&w, 1);
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

/* The backup does not have the unit, so its stop time is unknown when "c" returns. */
static void submit_again_after(uint64_t pause_ms)
{
    struct world w;

    begin(&w);
    is_restored(&w, "a");
    leads(&w);
    registers(&w, "b", NULL);
    registers(&w, "c", NULL);
    new_leader_hears(&w, claim("x.service", "active"));
    advance(&w, pause_ms);
    user_submits(&w, "x.service", PLAIN "TimeoutStopSec=300\n" STOP "MachineID=aaaaaaaa\n", LAUNCHED);
    advance(&w, GATE_STRAY_WAIT_MS + 300000 - pause_ms - 1);
    assert_false(is_assigned(&w, "a", "x.service"));
    advance(&w, TTL_MS);
    assert_true(is_assigned(&w, "a", "x.service"));
    world_done(&w);
}

static void test_a_unit_that_is_submitted_again_gets_its_stop_time(void **state)
{
    submit_again_after(1);
    submit_again_after(GATE_STRAY_WAIT_MS + 1);
}

/* The timer has moved to "c" after the backup, and has run there. */
static uint64_t timer_after_a_restore(int64_t ahead_ms)
{
    struct world w;
    uint64_t last_ms;

    begin(&w);
    user_submits(&w, "x.timer", TIMER, LAUNCHED);
    is_restored(&w, "a");
    leads(&w);
    registers(&w, "c", NULL);
    opens_with(&w, timer_claim(w.now_ms + (uint64_t)ahead_ms));
    last_ms = last_run_of_timer(&w);
    world_done(&w);
    return last_ms;
}

static void test_a_restore_does_not_repeat_the_last_run_of_a_timer(void **state)
{
    assert_int_not_equal(timer_after_a_restore(-1000), 0);
    assert_int_equal(timer_after_a_restore(1000), 0);
}

/* ---- its own units ---- */

static void test_it_chooses_its_metadata_unless_that_is_overridden(void **state)
{
    struct world w;

    begin(&w);
    registers(&w, "c", "role=web");
    user_submits(&w, "x.service", ON_WEB, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    gets_metadata(&w, "c", "role", "none");
    registers(&w, "c", "role=web");
    assert_string_equal(placed_on(&w, "x.service"), "");
    world_done(&w);
}

static void test_its_runs_hold_back_no_other_unit(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "own.service", ON_C, LAUNCHED);
    w.hold_runs = true;
    says(&w, "c", runs_claim(&w, "own.service", 50));
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    assert_true(is_assigned(&w, "a", "x.service"));
    held_runs_end(&w, true);
    assert_int_equal(w.records, UNIT_RUNS_OPEN_MAX);
    world_done(&w);
}

static void test_a_job_does_not_move_before_its_run_is_proposed(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "own.service", ON_C, LAUNCHED);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    w.hold_runs = true;
    says(&w, "c", runs_claim(&w, "own.service", 5));
    job_ends(&w, "a", "job.service", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    falls_silent(&w, "a");
    advance(&w, 2 * (uint64_t)TTL_MS);
    assert_string_equal(placed_on(&w, "job.service"), "a");
    held_runs_end(&w, true);
    assert_int_equal(registry_unit(w.registry, "job.service")->runs.finished, RUN_SUCCEEDED);
    assert_false(is_assigned(&w, "b", "job.service"));
    world_done(&w);
}

/* The job succeeds just when it is moved. The next leader must know which machine can tell that. */
static void test_a_machine_stays_listed_until_its_run_is_recorded(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "own.service", ON_C, LAUNCHED);
    user_submits(&w, "job.service", JOB, LAUNCHED);
    begins(&w, "a", "job.service");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "job.service"), "b");
    w.hold_runs = true;
    says(&w, "c", runs_claim(&w, "own.service", 1));
    job_ends(&w, "a", "job.service", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    lets_go(&w, "a", "job.service");
    advance(&w, TTL_MS);
    assert_non_null(registry_previous_on(registry_unit(w.registry, "job.service"), machine_of(&w, "a")->id));
    held_runs_end(&w, true);
    advance(&w, TTL_MS);
    assert_int_equal(registry_unit(w.registry, "job.service")->runs.finished, RUN_SUCCEEDED);
    assert_false(is_assigned(&w, "b", "job.service"));
    world_done(&w);
}

static void test_it_pays_for_the_commands_of_its_runs(void **state)
{
    const char *id;
    struct world w;

    begin(&w);
    id = machine_of(&w, "c")->id;
    user_submits(&w, "own.service", ON_C, LAUNCHED);
    for (unsigned i = 0; i < MACHINE_BUDGET_BURST - 1; i++)
        says(&w, "c", runs_claim(&w, "own.service", 1));
    assert_true(machine_budget_ready_ms(w.scheduler, id) <= w.now_ms);
    says(&w, "c", runs_claim(&w, "own.service", 1));
    opens_session(&w, "c"); /* The budget is the machine's, not the session's. */
    assert_int_equal(machine_budget_ready_ms(w.scheduler, id), w.now_ms + 1000 / MACHINE_BUDGET_PER_SECOND);
    assert_true(machine_budget_ready_ms(w.scheduler, machine_of(&w, "a")->id) <= w.now_ms);
    world_done(&w);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_is_told_to_remove_the_unit),
        cmocka_unit_test(test_it_gets_no_traffic_of_a_service),
        cmocka_unit_test(test_it_is_not_asked_for_journals),
        cmocka_unit_test(test_it_keeps_no_unit_from_starting),
        cmocka_unit_test(test_a_new_leader_waits_for_one_ttl),
        cmocka_unit_test(test_its_silence_holds_back_no_unit_with_a_lease),
        cmocka_unit_test(test_it_silences_no_timer),
        cmocka_unit_test(test_it_finishes_no_job),
        cmocka_unit_test(test_a_copy_of_a_destroyed_unit_is_awaited),
        cmocka_unit_test(test_a_new_leader_gives_an_unloaded_global_unit_time_to_stop),
        cmocka_unit_test(test_a_wrong_confirmation_gives_time_to_stop),
        cmocka_unit_test(test_the_time_to_stop_stands_still_while_fleetd_is_away),
        cmocka_unit_test(test_a_restore_gives_time_to_stop),
        cmocka_unit_test(test_a_unit_that_is_submitted_again_gets_its_stop_time),
        cmocka_unit_test(test_a_restore_does_not_repeat_the_last_run_of_a_timer),
        cmocka_unit_test(test_it_chooses_its_metadata_unless_that_is_overridden),
        cmocka_unit_test(test_its_runs_hold_back_no_other_unit),
        cmocka_unit_test(test_a_job_does_not_move_before_its_run_is_proposed),
        cmocka_unit_test(test_a_machine_stays_listed_until_its_run_is_recorded),
        cmocka_unit_test(test_it_pays_for_the_commands_of_its_runs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
