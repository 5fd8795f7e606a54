/* SPDX-License-Identifier: Apache-2.0 */
/* A command that asks for a mirror succeeds only if that mirror works. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/size.h"
#include "base/times.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/board.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"
#include "units/name.h"

#define WAIT_MS  30000u
#define FAULT_MS 10000u /* In this time the leader repeats a round, or tries another machine. */
#define POLL_MS  250u

static bool is_in(const json_t *mirror, const char *state)
{
    return streq(ctl_api_text(mirror, "state"), state);
}

/* A mirror that has a copy has worked. Its later faults are not the command's, unless the unit cannot run
 * there. */
static bool has_failed(const json_t *mirror)
{
    return is_in(mirror, "unfit") || (is_in(mirror, "failing") && !mirror_may_have_copy(mirror));
}

/* Replaces the items of 'mirrors', unless it fails. */
static int read_mirrors(struct ctl *ctl, const struct strlist *units, json_t *mirrors, struct err *err)
{
    _cleanup_(json_decrefp) json_t *all = NULL;
    const int r = ctl_read_all(ctl, "mirrors", "mirrors", false, &all, err);

    if (r < 0)
        return r;
    json_array_clear(mirrors);
    JSON_FOREACH (mirror, all) {
        const char *name = ctl_api_text(mirror, "unit");
        _cleanup_(freep) char *template = unit_name_template(name);

        if (!is_in(mirror, "none") && !is_in(mirror, "replicated") &&
            (strlist_has(units, name) || strlist_has(units, template ?: name)))
            json_array_append(mirrors, (json_t *)mirror);
    }
    return 0;
}

static int poll_mirrors(struct ctl *ctl, const struct strlist *units, json_t *mirrors, struct err *err)
{
    const uint64_t deadline_ms = (ctl->wait_begin_ms ?: now_ms()) + ctl->options.deadline_ms;
    uint64_t end_ms = now_ms() + WAIT_MS, hope_ms = now_ms();

    if (ctl->options.deadline_ms > 0 && deadline_ms < end_ms)
        end_ms = deadline_ms;
    for (;;) {
        const int r = read_mirrors(ctl, units, mirrors, err);
        bool is_copying = r < 0, is_failing = false;

        JSON_FOREACH (mirror, mirrors) {
            is_copying = is_copying || is_in(mirror, "copying");
            is_failing = is_failing || has_failed(mirror);
            if (is_in(mirror, "copying"))
                board_wait(ctl->board, ctl_api_text(mirror, "unit"), "copying its data to the mirror");
            else
                board_settle(ctl->board, ctl_api_text(mirror, "unit"), ROW_DONE, NULL);
        }
        if ((r < 0 && !ctl_api_is_transient(r)) || now_ms() >= end_ms ||
            (!is_copying && (!is_failing || now_ms() >= hope_ms + FAULT_MS)))
            return r;
        if (!is_failing)
            hope_ms = now_ms();
        board_update(ctl->board);
        if (pause_ms(POLL_MS) < 0)
            return -EINTR;
    }
}

static int report(const struct ctl *ctl, const json_t *mirror)
{
    const char *unit = ctl_api_text(mirror, "unit"), *host = ctl_api_text(mirror, "mirror"),
               *fault = ctl_api_text(mirror, "fault");
    _cleanup_(freep) char *done = size_format((uint64_t)ctl_api_number(mirror, "doneBytes")),
                          *total = size_format((uint64_t)ctl_api_number(mirror, "totalBytes")),
                          *amount = xasprintf(" (%s of %s)", done, total),
                          *remark = xasprintf("mirror on %s", host);

    if (has_failed(mirror)) {
        board_settle(ctl->board, unit, ROW_FAILED, "no working mirror");
        results_note(ctl, unit, RESULT_FAILED, fault);
        return ctl_error("Unit %s has no working mirror: %s (fleet keeps trying; see fleetctl list-mirrors)",
                         unit, fault);
    }
    board_settle(ctl->board, unit, ROW_DONE, NULL);
    if (is_in(mirror, "unstarted"))
        board_print_remark(ctl->board, unit, "mirror after its first start",
                           "Unit %s gets its mirror after its first start", unit);
    else if (is_in(mirror, "copying"))
        print_error("Unit %s is not protected yet: the copy to %s is still in progress%s; see fleetctl "
                    "list-mirrors",
                    unit, host[0] != '\0' ? host : "its mirror",
                    ctl_api_number(mirror, "totalBytes") > 0 ? amount : "");
    else if (!is_in(mirror, "ready"))
        print_warning("the mirror of %s on %s is behind%s%s", unit, host, fault[0] != '\0' ? ": " : "",
                      fault);
    else
        board_print_remark(ctl->board, unit, remark, "Unit %s has its mirror on %s", unit, host);
    (void)fflush(stdout);
    return CTL_EXIT_DONE;
}

int mirrors_wait_for_copies(struct ctl *ctl, const struct strlist *units)
{
    _cleanup_(json_decrefp) json_t *mirrors = json_array();
    struct interrupt interrupt;
    struct err err = {0};
    int r, code = CTL_EXIT_DONE;

    (void)fflush(stdout);
    interrupt_begin(&interrupt, ctl->api);
    r = poll_mirrors(ctl, units, mirrors, &err);
    interrupt_end(&interrupt, ctl->api);
    if (r < 0)
        results_note_pending(ctl, units);
    if (r == -EINTR) {
        board_end(ctl->board);
        print_error("The copy goes on without this command; see fleetctl list-mirrors");
        return CTL_EXIT_INTERRUPTED;
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error waiting for the mirrors");
    JSON_FOREACH (mirror, mirrors)
        code = report(ctl, mirror) ?: code;
    return code;
}
