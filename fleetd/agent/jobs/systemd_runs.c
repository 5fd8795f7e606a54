/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/systemd_runs.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/jobs/planned_time.h"
#include "fleetd/agent/jobs/recorder.h"
#include "fleetd/agent/jobs/run_disk.h"
#include "fleetd/agent/jobs/run_end.h"
#include "fleetd/agent/jobs/run_files.h"
#include "fleetd/agent/jobs/run_peak.h"
#include "fleetd/agent/systemd/call.h"

/* ---- the unit's file ---- */

static bool has_option(const struct local_unit *unit, const char *name, const char *value)
{
    const struct unit_file *file =
        revision_contains(unit->written, name) ? revision_file(unit->written) : NULL;
    bool has = false;

    for (size_t i = 0; file != NULL && i < file->count; i++)
        if (streq(file->options[i].section, "Service") && streq(file->options[i].name, name))
            has = value == NULL || streq(file->options[i].value, value);
    return has;
}

static bool has_timer(const struct agent *agent, const struct local_unit *unit)
{
    const struct local_unit *timer;

    DL_FOREACH2 (agent->timers, timer, timer.next)
        if (streq(timer->timer.starts, unit->name))
            return true;
    return false;
}

void systemd_runs_new_content(struct agent *agent, struct local_unit *unit)
{
    const bool is_service = str_has_suffix(unit->name, ".service"),
               is_oneshot = is_service && has_option(unit, "Type", "oneshot"),
               is_timed = is_service && has_timer(agent, unit);

    if (!is_oneshot && !is_timed) {
        free(TAKE_PTR(unit->watch));
        return;
    }
    if (unit->watch == NULL) {
        unit->watch = NEW0(struct run_watch);
        unit->watch->since_ms = wall_ms();
    }
    unit->watch->is_oneshot = is_oneshot;
    unit->watch->has_timer = is_timed;
    unit->watch->restarts_always = has_option(unit, "Restart", "always");
}

/* ---- the end of a run ---- */

/* An id for a run whose own is not known any more; the same one again after another restart of fleetd. */
static void make_invocation(const struct agent *agent, const struct local_unit *unit, char *ret)
{
    _cleanup_(freep) char *text =
        xasprintf("%s %s %" PRIu64, agent->records.boot_id != NULL ? agent->records.boot_id : "", unit->name,
                  unit->generation);
    char hash[UNIT_HASH_SIZE];

    unit_hash(text, strlen(text), hash);
    snprintf(ret, RUN_INVOCATION_SIZE, "%.*s", RUN_INVOCATION_SIZE - 1, hash);
}

static struct agent_run new_run(const struct agent *agent, struct local_unit *unit)
{
    struct agent_run run = {.begin_ms = unit->watch->begin_ms, .end_ms = wall_ms()};

    if (unit->watch->invocation[0] == '\0')
        make_invocation(agent, unit, unit->watch->invocation);
    snprintf(run.unit, sizeof run.unit, "%s", unit->name);
    memcpy(run.invocation, unit->watch->invocation, sizeof run.invocation);
    snprintf(run.hash, sizeof run.hash, "%s",
             unit->record.hash[0] != '\0' ? unit->record.hash : revision_hash(unit->written));
    run.generation = unit->watch->generation;
    run.planned_ms = unit->watch->planned_ms;
    run.memory_peak = unit->watch->memory_peak;
    run.cpu_usec = unit->watch->cpu_usec;
    return run;
}

static void add_run(struct agent *agent, struct local_unit *unit, enum run_result result, const char *reason)
{
    struct agent_run run = new_run(agent, unit);

    run.result = result;
    snprintf(run.reason, sizeof run.reason, "%s", reason);
    agent_runs_add(agent, &run, false);
}

/* ---- the reason of a failure ---- */

/* In the order of the questions. The last two tell whether the unit has begun another run meanwhile. */
enum answer {
    ANSWER_CODE,
    ANSWER_STATUS,
    ANSWER_CPU,
    ANSWER_MEMORY,
    ANSWER_TEXT,
    ANSWER_START,
    ANSWER_START_POST,
    ANSWER_INVOCATION,
    ANSWER_RESULT,
    ANSWERS,
};

/* Runs whose units are "failed". systemd answers the questions in their order. */
struct run_question {
    struct agent_run run;
    struct run_end end;
    size_t answers;
    bool is_retried; /* systemd starts the unit again: it has not given up. */
    struct run_question *next;
};

static void answer(struct agent *agent, struct run_question *question)
{
    struct local_unit *unit = agent_find(agent, question->run.unit);

    if (unit != NULL && unit->watch != NULL) {
        unit->watch->is_asked = false;
        agent_unit_mark_unreported(agent, unit);
    }
    if (question->answers < ANSWERS) /* The connection was lost. */
        question->end.commands_succeeded = false;
    run_end_explain(&question->end, unit != NULL ? unit->exit.cause : NULL, &question->run);
    if (!question->is_retried)
        agent_runs_add(agent, &question->run, false);
    free(question);
}

/* Whether all commands in a property such as ExecStart have run in this run, and none has failed. */
static bool read_commands_succeeded(sd_bus_message *m)
{
    int r, ignores_failure, code, status;

    if (sd_bus_message_enter_container(m, 'v', "a(sasbttttuii)") <= 0 ||
        sd_bus_message_enter_container(m, 'a', "(sasbttttuii)") <= 0)
        return false;
    while ((r = sd_bus_message_enter_container(m, 'r', "sasbttttuii")) > 0)
        if (sd_bus_message_skip(m, "sas") < 0 || sd_bus_message_read(m, "b", &ignores_failure) <= 0 ||
            sd_bus_message_skip(m, "ttttu") < 0 || sd_bus_message_read(m, "ii", &code, &status) <= 0 ||
            sd_bus_message_exit_container(m) < 0 || code == 0 ||
            (!ignores_failure && (code != CLD_EXITED || status != 0)))
            return false;
    return r == 0;
}

void systemd_runs_step(struct agent *agent)
{
    struct run_question *question, *next;

    LL_FOREACH_SAFE (agent->run_questions, question, next) {
        const struct local_unit *unit = agent_find(agent, question->run.unit);

        if (question->answers < ANSWERS)
            return;
        if (unit != NULL && unit->exit.is_pending)
            continue;
        LL_DELETE(agent->run_questions, question);
        answer(agent, question);
    }
}

static struct run_question *first_unanswered(const struct agent *agent)
{
    struct run_question *question = agent->run_questions;

    while (question->answers == ANSWERS)
        question = question->next;
    return question;
}

static void on_answer(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct run_question *question = first_unanswered(call->agent);
    struct run_end *end = &question->end;
    const char *text;
    uint64_t number = 0;
    const size_t index = question->answers++;

    if (index == ANSWER_START || index == ANSWER_START_POST)
        end->commands_succeeded = end->commands_succeeded && error == NULL && read_commands_succeeded(m);
    else if (error != NULL) /* An older systemd does not have MemoryPeak. */
        ;
    else if (index == ANSWER_CODE)
        sd_bus_message_read(m, "v", "i", &end->code);
    else if (index == ANSWER_STATUS)
        sd_bus_message_read(m, "v", "i", &end->status);
    else if (index == ANSWER_CPU && sd_bus_message_read(m, "v", "t", &number) >= 0 && number != UINT64_MAX)
        end->cpu_usec = number / 1000;
    else if (index == ANSWER_MEMORY && sd_bus_message_read(m, "v", "t", &number) >= 0 && number != UINT64_MAX)
        end->memory_peak = number;
    else if (index == ANSWER_TEXT && sd_bus_message_read(m, "v", "s", &text) >= 0)
        snprintf(end->text, sizeof end->text, "%s", text);
    else if (index == ANSWER_INVOCATION)
        systemd_read_invocation(m, end->invocation);
    else if (index == ANSWER_RESULT && sd_bus_message_read(m, "v", "s", &text) >= 0)
        snprintf(end->result, sizeof end->result, "%s", text);
    systemd_runs_step(call->agent);
}

static void ask(struct agent *agent, struct local_unit *unit)
{
    static const char *const properties[ANSWERS] = {
        [ANSWER_CODE] = "ExecMainCode",
        [ANSWER_STATUS] = "ExecMainStatus",
        [ANSWER_CPU] = "CPUUsageNSec",
        [ANSWER_MEMORY] = "MemoryPeak",
        [ANSWER_TEXT] = "StatusText",
        [ANSWER_START] = "ExecStart",
        [ANSWER_START_POST] = "ExecStartPost",
        [ANSWER_INVOCATION] = "InvocationID",
        [ANSWER_RESULT] = "Result",
    };
    struct run_question *question = NEW0(struct run_question);

    question->run = new_run(agent, unit);
    question->end.reads_environment = has_option(unit, "EnvironmentFile", NULL);
    question->end.commands_succeeded =
        unit->is_job && has_option(unit, "ExecStart", NULL); /* Until an answer denies it. */
    unit->watch->is_asked = true;
    LL_APPEND(agent->run_questions, question);
    for (size_t i = 0; i < ANSWERS; i++)
        systemd_send(agent,
                     i == ANSWER_INVOCATION ? systemd_new_get(agent, unit->name, properties[i])
                                            : systemd_new_get_service(agent, unit->name, properties[i]),
                     on_answer, NULL, 0);
}

void systemd_runs_drop(struct agent *agent)
{
    struct run_question *question;

    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (!agent->closing) /* Otherwise the next fleetd finds the recorder's note. */
            recorder_end_wait(agent, unit);
    while ((question = agent->run_questions) != NULL) {
        LL_DELETE(agent->run_questions, question);
        if (agent->closing)
            free(question); /* The unit stays failed: the next fleetd asks again. */
        else
            answer(agent, question);
    }
}

/* systemd 252 signals that the unit has failed, and only then that it waits to start it again. */
static void note_retry(struct agent *agent, struct local_unit *unit)
{
    struct run_question *question;

    unit->watch->is_retried = true;
    unit->watch->has_ended = false;
    LL_FOREACH (agent->run_questions, question)
        if (streq(question->run.unit, unit->name))
            question->is_retried = true;
}

/* ---- a success before the end of the run ----
 *
 * A job is "deactivating" while ExecStop= and ExecStopPost= run. Its recorder starts only after them, and not
 * at all if the job is stopped meanwhile. So the agent asks systemd for the results of the commands, and then
 * whether the start job is still queued: a command that was stopped may exit with status 0, too. These calls
 * have no unit, so that they delay nothing; their replies name it. */

static struct local_unit *find_watched(const struct agent *agent, const char *name)
{
    struct local_unit *unit = agent_find(agent, name);

    return unit != NULL && unit->watch != NULL && !unit->watch->has_ended ? unit : NULL;
}

/* Counts a list of commands that have all succeeded. Any other list is an error. */
static int count_succeeded(sd_bus_message *m, void *count)
{
    if (!read_commands_succeeded(m) || sd_bus_message_exit_container(m) < 0)
        return -ECANCELED;
    ++*(unsigned *)count;
    return sd_bus_message_exit_container(m);
}

static void on_commands(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    const char *id = "", *result = "";
    char invocation[RUN_INVOCATION_SIZE] = "";
    struct local_unit *unit;
    uint64_t cpu_ns = UINT64_MAX;
    unsigned lists = 0;
    const struct systemd_property properties[] = {
        {"Id", &id, "s", NULL},
        {"Result", &result, "s", NULL},
        {"CPUUsageNSec", &cpu_ns, "t", NULL},
        {"InvocationID", invocation, NULL, systemd_read_invocation},
        {"ExecStart", &lists, NULL, count_succeeded},
        {"ExecStartPost", &lists, NULL, count_succeeded},
    };

    if (error != NULL || systemd_read_properties(m, properties, ARRAY_SIZE(properties)) < 0 || lists != 2)
        return;
    unit = find_watched(call->agent, id);
    if (unit == NULL || !streq(unit->watch->invocation, invocation))
        return;
    unit->watch->commands_succeeded = run_end_allows_success(result);
    unit->watch->cpu_usec = cpu_ns != UINT64_MAX ? cpu_ns / 1000 : 0;
}

/* The run is reported only when it has ended: a report would have the job removed during its cleanup. */
static void on_start_job(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit;
    struct systemd_row row;
    struct agent_run run;

    if (error != NULL || sd_bus_message_enter_container(m, 'a', SYSTEMD_ROW) < 0 ||
        systemd_read_row(m, &row) <= 0 || !streq(row.job_type, "start") ||
        active_state_from_string(row.active_state) != ACTIVE_STATE_DEACTIVATING)
        return;
    unit = find_watched(call->agent, row.id);
    if (unit == NULL || !unit->watch->commands_succeeded || unit->watch->is_stopped)
        return;
    unit->watch->has_succeeded = true;
    run = new_run(call->agent, unit);
    run.result = RUN_SUCCEEDED;
    run_disk_write(call->agent, &run);
}

static void ask_during_cleanup(struct agent *agent, struct local_unit *unit)
{
    if (!unit->is_job || unit->watch->is_stopped || !has_option(unit, "ExecStart", NULL))
        return;
    systemd_send(agent, systemd_new_get_all(agent, unit->name, ""), on_commands, NULL, 0);
    systemd_send(agent, systemd_new_for_units(agent, "ListUnitsByNames", &unit, 1), on_start_job, NULL, 0);
}

/* ---- signals ---- */

/* With "auto-restart-queued", systemd 257 may tell the id of the next run already. */
static bool is_waiting_for_retry(const struct local_unit *unit)
{
    return unit->state.sub == SUB_STATE_AUTO_RESTART ||
           unit->state.sub == SUB_STATE_DEAD_BEFORE_AUTO_RESTART ||
           unit->state.sub == SUB_STATE_FAILED_BEFORE_AUTO_RESTART;
}

/* Adds the success that fleet-job-done has noted. */
static bool add_noted(struct agent *agent, const struct local_unit *unit)
{
    struct agent_run run;
    bool is_right = true;

    if (!agent_dropin_notes(&unit->dropin) || agent->runs.directory == NULL ||
        !run_files_read(agent->runs.directory, unit->watch->invocation, &run))
        return false;
    /* The note names the generation of the drop-in, which may be newer than the run. Then it is corrected:
     * the next fleetd would take the newer one for done. */
    if (unit->watch->generation != 0 && run.generation != unit->watch->generation) {
        _cleanup_(freep) char *link =
            run_note_link(agent->runs.directory, run.unit, run.generation, run.hash);

        unlink(link);
        is_right = false;
        run.generation = unit->watch->generation;
    }
    if (run.begin_ms == 0)
        run.begin_ms = unit->watch->begin_ms;
    run.planned_ms = unit->watch->planned_ms;
    if (run.memory_peak == 0)
        run.memory_peak = unit->watch->memory_peak;
    agent_runs_add(agent, &run, is_right);
    return true;
}

static void add_success(struct agent *agent, struct local_unit *unit)
{
    /* fleet-job-done has not noted it, for example because the disk is full; or there was nothing to do. */
    if (agent_dropin_notes(&unit->dropin) && !unit->watch->has_started && !unit->watch->has_succeeded &&
        has_option(unit, "ExecCondition", NULL))
        add_run(agent, unit, RUN_FAILED, "its ExecCondition= was not met");
    else
        add_run(agent, unit, RUN_SUCCEEDED, "");
}

static void on_recorded(struct agent *agent, struct local_unit *unit)
{
    unit->watch->has_ended = true;
    if (!add_noted(agent, unit))
        add_success(agent, unit);
}

/* The run goes on until its note is written. A report before that could leave the note behind. */
static void await_note(struct agent *agent, struct local_unit *unit)
{
    unit->watch->has_ended = false;
    recorder_await(agent, unit, on_recorded);
}

static void end_run(struct agent *agent, struct local_unit *unit, const char *job_result)
{
    const struct run_watch *watch = unit->watch;

    unit->watch->has_ended = true;
    /* The timer may elapse again before the result is known. */
    unit->watch->planned_ms = agent_timer_planned_ms(agent, unit->name, watch->begin_ms) ?: watch->planned_ms;
    if (!watch->has_succeeded && add_noted(agent, unit))
        return;
    if (watch->has_succeeded) /* The recorder may still replace the note. */
        await_note(agent, unit);
    else if (watch->is_stopped || (watch->is_retried && streq(job_result, "done")))
        add_run(agent, unit, RUN_INTERRUPTED,
                unit->job.type == AGENT_JOB_STOP ? "fleet has stopped it" : "it was stopped on its machine");
    else if (unit->state.active == ACTIVE_STATE_FAILED)
        ask(agent, unit);
    else if (agent_dropin_notes(&unit->dropin))
        await_note(agent, unit);
    else
        add_success(agent, unit);
}

/* The generation for which the unit was started last, by the agent or by a timer. */
static uint64_t generation_of(const struct local_unit *unit)
{
    return unit->job.generation != 0 ? unit->job.generation
           : unit->record.asked != 0 ? unit->record.asked
                                     : unit->record.generation;
}

/* Another run has taken the place of the one that was watched. */
static void begin_next_run(struct agent *agent, struct local_unit *unit)
{
    struct run_watch *watch = unit->watch;

    if (unit->on_recorded == on_recorded) /* The recorder now waits for the next run. */
        recorder_end_wait(agent, unit);
    if (watch->has_succeeded && !watch->has_ended)
        on_recorded(agent, unit);
    if (watch->has_begun && !watch->has_ended && !watch->is_retried && !add_noted(agent, unit) &&
        watch->was_up)
        add_run(agent, unit, RUN_INTERRUPTED, RUN_REASON_RESTARTED);
    *watch = (struct run_watch){.is_oneshot = watch->is_oneshot,
                                .has_timer = watch->has_timer,
                                .restarts_always = watch->restarts_always,
                                .since_ms = watch->since_ms,
                                .is_asked = watch->is_asked,
                                .is_adopted = watch->is_adopted,
                                .is_followed = watch->is_followed,
                                .begin_ms = watch->begin_ms};
}

/* Without Type=oneshot, no job of systemd ends with the run. */
static void end_by_states(struct agent *agent, struct local_unit *unit)
{
    struct run_watch *watch = unit->watch;

    watch->was_active = watch->was_active || unit->state.active == ACTIVE_STATE_ACTIVE;
    if (!watch->has_begun || watch->has_ended || agent->reloading || is_waiting_for_retry(unit) ||
        (!agent_unit_is_down(unit) && unit->state.sub != SUB_STATE_EXITED))
        return;
    if (!watch->was_up && watch->begin_ms < watch->since_ms) { /* These are the times of an earlier run. */
        watch->has_begun = false;
        watch->generation = 0;
        return;
    }
    watch->is_stopped = watch->is_stopped || unit->job.type == AGENT_JOB_STOP;
    end_run(agent, unit, unit->state.active == ACTIVE_STATE_FAILED ? "failed" : "done");
}

void systemd_runs_note_job(struct local_unit *unit)
{
    if (unit->watch->was_active && unit->state.active == ACTIVE_STATE_DEACTIVATING)
        unit->watch->is_stopped = true;
}

void systemd_runs_note_states(struct agent *agent, struct local_unit *unit, const char *invocation,
                              uint64_t begin_ms)
{
    struct run_watch *watch = unit->watch;

    if (watch == NULL)
        return;
    if (invocation[0] != '\0' && !streq(invocation, watch->invocation)) {
        if (watch->invocation[0] != '\0')
            begin_next_run(agent, unit);
        snprintf(watch->invocation, sizeof watch->invocation, "%s", invocation);
    }
    if (begin_ms == 0 && !watch->has_begun && unit->state.sub == SUB_STATE_EXITED)
        watch->has_ended = true; /* Before fleetd was started. */
    /* A busy systemd tells only the last of several changes: a short run may never be seen as "activating".
     */
    watch->has_begun =
        watch->has_begun || !agent_unit_is_down(unit) || (begin_ms != 0 && begin_ms != watch->begin_ms);
    if (watch->generation == 0 && watch->has_begun && !watch->has_ended)
        watch->generation = generation_of(unit);
    watch->was_up = watch->was_up || !agent_unit_is_down(unit);
    watch->is_followed = watch->is_followed || !agent_unit_is_down(unit) || is_waiting_for_retry(unit);
    watch->has_started = watch->has_started || unit->state.sub == SUB_STATE_START;
    watch->begin_ms = begin_ms != 0 ? begin_ms : watch->begin_ms;
    if (begin_ms != 0 && watch->planned_ms == 0 && !agent_unit_is_down(unit)) /* The timer may leave first. */
        watch->planned_ms = agent_timer_planned_ms(agent, unit->name, begin_ms);
    if (watch->is_in_commands && unit->state.active == ACTIVE_STATE_DEACTIVATING)
        ask_during_cleanup(agent, unit);
    watch->is_in_commands = unit->state.active == ACTIVE_STATE_ACTIVATING && !is_waiting_for_retry(unit);
    if (is_waiting_for_retry(unit))
        note_retry(agent, unit);
    else if (unit->is_job && !agent_unit_is_down(unit))
        run_peak_follow(agent, unit);
    if (!watch->is_oneshot)
        end_by_states(agent, unit);
}

void systemd_runs_doubt(struct local_unit *unit)
{
    if (unit->watch == NULL)
        return;
    unit->watch->is_doubtful = unit->watch->has_begun && !unit->watch->has_ended;
    unit->watch->is_followed = unit->watch->is_adopted = unit->watch->is_sampled = false;
    unit->watch->is_in_commands = false;
}

bool systemd_runs_is_unidentified(const struct local_unit *unit)
{
    const struct run_watch *watch = unit->watch;

    return watch != NULL && watch->has_begun && !watch->has_ended &&
           (watch->invocation[0] == '\0' || watch->is_doubtful) && !agent_unit_is_down(unit);
}

bool systemd_runs_is_being_identified(const struct local_unit *unit)
{
    return unit->work.busy && systemd_runs_is_unidentified(unit);
}

static void on_identified(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    char invocation[RUN_INVOCATION_SIZE] = "";

    if (error != NULL || !systemd_runs_is_unidentified(unit))
        return; /* A signal has told it meanwhile. */
    systemd_read_invocation(m, invocation);
    unit->watch->is_doubtful = false;
    systemd_runs_note_states(call->agent, unit, invocation, 0);
}

static void on_begin(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    uint64_t begin_us = 0;

    agent_unit_set_idle(call->agent, unit);
    if (error == NULL && unit->watch != NULL && !unit->watch->has_ended && !agent_unit_is_down(unit) &&
        sd_bus_message_read(m, "v", "t", &begin_us) >= 0)
        unit->watch->begin_ms = begin_us / 1000;
    agent_unit_mark_unreported(call->agent, unit);
}

void systemd_runs_identify(struct agent *agent, struct local_unit *unit)
{
    if (!systemd_runs_is_unidentified(unit))
        return;
    agent_unit_set_busy(agent, unit, false);
    systemd_send(agent, systemd_new_get(agent, unit->name, "InvocationID"), on_identified, &unit, 1);
    systemd_send(agent, systemd_new_get(agent, unit->name, "InactiveExitTimestamp"), on_begin, &unit, 1);
}

/* For a launched job, the plan finds the note. A timer's run may have ended while the connection to systemd
 * was lost: without its note, the leader would take it for interrupted, and repeat it. */
static void on_adopted(struct agent *agent, struct local_unit *unit)
{
    struct run_watch *watch = unit->watch;

    if (watch != NULL && watch->is_doubtful && !watch->has_ended && unit->desired != AGENT_DESIRED_LAUNCHED &&
        agent_unit_is_down(unit))
        watch->has_ended = add_noted(agent, unit);
}

/* Whether a timer's run may have ended while fleetd was down. No recorder has noted it. */
static bool may_have_run_unseen(const struct local_unit *unit)
{
    return unit->watch != NULL && unit->watch->has_timer && !unit->watch->is_followed &&
           !agent_dropin_notes(&unit->dropin) && unit->record.generation != 0 && agent_unit_is_down(unit);
}

/* The timer keeps the service loaded, so systemd still has its last run. The leader ignores a known one. */
static void on_last_run(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    const char *id = "", *result = "";
    char invocation[RUN_INVOCATION_SIZE] = "";
    uint64_t begin_us = 0, end_us = 0;
    struct run_end end = {0};
    struct local_unit *unit;
    struct agent_run run;
    const struct systemd_property properties[] = {
        {"Id", &id, "s", NULL},
        {"InvocationID", invocation, NULL, systemd_read_invocation},
        {"InactiveExitTimestamp", &begin_us, "t", NULL},
        {"InactiveEnterTimestamp", &end_us, "t", NULL},
        {"Result", &result, "s", NULL},
        {"ExecMainCode", &end.code, "i", NULL},
        {"ExecMainStatus", &end.status, "i", NULL},
    };

    if (error != NULL || systemd_read_properties(m, properties, ARRAY_SIZE(properties)) < 0 ||
        invocation[0] == '\0' || begin_us == 0 || end_us < begin_us)
        return;
    unit = agent_find(call->agent, id);
    if (unit == NULL || !may_have_run_unseen(unit) ||
        (unit->watch->has_ended && streq(unit->watch->invocation, invocation)))
        return;
    memcpy(unit->watch->invocation, invocation, sizeof invocation);
    unit->watch->has_begun = unit->watch->has_ended = true;
    unit->watch->begin_ms = begin_us / 1000;
    unit->watch->planned_ms = 0;
    unit->watch->generation = generation_of(unit);
    run = new_run(call->agent, unit);
    run.end_ms = end_us / 1000;
    run.result = RUN_SUCCEEDED;
    snprintf(end.result, sizeof end.result, "%s", result);
    if (!streq(result, "success") || end.code == CLD_KILLED)
        run_end_explain(&end, NULL, &run);
    agent_runs_add(call->agent, &run, false);
}

void systemd_runs_adopt(struct agent *agent, struct local_unit *unit)
{
    if (may_have_run_unseen(unit))
        systemd_send(agent, systemd_new_get_all(agent, unit->name, ""), on_last_run, NULL, 0);
    if (unit->watch == NULL || unit->watch->is_adopted || unit->on_recorded != NULL ||
        !agent_dropin_notes(&unit->dropin))
        return;
    unit->watch->is_adopted = true;
    recorder_await(agent, unit, on_adopted);
}

void systemd_runs_job_removed(struct agent *agent, struct local_unit *unit, const char *result)
{
    struct run_watch *watch = unit->watch;

    if (watch == NULL)
        return;
    watch->is_followed = watch->is_followed || unit->job.type == AGENT_JOB_START;
    if (!watch->has_begun && streq(result, "failed") && unit->state.active == ACTIVE_STATE_FAILED) {
        watch->has_begun = true; /* systemd could not make a process for it. */
        watch->generation = generation_of(unit);
    }
    if (!watch->has_begun || watch->has_ended || unit->on_recorded == on_recorded)
        return;
    if ((agent_unit_is_down(unit) && !is_waiting_for_retry(unit)) ||
        (watch->is_oneshot && unit->state.active == ACTIVE_STATE_ACTIVE))
        end_run(agent, unit, result);
    else if (streq(result, "canceled"))
        watch->is_stopped = true;
    else if (!streq(result, "done"))
        watch->is_retried = true;
}

void systemd_runs_add_recorder(struct local_unit *unit)
{
    const struct agent_record *record = &unit->record;

    if (unit->watch == NULL || !record->launched || record->asked != unit->generation || record->skipped ||
        !streq(record->hash, unit->hash))
        return;
    /* Without a result for this generation it has ended while fleetd was being replaced. A failure would
     * have left it "failed", unless systemd collects it. */
    unit->watch->was_unrecorded = record->generation == unit->generation
                                      ? streq(record->result, "done")
                                      : !revision_contains(unit->written, "CollectMode");
}

static void add_missed(struct agent *agent, struct local_unit *unit)
{
    struct run_watch *watch = unit->watch;
    struct agent_run run;

    watch->has_ended = true;
    watch->generation = unit->generation;
    if (agent_runs_find_success(agent, unit, &run))
        agent_runs_add(agent, &run, true);
    else if (unit->state.active == ACTIVE_STATE_FAILED)
        ask(agent, unit);
    else if (watch->was_unrecorded)
        add_run(agent, unit, RUN_SUCCEEDED, "");
    else
        add_run(agent, unit, RUN_INTERRUPTED, RUN_REASON_UNSEEN_STOP);
}

void systemd_runs_continue(struct local_unit *unit, uint64_t generation)
{
    struct run_watch *watch = unit->watch;

    if (watch != NULL && watch->has_begun && !watch->has_ended && !watch->is_stopped)
        watch->generation = generation;
}

struct earlier_run systemd_runs_earlier(const struct local_unit *unit)
{
    const struct run_watch *watch = unit->watch;
    struct earlier_run run = {0};

    if (watch == NULL || !watch->has_begun || watch->has_ended || watch->invocation[0] == '\0' ||
        watch->generation == unit->generation)
        return run;
    if (streq(unit->dropin.earlier.invocation, watch->invocation))
        return unit->dropin.earlier; /* The content has changed more than once since. */
    if (unit->file.change != FILE_CHANGE_PROCESS || unit->record.hash[0] == '\0')
        return run; /* It goes on, and stands for the new content. */
    memcpy(run.invocation, watch->invocation, sizeof run.invocation);
    memcpy(run.hash, unit->record.hash, sizeof run.hash);
    run.generation = watch->generation;
    return run;
}

bool systemd_runs_is_missed(const struct local_unit *unit)
{
    /* The end of a job of systemd tells the end of the run. */
    return unit->watch != NULL && agent_unit_is_down(unit) && unit->job.type == AGENT_JOB_NONE &&
           unit->is_job && !unit->has_succeeded && !unit->watch->has_ended && !unit->watch->is_followed;
}

void systemd_runs_settle(struct agent *agent, struct local_unit *unit)
{
    if (systemd_runs_is_missed(unit))
        add_missed(agent, unit);
    else if (unit->watch != NULL && !agent_unit_is_down(unit))
        systemd_runs_continue(unit, unit->generation);
}

/* Whether systemd has signalled the last state of a run, but not yet the end of its job. After a report of
 * that state, the leader could have the unit removed before its result is known. */
static bool awaits_job_end(const struct local_unit *unit)
{
    const struct run_watch *watch = unit->watch;

    return watch->is_oneshot && watch->has_timer && watch->is_followed && watch->was_up &&
           !watch->has_ended && !watch->is_stopped && !watch->is_retried && !watch->is_doubtful &&
           agent_unit_is_down(unit);
}

bool systemd_runs_is_asked(const struct local_unit *unit)
{
    return unit->on_recorded != NULL ||
           (unit->watch != NULL && (unit->watch->is_asked || awaits_job_end(unit)));
}

/* Whether the unit's process is a command with an end. With another Type= than oneshot, a unit that a user
 * has started may be a daemon. */
static bool is_command(const struct agent *agent, const struct local_unit *unit)
{
    const struct run_watch *watch = unit->watch;

    return watch->is_oneshot ||
           (!watch->restarts_always &&
            (!unit->record.launched || agent_timer_planned_ms(agent, unit->name, watch->begin_ms) != 0));
}

bool systemd_runs_is_in_progress(const struct agent *agent, const struct local_unit *unit)
{
    const struct run_watch *watch = unit->watch;

    return watch != NULL && watch->has_begun && !watch->has_ended && !agent_unit_is_down(unit) &&
           !is_waiting_for_retry(unit) && is_command(agent, unit);
}

void systemd_runs_fill_report(const struct agent *agent, const struct local_unit *unit,
                              struct unit_report *report)
{
    const struct run_watch *watch = unit->watch;
    Fleet__Run *run;

    if (watch == NULL || !watch->has_begun || watch->has_ended || watch->invocation[0] == '\0' ||
        !is_command(agent, unit))
        return;
    run = report->message.present_run = unit_report_run(report, watch->invocation);
    run->begin_wall_ms = watch->begin_ms;
    run->planned_wall_ms = agent_timer_planned_ms(agent, unit->name, watch->begin_ms);
}
