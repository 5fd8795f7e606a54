/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/run_end.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"

#define FAILED_BESIDE                                                                    \
    1 /* The exit status if not ExecStart= has failed, but a command before or after it. \
       */

static void say(struct agent_run *run, const char *reason)
{
    snprintf(run->reason, sizeof run->reason, "%s", reason);
}

static void say_signal(struct agent_run *run, const char *verb, int number)
{
    const char *name = sigabbrev_np(number);

    if (name != NULL)
        snprintf(run->reason, sizeof run->reason, "%s by SIG%s", verb, name);
    else
        snprintf(run->reason, sizeof run->reason, "%s by signal %d", verb, number);
}

static void explain_process(const struct run_end *end, struct agent_run *run)
{
    if (end->code == CLD_KILLED)
        say_signal(run, "killed", end->status);
    else if (end->code == CLD_DUMPED)
        say_signal(run, "crashed", end->status);
    else if (end->code == CLD_EXITED && end->status != 0)
        snprintf(run->reason, sizeof run->reason, "exit status %d", end->status);
    else
        say(run, "a command before or after ExecStart= has failed");
}

bool run_end_allows_success(const char *result)
{
    return streq(result, "success") || streq(result, "exit-code") || streq(result, "signal");
}

static void explain_result(const struct run_end *end, struct agent_run *run)
{
    static const struct {
        const char *result, *reason;
    } map[] = {
        {"", "systemd gave no reason"},
        {"oom-kill", "killed by the OOM killer"},
        {"watchdog", "watchdog timeout (WatchdogSec=)"},
        {"start-limit-hit", "it was started too often (StartLimitBurst=)"},
        {"resources", "this machine had no resources to start it, or lacks its EnvironmentFile="},
        {"exec-condition", "its ExecCondition= was not met"},
        {"timeout", "the time limit was reached (TimeoutStartSec=)"},
    };
    const bool killed = end->code == CLD_KILLED || end->code == CLD_DUMPED;

    if (end->commands_succeeded && run_end_allows_success(end->result)) {
        run->result = RUN_SUCCEEDED; /* ExecStop= or ExecStopPost= has failed: the work is done. */
        return;
    }
    if (streq(end->result, "resources") && end->code == 0 && !end->reads_environment) {
        run->result = RUN_INTERRUPTED; /* The command has not run, and that is no fault of the unit. */
        say(run, "this machine had no resources to start it");
        return;
    }
    run->result = streq(end->result, "timeout") ? RUN_EXPIRED : RUN_FAILED;
    run->exit_status = killed                                        ? 128 + (unsigned)end->status
                       : end->code == CLD_EXITED && end->status != 0 ? (unsigned)end->status
                                                                     : FAILED_BESIDE;
    for (size_t i = 0; i < sizeof map / sizeof map[0]; i++)
        if (streq(end->result, map[i].result)) {
            say(run, map[i].reason);
            return;
        }
    explain_process(end, run);
}

static void add_status_text(struct agent_run *run, const char *status)
{
    _cleanup_(freep) char *text = xasprintf("%s: %s", run->reason, status),
                          *plain = utf8_plain(text, sizeof run->reason - 1);

    say(run, plain);
}

/* Another ID alone proves nothing: the run's own is a guess if fleetd has not seen it begin. */
static bool is_of_later_run(const struct run_end *end, const struct agent_run *run)
{
    return end->invocation[0] != '\0' && !streq(end->invocation, run->invocation) &&
           streq(end->result, "success");
}

void run_end_explain(const struct run_end *end, const char *cause, struct agent_run *run)
{
    if (is_of_later_run(end, run)) {
        run->result = RUN_FAILED;
        run->exit_status = FAILED_BESIDE;
        say(run, cause ?: "it was started again before fleetd could read the reason");
        return;
    }
    if (end->invocation[0] != '\0')
        memcpy(run->invocation, end->invocation, sizeof run->invocation);
    run->cpu_usec = end->cpu_usec ?: run->cpu_usec;
    run->memory_peak = end->memory_peak ?: run->memory_peak;
    explain_result(end, run);
    if (cause != NULL && run->result == RUN_FAILED)
        say(run, cause);
    if (end->text[0] != '\0' && run->result != RUN_SUCCEEDED)
        add_status_text(run, end->text);
}
