/* SPDX-License-Identifier: Apache-2.0 */
/* What is a problem, when it begins and ends, and what is none. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/problems/cluster_ports.h"
#include "fleetd/scheduler/problems/conditions.h"
#include "fleetd/scheduler/problems/machines.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/problems/units.h"
#include "fleetd/scheduler/rollouts/deadline.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define X         "x.service"
#define RESTARTS  PLAIN "Restart=always\n"
#define ONESHOT   "[Service]\nType=oneshot\nExecStart=/bin/true\n"
#define JOB       ONESHOT "[X-Fleet]\nRunOnce=yes\n"
#define PIPED     "[Unit]\nRequires=fleet-pipe-once@1.service\n"
#define SUCCEEDED FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED
#define FAILED    FLEET__RUN_RESULT__RUN_RESULT_FAILED
#define DAY_MS    (UINT64_C(24) * 3600 * 1000)

/* "unit-failed x.service a, machine-lost b [y.service]" */
static const char *problems_of(const struct world *w)
{
    static char text[1024];
    _cleanup_(strbuf_done) struct strbuf list = {0};

    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        for (const struct problem *p = scheduler_problems(w->scheduler, kind); p != NULL; p = p->next) {
            _cleanup_(strlist_done) struct strlist affected = {0};

            assert_true(p->reason[0] != '\0' && str_has_prefix(p->advice, "fleetctl "));
            strbuf_addf(&list, "%s%s%s%s%s%.1s", list.size > 0 ? ", " : "", problem_kind_row(kind)->name,
                        p->unit[0] != '\0' ? " " : "", p->unit, p->machine_id[0] != '\0' ? " " : "",
                        p->machine_id);
            scheduler_affected_units(w->scheduler, p, 10, &affected);
            for (size_t i = 0; i < affected.count; i++)
                strbuf_addf(&list, " [%s]", affected.items[i]);
        }
    snprintf(text, sizeof text, "%s", list.size > 0 ? list.text : "");
    return text;
}

#define assert_problems(w, text) assert_string_equal(problems_of(w), text)

/* Lets time pass, and requires the same problems all the time. */
#define assert_problems_for(w, ms, text)                      \
    for (uint64_t passed = 0; passed < (ms); passed += 250) { \
        advance(w, 250);                                      \
        assert_problems(w, text);                             \
    }

static const struct problem *first(const struct world *w, enum problem_kind kind)
{
    assert_non_null(scheduler_problems(w->scheduler, kind));
    return scheduler_problems(w->scheduler, kind);
}

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
}

static void runs_on_a(struct world *w, const char *text)
{
    begin(w);
    user_submits(w, X, text, LAUNCHED);
    assert_string_equal(placed_on(w, X), "a");
    reports(w, "a", X, "active");
    assert_problems(w, "");
}

static void all_call(struct world *w)
{
    opens_session(w, "a");
    opens_session(w, "b");
    opens_session(w, "c");
}

static void crashes(struct world *w, const char *name, const char *unit)
{
    fails_for_now(w, name, unit);
    advance(w, 100);
    item_of(machine_of(w, name), unit)->restarts++;
    reports(w, name, unit, "active");
}

/* ---- units ---- */

static void test_failed_unit(void **state)
{
    struct world w;

    runs_on_a(&w, PLAIN);
    item_of(machine_of(&w, "a"), X)->error = "exit status 3";
    fails(&w, "a", X, "done");
    assert_problems(&w, "unit-failed x.service a");
    assert_string_equal(first(&w, PROBLEM_UNIT_FAILED)->reason, "exit status 3");
    assert_string_equal(first(&w, PROBLEM_UNIT_FAILED)->advice, "fleetctl status x.service");
    item_of(machine_of(&w, "a"), X)->error = NULL;
    reports(&w, "a", X, "active");
    assert_problems(&w, "");

    fails(&w, "a", X, "done");
    user_loads(&w, X);
    fails(&w, "a", X, "done"); /* systemd keeps that state. */
    assert_problems_for(&w, 2 * QUEUE_LATER_MS, "");
    user_starts(&w, X);
    fails(&w, "a", X, "failed");
    assert_problems(&w, "unit-failed x.service a");
    user_destroys(&w, X);
    assert_problems(&w, "");
    world_done(&w);
}

static void assert_condition(const struct world *w, const char *machine_id, enum condition wanted,
                             const char *reason)
{
    _cleanup_(freep) char *why = NULL;

    assert_int_equal(scheduler_condition(w->scheduler, registry_unit(w->registry, X), machine_id, &why),
                     wanted);
    assert_string_equal(why != NULL ? why : "", reason);
}

static void test_condition_agrees_with_the_problems(void **state)
{
    struct world w;

    runs_on_a(&w, RESTARTS);
    assert_condition(&w, "", CONDITION_ACTIVE, "");
    for (unsigned i = 0; i < FLAPPING_RESTARTS; i++)
        crashes(&w, "a", X);
    advance(&w, QUEUE_SOON_MS);
    assert_condition(&w, "", CONDITION_FLAPPING, first(&w, PROBLEM_UNIT_FLAPPING)->reason);
    world_done(&w);

    runs_on_a(&w, PLAIN);
    reports(&w, "a", X, "inactive"); /* Its status is "finished". */
    assert_condition(&w, "", CONDITION_FAILED, first(&w, PROBLEM_UNIT_FAILED)->reason);
    world_done(&w);
}

static void test_service_that_has_exited_is_down(void **state)
{
    struct world w;

    runs_on_a(&w, PLAIN);
    reports(&w, "a", X, "inactive");
    assert_problems(&w, "unit-failed x.service a");
    user_submits(&w, X, ONESHOT, LAUNCHED);
    reports(&w, "a", X, "inactive");
    assert_problems_for(&w, QUEUE_LATER_MS, "");
    world_done(&w);

    runs_on_a(&w, RESTARTS);
    item_of(machine_of(&w, "a"), X)->last_exit = "exit status 2";
    reports(&w, "a", X, "inactive");
    advance(&w, 2 * QUEUE_LATER_MS);
    assert_string_equal(first(&w, PROBLEM_UNIT_FAILED)->reason,
                        "it has exited or was stopped on its host; it last ended with exit status 2");
    world_done(&w);
}

static void test_socket_that_was_stopped_on_its_host(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "x.socket", "[Socket]\nListenStream=80\n", LAUNCHED);
    reports(&w, "a", "x.socket", "active");
    assert_problems(&w, "");
    reports(&w, "a", "x.socket", "inactive");
    assert_problems(&w, "unit-failed x.socket a");
    world_done(&w);
}

static void test_timer_that_was_stopped_on_its_host(void **state)
{
    static const struct {
        const char *lines, *problems;
    } cases[] = {
        {"", "unit-failed x.timer a"},
        {"RemainAfterElapse=yes\n", "unit-failed x.timer a"},
        {"RemainAfterElapse=no\nRemainAfterElapse=yes\n", "unit-failed x.timer a"},
        {"RemainAfterElapse=no\n", ""}, /* It may have elapsed. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Timer]\nOnActiveSec=1h\n%s", cases[i].lines);
        struct world w;

        begin(&w);
        user_submits(&w, "x.timer", text, LAUNCHED);
        reports(&w, "a", "x.timer", "active");
        assert_problems(&w, "");
        reports(&w, "a", "x.timer", "inactive");
        assert_problems(&w, cases[i].problems);
        world_done(&w);
    }
}

static void test_restart_no_is_like_no_restart(void **state)
{
    static const char *const texts[] = {PLAIN "Restart=no\n", RESTARTS "Restart=no\n"};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct world w;

        runs_on_a(&w, texts[i]);
        reports(&w, "a", X, "inactive");
        assert_problems(&w, "unit-failed x.service a"); /* At once: no restart will follow. */
        assert_non_null(strstr(first(&w, PROBLEM_UNIT_FAILED)->reason, "set Type=oneshot"));
        world_done(&w);
    }
}

static void test_a_unit_that_a_shutdown_stops_is_no_problem(void **state)
{
    static const char *const texts[] = {PLAIN "[X-Fleet]\nGlobal=yes\n", PLAIN "[X-Fleet]\nMachineID=a\n"};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct world w;

        begin(&w);
        user_submits(&w, X, texts[i], LAUNCHED);
        reports(&w, "a", X, "active");
        is_shut_down(&w, "a", true);
        reports(&w, "a", X, "inactive");
        assert_problems(&w, "");
        is_shut_down(&w, "a", false);
        assert_problems(&w, "unit-failed x.service a");
        world_done(&w);
    }
}

static void test_loaded_service_that_fails(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, X, PLAIN, LOADED); /* A socket starts it. */
    reports(&w, "a", X, "inactive");
    assert_problems(&w, "");
    fails(&w, "a", X, "done");
    assert_problems(&w, "unit-failed x.service a");
    world_done(&w);
}

static void test_unit_that_fits_nowhere(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, X, ON_WEB, LAUNCHED);
    user_submits(&w, "all.service", WEB_ALL, LAUNCHED);
    assert_problems(&w, "unit-unplaced x.service, unit-unplaced all.service");
    assert_non_null(strstr(first(&w, PROBLEM_UNIT_UNPLACED)->reason, "MachineMetadata"));
    assert_string_equal(first(&w, PROBLEM_UNIT_UNPLACED)->advice, "fleetctl explain x.service");
    gets_metadata(&w, "b", "role", "web");
    advance(&w, QUEUE_SOON_MS);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_global_unit_has_a_problem_for_each_machine(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, X, GLOBAL, LAUNCHED);
    all_report(&w, "active");
    fails(&w, "b", X, "done");
    fails(&w, "c", X, "done");
    assert_problems(&w, "unit-failed x.service b, unit-failed x.service c");
    reports(&w, "b", X, "active");
    assert_problems(&w, "unit-failed x.service c");
    world_done(&w);
}

/* A crash every 3 s gives one problem, which begins with the fifth restart. */
static void test_flapping(void **state)
{
    struct world w;
    uint64_t since_ms;

    runs_on_a(&w, RESTARTS);
    for (unsigned i = 1; i < FLAPPING_RESTARTS; i++) {
        fails(&w, "a", X, "done"); /* Before a restart, systemd passes through "failed". */
        assert_problems(&w, "");
        crashes(&w, "a", X);
        assert_problems_for(&w, 3000, "");
    }
    crashes(&w, "a", X);
    since_ms = first(&w, PROBLEM_UNIT_FLAPPING)->since_wall_ms;
    for (unsigned i = 0; i < 10; i++) {
        fails(&w, "a", X, "done");
        crashes(&w, "a", X);
        assert_problems_for(&w, 3000, "unit-flapping x.service a");
    }
    assert_int_equal(first(&w, PROBLEM_UNIT_FLAPPING)->since_wall_ms, since_ms);
    advance(&w, FLAPPING_MS - 60000);
    assert_problems(&w, "unit-flapping x.service a");
    advance(&w, 60000);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_rare_restarts_are_no_problem(void **state)
{
    struct world w;

    runs_on_a(&w, RESTARTS);
    for (unsigned i = 0; i < 3 * FLAPPING_RESTARTS; i++) {
        crashes(&w, "a", X);
        assert_problems(&w, "");
        advance(&w, FLAPPING_MS / (FLAPPING_RESTARTS - 1));
    }
    world_done(&w);
}

/* With a long RestartSec=, a service is down nearly all the time, and never flaps. */
static void test_a_long_reason_keeps_its_remedy(void **state)
{
    _cleanup_(findings_done) struct findings findings = {0};
    struct strbuf text = {0};
    const char *reason;

    for (size_t i = 0; i < PROBLEM_REASON_MAX; i++)
        strbuf_add(&text, "ä");
    strbuf_add(&text, ": run fleetctl apply --pull");
    reason = findings_add(&findings, PROBLEM_UNIT_FAILED, "", strbuf_take(&text))->reason;
    assert_true(strlen(reason) <= PROBLEM_REASON_MAX && str_has_suffix(reason, "run fleetctl apply --pull"));
    assert_non_null(strstr(reason, "ä...ä"));
}

static void test_long_wait_for_a_restart(void **state)
{
    struct world w;

    runs_on_a(&w, RESTARTS "RestartSec=3min\n");
    reports_sub(&w, "a", X, "activating", "auto-restart");
    assert_problems_for(&w, RESTARTING_MS - 1000, "");
    advance(&w, 2000);
    assert_problems(&w, "unit-failed x.service a");
    world_done(&w);
}

static void test_service_that_does_not_come_back(void **state)
{
    static const char *const steps[][2] = {
        {"deactivating", "stop-watchdog"}, {"activating", "auto-restart"}, {"activating", "start-post"}};
    struct world w;

    runs_on_a(&w, RESTARTS "TimeoutSec=infinity\n");
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        reports_sub(&w, "a", X, steps[i][0], steps[i][1]);
        assert_problems_for(&w, RESTARTING_MS / 3 - 500, "");
    }
    advance(&w, 3000);
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        reports_sub(&w, "a", X, steps[i][0], steps[i][1]);
        assert_problems_for(&w, QUEUE_LATER_MS, "unit-failed x.service a");
    }
    reports(&w, "a", X, "active");
    assert_problems(&w, "");
    world_done(&w);
}

static void test_active_unit_that_does_not_serve(void **state)
{
    static const struct {
        Fleet__Serving serving;
        const char *problems;
    } steps[] = {
        {FLEET__SERVING__SERVING_PROBING, ""},
        {FLEET__SERVING__SERVING_NOT_YET, "unit-not-serving x.service a"},
        {FLEET__SERVING__SERVING_STOPPED, "unit-unhealthy x.service a"},
        {FLEET__SERVING__SERVING_PROBING, "unit-unhealthy x.service a"}, /* systemd has restarted it. */
        {FLEET__SERVING__SERVING_STOPPED, "unit-unhealthy x.service a"},
        {FLEET__SERVING__SERVING_NO_FAULT, ""},
    };
    struct world w;

    runs_on_a(&w, PLAIN);
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        item_of(machine_of(&w, "a"), X)->serving = steps[i].serving;
        reports(&w, "a", X, "active");
        assert_problems(&w, steps[i].problems);
        leads(&w);
        assert_problems(&w, steps[i].problems);
        all_call(&w);
    }
    world_done(&w);
}

static void test_flapping_counts_recent_restarts(void **state)
{
    struct world w;

    runs_on_a(&w, RESTARTS);
    for (unsigned i = 0; i < 12; i++) {
        advance(&w, 90000);
        crashes(&w, "a", X);
    }
    assert_string_equal(first(&w, PROBLEM_UNIT_FLAPPING)->reason,
                        "systemd has restarted it 7 times in the last 10 minutes");
    world_done(&w);
}

static void test_flapping_ends_with_a_new_start_or_a_failure(void **state)
{
    struct world w;

    runs_on_a(&w, RESTARTS);
    for (unsigned i = 0; i < FLAPPING_RESTARTS; i++)
        crashes(&w, "a", X);
    fails(&w, "a", X, "done"); /* The start limit. */
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "unit-failed x.service a");
    user_restarts(&w, X);
    item_of(machine_of(&w, "a"), X)->restarts = 0;
    reports(&w, "a", X, "active");
    crashes(&w, "a", X);
    assert_problems_for(&w, QUEUE_LATER_MS, "");
    world_done(&w);
}

static void test_stop_ends_flapping_and_failure(void **state)
{
    Fleet__UnitChange launch = FLEET__UNIT_CHANGE__INIT, load = FLEET__UNIT_CHANGE__INIT,
                      *list[] = {&launch, &load};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    runs_on_a(&w, RESTARTS);
    for (unsigned i = 0; i < FLAPPING_RESTARTS; i++)
        crashes(&w, "a", X);
    assert_problems(&w, "unit-flapping x.service a");
    launch.name = load.name = (char *)X; /* As the API writes a stop. */
    launch.desired = LAUNCHED;
    launch.again = true;
    load.desired = LOADED;
    body.changes = list;
    body.n_changes = ARRAY_SIZE(list);
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(&w, &command);
    fails(&w, "a", X, "done");
    assert_problems_for(&w, QUEUE_LATER_MS, "");
    world_done(&w);
}

static void test_waiting_for_a_service(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, X, PLAIN "[X-Fleet]\nNeeds=db\n", LAUNCHED);
    assert_problems(&w, "unit-waiting x.service a"); /* No unit announces it. */
    assert_non_null(strstr(first(&w, PROBLEM_UNIT_WAITING)->reason, "db"));
    user_destroys(&w, X);

    user_submits(&w, "db.service", ON_B "Announce=5432\n", LAUNCHED);
    reports(&w, "b", "db.service", "activating");
    user_submits(&w, X, ON_A "Needs=db\n", LAUNCHED);
    assert_problems_for(&w, WAITING_MS - 1000, "");
    assert_false(scheduler_is_settled(w.scheduler));
    advance(&w, 2000);
    assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_UNIT_WAITING), 2);
    all_report(&w, "active");
    all_report(&w, "active");
    assert_problems(&w, "");
    assert_true(scheduler_is_settled(w.scheduler));
    world_done(&w);
}

static void test_machine_that_retries(void **state)
{
    struct world w;

    begin(&w);
    user_starts(&w, X);
    has_no_room(&w, "a", X);
    advance(&w, RETRYING_MS + QUEUE_SOON_MS);
    assert_non_null(strstr(problems_of(&w), " x.service a"));
    world_done(&w);
}

/* ---- jobs ---- */

static void test_long_jobs_and_their_queue_are_no_problem(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "j@1.service", JOB "MaxPer=cluster=1\n", LAUNCHED);
    user_submits(&w, "j@2.service", JOB "MaxPer=cluster=1\n", LAUNCHED);
    begins(&w, placed_on(&w, "j@1.service"), "j@1.service");
    assert_string_equal(placed_on(&w, "j@2.service"), "");
    advance(&w, 3 * WAITING_MS);
    assert_problems(&w, "");
    world_done(&w);
}

/* A new leader does not know at first that the needed service runs. */
static void test_an_election_ends_no_problem_of_a_queued_job(void **state)
{
    struct world w;

    runs_on_a(&w, PLAIN "[X-Fleet]\nAnnounce=80\n");
    user_submits(&w, "j.service", JOB "MachineMetadata=role=web\nNeeds=x\n", LAUNCHED);
    advance(&w, 3000);
    assert_problems(&w, "unit-unplaced j.service");
    leads(&w);
    assert_problems_for(&w, TTL_MS / 2, "unit-unplaced j.service");
    all_call(&w);
    assert_problems_for(&w, QUEUE_LATER_MS, "unit-unplaced j.service");
    world_done(&w);
}

/* "c" is held back with a revision that it cannot prepare, and forgets that when its fleetd restarts. */
static void test_a_held_back_copy_keeps_its_problem_while_it_prepares_again(void **state)
{
    struct item *item;
    struct world w;

    begin(&w);
    w.hashes = true;
    user_applies(&w, X, GLOBAL "ExecPrepare=/bin/false\n");
    user_applies(&w, X, GLOBAL);
    has_no_room(&w, "c", X);
    assert_problems(&w, "unit-failed x.service c");
    item = item_of(machine_of(&w, "c"), X);
    item->carried_out = 0;
    send_report(&w, machine_of(&w, "c"), item, false);
    assert_problems_for(&w, 1000, "unit-failed x.service c");
    world_done(&w);
}

static void test_a_unit_keeps_its_problem_while_its_peer_prepares_again(void **state)
{
    struct item *item;
    struct world w;

    begin(&w);
    user_submits(&w, "peer.service", ON_C "ExecPrepare=/bin/false\n", LAUNCHED);
    user_submits(&w, X, PLAIN "[X-Fleet]\nMachineOf=peer.service\n", LAUNCHED);
    has_no_room(&w, "c", X);
    assert_problems(&w, "unit-failed x.service c");
    item = item_of(machine_of(&w, "c"), X);
    item->carried_out = 0;
    send_report(&w, machine_of(&w, "c"), item, false);
    assert_problems_for(&w, 1000, "unit-failed x.service c");
    world_done(&w);
}

static void test_failed_job(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, X, JOB "FailureLimitBurst=1\n", LAUNCHED);
    job_ends(&w, "a", X, FAILED);
    advance(&w, 2000);
    assert_problems(&w, "run-failed x.service");
    user_starts(&w, X);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_the_failure_of_a_piped_job_is_its_clients(void **state)
{
    static const struct {
        const char *text, *problems;
    } cases[] = {
        {JOB "FailureLimitBurst=1\nRemoveAfterSec=1h\n" PIPED, ""},
        {JOB "FailureLimitBurst=1\n" PIPED, "run-failed x.service"},
        {JOB "FailureLimitBurst=1\nRemoveAfterSec=1h\n", "run-failed x.service"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct world w;

        begin(&w);
        user_submits(&w, X, cases[i].text, LAUNCHED);
        job_ends(&w, "a", X, FAILED);
        advance(&w, 2000);
        assert_problems(&w, cases[i].problems);
        world_done(&w);
    }
}

static void test_failed_run_of_a_timer_lasts_until_a_run_succeeds(void **state)
{
    struct world w;
    uint64_t since_ms;

    begin(&w);
    user_submits(&w, X, ONESHOT, LOADED);
    reports(&w, "a", X, "inactive");
    job_ends(&w, "a", X, FAILED);
    advance(&w, 2000);
    since_ms = first(&w, PROBLEM_RUN_FAILED)->since_wall_ms;
    reports(&w, "a", X, "activating");
    assert_problems_for(&w, 2000, "run-failed x.service");
    job_ends(&w, "a", X, FAILED);
    assert_problems_for(&w, 2000, "run-failed x.service");
    assert_int_equal(first(&w, PROBLEM_RUN_FAILED)->since_wall_ms, since_ms);
    job_ends(&w, "a", X, SUCCEEDED);
    advance(&w, 2000);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_a_new_run_of_a_global_oneshot_ends_no_failure(void **state)
{
    for (unsigned by_timer = 0; by_timer < 2; by_timer++) {
        const char *problem = by_timer ? "run-failed x.service a" : "unit-failed x.service a";
        struct world w;

        begin(&w);
        user_submits(&w, X, ONESHOT "[X-Fleet]\nGlobal=yes\n", by_timer ? LOADED : LAUNCHED);
        reports(&w, "a", X, "failed");
        advance(&w, 2000);
        assert_problems(&w, problem);
        user_starts(&w, X);
        assert_problems_for(&w, 2000, problem);
        reports(&w, "a", X, "activating");
        assert_problems_for(&w, 2000, problem);
        reports(&w, "a", X, "failed");
        assert_problems_for(&w, 2000, problem);
        reports(&w, "a", X, "inactive");
        advance(&w, 2000);
        assert_problems(&w, "");
        world_done(&w);
    }
}

/* ---- rollouts and drains ---- */

static void test_healthy_rollout_and_planned_pauses_are_no_problem(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    all_report(&w, "active");
    assert_problems_for(&w, QUEUE_LATER_MS, "");
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    for (unsigned i = 0; i < 20 && newest(&w)->state != ROLLOUT_DONE; i++) {
        assert_false(scheduler_is_settled(w.scheduler));
        assert_problems_for(&w, 1000, "");
        all_report(&w, "active");
        assert_problems_for(&w, 1000, "");
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

static void test_rollout_that_fails(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND "UpdateOnFailure=pause\n");
    advance(&w, 500);
    fails(&w, placed_on(&w, "web@1.service"), "web@1.service", "failed");
    advance(&w, 3000);
    assert_problems(&w, "unit-failed web@1.service a, rollout-stuck web@.service");
    assert_string_equal(first(&w, PROBLEM_ROLLOUT_STUCK)->advice, "fleetctl rollback web@.service");
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    advance(&w, 500);
    all_report(&w, "active");
    assert_problems(&w, "");
    world_done(&w);
}

static void test_rollout_without_progress(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    advance(&w, ROLLOUT_STALL_START_MS + 60000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(first(&w, PROBLEM_ROLLOUT_STUCK)->reason, "no progress"));
    world_done(&w);
}

static void test_pause_whose_cause_has_gone(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND "UpdateOnFailure=pause\n");
    advance(&w, 500);
    fails(&w, placed_on(&w, "web@1.service"), "web@1.service", "failed");
    advance(&w, 3000);
    assert_null(strstr(first(&w, PROBLEM_ROLLOUT_STUCK)->reason, "resume"));
    all_report(&w, "active");
    advance(&w, 20000);
    for (int leader = 0; leader < 2; leader++) {
        assert_non_null(strstr(first(&w, PROBLEM_ROLLOUT_STUCK)->reason, "the cause is gone"));
        assert_string_equal(first(&w, PROBLEM_ROLLOUT_STUCK)->advice, "fleetctl resume web@.service");
        leads(&w);
        all_call(&w);
        advance(&w, 20000);
    }
    fails(&w, placed_on(&w, "web@1.service"), "web@1.service", "failed");
    advance(&w, 3000);
    assert_null(strstr(first(&w, PROBLEM_ROLLOUT_STUCK)->reason, "resume"));
    world_done(&w);
}

/* The reason was no failure, so nothing shows that the other instances can be updated. */
static void test_stall_whose_instances_are_up_again(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    advance(&w, ROLLOUT_STALL_START_MS + 60000);
    assert_null(strstr(first(&w, PROBLEM_ROLLOUT_STUCK)->reason, "resume"));
    all_report(&w, "active");
    advance(&w, 20000);
    assert_non_null(strstr(first(&w, PROBLEM_ROLLOUT_STUCK)->reason,
                           "all instances are up now, and 'fleetctl resume' tries again (the cause was: no"));
    world_done(&w);
}

static void test_drain_is_no_problem(void **state)
{
    struct world w;

    runs_on_a(&w, PLAIN);
    user_submits(&w, "stays.service", ON_A, LAUNCHED);
    all_report(&w, "active");
    becomes(&w, "a", DRAINING);
    assert_problems_for(&w, 5000, "");
    takes_over(&w, placed_on(&w, X), X);
    lets_go(&w, "a", X);
    advance(&w, 2 * WAITING_MS);
    assert_problems(&w, "");
    world_done(&w);
}

/* ---- machines ---- */

static void test_units_are_folded_into_a_lost_machine(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, X, ON_B, LAUNCHED);
    all_report(&w, "active");
    loses_power(&w, "b");
    assert_problems_for(&w, TTL_MS / 2, "");
    advance(&w, TTL_MS);
    assert_problems_for(&w, 2 * QUEUE_LATER_MS, "machine-lost b [x.service]");
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "c");
    advance(&w, TTL_MS / 2);
    assert_problems_for(&w, 2 * TTL_MS, "machine-lost b [x.service]");
    is_removed(&w, "b");
    advance(&w, QUEUE_LATER_MS);
    assert_problems(&w, "unit-unplaced x.service");
    world_done(&w);
}

static void test_hung_and_missing_machines(void **state)
{
    struct world w;

    runs_on_a(&w, PLAIN);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 2 * TTL_MS);
    assert_problems(&w, "machine-hung a [x.service]");
    opens_session(&w, "a");
    assert_problems(&w, "");
    world_done(&w);

    six_machines_without(&w, "abc");
    advance(&w, 2 * TTL_MS);
    assert_problems(&w, "machine-missing c [on-c.service], machine-missing b [on-b.service], machine-missing "
                        "a [on-a.service]");
    world_done(&w);
}

static void tells(struct world *w, const char *name, Fleet__HostHealth health)
{
    if (health.findings == NULL)
        health.findings = (char *)"";
    if (health.ports_error == NULL)
        health.ports_error = (char *)"";
    health.full_disk = health.full_disk != NULL ? health.full_disk : "";
    health.lost_ip = health.lost_ip != NULL ? health.lost_ip : "";
    health.lost_ip_key = health.lost_ip_key != NULL ? health.lost_ip_key : "";
    health.present_ip = health.present_ip != NULL ? health.present_ip : "";
    scheduler_set_health(w->scheduler, machine_of(w, name)->id, &health);
}

static void test_health_of_a_host(void **state)
{
    struct world w;

    begin(&w);
    tells(&w, "a", (Fleet__HostHealth){.systemd_lost = true}); /* daemon-reexec */
    assert_problems_for(&w, 2000, "");
    tells(&w, "a", (Fleet__HostHealth){.reboot_required = true});
    assert_problems_for(&w, 5000, "");
    assert_true(scheduler_reboot_required(w.scheduler, machine_of(&w, "a")->id));
    tells(&w, "b", (Fleet__HostHealth){.systemd_lost = true, .disk_low = true, .disk_free = 40 << 20});
    advance(&w, SYSTEMD_LOST_MS + 2 * QUEUE_SOON_MS);
    assert_problems(&w, "systemd-unreachable b, disk-low b");
    assert_string_equal(first(&w, PROBLEM_DISK_LOW)->reason, "only 40 MiB are free for its data directory");
    advance(&w, 2000);
    leads(&w);
    all_call(&w);
    assert_problems_for(&w, 2000, "systemd-unreachable b, disk-low b"); /* Until its first heartbeat. */
    scheduler_set_health(w.scheduler, machine_of(&w, "b")->id, NULL);
    advance(&w, QUEUE_SOON_MS);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_a_full_disk_with_data(void **state)
{
    struct world w;

    begin(&w);
    tells(&w, "b", (Fleet__HostHealth){.full_disk = "/var/lib/db\n", .full_disk_free = 3 << 20});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_string_equal(first(&w, PROBLEM_DISK_LOW)->reason, "only 3 MiB are free for /var/lib/db?");
    tells(&w, "b", (Fleet__HostHealth){0});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_findings_of_a_host(void **state)
{
    struct world w;

    begin(&w);
    tells(&w, "b", (Fleet__HostHealth){.findings = "nftables: it is missing\n"});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_string_equal(first(&w, PROBLEM_HOST_UNFIT)->reason, "nftables: it is missing?");
    tells(&w, "b", (Fleet__HostHealth){.findings_pending = true}); /* It has rebooted. */
    assert_problems_for(&w, 5000, "host-unfit b");
    tells(&w, "b", (Fleet__HostHealth){0});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "");
    world_done(&w);
}

/* Makes the checks that are due, for a time. They fail for the machine 'closed'. */
static void checks_ports(struct world *w, const char *closed, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += 1000) {
        const struct registry_machine *machine = scheduler_take_port_check(w->scheduler, w->now_ms);

        if (machine != NULL)
            scheduler_port_checked(w->scheduler, machine->id,
                                   machine->id[0] == closed[0] ? "it timed out" : NULL, w->now_ms);
        advance(w, 1000);
    }
}

static void test_closed_cluster_port(void **state)
{
    struct world w;

    begin(&w);
    checks_ports(&w, "b", PORT_CHECK_AGAIN_MS); /* One failure is no problem. */
    assert_problems(&w, "");
    checks_ports(&w, "", PORT_CHECK_AGAIN_MS);
    checks_ports(&w, "b", PORT_CHECK_INTERVAL_MS + 2 * (uint64_t)PORT_CHECK_AGAIN_MS);
    assert_problems(&w, "port-unreachable b");
    leads(&w);
    all_call(&w);
    assert_problems_for(&w, 2000, "port-unreachable b"); /* Until the new leader knows better. */
    checks_ports(&w, "", PORT_CHECK_AGAIN_MS);
    assert_problems(&w, "");
    world_done(&w);
}

static const char *obstacle_of(struct world *w, const char *name)
{
    return scheduler_ports_obstacle(w->scheduler, registry_machine(w->registry, machine_of(w, name)->id));
}

static void test_private_ports(void **state)
{
    struct world w;

    begin(&w);
    registers(&w, "a", "podman=5.4.2");
    tells(&w, "a", (Fleet__HostHealth){.open_ports = 2});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "ports-open a");
    assert_string_equal(first(&w, PROBLEM_PORTS_OPEN)->advice, "fleetctl set private_ports=yes");
    assert_null(obstacle_of(&w, "a"));

    cluster_sets(&w, "private_ports", "yes");
    assert_string_equal(obstacle_of(&w, "a"), "it has not confirmed the setting");
    assert_null(obstacle_of(&w, "b")); /* It has no Podman. */
    tells(&w, "a", (Fleet__HostHealth){.private_ports = true, .ports_error = (char *)"no\nnft"});
    assert_string_equal(obstacle_of(&w, "a"), "no?nft");
    advance(&w, 15000);
    assert_problems(&w, "port-rules-failed a");
    tells(&w, "a", (Fleet__HostHealth){.private_ports = true});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "");
    assert_null(obstacle_of(&w, "a"));
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(obstacle_of(&w, "a"), "it does not respond");
    world_done(&w);
}

static void test_a_lost_address(void **state)
{
    struct world w;

    begin(&w);
    tells(&w, "a",
          (Fleet__HostHealth){.lost_ip = "10.0.0.7", .lost_ip_key = "public_ip", .present_ip = "10.0.0.8"});
    tells(&w, "b", (Fleet__HostHealth){.lost_ip = "10.0.0.7; run this\n"});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "address-lost a");
    assert_string_equal(
        first(&w, PROBLEM_ADDRESS_LOST)->reason,
        "public_ip in its fleet.conf has 10.0.0.7, but the host is at 10.0.0.8 now; correct or "
        "remove that key, and restart fleetd there");
    tells(&w, "a", (Fleet__HostHealth){0});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_a_wrong_clock(void **state)
{
    struct world w;

    begin(&w);
    scheduler_set_clock(w.scheduler, machine_of(&w, "b")->id, &(struct clock_error){.ahead_ms = -119980});
    advance(&w, 5000);
    assert_problems(&w, "clock-wrong b");
    assert_string_equal(first(&w, PROBLEM_CLOCK_WRONG)->reason,
                        "it is 2min behind the leader's clock; synchronize the clocks with NTP");
    leads(&w);
    all_call(&w);
    assert_problems_for(&w, 2000, "clock-wrong b"); /* Until the new leader has compared the clocks. */
    scheduler_set_clock(w.scheduler, machine_of(&w, "b")->id, &(struct clock_error){0});
    advance(&w, 2 * QUEUE_SOON_MS);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_voters(void **state)
{
    struct cluster_health health = {.voter_count = 3};
    struct world w;

    begin(&w);
    for (size_t i = 0; i < 3; i++)
        health.voters[i].server_id = registry_machine(w.registry, w.machines[i].id)->server_id;
    health.voters[1].silent_ms = UINT64_MAX;
    scheduler_set_cluster_health(w.scheduler, &health);
    assert_problems(&w, ""); /* The leader is new. */
    advance(&w, TTL_MS);
    scheduler_set_cluster_health(w.scheduler, &health);
    assert_problems(&w, "voter-away b");
    advance(&w, 2000);
    leads(&w);
    scheduler_set_cluster_health(w.scheduler, &health);
    assert_problems(&w, "voter-away b");
    health.voters[1].silent_ms = 100;
    scheduler_set_cluster_health(w.scheduler, &health);
    assert_problems(&w, "");
    world_done(&w);
}

static void test_certificates(void **state)
{
    struct cluster_health health = {.authority_end_wall_ms = 5000 * DAY_MS};
    struct world w;

    begin(&w);
    scheduler_set_wall_clock(w.scheduler, 1000 * DAY_MS, w.now_ms);
    scheduler_set_cluster_health(w.scheduler, &health);
    tells(&w, "a", (Fleet__HostHealth){.certificate_end_wall_ms = 1100 * DAY_MS});
    tells(&w, "b", (Fleet__HostHealth){.certificate_end_wall_ms = 1001 * DAY_MS});
    advance(&w, 70000);
    assert_problems(&w, "certificate-ending b");
    tells(&w, "b", (Fleet__HostHealth){.certificate_end_wall_ms = 1100 * DAY_MS});
    health.authority_ends_soon = true;
    scheduler_set_cluster_health(w.scheduler, &health);
    advance(&w, QUEUE_SOON_MS);
    assert_problems(&w, "certificate-ending");
    assert_string_equal(first(&w, PROBLEM_CERTIFICATE_ENDING)->advice, "fleetctl rotate-authority");
    world_done(&w);
}

/* ---- elections ---- */

static void test_election_neither_ends_nor_begins_a_problem(void **state)
{
    static const char all[] =
        "unit-failed failed.service b, unit-flapping x.service a, unit-unplaced web.service";
    uint64_t since_ms, events;
    struct world w;

    runs_on_a(&w, RESTARTS);
    user_submits(&w, "well.service", ON_C, LAUNCHED);
    user_submits(&w, "failed.service", ON_B, LAUNCHED);
    user_submits(&w, "web.service", ON_WEB, LAUNCHED);
    all_report(&w, "active");
    fails(&w, "b", "failed.service", "done");
    for (unsigned i = 0; i < FLAPPING_RESTARTS; i++)
        crashes(&w, "a", X);
    advance(&w, 3000);
    assert_problems(&w, all);
    since_ms = first(&w, PROBLEM_UNIT_FAILED)->since_wall_ms;
    events = registry_last_event_number(w.registry);

    leads(&w);
    assert_problems_for(&w, TTL_MS / 2, all);
    all_call(&w);
    assert_problems_for(&w, 2 * QUEUE_LATER_MS, all);
    assert_int_equal(first(&w, PROBLEM_UNIT_FAILED)->since_wall_ms, since_ms);
    assert_in_range(registry_last_event_number(w.registry), events, events + 1); /* leader.changed */

    leads(&w);
    strcpy(item_of(machine_of(&w, "b"), "failed.service")->active, "active"); /* While there was no leader. */
    all_call(&w);
    advance(&w, 2000);
    assert_problems(&w, "unit-flapping x.service a, unit-unplaced web.service");
    assert_null(registry_problem(w.registry, "unit-failed", "failed.service", machine_of(&w, "b")->id));
    world_done(&w);
}

static void test_problems_are_stored_after_an_upgrade(void **state)
{
    struct world w;

    three_machines(&w);
    loses_power(&w, "b");
    advance(&w, 2 * TTL_MS);
    assert_problems(&w, "machine-lost b");
    assert_null(registry_first_problem(w.registry));
    raise_level(&w);
    advance(&w, 2000);
    assert_non_null(registry_problem(w.registry, "machine-lost", "", machine_of(&w, "b")->id));
    world_done(&w);
}

/* ---- cost ---- */

static void test_healthy_cluster_has_nothing_to_examine(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_submits(&w, X, GLOBAL, LAUNCHED);
    all_report(&w, "active");
    advance(&w, QUEUE_LATER_MS);
    for (size_t type = 0; type < SUBJECT_TYPE_COUNT; type++)
        assert_null(name_map_first(&w.scheduler->problems->subjects[type]));
    world_done(&w);
}

static void test_advice_can_be_pasted(void **state)
{
    _cleanup_(freep) char *advice = problem_kind_advice(PROBLEM_UNIT_FAILED, "a\\x2db.service");

    assert_string_equal(advice, "fleetctl status 'a\\x2db.service'");
}

#define FOLLOWS(unit) PLAIN "[X-Fleet]\nUpdateWatchSec=1\nMachineOf=" unit "\n"

static void test_a_stored_cycle_is_a_problem_until_it_ends(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, X, PLAIN);
    user_applies(&w, "y.service", FOLLOWS(X));
    all_report(&w, "active");
    assert_problems_for(&w, 2000, "");
    user_submits(&w, X, FOLLOWS("y.service"), LAUNCHED); /* As an earlier version's rollback has done. */
    all_report(&w, "active");
    advance(&w, 2000);
    assert_problems(&w, "unit-conflict x.service, unit-conflict y.service");
    assert_non_null(
        strstr(first(&w, PROBLEM_UNIT_CONFLICT)->reason, "x.service waits for y.service for x.service"));
    user_submits(&w, "y.service", PLAIN, LAUNCHED);
    all_report(&w, "active");
    assert_problems_for(&w, 2000, "");
    world_done(&w);
}

static void test_new_replicas_can_close_a_cycle(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, WEB, PLAIN "[X-Fleet]\nReplicas=0\nAnnounce=80%i\nNeeds=x\n");
    advance(&w, 2000);
    user_applies(&w, X, PLAIN "[X-Fleet]\nAnnounce=81\nNeeds=web\n");
    advance(&w, 2000);
    assert_problems(&w, "unit-waiting x.service a");
    user_scales(&w, WEB, 1);
    advance(&w, 2000);
    assert_problems(&w, "unit-waiting x.service a, unit-conflict web@.service, unit-conflict x.service");
    user_scales(&w, WEB, 0);
    advance(&w, 2000);
    assert_problems(&w, "unit-waiting x.service a");
    world_done(&w);
}

/* X has followed y.service. One request reverses that, and X fails. Returns the newest revision of X. */
static const struct registry_revision *reverse_and_fail(struct world *w, const char *follower)
{
    const struct registry_unit *x;

    begin(w);
    user_applies(w, "y.service", PLAIN);
    user_applies(w, X, FOLLOWS("y.service"));
    all_report(w, "active");
    advance(w, TTL_MS);
    user_applies_both(w, X, OTHER "[X-Fleet]\nUpdateOnFailure=rollback\n", "y.service", follower);
    x = registry_unit(w->registry, X);
    start_fails(w, (char[]){x->target[0], '\0'}, X);
    advance(w, 2000);
    return registry_newest_revision(x);
}

static void test_an_automatic_rollback_closes_no_cycle(void **state)
{
    struct world w;
    const struct registry_revision *newest = reverse_and_fail(&w, FOLLOWS(X) "UpdateOnFailure=continue\n");

    assert_int_equal(newest->state, ROLLOUT_PAUSED);
    assert_non_null(
        strstr(newest->reason, "not rolling back: unresolvable requirements: MachineOf forms a cycle"));
    world_done(&w);
}

static void test_a_rollback_of_both_units_is_no_cycle(void **state)
{
    struct world w;

    assert_true(reverse_and_fail(&w, FOLLOWS(X))->back);
    assert_int_equal(registry_unit(w.registry, "y.service")->requirements->machine_of.count, 0);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_stored_cycle_is_a_problem_until_it_ends),
        cmocka_unit_test(test_new_replicas_can_close_a_cycle),
        cmocka_unit_test(test_an_automatic_rollback_closes_no_cycle),
        cmocka_unit_test(test_a_rollback_of_both_units_is_no_cycle),
        cmocka_unit_test(test_failed_unit),
        cmocka_unit_test(test_condition_agrees_with_the_problems),
        cmocka_unit_test(test_service_that_has_exited_is_down),
        cmocka_unit_test(test_socket_that_was_stopped_on_its_host),
        cmocka_unit_test(test_timer_that_was_stopped_on_its_host),
        cmocka_unit_test(test_restart_no_is_like_no_restart),
        cmocka_unit_test(test_a_unit_that_a_shutdown_stops_is_no_problem),
        cmocka_unit_test(test_loaded_service_that_fails),
        cmocka_unit_test(test_unit_that_fits_nowhere),
        cmocka_unit_test(test_global_unit_has_a_problem_for_each_machine),
        cmocka_unit_test(test_flapping),
        cmocka_unit_test(test_flapping_counts_recent_restarts),
        cmocka_unit_test(test_service_that_does_not_come_back),
        cmocka_unit_test(test_active_unit_that_does_not_serve),
        cmocka_unit_test(test_rare_restarts_are_no_problem),
        cmocka_unit_test(test_a_long_reason_keeps_its_remedy),
        cmocka_unit_test(test_long_wait_for_a_restart),
        cmocka_unit_test(test_flapping_ends_with_a_new_start_or_a_failure),
        cmocka_unit_test(test_stop_ends_flapping_and_failure),
        cmocka_unit_test(test_waiting_for_a_service),
        cmocka_unit_test(test_machine_that_retries),
        cmocka_unit_test(test_long_jobs_and_their_queue_are_no_problem),
        cmocka_unit_test(test_a_held_back_copy_keeps_its_problem_while_it_prepares_again),
        cmocka_unit_test(test_a_unit_keeps_its_problem_while_its_peer_prepares_again),
        cmocka_unit_test(test_an_election_ends_no_problem_of_a_queued_job),
        cmocka_unit_test(test_failed_job),
        cmocka_unit_test(test_the_failure_of_a_piped_job_is_its_clients),
        cmocka_unit_test(test_a_new_run_of_a_global_oneshot_ends_no_failure),
        cmocka_unit_test(test_failed_run_of_a_timer_lasts_until_a_run_succeeds),
        cmocka_unit_test(test_healthy_rollout_and_planned_pauses_are_no_problem),
        cmocka_unit_test(test_rollout_that_fails),
        cmocka_unit_test(test_rollout_without_progress),
        cmocka_unit_test(test_pause_whose_cause_has_gone),
        cmocka_unit_test(test_stall_whose_instances_are_up_again),
        cmocka_unit_test(test_drain_is_no_problem),
        cmocka_unit_test(test_units_are_folded_into_a_lost_machine),
        cmocka_unit_test(test_hung_and_missing_machines),
        cmocka_unit_test(test_health_of_a_host),
        cmocka_unit_test(test_a_full_disk_with_data),
        cmocka_unit_test(test_findings_of_a_host),
        cmocka_unit_test(test_closed_cluster_port),
        cmocka_unit_test(test_private_ports),
        cmocka_unit_test(test_a_lost_address),
        cmocka_unit_test(test_a_wrong_clock),
        cmocka_unit_test(test_voters),
        cmocka_unit_test(test_certificates),
        cmocka_unit_test(test_election_neither_ends_nor_begins_a_problem),
        cmocka_unit_test(test_problems_are_stored_after_an_upgrade),
        cmocka_unit_test(test_healthy_cluster_has_nothing_to_examine),
        cmocka_unit_test(test_advice_can_be_pasted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
