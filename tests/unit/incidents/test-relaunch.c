/* SPDX-License-Identifier: Apache-2.0 */
/* Incidents in which a launched service is down: it comes back by itself, tries another machine, or stays
 * down. */
#include <config.h>

#include <string.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/events/problems.h"
#include "tests/sim/sim-systemd.h"
#include "tests/unit/support/incident.h"

#define X           "x.service"
#define ON_3        X_FLEET "MachineID=h03\n"
#define RESTARTS    SERVICE(1) SIM_RESTART
#define WITH(line)  "[Unit]\n" line RESTARTS
#define FAILS_ON_1  "[Service]\nExecStart=" SIM_FALSE "-1\n"
#define OUTAGE_MS   20000u
#define RECOVERY_MS 90000u
#define HOUR_MS     3600000u

/* Each variant has its own kind of outage. */
static const char *const texts[] = {RESTARTS ON_3, WITH(SIM_REQUIRES) ON_3, WITH(SIM_BINDS_TO) ON_3};
#define OUTAGES ARRAY_SIZE(texts)

static void running(const char *text)
{
    apply(X, text);
    pass(10000);
    assert_non_null(process_on(3, X));
    watch_units(X);
}

static bool is_down(void)
{
    const struct sim_unit *unit = sim_systemd_unit(HOST(3), X);

    return unit->state == SIM_FAILED || unit->state == SIM_INACTIVE;
}

/* Returns when systemd has left the service down. */
static void begin_outage(unsigned variant)
{
    for (unsigned ms = 0; !is_down(); ms += 100) {
        assert_true(ms < HOUR_MS);
        (variant % OUTAGES == 0 ? sim_database_is_away : sim_base_crashes)(HOST(3), OUTAGE_MS);
        pass(100);
    }
}

static const struct registry_problem *failure(void)
{
    return registry_problem(sim_truth(), "unit-failed", X, HOST(3)->machine_id);
}

static void assert_stays_down(void)
{
    pass(5000);
    watch_units(X);
    pass(10 * REST_MS);
    assert_null(process_on(3, X));
    assert_int_equal(watched.starts, 0);
    assert_null(strstr(scheduler_problems(sim_leader()->scheduler, PROBLEM_UNIT_FAILED)->reason, "again"));
}

static void an_outage_ends_by_itself(unsigned variant)
{
    running(texts[variant % OUTAGES]);
    begin_outage(variant);
    pass(OUTAGE_MS + RECOVERY_MS);
    assert_non_null(process_on(3, X));
    assert_null(registry_first_problem(sim_truth()));
}

/* fleetd sees nothing of the outage, and has no leader afterwards. */
static void it_needs_neither_a_leader_nor_a_witness(unsigned variant)
{
    running(texts[variant % OUTAGES]);
    sim_fleetd_kill(HOST(3));
    for (unsigned i = 0; i < 3; i++)
        sim_power_cut(HOST(i));
    begin_outage(variant);
    pass(variant < 2 * OUTAGES ? 1000 : 2 * OUTAGE_MS);
    sim_fleetd_start(HOST(3));
    pass(OUTAGE_MS + RECOVERY_MS);
    assert_non_null(process_on(3, X));
}

static void an_hour_of_crashes_is_one_problem(unsigned variant)
{
    uint64_t since_wall_ms;

    running(RESTARTS ON_3);
    sim_database_is_away(HOST(3), 2 * HOUR_MS);
    pass(5 * REST_MS);
    since_wall_ms = failure()->since_wall_ms;
    watch_units(X);
    for (unsigned ms = 0; ms < HOUR_MS; ms += 250) {
        pass(250);
        if (ms == HOUR_MS / 2 && variant % 2 == 1) {
            sim_fleetd_kill(HOST(variant == 1 ? 3 : 0));
            sim_fleetd_start(HOST(variant == 1 ? 3 : 0));
        }
        assert_ptr_equal(registry_first_problem(sim_truth()), failure());
        assert_null(registry_next_problem(failure()));
        assert_int_equal(failure()->since_wall_ms, since_wall_ms);
    }
    assert_in_range(watched.starts, 50 * 5, 61 * 7); /* systemd's burst once a minute. */
}

static void a_stop_on_the_host_stays(unsigned variant)
{
    running(texts[variant % OUTAGES]);
    if (variant >= OUTAGES) {
        begin_outage(variant);
        pass(2000);
    }
    sim_unit_job(HOST(3)->systemd, sim_systemd_unit(HOST(3), X), SIM_JOB_STOP);
    pass(REST_MS);
    sim_fleetd_kill(HOST(3));
    sim_base_crashes(HOST(3), OUTAGE_MS);
    sim_fleetd_start(HOST(3));
    assert_stays_down();
}

static void its_own_start_limit_gives_up(unsigned variant)
{
    running(WITH("StartLimitBurst=5\n") ON_3);
    begin_outage(0);
    assert_stays_down();
}

static void a_users_stop_ends_the_attempts(unsigned variant)
{
    running(texts[variant]);
    begin_outage(variant);
    set_desired(X, "loaded");
    pass(10 * REST_MS);
    assert_null(process_on(3, X));
    assert_null(registry_first_problem(sim_truth()));
}

/* ---- the next machine ---- */

/* The unit runs on 'from', which is lost. Only h01, where it fails, takes it at first. */
static void fail_over_to_1(const char *text, unsigned from)
{
    allow_only(from == 0 ? "0" : "3");
    apply(X, text);
    pass(REST_MS);
    assert_non_null(process_on(from, X));
    allow_only("1");
    sim_power_cut(HOST(from));
    pass(REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(1)->machine_id);
}

/* Variants: with and without Restart=; the lost machine is the leader or not. Law 4 allows no second copy. */
static void a_moved_unit_tries_the_next_machine(unsigned variant)
{
    fail_over_to_1(variant % 2 == 0 ? FAILS_ON_1 X_FLEET : FAILS_ON_1 SIM_RESTART X_FLEET,
                   variant % 4 < 2 ? 3 : 0);
    allow_only("12");
    pass(RECOVERY_MS);
    assert_non_null(process_on(2, X));
    assert_non_null(strstr(registry_unit(sim_truth(), X)->reason, "could not run on h01: "));
    assert_false(registry_unit(sim_truth(), X)->is_arriving);
}

static void a_unit_that_has_arrived_stays(unsigned variant)
{
    fail_over_to_1(SERVICE(1) X_FLEET, 3);
    allow_only("012");
    sim_systemd_meddle(HOST(1), sim_systemd_unit(HOST(1), X), true);
    pass(10 * REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(1)->machine_id);
}

static void some_units_try_no_further_machine(unsigned variant)
{
    static const char *const others[] = {
        FAILS_ON_1 X_FLEET "FailureLimitBurst=0\n",
        FAILS_ON_1 "StateDirectory=x\n" X_FLEET,
    };

    request("PATCH", "settings", json_pack("{s:{s:s}}", "settings", "sticky_state", "no"));
    fail_over_to_1(others[variant], 3);
    allow_only("012");
    pass(10 * REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(1)->machine_id);
}

static void a_unit_that_had_failed_before_stays(unsigned variant)
{
    allow_only("3");
    running(FAILS_ON_1 X_FLEET);
    sim_systemd_meddle(HOST(3), sim_systemd_unit(HOST(3), X), true);
    pass(10000);
    allow_only("1");
    sim_power_cut(HOST(3));
    pass(REST_MS);
    allow_only("012");
    pass(10 * REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(1)->machine_id);
}

/* No machine can prepare the job, which tries each of them again after a while. */
static void a_job_does_not_stop_the_service_beside_it(unsigned variant)
{
    change_units(
        unit_to_apply(X, SERVICE(1) X_FLEET "OnDisconnect=stop\nFailureLimitIntervalSec=20\n", "launched"),
        unit_to_apply("job.service",
                      SERVICE(2) "Type=oneshot\n" X_FLEET "MachineOf=" X "\nExecPrepare=" SIM_FALSE
                                 "\nPrepareTimeoutSec=1h\nFailureLimitIntervalSec=20\n",
                      "launched"));
    pass(15000);
    watch_units(X);
    pass(5 * REST_MS);
    assert_int_equal(watched.least_active, 1);
    assert_int_equal(watched.starts, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        INCIDENT(an_outage_ends_by_itself, 3 * OUTAGES),
        INCIDENT(it_needs_neither_a_leader_nor_a_witness, 3 * OUTAGES),
        INCIDENT(an_hour_of_crashes_is_one_problem, 4),
        INCIDENT(a_stop_on_the_host_stays, 2 * OUTAGES),
        INCIDENT(its_own_start_limit_gives_up, 2),
        INCIDENT(a_users_stop_ends_the_attempts, OUTAGES),
        INCIDENT(a_moved_unit_tries_the_next_machine, 8),
        INCIDENT(a_unit_that_has_arrived_stays, 1),
        INCIDENT(some_units_try_no_further_machine, 2),
        INCIDENT(a_unit_that_had_failed_before_stays, 1),
        INCIDENT(a_job_does_not_stop_the_service_beside_it, 2),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
