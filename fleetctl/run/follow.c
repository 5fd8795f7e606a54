/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/follow.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/output/output.h"
#include "fleetctl/run/machines.h"
#include "fleetctl/run/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"
#include "protocol/api_reasons.h"
#include "protocol/console.h"
#include "protocol/limits.h"

#define FIRST_NOTE_MS  3000 /* Then it says what a job waits for. */
#define NOTE_MS        15000
#define ROUND_MS       25000
#define ANSWER_MS      15000 /* For the hosts' answers, besides that. */
#define RETRY_LIMIT_MS 60000 /* Without an answer: for a new leader, or an upgrade of fleetd. */
#define PAUSE_MS       300
#define QUICK_MAX      5    /* Answers without news, one after the other, before it pauses. */
#define GATHER_MS      20   /* With several jobs: lets more of them end for one answer. */
#define GATHER_JOB_MS  2    /* In addition for each job that is left, if the jobs print nothing. */
#define LOST_MS        3000 /* Between two looks for lost machines. */
#define NAMES_MAX      10   /* Of failed jobs. */

struct follow {
    const struct run_follow *run;
    bool several;
    struct strlist left; /* The jobs that have not ended. */
    char *cursor;
    json_t *told;   /* Job -> how many of its interrupted runs were told. */
    char *reason;   /* Why a job waits, as it was told last; NULL: it was not. */
    json_t *silent; /* Machine -> since when it does not answer. */
    json_t *begins; /* Machine -> the time of its oldest journal entry at the first read. */
    struct strlist failed;
    size_t succeeded, failed_count;
    uint64_t deadline_ms, note_ms, lost_ms;
    struct retry retry;
    int code;         /* Of a single job. */
    bool is_storing;  /* say_storing() was called. */
    bool has_foreign; /* say_foreign() has printed its message. */
    bool has_deleted; /* The same for say_deleted(). */
    bool has_doubt;   /* A line that was left out may be the job's own. */
    bool is_ready;    /* The console has said so. */
    unsigned quick;   /* Answers without news since the last one that had some. */
};

static volatile sig_atomic_t ending_signal = SIGINT;

/* ---- what becomes of the jobs ---- */

/* What tells one of several jobs from the others: its number, or its host. The caller owns it. */
static char *mark_of(const struct follow *f, const char *job)
{
    _cleanup_(freep) char *instance = run_output_instance(job);

    return xstrdup(f->run->per_machine ? ctl_hostname(f->run->ctl, instance) : instance);
}

static const json_t *last_run(const json_t *unit)
{
    const json_t *runs = json_object_get(unit, "runs");

    return json_array_get(runs, json_array_size(runs) - 1);
}

/* Says that a run was interrupted, and the command runs again. */
static void say_interrupted(struct follow *f, const json_t *unit)
{
    const json_t *runs = json_object_get(unit, "runs"), *run;
    const char *name = ctl_api_text(unit, "name");
    const json_int_t told = ctl_api_number(f->told, name);
    size_t i;

    json_array_foreach (runs, i, run) {
        const json_int_t number = ctl_api_number(run, "run");
        const bool last = i + 1 == json_array_size(runs) && ctl_api_text(unit, "result")[0] != '\0';

        if (number <= told || last)
            continue;
        json_object_set_new(f->told, name, json_integer(number));
        print_error("%s: %s on %s%s%s. It runs again", name, ctl_api_text(run, "result"),
                    ctl_api_text(run, "hostname"), ctl_api_text(run, "reason")[0] != '\0' ? ": " : "",
                    ctl_api_text(run, "reason"));
    }
}

/* Says why a job does not run, but neither again and again nor for each job of many. */
static void say_waiting(struct follow *f, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *reason = ctl_api_text(unit, "reason");
    const bool has_machine = ctl_api_text(unit, "machineID")[0] != '\0';

    if ((has_machine && !ctl_api_flag(unit, "waiting")) || reason[0] == '\0' || now_ms() < f->note_ms)
        return;
    f->note_ms = now_ms() + NOTE_MS;
    if (f->reason != NULL && streq(f->reason, reason))
        return;
    free(f->reason);
    f->reason = xstrdup(reason);
    print_error("%s waits%s: %s", name, has_machine ? "" : " for a machine", reason);
}

static int exit_of(const json_t *unit)
{
    const char *result = ctl_api_text(unit, "result");
    const json_int_t status = ctl_api_number(last_run(unit), "exitStatus");

    if (streq(result, "succeeded"))
        return 0;
    if (streq(result, "expired"))
        return RUN_EXIT_LATE;
    if (streq(result, "failed"))
        return status > 0 && status < 256 ? (int)status : CTL_EXIT_FAILED;
    return RUN_EXIT_FAILED;
}

static void say_time(const json_t *run)
{
    const json_int_t begin = ctl_api_number(run, "begin"), end = ctl_api_number(run, "end"),
                     cpu = ctl_api_number(run, "cpuUsec");
    _cleanup_(freep) char *runtime = duration_format(end > begin ? (uint64_t)(end - begin) : 0),
                          *used = duration_format((uint64_t)cpu / 1000);

    print_error("Service runtime: %s", runtime);
    if (cpu > 0)
        print_error("CPU time consumed: %s", used);
}

/* The exit statuses by which systemd says that it could not even start the command (systemd.exec(5)). */
static const char *why_not_started(json_int_t status)
{
    static const struct {
        json_int_t status;
        const char *why;
    } map[] = {
        {200, "200/CHDIR: its working directory is missing there"},
        {203, "203/EXEC: the program is missing there, or cannot be executed"},
        {208, "208/STDIN: its standard input cannot be opened there"},
        {216, "216/GROUP: the group is missing there"},
        {217, "217/USER: the user is missing there"},
        {226, "226/NAMESPACE: its sandbox cannot be set up there"},
        {243, "243/CREDENTIALS: its credentials are missing there, or too large"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(map); i++)
        if (map[i].status == status)
            return map[i].why;
    return NULL;
}

/* Says why a job has ended without a result, and returns the exit status. Only the history knows who or what
 * has destroyed a unit. */
static int say_cut_short(const struct follow *f, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");
    _cleanup_(json_decrefp) json_t *history = NULL;
    struct ctl_api *api = f->run->ctl->api;
    const bool gone = ctl_api_get(api, "history", f->run->unit, &history, NULL) == -ENOENT;
    const char *why = ctl_api_detail(api);

    if (why[0] == '\0')
        why = gone || streq(ctl_api_text(unit, "state"), "gone") ? "it was destroyed" : "a user stopped it";
    print_error("%s did not finish: %s", name, why);
    return streq(ctl_api_reason(api), API_REASON_UNIT_EXPIRED) ? RUN_EXIT_LATE : RUN_EXIT_FAILED;
}

/* Says how a single job has ended. */
static void say_ended(const struct follow *f, const json_t *unit)
{
    const char *result = ctl_api_text(unit, "result");
    const json_t *run = last_run(unit);
    const char *reason = ctl_api_text(run, "reason"), *host = ctl_api_text(run, "hostname"),
               *not_started = why_not_started(ctl_api_number(run, "exitStatus"));
    const bool quiet = f->run->ctl->options.quiet;

    if (not_started != NULL && streq(result, "failed"))
        print_error("systemd could not start the command on %s: %s", host, not_started);
    if (!quiet || streq(result, "expired"))
        print_error("Finished with result: %s on %s%s%s", result, host, reason[0] != '\0' ? ": " : "",
                    reason);
    if (!quiet && run != NULL)
        say_time(run);
}

static void add_failed(struct follow *f, const char *job, const char *why)
{
    _cleanup_(freep) char *mark = mark_of(f, job);

    f->failed_count++;
    if (f->failed.count < NAMES_MAX || f->run->per_machine)
        strlist_take(&f->failed, xasprintf("%s (%s)", mark, why[0] != '\0' ? why : "it did not finish"));
}

/* 'is_whole': all output of its last run has arrived. */
static void take_ended(struct follow *f, const json_t *unit, bool is_whole)
{
    const char *name = ctl_api_text(unit, "name");
    const int code = exit_of(unit);

    strlist_remove(&f->left, name);
    f->note_ms = now_ms() + NOTE_MS; /* It is going on. */
    if (f->several) {
        if (code == 0 && is_whole)
            f->succeeded++;
        else
            add_failed(f, name,
                       code != 0 ? ctl_api_text(last_run(unit), "reason") : "its output is incomplete");
        return;
    }
    fflush(stdout);
    if (ctl_api_text(unit, "result")[0] == '\0') {
        f->code = say_cut_short(f, unit);
        return;
    }
    say_ended(f, unit);
    f->code = code == 0 && !is_whole ? RUN_EXIT_FAILED : code;
    if (!is_whole)
        print_error("The output is incomplete: the command has %s, but its machine is unreachable",
                    ctl_api_text(unit, "result"));
}

/* Says once which machine does not answer: its output may be missing. */
static void say_silent(struct follow *f, const json_t *machine)
{
    const char *id = ctl_api_text(machine, "machineID"), *error = ctl_api_text(machine, "error");

    if (error[0] == '\0') {
        json_object_del(f->silent, id);
    } else if (json_object_get(f->silent, id) == NULL) {
        print_error("Machine %s (%.8s): %s", ctl_api_text(machine, "hostname"), id, error);
        json_object_set_new(f->silent, id, json_integer((json_int_t)now_ms()));
    }
}

/* Whether to stop waiting for a machine that does not answer. */
static bool is_given_up(const struct follow *f, const json_t *machine)
{
    const json_t *since = json_object_get(f->silent, ctl_api_text(machine, "machineID"));

    return since != NULL && (streq(ctl_api_text(machine, "machineState"), "lost") ||
                             now_ms() - (uint64_t)json_integer_value(since) >= RETRY_LIMIT_MS);
}

/* Says once that journald has deleted entries before they were read. */
static void say_deleted(struct follow *f, const json_t *machine)
{
    if (f->has_deleted)
        return;
    f->has_deleted = true;
    print_error("The output may be incomplete: journald on %s has deleted entries before they were read. Use "
                "--pipe for large output",
                ctl_api_text(machine, "hostname"));
}

/* Whether the run is older than all that its machine's journal had at the first read. Both times are by that
 * machine's clock. */
static bool is_before_journal(const struct follow *f, const json_t *run)
{
    const json_int_t begin = ctl_api_number(run, "begin");

    return begin > 0 && begin < ctl_api_number(f->begins, ctl_api_text(run, "machineID"));
}

/* Takes the end of a job, unless the machine of its last run may still deliver output. */
static void take_end(struct follow *f, const json_t *reply, const json_t *unit)
{
    const char *id = ctl_api_text(last_run(unit), "machineID");

    if (id[0] == '\0' || ctl_api_text(unit, "result")[0] == '\0') {
        take_ended(f, unit, true);
        return;
    }
    JSON_FOREACH (machine, json_object_get(reply, "machines")) {
        const bool has_answered = ctl_api_text(machine, "error")[0] == '\0';

        if (!streq(ctl_api_text(machine, "machineID"), id))
            continue;
        if (is_before_journal(f, last_run(unit)))
            say_deleted(f, machine);
        if (has_answered || is_given_up(f, machine))
            take_ended(f, unit, has_answered);
        return;
    }
    /* The machine was removed. A piped job without a machine has ended before it could start. */
    take_ended(f, unit, f->run->pipe != NULL);
}

/* Jobs that are bound to a lost machine have failed. They must not run when it is back. */
static void take_lost(struct follow *f)
{
    _cleanup_(strlist_done) struct strlist lost = {0};

    run_machines_find_lost(f->run->ctl, &f->left, &lost);
    f->lost_ms = now_ms() + LOST_MS;
    for (size_t i = 0; i < lost.count; i++) {
        _cleanup_(json_decrefp) json_t *changes = json_pack("[{s:s, s:b, s:s}]", "name", lost.items[i],
                                                            "destroy", 1, "ifHash", f->run->launch->hash),
                                       *generations = json_object();

        if (ctl_api_is_transient(change_post(f->run->ctl->api, changes, generations, NULL)))
            continue;
        add_failed(f, lost.items[i], "the machine is lost");
        strlist_remove(&f->left, lost.items[i]);
    }
}

/* Says once that a machine has left out lines which it cannot attribute to the job. */
static void say_foreign(struct follow *f, const json_t *machine)
{
    if (f->has_foreign || !ctl_api_flag(machine, "foreignLines"))
        return;
    f->has_foreign = true;
    print_error("Some lines came from processes outside the job's unit and are not shown, so the output may "
                "be incomplete. To read them, run "
                "\"journalctl -t %s\" on %s",
                f->run->label, ctl_api_text(machine, "hostname"));
}

/* A command that prints very much can keep journald busy long after its end. */
static void say_storing(struct follow *f, const json_t *unit)
{
    if (now_ms() < f->note_ms || f->is_storing || f->run->pipe != NULL)
        return;
    f->is_storing = true;
    print_error("%s has ended: waiting until journald has stored the rest of its output",
                ctl_api_text(unit, "name"));
}

/* Takes what a machine says about lines that are missing. */
static void take_gaps(struct follow *f, const json_t *machine)
{
    json_t *begin = json_object_get(machine, "journalBegin");

    say_foreign(f, machine);
    f->has_doubt = f->has_doubt || ctl_api_flag(machine, "unattributedLines");
    if (ctl_api_flag(machine, "deletedLines"))
        say_deleted(f, machine);
    if (json_is_integer(begin))
        json_object_set(f->begins, ctl_api_text(machine, "machineID"), begin);
}

static void print_entry(const struct follow *f, const json_t *entry)
{
    _cleanup_(freep) char *mark =
        f->several ? mark_of(f, ctl_api_text(entry, f->run->per_machine ? "_MACHINE_ID" : "_SYSTEMD_UNIT"))
                   : NULL;

    run_output_print(entry, mark);
}

static void take_answer(struct follow *f, const json_t *reply)
{
    const bool more = ctl_api_flag(reply, "more");

    JSON_FOREACH (item, json_object_get(reply, "entries")) {
        if (f->run->is_console && streq(ctl_api_text(item, "MESSAGE"), CONSOLE_READY))
            f->is_ready = true;
        else
            print_entry(f, item);
    }
    fflush(stdout);
    JSON_FOREACH (item, json_object_get(reply, "machines")) {
        say_silent(f, item);
        take_gaps(f, item);
    }
    JSON_FOREACH (item, json_object_get(reply, "units")) {
        say_interrupted(f, item);
        if (!ctl_api_flag(item, "ended"))
            say_waiting(f, item);
        else if (more)
            say_storing(f, item);
        else
            take_end(f, reply, item);
    }
    if (ctl_api_text(reply, "cursor")[0] != '\0') {
        free(f->cursor);
        f->cursor = xstrdup(ctl_api_text(reply, "cursor"));
    }
}

/* ---- requests ---- */

static uint64_t round_ms(const struct follow *f)
{
    const uint64_t now = now_ms();
    uint64_t end = now + ROUND_MS;

    if (f->note_ms > now && f->note_ms < end)
        end = f->note_ms;
    if (f->lost_ms < end)
        end = f->lost_ms;
    if (f->deadline_ms < end)
        end = f->deadline_ms;
    return end > now ? end - now : 0;
}

/* Handles a missing answer. The jobs run on in the meantime. */
static int retry_request(struct follow *f, int r, const struct err *why, struct err *err)
{
    if (ctl_api_is_transient(r))
        r = retry_wait(&f->retry, r);
    return r < 0 ? err_set(err, r, "%s", err_text(why, r)) : 0;
}

/* The members of a request that tell the jobs from later ones with the same names. */
static json_t *name_launch(const struct follow *f)
{
    return json_pack("{s:s, s:I}", "hash", f->run->launch->hash, "launchedBy", f->run->launch->version);
}

/* Each request names all jobs that are left, and reads the journals of their machines. */
static uint64_t gather_ms(const struct follow *f, bool has_output)
{
    const uint64_t ms = GATHER_MS + (has_output ? 0 : GATHER_JOB_MS * f->left.count);

    return ms < PAUSE_MS ? ms : PAUSE_MS;
}

static int journal_round(struct follow *f, struct err *err)
{
    const uint64_t start = now_ms(), wait_ms = round_ms(f);
    _cleanup_(json_decrefp) json_t *body = name_launch(f), *reply = NULL;
    const size_t left = f->left.count;
    struct err why = {0};
    bool has_output;
    int r;

    json_object_update_new(body, json_pack("{s:s, s:s, s:I, s:[]}", "identifier", f->run->label, "cursor",
                                           f->cursor, "waitMs", (json_int_t)wait_ms, "units"));
    for (size_t i = 0; i < f->left.count && i < API_OUTPUT_UNITS_MAX; i++)
        json_array_append_new(json_object_get(body, "units"), json_string(f->left.items[i]));
    r = ctl_api_call(f->run->ctl->api, "POST", "output", body, wait_ms + ANSWER_MS, &reply, &why);
    if (r == -EINTR)
        return r;
    if (r < 0)
        return retry_request(f, r, &why, err);
    retry_reset(&f->retry);
    has_output = json_array_size(json_object_get(reply, "entries")) > 0;
    take_answer(f, reply);
    f->quick = has_output || f->left.count < left ? 0 : f->quick + 1;
    if (now_ms() >= f->lost_ms)
        take_lost(f);
    if (f->quick > QUICK_MAX && now_ms() - start < PAUSE_MS)
        return pause_ms(PAUSE_MS); /* A machine does not answer, for example. */
    return f->several && f->left.count > 0 ? pause_ms(gather_ms(f, has_output)) : 0;
}

static int pipe_round(struct follow *f, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = name_launch(f), *reply = NULL;
    const json_t *machine;
    struct err why = {0};
    const int r = run_pipe_exchange(f->run->pipe, body, round_ms(f), &reply, &why);

    if (r < 0)
        return r == -EINTR ? r : retry_request(f, r, &why, err);
    retry_reset(&f->retry);
    take_answer(f, reply);
    machine = json_array_get(json_object_get(reply, "machines"), 0);
    if (f->left.count > 0 && is_given_up(f, machine))
        return err_set(err, -ECONNRESET, "machine %s is unreachable", ctl_api_text(machine, "hostname"));
    return 0;
}

/* ---- the end ---- */

static void say_rest(const struct follow *f)
{
    const char *unit = f->run->unit;
    const size_t size = strlen(unit) - strlen(".service");

    print_error("%s is still running:", unit);
    if (f->several)
        print_error("  to see its output       fleetctl journal -f '%.*s*'", (int)size, unit);
    else
        print_error("  to see its output       fleetctl journal -f %s", unit);
    print_error("  to wait for it          fleetctl run --wait --unit=%.*s", (int)size, unit);
    if (f->run->per_machine)
        print_error("  to stop and remove it   fleetctl destroy '%.*s*'", (int)size, unit);
    else
        print_error("  to stop and remove it   fleetctl destroy %s", unit);
}

static int sum_up(const struct follow *f)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};

    for (size_t i = 0; i < f->failed.count; i++)
        strbuf_addf(&names, "%s%s", i > 0 ? ", " : "", f->failed.items[i]);
    if (f->failed_count > f->failed.count)
        strbuf_addf(&names, " and %zu more", f->failed_count - f->failed.count);
    if (f->failed_count > 0)
        print_error("%zu of %zu have failed: %s", f->failed_count, f->run->jobs->count, names.text);
    else if (!f->run->ctl->options.quiet)
        print_error("All %zu have succeeded", f->succeeded);
    return f->failed_count > 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}

/* The jobs have not ended. A pipe or a console cannot be attached to again, so its job is not wanted any
 * more. */
static int stop_waiting(const struct follow *f, int why, const struct err *err, enum run_fate *ret_fate)
{
    /* In a pipeline, SIGPIPE would end the command, too. */
    const bool unwanted =
        f->run->pipe != NULL || f->run->is_console || (why == -EPIPE && f->run->ctl->options.run.pipe);

    switch (why) {
    case -ETIME: print_error("No longer waiting: --deadline was reached."); break;
    case -EINTR: print_error("Interrupted: no longer waiting."); break;
    case -EPIPE:
        __fpurge(stdout); /* The rest cannot be written, which is no further error. */
        clearerr(stdout);
        print_error("Standard output was closed%s.", unwanted ? ": the command is stopped" : "");
        break;
    default: ctl_fail(err, why, "Error waiting for %s", f->run->unit);
    }
    *ret_fate = unwanted ? RUN_UNWANTED : RUN_GOES_ON;
    if (!unwanted)
        say_rest(f);
    return why == -ETIME   ? RUN_EXIT_LATE
           : why == -EINTR ? CTL_EXIT_INTERRUPTED - SIGINT + ending_signal
           : why == -EPIPE ? RUN_EXIT_UNREAD
                           : RUN_EXIT_FAILED;
}

static int follow_all(struct follow *f, enum run_fate *ret_fate)
{
    struct err err = {0};
    int code;

    while (f->left.count > 0) {
        int r = now_ms() >= f->deadline_ms ? -ETIME
                : f->run->pipe != NULL     ? pipe_round(f, &err)
                                           : journal_round(f, &err);

        if (r == 0 && ferror(stdout) != 0 && f->left.count > 0)
            r = -EPIPE;
        if (r < 0)
            return stop_waiting(f, r, &err, ret_fate);
        if (f->is_ready && f->left.count > 0) {
            *ret_fate = RUN_READY;
            return CTL_EXIT_DONE;
        }
    }
    *ret_fate = RUN_ENDED;
    code = f->several ? sum_up(f) : f->code;
    return code == 0 && (f->has_doubt || f->has_deleted) ? RUN_EXIT_FAILED : code;
}

static void on_ending_signal(int number)
{
    ending_signal = number;
    raise(SIGINT);
}

/* Lets the signal end the wait like Ctrl-C, unless it is ignored, as under nohup(1). */
static void end_wait_on(int number)
{
    if (signal(number, on_ending_signal) == SIG_IGN)
        signal(number, SIG_IGN);
}

int run_follow(const struct run_follow *run, enum run_fate *ret_fate)
{
    const uint64_t now = now_ms(), deadline_ms = run->ctl->options.deadline_ms;
    struct follow f = {
        .run = run,
        .retry = {.limit_ms = RETRY_LIMIT_MS, .pause_ms = PAUSE_MS},
        .several = !streq(run->jobs->items[0], run->unit),
        .cursor = xstrdup(""),
        .told = json_object(),
        .silent = json_object(),
        .begins = json_object(),
        .deadline_ms = deadline_ms > 0 ? now + deadline_ms : UINT64_MAX,
        .note_ms = now + FIRST_NOTE_MS,
        .lost_ms = run->per_machine ? now + LOST_MS : UINT64_MAX,
    };
    struct interrupt interrupt;
    int code;

    signal(SIGPIPE, SIG_IGN); /* stop_waiting() says what becomes of the jobs. */
    strlist_copy(&f.left, run->jobs);
    interrupt_begin(&interrupt, run->ctl->api);
    if (run->pipe != NULL || run->is_console) {
        end_wait_on(SIGTERM);
        end_wait_on(SIGHUP);
    }
    code = follow_all(&f, ret_fate);
    interrupt_end(&interrupt, run->ctl->api);
    strlist_done(&f.left);
    strlist_done(&f.failed);
    free(f.cursor);
    json_decref(f.told);
    free(f.reason);
    json_decref(f.silent);
    json_decref(f.begins);
    return code;
}
