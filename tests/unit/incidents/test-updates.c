/* SPDX-License-Identifier: Apache-2.0 */
/* Incidents in which an update could stop too many copies, or start one too many. */
#include <config.h>

#include "tests/unit/support/incident.h"

#define X           "x.service"
#define START_FIRST X_FLEET "UpdateOrder=start-first\n"
#define FAILS_ON_1  "[Service]\nExecStart=" SIM_FALSE "-1\n"
#define THREE       X_FLEET "Replicas=3\nFailureLimitBurst=0\n"

/* X runs on h03, and a second copy can only go to h01. */
static void running(const char *text)
{
    allow_only("3");
    apply(X, text);
    pass(REST_MS);
    allow_only("13");
    watch_units(X);
}

/* The new copy fails, and then loses its machine. */
static void assert_falls_back(void)
{
    const uint32_t run = process_on(3, X)->run;

    pass(2 * REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(1)->machine_id);
    sim_power_cut(HOST(1));
    pass(REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(3)->machine_id);
    assert_non_null(process_on(3, X));
    assert_int_equal(process_on(3, X)->run, run);
}

static void a_failed_restart_spares_the_old_copy(unsigned variant)
{
    running(FAILS_ON_1 START_FIRST);
    restart(X, false);
    assert_falls_back();
}

static void a_failed_revision_with_an_inherited_restart_spares_the_old_copy(unsigned variant)
{
    set_credential("key", "old");
    running(FAILS_ON_1 "ImportCredential=key\n" START_FIRST);
    set_credential("key", "new");
    assert_falls_back();
    reboot(1);
    apply(X, FAILS_ON_1 "ImportCredential=key\nNice=1\n" START_FIRST);
    assert_falls_back();
}

static void a_credential_during_a_preparation_restarts_nothing_in_place(unsigned variant)
{
    set_credential("key", "old");
    running(SERVICE(1) "ImportCredential=key\n" START_FIRST);
    apply(X, SERVICE(1) "ImportCredential=key\n" START_FIRST "ExecPrepare=" SIM_SLOW "\n");
    pass(5000 + UINT64_C(10000) * variant);
    set_credential("key", "new");
    pass(2 * REST_MS);
    assert_int_equal(watched.least_active, 1);
    assert_int_equal(watched.starts, 1);
}

static void apply_with_web(const char *unit, const char *text, const char *web_text)
{
    change_units(unit_to_apply(unit, text, "launched"), unit_to_apply("web@.service", web_text, "launched"));
    pass(2 * REST_MS);
}

static void replicas_that_leave_their_peer_are_updated_in_turn(unsigned variant)
{
    apply_with_web(X, SERVICE(1) X_FLEET, SERVICE(1) THREE "MachineOf=" X "\n");
    watch_units("web@");
    apply_with_web(X, SERVICE(2) X_FLEET, SERVICE(2) THREE);
    assert_int_equal(watched.starts, 3);
    assert_int_equal(watched.least_active, 2);
}

static void the_pair_with_a_failed_replica_is_updated_first(unsigned variant)
{
    static const char *const replicas[] = {"web@1.service", "web@2.service", "web@3.service"};

    allow_only("3");
    apply_with_web("x@.service", SERVICE(1) THREE, SERVICE(1) THREE "MachineOf=x@%i.service\n");
    sim_systemd_meddle(HOST(3), sim_systemd_unit(HOST(3), replicas[variant]), true);
    pass(5000);
    watch_units("web@");
    apply_with_web("x@.service", SERVICE(2) THREE, SERVICE(2) THREE "MachineOf=x@%i.service\n");
    assert_int_equal(watched.starts, 3);
    assert_int_equal(watched.least_active, 2);
}

static void a_unit_that_was_global_waits_for_its_other_copies(unsigned variant)
{
    apply(X, SERVICE(1) X_FLEET "Global=yes\n");
    pass(REST_MS);
    watch_units(X);
    sim_fleetd_kill(HOST(2));
    sim_fleetd_kill(HOST(3));
    apply(X, SERVICE(2) X_FLEET "MachineID=h03\n");
    pass(1000);
    sim_fleetd_start(HOST(3));
    pass(5000);
    assert_int_equal(watched.starts, 0);
    sim_fleetd_start(HOST(2));
    pass(REST_MS);
    assert_int_equal(watched.starts, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        INCIDENT(a_failed_restart_spares_the_old_copy, 2),
        INCIDENT(a_failed_revision_with_an_inherited_restart_spares_the_old_copy, 2),
        INCIDENT(a_credential_during_a_preparation_restarts_nothing_in_place, 4),
        INCIDENT(replicas_that_leave_their_peer_are_updated_in_turn, 2),
        INCIDENT(the_pair_with_a_failed_replica_is_updated_first, 3),
        INCIDENT(a_unit_that_was_global_waits_for_its_other_copies, 2),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
