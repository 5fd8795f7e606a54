/* SPDX-License-Identifier: Apache-2.0 */
/* Incidents in which a host's fleetd is killed, or its disk is full, while a unit changes. */
#include <config.h>

#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/credentials.h"
#include "tests/sim/sim-systemd.h"
#include "tests/unit/support/incident.h"

#define X       "x.service"
#define ON_3    X_FLEET "MachineID=h03\n"
#define LEASED  "TimeoutStopSec=3\n" ON_3 "OnDisconnect=stop\n"
#define INSTALL "[Install]\nWantedBy=multi-user.target\n"
#define JOB(n)  SERVICE(n) "Type=oneshot\nEnvironment=" SIM_WORK "600000\n" ON_3 "RunOnce=yes\n"
#define SHORT   SERVICE(1) "Type=oneshot\nEnvironment=" SIM_WORK "20\n"
#define ACTIONS 40u /* More than fleetd needs for an update. A variant kills it before one of them. */

static void running(const char *text)
{
    apply(X, text);
    pass(10000);
    assert_non_null(process_on(3, X));
    watch_units(X);
}

static void assert_runs_after(unsigned starts)
{
    pass(REST_MS);
    assert_non_null(process_on(3, X));
    assert_int_equal(watched.starts, starts);
}

/* The new leader still waits for the old one's lease, and would withdraw a unit that is reported as down. */
static void a_new_fleetd_waits_for_systemd_before_it_reports(unsigned variant)
{
    running(SERVICE(1) LEASED);
    sim_power_cut(HOST(0));
    pass(4000);
    sim_fleetd_kill(HOST(3));
    apply_at_once(X, SERVICE(1) LEASED "Labels=a=b\n");
    sim_fleetd_start(HOST(3));
    HOST(3)->systemd->busy_until_ms = sim.now_ms + 500;
    assert_runs_after(0);
}

static void a_restart_survives_new_options(unsigned variant)
{
    running(SERVICE(1) ON_3);
    sim_fleetd_kill(HOST(3));
    restart(X, true);
    apply_at_once(X, SERVICE(1) ON_3 "Labels=a=b\n");
    sim_fleetd_start(HOST(3));
    assert_runs_after(1);
}

/* The first start job ends while the request for a restart is on its way to systemd. */
static void the_end_of_an_earlier_job_completes_no_restart(unsigned variant)
{
    const struct sim_unit *unit;
    uint64_t generation;
    uint32_t job;

    apply(X, SERVICE(1) "Type=oneshot\nEnvironment=" SIM_WORK "600000\n" ON_3);
    pass(10000);
    unit = sim_systemd_unit(HOST(3), X);
    generation = unit->generation;
    job = unit->job_id;
    HOST(3)->systemd->busy_until_ms = sim.now_ms + 1000;
    restart(X, true);
    for (unsigned ms = 0; ms < 5000 && unit->generation == generation; ms++) {
        if (HOST(3)->systemd->busy_until_ms < sim.now_ms + 5)
            HOST(3)->systemd->busy_until_ms = sim.now_ms + 5;
        pass(1);
    }
    assert_true(unit->generation > generation && unit->job_id == job);
    sim_signal_job(HOST(3)->systemd, X, job, "done");
    pass(REST_MS);
    assert_true(unit->job_id != job && unit->job != SIM_JOB_NONE);
    assert_true(scheduler_report(sim_leader()->scheduler, HOST(3)->machine_id, X)->generation <
                unit->generation);
}

static void an_interrupted_stop_is_not_an_operators(unsigned variant)
{
    running(SERVICE(1) ON_3);
    sim_fleetd_kill_in(HOST(3), 1 + variant);
    set_desired(X, "loaded");
    pass(50);
    sim_link_set(0, 3, false); /* The next fleetd hears only of the last command. */
    apply_at_once(X, SERVICE(1) ON_3 "Labels=a=b\n");
    set_desired(X, "launched");
    pass(4000);
    sim_link_heal_all();
    pass(REST_MS);
    assert_non_null(process_on(3, X));
}

/* Between a stop and a start, a unit that wants it could start it, and fleetd would restart that run. */
static void an_enabled_unit_restarts_once(unsigned variant)
{
    running(SERVICE(1) ON_3 INSTALL);
    apply(X, SERVICE(2) ON_3 INSTALL);
    for (unsigned ms = 0; ms < REST_MS && sim_systemd_unit(HOST(3), X)->job == SIM_JOB_NONE; ms++)
        pass(1);
    assert_int_equal(sim_systemd_unit(HOST(3), X)->job, SIM_JOB_RESTART);
    assert_runs_after(1);
}

static void a_prepared_unit_with_a_lease_restarts_once(unsigned variant)
{
    running(CONTAINER("x") "[Service]\n" LEASED);
    sim_fleetd_kill_in(HOST(3), 1 + variant);
    apply_at_once(X, CONTAINER("x") "[Service]\nNice=1\n" LEASED "ExecPrepare=/bin/true\n");
    assert_runs_after(1);
}

static void an_interrupted_restart_brings_the_new_credential(unsigned variant)
{
    set_credential("key", "old");
    running(SERVICE(1) "ImportCredential=key\n" ON_3);
    sim_fleetd_kill_in(HOST(3), 1 + variant);
    set_credential("key", "new");
    assert_runs_after(1);
    assert_int_equal(process_on(3, X)->credentials.count, 1);
    assert_true(str_has_suffix(process_on(3, X)->credentials.items[0], "new"));
}

/* The value arrives between the assignment of a revision and its start. A variant sets it a little later. */
static void a_value_during_an_update_is_not_reported_early(unsigned variant)
{
    const struct registry_credential *credential;
    bool is_old;

    set_credential("key", "old");
    running(CONTAINER("x") "Secret=key\n" ON_3);
    apply(X, CONTAINER("x") "Secret=key\nEnvironment=A=1\n" ON_3);
    for (unsigned ms = 0; ms < REST_MS && strstr(registry_unit(sim_truth(), X)->content->text, "A=1") == NULL;
         ms++)
        pass(1);
    pass(UINT64_C(5) * variant);
    set_credential_for_later("key", "new");
    pass(REST_MS);
    credential = registry_credential(sim_truth(), "key");
    is_old = str_has_suffix(process_on(3, X)->credentials.items[0], "old");
    assert_int_equal(scheduler_lacks_value(sim_leader()->scheduler, sim_truth(),
                                           registry_unit(sim_truth(), X), credential),
                     is_old);
}

/* With the older drop-in, the success would be recorded for the older revision, and the job would run again.
 * Every second write to a full disk fails. */
static void a_full_disk_leaves_a_job_no_older_dropin(unsigned variant)
{
    const struct sim_unit *job;

    running(JOB(1));
    HOST(3)->disk_full = true;
    apply(X, JOB(2));
    restart(X, true);
    pass(REST_MS);
    job = process_on(3, X);
    if (job != NULL && job->loaded_dropin.job != 0)
        assert_string_equal(job->loaded_dropin.hash, job->running_hash);
}

static void a_moved_timer_repeats_no_unreported_run(unsigned variant)
{
    change_units(unit_to_apply(X, SHORT ON_3, "loaded"),
                 unit_to_apply("x.timer", "[Timer]\nOnCalendar=*:*:0/30\nPersistent=yes\n", "launched"));
    pass(REST_MS);
    pass(sim_systemd_unit(HOST(3), X)->began_ms + 59000 - sim.now_ms);
    watch_units(X);
    sim_fleetd_kill(HOST(3));
    pass(5000);
    assert_int_equal(watched.starts, 1);
    apply_at_once(X, SHORT X_FLEET "MachineID=h02\n");
    pass(1000);
    sim_fleetd_start(HOST(3));
    pass(22000);
    assert_non_null(sim_systemd_unit(HOST(2), "x.timer"));
    assert_int_equal(watched.starts, 1);
}

/* A timer has started the unit while the lease keeper was stopping. That start would run with the next
 * keeper, although the unit has left the host. */
static void a_unit_that_leaves_takes_its_queued_start_along(unsigned variant)
{
    struct systemd *systemd = HOST(3)->systemd;
    struct sim_unit *unit;

    change_units(unit_to_apply(X, SHORT LEASED, "loaded"), NULL);
    pass(10000);
    unit = sim_systemd_unit(HOST(3), X);
    if (variant % 2 == 1)
        sim_unit_set_state(systemd, unit, SIM_FAILED);
    systemd->keeper.state = SIM_DEACTIVATING;
    sim_unit_job(systemd, unit, SIM_JOB_START);
    pass(100);
    set_desired(X, "inactive");
    pass(1000);
    assert_null(unit->text);
    assert_int_equal(unit->job, SIM_JOB_NONE);
}

/* systemd may still have an earlier revision of the service, and the timer would run that. */
static void a_timer_waits_for_the_link_of_its_service(unsigned variant)
{
    HOST(3)->systemd->unlinkable = X;
    change_units(unit_to_apply(X, SHORT ON_3, "loaded"),
                 unit_to_apply("x.timer", "[Timer]\nOnCalendar=*:*:0/30\n", "launched"));
    pass(10000);
    assert_non_null(sim_systemd_unit(HOST(3), "x.timer"));
    assert_int_equal(HOST(3)->systemd->starts, 0);
    HOST(3)->systemd->unlinkable = NULL;
    pass(REST_MS);
    assert_int_equal(sim_systemd_unit(HOST(3), "x.timer")->state, SIM_ACTIVE);
}

/* fleetd stops between the writing of a revision and its restart. The next one finds a third revision, which
 * needs a preparation, but no restart after the second. */
static void a_further_revision_hides_no_due_restart(unsigned variant)
{
    apply_with_file(X, SERVICE(1) LEASED);
    pass(REST_MS);
    restart(X, true);
    pass(REST_MS);
    apply_at_once(X, SERVICE(2) LEASED);
    pass(UINT64_C(2) * variant);
    sim_fleetd_stop(HOST(3));
    pass(100);
    apply_at_once(X, SERVICE(2) LEASED "ExecPrepare=" SIM_SLOW "\n");
    sim_fleetd_start(HOST(3));
    pass(2 * REST_MS);
    assert_non_null(process_on(3, X));
    assert_non_null(strstr(sim_content_text(process_on(3, X)->running_hash), "/bin/work 2"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        INCIDENT(a_new_fleetd_waits_for_systemd_before_it_reports, 4),
        INCIDENT(a_restart_survives_new_options, 2),
        INCIDENT(the_end_of_an_earlier_job_completes_no_restart, 2),
        INCIDENT(an_interrupted_stop_is_not_an_operators, ACTIONS / 4),
        INCIDENT(an_enabled_unit_restarts_once, 2),
        INCIDENT(a_prepared_unit_with_a_lease_restarts_once, ACTIONS),
        INCIDENT(an_interrupted_restart_brings_the_new_credential, ACTIONS),
        INCIDENT(a_full_disk_leaves_a_job_no_older_dropin, 24),
        INCIDENT(a_moved_timer_repeats_no_unreported_run, 2),
        INCIDENT(a_unit_that_leaves_takes_its_queued_start_along, 4),
        INCIDENT(a_timer_waits_for_the_link_of_its_service, 2),
        INCIDENT(a_further_revision_hides_no_due_restart, 12),
        INCIDENT(a_value_during_an_update_is_not_reported_early, 24),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
