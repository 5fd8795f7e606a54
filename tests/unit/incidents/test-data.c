/* SPDX-License-Identifier: Apache-2.0 */
/* Incidents with restored backups, and with units that could run apart from their data. */
#include <config.h>

#include "fleetd/scheduler/credentials.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/events/problems.h"
#include "tests/unit/support/incident.h"

#define DB     "db.service"
#define READER "reader.service"
#define STICKY SERVICE(1) "StateDirectory=db\n" X_FLEET "Sticky=yes\n"
#define WRITES CONTAINER("db") "Volume=rows:/data\n"
#define READS  CONTAINER("reader") "Volume=rows:/data:ro\n"

static void running_on_3(const char *unit, const char *text)
{
    allow_only("3");
    apply(unit, text);
    pass(REST_MS);
    allow_only("0123");
}

static void move_to(unsigned host)
{
    request("POST", "homes",
            json_pack("{s:s, s:s, s:s}", "unit", DB, "state", "empty", "machineID", HOST(host)->machine_id));
    pass(REST_MS);
    assert_non_null(process_on(host, DB));
}

/* Without the lease, the unit would run twice after a split. */
static void a_restore_brings_a_lease_back(unsigned variant)
{
    struct strbuf backup = {0};

    running_on_3(DB, SERVICE(1) X_FLEET "OnDisconnect=stop\n");
    restart(DB, true);
    pass(REST_MS);
    sim_backup_make(&backup);
    apply(DB, SERVICE(1) X_FLEET);
    pass(REST_MS);
    restore(&backup, "123");
    assert_non_null(process_on(3, DB));
    assert_true(process_on(3, DB)->under_lease);
}

/* The new lease starts the unit while its assignment is being prepared. So the process has the value that the
 * restore has lost, and its machine must not report the backup's. */
static void a_start_by_the_lease_hides_no_lost_value(unsigned variant)
{
    struct strbuf backup = {0};
    bool has_lost_value;

    set_credential("key", "old");
    apply_with_file(DB, SERVICE(1) "ImportCredential=key\n" X_FLEET "MachineID=h03\nOnDisconnect=stop\n");
    pass(REST_MS);
    sim_backup_make(&backup);
    set_credential("key", "lost");
    pass(REST_MS);
    restore(&backup, "12");
    sim_fleetd_start(HOST(3));
    pass(REST_MS);
    assert_non_null(process_on(3, DB));
    has_lost_value = str_has_suffix(process_on(3, DB)->credentials.items[0], "lost");
    assert_int_equal(registry_problem(sim_truth(), "credential-missing", DB, "") != NULL, has_lost_value);
}

/* The copy has the newest value of the backup, so only their number tells that it lacks an older one. */
static void a_restored_credential_outdates_a_copy_without_it(unsigned variant)
{
    const bool restarts = variant % 2 == 0;
    struct strbuf backup = {0};

    set_credential("key.a", "older");
    set_credential("key.b", "newer");
    apply(DB, SERVICE(1) "ImportCredential=key.*\n" X_FLEET "MachineID=h03\n");
    pass(REST_MS);
    sim_backup_make(&backup);
    request("DELETE", "credentials/key.a?force=yes", json_object());
    if (restarts)
        restart(DB, true);
    pass(REST_MS);
    restore(&backup, "123");
    assert_int_equal(process_on(3, DB)->credentials.count, restarts ? 1 : 2);
    assert_int_equal(scheduler_lacks_value(sim_leader()->scheduler, sim_truth(),
                                           registry_unit(sim_truth(), DB),
                                           registry_credential(sim_truth(), "key.a")),
                     restarts);
}

/* The host has started a later revision, which has failed. That says nothing of the backup's revision. */
static void a_failed_unit_waits_for_its_job_after_a_restore(unsigned variant)
{
    struct strbuf backup = {0};

    apply(DB, SERVICE(1) X_FLEET "MachineID=h03\nNeeds=migrate.service\n");
    pass(5000);
    sim_backup_make(&backup);
    apply(DB, "[Service]\nExecStart=" SIM_FALSE "\n" X_FLEET "MachineID=h03\n");
    pass(REST_MS);
    watch_units(DB);
    restore(&backup, "123");
    assert_null(process_on(3, DB));
    assert_int_equal(watched.starts, 0);
    apply("migrate.service", SERVICE(1) "Type=oneshot\n" X_FLEET "RunOnce=yes\n");
    pass(REST_MS);
    assert_non_null(process_on(3, DB));
}

/* The job leaves its machine with the data, before that machine counts as lost. */
static void a_move_off_a_dead_home_records_the_interrupted_job(unsigned variant)
{
    const struct registry_unit *job;

    sim_file_write(HOST(3), SIM_DIRECTORIES, "db", "");
    running_on_3(DB, SERVICE(1) "StateDirectory=db\nType=oneshot\nEnvironment=" SIM_WORK "600000\n" X_FLEET
                                "Sticky=yes\nRunOnce=yes\n");
    sim_power_cut(HOST(3));
    if (variant % 2 == 1)
        sim_member_transfer(sim_leader(), NULL);
    pass(3000);
    move_to(2);
    job = registry_unit(sim_truth(), DB);
    assert_int_equal(job->runs.count, 1);
    assert_int_equal(job->runs.items[0].result, RUN_INTERRUPTED);
    assert_string_equal(job->runs.items[0].machine_id, HOST(3)->machine_id);
    sim_power_on(HOST(3));
    sim_fleetd_start(HOST(3));
    pass(REST_MS);
    assert_int_equal(registry_unit(sim_truth(), DB)->runs.count, 1);
}

static void a_unit_that_has_returned_since_the_backup_keeps_its_home(unsigned variant)
{
    struct strbuf backup = {0};

    for (unsigned i = 2; i <= 3; i++)
        sim_file_write(HOST(i), SIM_DIRECTORIES, "db", "");
    running_on_3(DB, STICKY);
    sim_backup_make(&backup);
    move_to(2);
    sim_power_cut(HOST(2)); /* So it does not hear that the unit has left. */
    pass(REST_MS);
    move_to(3);
    restore(&backup, variant == 0 ? "231" : "321");
    reboot(0);
    reboot(3);
    assert_non_null(process_on(3, DB));
}

static void start_writer_on_2(void)
{
    sim_file_write(HOST(2), SIM_VOLUMES, "rows", "");
    apply(DB, WRITES X_FLEET "MachineID=h02\n");
    pass(REST_MS);
}

static void a_drain_brings_a_reader_to_its_data(unsigned variant)
{
    running_on_3(READER, READS);
    start_writer_on_2();
    assert_non_null(process_on(3, READER));
    set_availability(3, "draining");
    pass(REST_MS);
    assert_non_null(process_on(2, READER));
}

static void a_timer_follows_data_that_is_first_written_after_a_restore(unsigned variant)
{
    struct strbuf backup = {0};

    allow_only("3");
    change_units(unit_to_apply(READER, READS "[Service]\nType=oneshot\n", "loaded"),
                 unit_to_apply("reader.timer", "[Timer]\nOnCalendar=*:*:0/30\n", "launched"));
    pass(REST_MS);
    allow_only("23");
    apply(DB, WRITES X_FLEET "MachineID=h02\nNeeds=cache\n");
    pass(5000);
    sim_backup_make(&backup);
    restore(&backup, "321");
    assert_string_equal(registry_unit(sim_truth(), READER)->target, HOST(3)->machine_id);
    start_writer_on_2();
    assert_string_equal(registry_unit(sim_truth(), READER)->target, HOST(2)->machine_id);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        INCIDENT(a_restore_brings_a_lease_back, 2),
        INCIDENT(a_start_by_the_lease_hides_no_lost_value, 16),
        INCIDENT(a_restored_credential_outdates_a_copy_without_it, 2),
        INCIDENT(a_failed_unit_waits_for_its_job_after_a_restore, 2),
        INCIDENT(a_move_off_a_dead_home_records_the_interrupted_job, 4),
        INCIDENT(a_unit_that_has_returned_since_the_backup_keeps_its_home, 2),
        INCIDENT(a_drain_brings_a_reader_to_its_data, 2),
        INCIDENT(a_timer_follows_data_that_is_first_written_after_a_restore, 2),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
