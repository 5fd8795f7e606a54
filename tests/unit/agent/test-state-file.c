/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the agent's state file: its records are read again, whatever has happened to the file. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/state_file.h"

#define HASH "86943ac9f3754cb90f8dd38bf6da7b0cad074592"
#define RUN  "0123456789abcdef0123456789abcdef"

struct seen {
    char name[64];
    struct agent_record record;
    unsigned count, forgotten;
};

static void on_record(const char *name, const struct agent_record *record, void *data)
{
    struct seen *seen = data;

    seen->count++;
    if (record == NULL) {
        seen->forgotten++;
        return;
    }
    snprintf(seen->name, sizeof seen->name, "%s", name);
    seen->record = *record;
}

static struct seen read_file(const char *path)
{
    struct agent_records records;
    struct seen seen = {0};

    agent_records_open(&records, path, on_record, &seen);
    agent_records_done(&records);
    return seen;
}

static void write_file(const char *path, const char *text)
{
    _cleanup_(fclosep) FILE *f = fopen(path, "we");

    assert_non_null(f);
    fputs(text, f);
}

static void test_records(void **state)
{
    const char *path = "test-agent-state-file.tmp";
    const struct agent_record record = {.hash = HASH,
                                        .generation = 7,
                                        .asked = 6,
                                        .launched = true,
                                        .restart = true,
                                        .halfway = true,
                                        .result = "done",
                                        .restarting = 9,
                                        .invocation = RUN,
                                        .earlier_run = true,
                                        .stops_with_lease = true,
                                        .start_sent = true,
                                        .served = {.ports = 5, .has_stopped = true},
                                        .relaunch = {7, 8, 20000, RELAUNCH_REQUIREMENT, true},
                                        .displaced = true};
    struct agent_records records;
    struct seen seen = {0};

    unlink(path);
    agent_records_open(&records, path, on_record, &seen);
    agent_records_begin(&records);
    agent_records_note(&records, "a.service", &record);
    agent_records_end(&records);
    agent_records_note(&records, "b.service", NULL);
    agent_records_flush(&records);
    agent_records_done(&records);
    assert_int_equal(seen.count, 0);

    seen = read_file(path);
    assert_int_equal(seen.count, 7); /* Each further line of a record repeats it. */
    assert_int_equal(seen.forgotten, 1);
    assert_string_equal(seen.name, "a.service");
    assert_string_equal(seen.record.hash, record.hash);
    assert_int_equal(seen.record.generation, record.generation);
    assert_int_equal(seen.record.asked, record.asked);
    assert_true(seen.record.launched);
    assert_true(seen.record.restart && seen.record.halfway && seen.record.start_sent);
    assert_string_equal(seen.record.result, record.result);
    assert_int_equal(seen.record.restarting, record.restarting);
    assert_string_equal(seen.record.invocation, record.invocation);
    assert_true(seen.record.displaced && seen.record.earlier_run && seen.record.stops_with_lease);
    assert_int_equal(seen.record.served.ports, 5);
    assert_true(seen.record.served.has_stopped);
    assert_true(seen.record.relaunch.up_us == 7 && seen.record.relaunch.stopped_us == 8);
    assert_int_equal(seen.record.relaunch.pause_ms, 20000);
    assert_true(seen.record.relaunch.cause == RELAUNCH_REQUIREMENT && seen.record.relaunch.was_stopped);
    unlink(path);
}

/* Lines of versions without restarts are shorter. */
static void test_older_lines(void **state)
{
    const char *path = "test-agent-state-file.tmp";
    struct seen seen;

    write_file(path, "fleet-agent 1\na.service " HASH " 7 6 1 0 done\n");
    seen = read_file(path);
    assert_int_equal(seen.count, 1);
    assert_int_equal(seen.record.asked, 6);
    assert_false(seen.record.restart || seen.record.halfway);
    assert_int_equal(seen.record.restarting, 0);
    assert_string_equal(seen.record.invocation, "");
    assert_string_equal(seen.record.result, "done");
    unlink(path);
}

static void test_damaged_lines(void **state)
{
    static const char *const lines[] = {"a.service", "a.service " HASH " 7 6 1 0",
                                        "a.service " HASH " 7 6 1 0 done 9",
                                        "a.service " HASH " 7 6 1 0 done 9 " RUN " more"};
    const char *path = "test-agent-state-file.tmp";

    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        _cleanup_(freep) char *text = xasprintf("fleet-agent 1\n%s\n", lines[i]);

        write_file(path, text);
        assert_int_equal(read_file(path).count, 0);
    }
    write_file(path, "fleet-agent 1\na.service " HASH " 7 6 1 0 done 9 " RUN); /* Incomplete. */
    assert_int_equal(read_file(path).count, 0);
    unlink(path);
}

/* A soft reboot keeps the file, but its records are no longer true. */
static void test_another_boot(void **state)
{
    const char *path = "test-agent-state-file.tmp";
    struct agent_records records;
    struct seen seen = {0};

    unlink(path);
    agent_records_open(&records, path, on_record, &seen);
    records.boot_id = xstrdup(RUN);
    agent_records_begin(&records);
    agent_records_note(&records, "a.service", &(struct agent_record){.hash = HASH, .generation = 7});
    agent_records_end(&records);
    agent_records_done(&records);
    agent_records_expire(path, RUN);
    assert_int_equal(read_file(path).count, 1);
    agent_records_expire(path, "0" RUN);
    assert_int_equal(read_file(path).count, 0);
    write_file(path, "fleet-agent 1\na.service " HASH
                     " 7 6 1 0 done\n"); /* From fleetd 2.0, which wrote no boot. */
    agent_records_expire(path, RUN);
    assert_int_equal(read_file(path).count, 1);
    unlink(path);
}

/* fleetd was killed after it had requested the restart for generation 47, which was to end the run RUN. */
static void test_a_restart_without_its_reply(void **state)
{
    static const struct {
        const char *what, *run;
        struct agent_record record;
        bool is_missed;
    } rows[] = {
        {"another run has begun", "f", {.launched = true, .asked = 26, .restarting = 47}, true},
        {"the earlier run goes on", RUN, {.launched = true, .asked = 26, .restarting = 47}, false},
        {"the reply has come", "f", {.launched = true, .asked = 47, .restarting = 47}, false},
        {"it was a stop", "f", {.asked = 26, .restarting = 47}, false},
        {"only the stop was sent", "f", {.launched = true, .restarting = 47, .halfway = true}, false},
        {"the start was sent",
         "f",
         {.launched = true, .restarting = 47, .halfway = true, .start_sent = true},
         true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct agent_record record = rows[i].record;

        strcpy(record.invocation, RUN);
        if (agent_record_misses_restart(&record, rows[i].run) != rows[i].is_missed)
            fail_msg("%s", rows[i].what);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_records),
        cmocka_unit_test(test_older_lines),
        cmocka_unit_test(test_damaged_lines),
        cmocka_unit_test(test_another_boot),
        cmocka_unit_test(test_a_restart_without_its_reply),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
