/* SPDX-License-Identifier: Apache-2.0 */
/* Tests what a host notes of ended runs: the text of a note, how a failure is explained, the drop-in that
 * notes a success, and the files on the disk. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/files/dropin.h"
#include "fleetd/agent/files/log_limit.h"
#include "fleetd/agent/jobs/planned_time.h"
#include "fleetd/agent/jobs/recorder_name.h"
#include "fleetd/agent/jobs/run_end.h"
#include "fleetd/agent/jobs/run_files.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/reconcile.h"
#include "fleetd/agent/state.h"
#include "protocol/decode.h"
#include "tests/unit/support/steps.h"

#define HASH "86943ac9f3754cb90f8dd38bf6da7b0cad074592"
#define ID   "0123456789abcdef0123456789abcdef"

static const struct agent_run failed = {
    .unit = "a\\x2db@c.service",
    .invocation = ID,
    .result = RUN_FAILED,
    .generation = 17,
    .hash = HASH,
    .begin_ms = 1000,
    .end_ms = 2000,
    .exit_status = 3,
    .cpu_usec = 4,
    .memory_peak = 5,
    .reason = "exit status 3",
};

static void assert_same(const struct agent_run *a, const struct agent_run *b)
{
    char x[RUN_NOTE_SIZE], y[RUN_NOTE_SIZE];

    run_note_format(a, x);
    run_note_format(b, y);
    assert_string_equal(x, y);
}

static void test_a_note_is_read_again(void **state)
{
    struct agent_run run = failed, read;
    char text[RUN_NOTE_SIZE];

    run_note_format(&run, text);
    assert_true(run_note_parse(text, &read));
    assert_same(&run, &read);
    assert_string_equal(read.unit, failed.unit);
    assert_string_equal(read.reason, "exit status 3");
    run.result = RUN_SUCCEEDED;
    run.reason[0] = '\0';
    run_note_format(&run, text);
    assert_true(run_note_parse(text, &read));
    assert_int_equal(read.result, RUN_SUCCEEDED);
    assert_string_equal(read.reason, "");
}

/* After a power cut a file may be empty or short. No part of a note is taken for a whole one. */
static void test_no_part_of_a_note_counts(void **state)
{
    struct agent_run read;
    char text[RUN_NOTE_SIZE];
    size_t size = run_note_format(&failed, text);

    while (size-- > 0) {
        text[size] = '\0';
        assert_false(run_note_parse(text, &read));
    }
    assert_false(run_note_parse("fleet-run 1 9 " ID " 1 " HASH " 1 1 0 0 0 a.service \n", &read));
    assert_false(run_note_parse("fleet-run 1 1 " ID " 1 short 1 1 0 0 0 a.service \n", &read));
}

static void test_failures_are_explained(void **state)
{
    static const struct {
        struct run_end end;
        enum run_result result;
        unsigned exit_status;
        const char *reason;
    } rows[] = {
        {{.result = "exit-code", .code = CLD_EXITED, .status = 3}, RUN_FAILED, 3, "exit status 3"},
        {{.result = "signal", .code = CLD_KILLED, .status = SIGKILL}, RUN_FAILED, 137, "killed by SIGKILL"},
        {{.result = "core-dump", .code = CLD_DUMPED, .status = SIGSEGV},
         RUN_FAILED,
         139,
         "crashed by SIGSEGV"},
        {{.result = "oom-kill", .code = CLD_KILLED, .status = SIGKILL},
         RUN_FAILED,
         137,
         "killed by the OOM killer"},
        {{.result = "timeout", .code = CLD_KILLED, .status = SIGTERM},
         RUN_EXPIRED,
         143,
         "the time limit was reached (TimeoutStartSec=)"},
        {{.result = "exit-code", .code = CLD_EXITED},
         RUN_FAILED,
         1,
         "a command before or after ExecStart= has failed"},
        {{.result = "exit-code"}, RUN_FAILED, 1, "a command before or after ExecStart= has failed"},
        {{.result = "exit-code", .code = CLD_EXITED, .commands_succeeded = true}, RUN_SUCCEEDED, 0, ""},
        {{.result = "timeout", .code = CLD_EXITED, .commands_succeeded = true},
         RUN_EXPIRED,
         1,
         "the time limit was reached (TimeoutStartSec=)"},
        {{.result = "resources"}, RUN_INTERRUPTED, 0, "this machine had no resources to start it"},
        {{.result = "resources", .reads_environment = true},
         RUN_FAILED,
         1,
         "this machine had no resources to start it, or lacks its EnvironmentFile="},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct agent_run run = {0};

        run_end_explain(&rows[i].end, NULL, &run);
        assert_int_equal(run.result, rows[i].result);
        assert_int_equal(run.exit_status, rows[i].exit_status);
        assert_string_equal(run.reason, rows[i].reason);
    }
}

static void test_a_failed_run_takes_nothing_from_the_next_one(void **state)
{
    static const struct {
        const char *told, *result, *invocation, *reason;
        uint64_t cpu_usec;
    } rows[] = {
        {"1", "exit-code", "1", "exit status 3: busy", 7},
        {"", "exit-code", "1", "exit status 3: busy", 7},
        {"1", "success", "1", "exit status 3: busy", 7},   /* reset-failed. */
        {"2", "exit-code", "2", "exit status 3: busy", 7}, /* fleetd has not seen it begin. */
        {"2", "success", "1", "it was started again before fleetd could read the reason", 0},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct run_end end = {.code = CLD_EXITED, .status = 3, .text = "busy", .cpu_usec = 7};
        struct agent_run run = {.invocation = "1"};

        snprintf(end.invocation, sizeof end.invocation, "%s", rows[i].told);
        snprintf(end.result, sizeof end.result, "%s", rows[i].result);
        end.commands_succeeded = rows[i].cpu_usec == 0; /* Those of the next run. */
        run_end_explain(&end, NULL, &run);
        assert_int_equal(run.result, RUN_FAILED);
        assert_string_equal(run.invocation, rows[i].invocation);
        assert_string_equal(run.reason, rows[i].reason);
        assert_int_equal(run.cpu_usec, rows[i].cpu_usec);
    }
}

static char *make_directory(char *template)
{
    assert_non_null(mkdtemp(template));
    return template;
}

static char *read_text(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    char text[2048];
    size_t size;

    assert_non_null(f);
    size = fread(text, 1, sizeof text, f);
    return xstrndup(text, size);
}

static void test_the_dropin_of_a_job(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX", *directory = make_directory(template);
    struct agent_dropin dropin = {.job = 17, .hash = HASH, .notes = "/a b/100%/$x\"y\\z"}, read;
    struct err err = {0};

    assert_int_equal(agent_dropin_write(directory, "a.service", &dropin, &err), 0);
    {
        _cleanup_(freep) char *text = read_text(directory, "a.service.d/50-fleet.conf"),
                              *recorder = read_text(directory, recorder_name("a.service").text),
                              *expected = xasprintf("[Unit]\nWants=%s\n", recorder_name("a.service").text);

        assert_string_equal(strchr(text, '['), expected);
        assert_non_null(strstr(recorder, "\nRequires=a.service\nAfter=a.service "));
        assert_non_null(strstr(recorder,
                               "\nExecStart=-" LIBEXEC_DIR
                               "/fleet-job-done \"/a b/100%%/$$x\\\"y\\\\z\" \"a.service\" 17 " HASH "\n"));
    }
    read = agent_dropin_read(directory, "a.service");
    assert_int_equal(read.job, 17);
    assert_string_equal(read.hash, HASH);
    assert_false(read.old || read.stop_ms > 0);
    assert_true(agent_dropin_exists(&read));
    assert_string_equal(read.earlier.invocation, "");

    dropin.stop_ms = 1000;
    dropin.token = 4;
    dropin.earlier = (struct earlier_run){ID, 16, HASH};
    assert_int_equal(agent_dropin_write(directory, "a.service", &dropin, &err), 0);
    {
        _cleanup_(freep) char *text = read_text(directory, "a.service.d/50-fleet.conf"),
                              *recorder = read_text(directory, recorder_name("a.service").text);

        assert_non_null(strstr(text, "BindsTo=fleet-lease.service"));
        assert_null(strstr(text, "Exec"));
        assert_non_null(strstr(recorder, " 17 " HASH " " ID " 16 " HASH "\n"));
    }
    read = agent_dropin_read(directory, "a.service");
    assert_true(read.job == 17 && read.stop_ms == 1000 && read.token == 4);
    assert_memory_equal(&read.earlier, &dropin.earlier, sizeof read.earlier);
    assert_int_equal(agent_dropin_remove(directory, "a.service", &err), 0);
    {
        _cleanup_(freep) char *shared = xasprintf("%s/" RECORDER_SHARED, directory);

        assert_int_equal(unlink(shared), 0);
    }
    assert_int_equal(rmdir(directory), 0);
}

static void test_no_dropin_adds_a_command(void **state)
{
    static const struct {
        const char *text;
        int r;
    } table[] = {
        {"[Service]\nEnvironment=A=b\n", 0},
        {"[Service]\nExecStartPost=+/bin/true\n", -EPERM},
        {"[Service]\n ExecCondition = /bin/true\n", -EPERM},
        {"[Socket]\nExecStopPre=/bin/true\n", -EPERM},
        {"[Service]\nRootDirectoryStartOnly=yes\n", -EPERM},
        {"[Service]\nEnvironment=A=b\rExecStart=/bin/true\n", -EINVAL},
        {"[Service]\nEnvironment=A=b\\\\\nExecStart=/bin/true\n", -EINVAL},
        {"[Service]\n# Comment \\\nExecStart=/bin/true\n", -EINVAL},
        {"[Service]\n# Comment \\ \nExecStart=/bin/true\n", -EINVAL},
    };
    char template[] = "/tmp/fleet-test-XXXXXX";
    _cleanup_(closep) int fd = open(make_directory(template), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        assert_int_equal(
            agent_files_write(fd, "70-new.conf", table[i].text, strlen(table[i].text), false, NULL),
            table[i].r);
        assert_int_equal(unlinkat(fd, "70-new.conf", 0) == 0, table[i].r == 0);
    }
    assert_int_equal(rmdir(template), 0);
}

static void test_the_log_limit_stays_off_after_the_end(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX";
    _cleanup_(freep) char *system = xasprintf("%s/system", make_directory(template)),
                          *units = xasprintf("%s/units", template);
    const struct timespec long_ago[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    _cleanup_(closep) int fd = -1;

    assert_true(mkdir(system, 0700) == 0 && mkdir(units, 0700) == 0);
    fd = open(units, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    log_limit_set(system, "new.service", true);
    log_limit_set(system, "old.service", true);
    assert_int_equal(symlinkat("100", fd, "log-rate-limit-burst:host.service"), 0);
    assert_int_equal(utimensat(fd, "log-rate-limit-burst:old.service", long_ago, AT_SYMLINK_NOFOLLOW), 0);
    assert_int_equal(utimensat(fd, "log-rate-limit-burst:host.service", long_ago, AT_SYMLINK_NOFOLLOW), 0);
    log_limit_release(system, "new.service");
    assert_true(agent_files_leads_to(fd, "log-rate-limit-burst:new.service", "0"));
    log_limit_set(system, "new.service", false);
    log_limit_set(system, "host.service", false);
    assert_int_equal(unlinkat(fd, "log-rate-limit-burst:host.service", 0), 0);
    assert_true(rmdir(units) == 0 && rmdir(system) == 0 && rmdir(template) == 0);
}

static void count_run(const struct agent_run *run, void *data)
{
    assert_same(run, &failed);
    ++*(unsigned *)data;
}

static void test_notes_on_the_disk(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX";
    _cleanup_(freep) char *directory = xasprintf("%s/runs", make_directory(template)),
                          *damaged = xasprintf("%s/fedcba9876543210fedcba9876543210", directory),
                          *young = xasprintf("%s/" ID ".new", directory);
    struct agent_run run;
    struct err err = {0};
    unsigned count = 0;

    assert_int_equal(run_files_open(directory, count_run, &count, &err), 0);
    assert_int_equal(run_files_write(directory, &failed, &err), 0);
    assert_int_equal(run_files_sync(directory, ID, &err), 0);
    fclose(fopen(damaged, "we"));
    fclose(fopen(young, "we"));
    assert_int_equal(run_files_open(directory, count_run, &count, &err), 0);
    assert_int_equal(count, 1);
    assert_int_not_equal(access(damaged, F_OK), 0);
    assert_int_equal(access(young, F_OK), 0); /* It is being written. */
    assert_true(run_files_read(directory, ID, &run));
    run_files_remove(directory, ID);
    assert_false(run_files_read(directory, ID, &run));
    assert_int_equal(run_files_sync(directory, ID, &err), 0);
    unlink(young);
    assert_int_equal(rmdir(directory) + rmdir(template), 0);
}

/* ---- what the leader is yet to note ---- */

struct world {
    uv_loop_t loop;
    struct agent agent;
    char *directory;
    Fleet__UnitReport *report; /* A copy of the last one. */
    unsigned reports;
};

static void on_idle(uv_idle_t *idle)
{
    uv_idle_stop(idle);
}

static void begin(struct world *w, char *directory)
{
    *w = (struct world){.directory = directory};
    uv_loop_init(&w->loop);
    w->agent.loop = &w->loop;
    w->agent.reconcile = on_idle;
    uv_idle_init(&w->loop, &w->agent.idle);
    w->agent.closing = true; /* As in agent_new(). */
    agent_runs_init(&w->agent, directory);
    w->agent.closing = false;
    agent_runs_start(&w->agent);
}

static void on_agent_closed(struct agent *agent)
{
}

/* Also waits for the thread. */
static void end(struct world *w)
{
    struct local_unit *unit, *tmp;

    w->agent.closing = true;
    w->agent.on_closed = on_agent_closed;
    w->agent.open_parts = agent_runs_close(&w->agent);
    uv_close((uv_handle_t *)&w->agent.idle, NULL);
    uv_run(&w->loop, UV_RUN_DEFAULT);
    assert_int_equal(w->agent.open_parts, 0);
    assert_int_equal(uv_loop_close(&w->loop), 0);
    agent_runs_done(&w->agent);
    decode_free(TAKE_PTR(w->report));
    HASH_ITER (hh, w->agent.units, unit, tmp)
        agent_unit_free(&w->agent, unit);
}

static struct agent_run ended(unsigned number, enum run_result result, uint64_t generation)
{
    struct agent_run run = failed;

    snprintf(run.unit, sizeof run.unit, "a.service");
    snprintf(run.invocation, sizeof run.invocation, "%032x", number);
    run.result = result;
    run.generation = generation;
    run.end_ms = number;
    return run;
}

static struct local_unit *share_has(struct world *w, uint64_t launch)
{
    struct local_unit *unit = agent_find(&w->agent, "a.service");

    unit = unit != NULL ? unit : agent_unit_new(&w->agent, "a.service");
    unit->desired = AGENT_DESIRED_LAUNCHED;
    unit->is_job = true;
    unit->launch = launch;
    memcpy(unit->hash, HASH, sizeof unit->hash);
    agent_runs_update_unit(&w->agent, unit);
    return unit;
}

static void keep_report(struct world *w, const Fleet__UnitReport *report)
{
    decode_free(w->report);
    w->report = decode_copy(report);
}

/* The runs in the next report of the unit. */
static size_t count_reported(struct world *w)
{
    _cleanup_(unit_report_done) struct unit_report report = {.message = FLEET__UNIT_REPORT__INIT};

    report.message.name = "a.service";
    agent_runs_fill_report(&w->agent, &report);
    keep_report(w, &report.message);
    return report.message.n_ended_runs;
}

static void on_left(const Fleet__UnitReport *report, void *data)
{
    struct world *w = data;

    keep_report(w, report);
    w->reports++;
}

static void test_a_success_outlives_everything_but_a_new_launch(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX", *directory = make_directory(template);
    struct agent_run run = ended(1, RUN_SUCCEEDED, 17);
    struct world w;

    begin(&w, directory);
    agent_runs_add(&w.agent, &run, false);
    assert_true(uv_is_active((uv_handle_t *)&w.agent.runs.sync)); /* The leader may be out of reach. */
    end(&w);

    begin(&w, directory); /* fleetd or the host was started again. */
    assert_true(share_has(&w, 17)->has_succeeded);
    agent_run_noted(&w.agent, run.invocation); /* But the share is not new yet. */
    assert_true(share_has(&w, 17)->has_succeeded);
    end(&w);

    begin(&w, directory);
    assert_true(share_has(&w, 16)->has_succeeded);
    agent_run_noted(&w.agent, run.invocation);
    assert_false(share_has(&w, 18)->has_succeeded);
    end(&w);
    assert_int_equal(rmdir(directory), 0); /* Nobody needs the note any more. */
}

/* The last fleetd has started the job. It succeeds when the next one has read the notes already. */
static void test_a_success_during_the_start_of_fleetd_counts(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX", *directory = make_directory(template);
    const struct agent_run run = ended(1, RUN_SUCCEEDED, 17);
    struct local_unit *unit;
    struct world w;

    begin(&w, directory);
    assert_int_equal(run_files_write(directory, &run, NULL), 0);
    unit = share_has(&w, 17);
    assert_false(agent_runs_add_missed_success(&w.agent, unit)); /* Nobody has started it here. */
    unit->record.asked = 13;
    assert_true(agent_runs_add_missed_success(&w.agent, unit));
    agent_runs_update_unit(&w.agent, unit);
    assert_true(unit->has_succeeded);
    end(&w);
    run_files_remove(directory, run.invocation);
    assert_int_equal(rmdir(directory), 0);
}

/* A leader whose data were restored from a backup does not know what it had noted. */
static void test_a_success_is_reported_while_the_job_is_wanted(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX", *directory = make_directory(template);
    struct agent_run run = ended(1, RUN_SUCCEEDED, 17);
    struct local_unit *unit;
    struct world w;

    begin(&w, directory);
    unit = share_has(&w, 17);
    agent_runs_add(&w.agent, &run, false);
    agent_run_noted(&w.agent, run.invocation);
    assert_true(share_has(&w, 17)->has_succeeded);
    assert_int_equal(count_reported(&w), 1);

    unit->hash[0] ^= 1; /* The backup has an older content: it is to run. */
    agent_runs_update_unit(&w.agent, unit);
    assert_false(unit->has_succeeded);
    assert_int_equal(count_reported(&w), 0);
    end(&w);
    assert_int_equal(rmdir(directory), 0);
}

static void test_runs_are_reported_until_they_are_noted(void **state)
{
    char template[] = "/tmp/fleet-test-XXXXXX", *directory = make_directory(template);
    struct world w;

    begin(&w, directory);
    for (unsigned i = 1; i <= RUNS_MAX + 5; i++) { /* An older leader notes nothing. */
        struct agent_run run = ended(i, i == 2 ? RUN_SUCCEEDED : RUN_FAILED, i);

        agent_runs_add(&w.agent, &run, false);
    }
    agent_runs_report_left(&w.agent, false, on_left, &w);
    assert_int_equal(w.reports, 1);
    assert_true(w.report->gone);
    assert_int_equal(w.report->n_ended_runs, RUNS_MAX);
    assert_int_equal(w.report->ended_runs[0]->result, RUN_SUCCEEDED); /* The oldest failures were dropped. */
    assert_int_equal(w.report->ended_runs[RUNS_MAX - 1]->generation, RUNS_MAX + 5);
    agent_runs_report_left(&w.agent, false, on_left, &w);
    assert_int_equal(w.reports, 1); /* Nothing is new. */
    agent_runs_report_left(&w.agent, true, on_left, &w);
    assert_int_equal(w.reports, 2); /* For a new session. */
    for (unsigned i = 1; i <= RUNS_MAX + 5; i++) {
        const struct agent_run run = ended(i, RUN_FAILED, i);

        agent_run_noted(&w.agent, run.invocation);
    }
    agent_runs_report_left(&w.agent, true, on_left, &w);
    assert_int_equal(w.reports, 2);
    end(&w);
    assert_int_equal(rmdir(directory), 0);
}

/* Each of so many units has a run. Returns the steps until the leader has noted all of them, for each. */
static uint64_t steps_to_note(unsigned units)
{
    uint64_t before;
    struct world w;

    begin(&w, NULL);
    for (unsigned i = 1; i <= units; i++) {
        struct agent_run run = ended(i, RUN_SUCCEEDED, i);

        snprintf(run.unit, sizeof run.unit, "job@%u.service", i);
        agent_unit_new(&w.agent, run.unit);
        agent_runs_add(&w.agent, &run, false);
    }
    before = steps;
    for (unsigned i = units; i > 0; i--)
        agent_run_noted(&w.agent, ended(i, RUN_SUCCEEDED, i).invocation);
    before = steps - before;
    agent_runs_report_left(&w.agent, true, on_left, &w);
    end(&w);
    return before / units;
}

static void test_other_units_do_not_make_it_slower(void **state)
{
    const uint64_t few = steps_to_note(20), many = steps_to_note(2000);

    if (steps_are_left_out())
        skip();
    assert_true(few > 0);
    if (many > 2 * few)
        fail_msg("a run among 2000 takes %llu steps, one among 20 takes %llu", (unsigned long long)many,
                 (unsigned long long)few);
}

/* ---- what systemd signals ---- */

static struct local_unit *oneshot(struct world *w)
{
    static const char text[] = "[Service]\nType=oneshot\n";
    struct local_unit *unit = agent_unit_new(&w->agent, "a.service");

    unit->written = revision_get(&w->agent.revisions, NULL, text, strlen(text));
    unit->record.asked = 17;
    systemd_runs_new_content(&w->agent, unit);
    return unit;
}

static void signals(struct world *w, struct local_unit *unit, const char *active, const char *sub,
                    uint64_t begin_ms)
{
    agent_unit_set_states(&w->agent, unit, NULL, active, sub);
    systemd_runs_note_states(&w->agent, unit, ID, begin_ms);
}

/* The only run that is to be reported, or NULL. */
static const Fleet__Run *told(struct world *w)
{
    const size_t count = count_reported(w);

    assert_true(count <= 1);
    return count == 1 ? w->report->ended_runs[0] : NULL;
}

static void test_a_success_is_seen(void **state)
{
    struct local_unit *unit;
    struct world w;

    begin(&w, NULL);
    unit = oneshot(&w);
    signals(&w, unit, "activating", "start", 5);
    systemd_runs_job_removed(&w.agent, unit, "done"); /* An older job of the unit. */
    assert_null(told(&w));
    signals(&w, unit, "inactive", "dead", 5);
    systemd_runs_job_removed(&w.agent, unit, "done");
    assert_int_equal(told(&w)->result, RUN_SUCCEEDED);
    assert_int_equal(told(&w)->generation, 17);
    systemd_runs_job_removed(&w.agent, unit, "done"); /* Somebody stops what does not run. */
    assert_non_null(told(&w));
    end(&w);
}

/* A busy systemd signals only the last state. */
static void test_a_short_run_is_seen(void **state)
{
    struct local_unit *unit;
    struct world w;

    begin(&w, NULL);
    unit = oneshot(&w);
    signals(&w, unit, "inactive", "dead", 0);
    systemd_runs_job_removed(&w.agent, unit, "done"); /* A condition was not met. */
    assert_null(told(&w));
    signals(&w, unit, "inactive", "dead", 5);
    systemd_runs_job_removed(&w.agent, unit, "done");
    assert_int_equal(told(&w)->result, RUN_SUCCEEDED);
    end(&w);
}

/* The fleetd before this one has told how the run ended. A later start by a timer does not change that. */
static void test_a_run_before_fleetd_was_started_is_left_alone(void **state)
{
    struct local_unit *unit;
    struct world w;

    begin(&w, NULL);
    unit = oneshot(&w);
    signals(&w, unit, "inactive", "dead", 5);
    agent_unit_set_states(&w.agent, unit, NULL, "activating", NULL);
    systemd_runs_note_states(&w.agent, unit, "2", 6);
    assert_null(told(&w));
    end(&w);
}

/* fleet-job-done takes the begin from a file, whose time may be some milliseconds early. */
static void test_the_planned_time_of_a_run(void **state)
{
    struct local_unit *timer;
    struct world w;

    begin(&w, NULL);
    timer = agent_unit_new(&w.agent, "a.timer");
    timer->timer.starts = xstrdup("a.service");
    DL_APPEND2(w.agent.timers, timer, timer.prev, timer.next);
    timer->timer.seen = (struct agent_timer){.planned_ms = 60000, .triggered_ms = 60138};
    assert_int_equal(agent_timer_planned_ms(&w.agent, "a.service", 60132), 60000);
    assert_int_equal(agent_timer_planned_ms(&w.agent, "a.service", 59000), 0);
    assert_int_equal(agent_timer_planned_ms(&w.agent, "a.service", 90000), 0);

    /* fleetd was restarted during the run. */
    timer->timer.cluster = timer->timer.seen;
    timer->timer.seen = (struct agent_timer){0};
    assert_int_equal(agent_timer_planned_ms(&w.agent, "a.service", 60132), 60000);
    assert_int_equal(agent_timer_planned_ms(&w.agent, "a.service", 90000), 0);
    end(&w);
}

/* The states that systemd 257 signals for a unit with Restart=on-failure. */
static void test_a_success_after_a_retry_is_seen(void **state)
{
    static const struct {
        const char *active, *sub, *invocation, *job;
    } stages[] = {
        {"activating", "start", "1", NULL},
        {"failed", "failed-before-auto-restart", "1", "failed"},
        {"activating", "auto-restart", "1", NULL},
        {"activating", "auto-restart-queued", "1", NULL},
        {"activating", "auto-restart-queued", "2", NULL},
        {"activating", "start", "2", NULL},
        {"inactive", "dead", "2", "done"},
    };
    struct local_unit *unit;
    struct world w;

    begin(&w, NULL);
    unit = oneshot(&w);
    for (size_t i = 0; i < ARRAY_SIZE(stages); i++) {
        assert_null(told(&w));
        agent_unit_set_states(&w.agent, unit, NULL, stages[i].active, stages[i].sub);
        systemd_runs_note_states(&w.agent, unit, stages[i].invocation, 5);
        if (stages[i].job != NULL)
            systemd_runs_job_removed(&w.agent, unit, stages[i].job);
    }
    assert_int_equal(told(&w)->result, RUN_SUCCEEDED);
    assert_string_equal(((struct unit_runs *)name_map_first(&w.agent.runs.units))->items[0].invocation, "2");
    end(&w);
}

static void test_a_stop_is_no_success(void **state)
{
    struct local_unit *unit;
    struct world w;

    begin(&w, NULL);
    unit = oneshot(&w);
    signals(&w, unit, "activating", "start", 5);
    systemd_runs_job_removed(&w.agent, unit, "canceled");
    signals(&w, unit, "deactivating", "stop-sigterm", 5);
    signals(&w, unit, "inactive", "dead", 5);
    systemd_runs_job_removed(&w.agent, unit, "done");
    assert_int_equal(told(&w)->result, RUN_INTERRUPTED);
    end(&w);
}

static void add_name(const Fleet__UnitReport *report, void *names)
{
    strbuf_addf(names, "%s ", report->name);
}

static void test_a_timer_is_gone_only_after_the_report_of_its_last_run(void **state)
{
    static const struct agent_callbacks callbacks = {.on_report = add_name};
    _cleanup_(strbuf_done) struct strbuf names = {0};
    struct local_unit *timer, *service;
    struct world w;

    begin(&w, NULL);
    w.agent.callbacks = &callbacks;
    w.agent.data = &names;
    w.agent.idle.data = &w.agent;
    timer = agent_unit_new(&w.agent, "a.timer");
    timer->desired = AGENT_DESIRED_ABSENT;
    timer->timer.starts = xstrdup("a.service");
    DL_APPEND2(w.agent.timers, timer, timer.prev, timer.next);
    agent_unit_mark_unreported(&w.agent, timer);
    service = oneshot(&w);
    service->state.known = service->loaded.is_pending = true; /* systemd is asked about a new run. */
    agent_unit_mark_unreported(&w.agent, service);
    agent_reconcile(&w.agent.idle);
    assert_int_equal(names.size, 0);
    service->loaded.is_pending = false;
    agent_reconcile(&w.agent.idle);
    assert_string_equal(names.text, "a.service a.timer ");
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_note_is_read_again),
        cmocka_unit_test(test_no_part_of_a_note_counts),
        cmocka_unit_test(test_failures_are_explained),
        cmocka_unit_test(test_a_failed_run_takes_nothing_from_the_next_one),
        cmocka_unit_test(test_the_dropin_of_a_job),
        cmocka_unit_test(test_no_dropin_adds_a_command),
        cmocka_unit_test(test_the_log_limit_stays_off_after_the_end),
        cmocka_unit_test(test_notes_on_the_disk),
        cmocka_unit_test(test_a_success_outlives_everything_but_a_new_launch),
        cmocka_unit_test(test_a_success_during_the_start_of_fleetd_counts),
        cmocka_unit_test(test_a_success_is_reported_while_the_job_is_wanted),
        cmocka_unit_test(test_runs_are_reported_until_they_are_noted),
        cmocka_unit_test(test_other_units_do_not_make_it_slower),
        cmocka_unit_test(test_a_success_is_seen),
        cmocka_unit_test(test_a_short_run_is_seen),
        cmocka_unit_test(test_a_run_before_fleetd_was_started_is_left_alone),
        cmocka_unit_test(test_the_planned_time_of_a_run),
        cmocka_unit_test(test_a_success_after_a_retry_is_seen),
        cmocka_unit_test(test_a_stop_is_no_success),
        cmocka_unit_test(test_a_timer_is_gone_only_after_the_report_of_its_last_run),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
