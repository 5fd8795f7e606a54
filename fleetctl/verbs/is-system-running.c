/* SPDX-License-Identifier: Apache-2.0 */
/* is-system-running: the cluster's state in one word, and in the exit status. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/problems.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/wait.h"

#define FIRST_NOTE_MS 3000

/* A host that has just booted may have no fleetd yet, or may still be joining. */
static bool may_change(const struct overview *o, int r)
{
    if (r < 0)
        return ctl_api_is_transient(r) || r == -ENOLINK;
    return !overview_is_running(o) || !ctl_api_flag(o->problems, "settled");
}

/* Prints what the command waits for, if that is new. */
static void note_reason(const struct overview *o, int r, const struct err *err, char **last)
{
    _cleanup_(freep) char *reason = r < 0 ? xstrdup(err_text(err, r))
                                    : overview_is_running(o)
                                        ? xstrdup("units are being started, stopped or updated")
                                        : overview_summary(o);

    if (*last != NULL && streq(*last, reason))
        return;
    print_error("Waiting: %s", reason);
    free(*last);
    *last = TAKE_PTR(reason);
}

int verb_is_system_running(struct ctl *ctl, const struct strlist *args)
{
    const struct ctl_options *options = &ctl->options;
    struct retry retry = {.limit_ms = options->deadline_ms > 0 ? options->deadline_ms : WAIT_DEFAULT_MS,
                          .pause_ms = RETRY_PAUSE_MS};
    _cleanup_(overview_done) struct overview o = {0};
    _cleanup_(freep) char *noted = NULL;
    struct err err;
    int r;

    do {
        overview_done(&o);
        err = (struct err){0};
        ctl->stale = false;
        r = overview_read_problems(ctl, &o, &err);
        if (!options->run.wait || !may_change(&o, r))
            break;
        if (!options->quiet && retry_elapsed_ms(&retry) >= FIRST_NOTE_MS)
            note_reason(&o, r, &err, &noted);
    } while (retry_wait(&retry, -ETIMEDOUT) == 0);
    if (!options->quiet)
        print_line("%s", r < 0 ? "unknown" : ctl_api_text(o.problems, "state"));
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving the cluster status");
    return overview_is_running(&o) ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}
