/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/reboots/follow.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs/rebalance_hint.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"

#define POLL_MS  500u
#define QUIET_MS 5000u /* A wait is mentioned when it has lasted this long, and then at most this often. */
/* The only voter, or the host that fleetctl talks to, may be rebooting itself. */
#define OUTAGE_MS (UINT64_C(15) * 60000)

struct following {
    struct ctl *ctl;
    json_t *queue;    /* The latest answer. */
    json_t *said;     /* For each followed machine id: the entry that was printed last, or null. */
    uint64_t said_ms; /* When that was, for any machine. */
    size_t open, done, queued;
};

/* ---- printing ---- */

static bool differs(const json_t *a, const json_t *b, const char *key)
{
    return !streq(ctl_api_text(a, key), ctl_api_text(b, key));
}

static void say(struct following *f, json_t *entry)
{
    const char *reason = ctl_api_text(entry, "reason");

    json_object_set(f->said, ctl_api_text(entry, "machineID"), entry);
    f->said_ms = now_ms();
    if (f->ctl->options.output != OUTPUT_TEXT)
        return;
    print_line("%s: %s%s%s", ctl_api_text(entry, "hostname"), ctl_api_text(entry, "state"),
               reason[0] != '\0' ? "; " : "", reason);
    fflush(stdout);
}

/* Counts the followed machines, and prints each new state. Of the machines that only wait, it prints the
 * active ones, or else the first. */
static void look(struct following *f)
{
    const bool is_quiet = now_ms() >= f->said_ms + QUIET_MS;
    json_t *first_queued = NULL;

    f->open = f->done = f->queued = 0;
    JSON_FOREACH (entry, json_object_get(f->queue, "reboots")) {
        const json_t *said = json_object_get(f->said, ctl_api_text(entry, "machineID"));
        const char *state = ctl_api_text(entry, "state");
        const bool is_queued = streq(state, "queued");

        if (said == NULL)
            continue;
        f->done += streq(state, "done");
        f->queued += is_queued;
        f->open += !streq(state, "done") && !streq(state, "failed") && !streq(state, "cancelled");
        if (is_queued && first_queued == NULL)
            first_queued = entry;
        if (is_queued ? json_is_object(said) && differs(said, entry, "state")
                      : differs(said, entry, "state") || (is_quiet && differs(said, entry, "reason")))
            say(f, entry);
    }
    if (is_quiet && first_queued != NULL && f->open == f->queued &&
        differs(json_object_get(f->said, ctl_api_text(first_queued, "machineID")), first_queued, "reason"))
        say(f, first_queued);
}

/* ---- waiting ---- */

static bool is_halted(const struct following *f)
{
    return streq(ctl_api_text(f->queue, "state"), "halted");
}

/* Reads the queue again after a pause. It stays as it is during an outage. */
static int poll_queue(struct ctl *ctl, uint64_t begin_ms, struct retry *retry, json_t **queue,
                      struct err *err)
{
    json_t *newer = NULL;
    int r;

    if (ctl->options.deadline_ms != 0 && now_ms() - begin_ms >= ctl->options.deadline_ms)
        return err_set(err, -ETIME, "the deadline has passed");
    r = pause_ms(POLL_MS);
    if (r == 0)
        r = ctl_api_call(ctl->api, "GET", "reboots", NULL, 0, &newer, err);
    if (r < 0)
        return ctl_api_is_transient(r) ? retry_wait(retry, r) : r;
    retry_reset(retry);
    json_decref(*queue);
    *queue = newer;
    return 0;
}

static int wait_for_end(struct following *f, uint64_t begin_ms, struct err *err)
{
    struct retry retry = {.limit_ms = OUTAGE_MS, .pause_ms = POLL_MS};
    int r = 0;

    for (look(f); r == 0 && f->open > (is_halted(f) ? f->queued : 0); look(f))
        r = poll_queue(f->ctl, begin_ms, &retry, &f->queue, err);
    return r;
}

static bool is_settling(const json_t *queue, const char *machine_id)
{
    const json_t *entry = ctl_api_find(json_object_get(queue, "reboots"), "machineID", machine_id);

    return streq(ctl_api_text(entry, "state"), "settling");
}

int reboots_await_settling(struct ctl *ctl, const char *machine_id, uint64_t begin_ms, struct err *err)
{
    _cleanup_(json_decrefp) json_t *queue = NULL;
    struct retry retry = {.limit_ms = OUTAGE_MS, .pause_ms = POLL_MS};
    int r = 0;

    while (r == 0 && (queue == NULL || is_settling(queue, machine_id)))
        r = poll_queue(ctl, begin_ms, &retry, &queue, err);
    return r;
}

static int report_end(struct following *f)
{
    const size_t count = json_object_size(f->said);

    if (f->ctl->options.output != OUTPUT_TEXT)
        listing_print_json(f->ctl, f->queue);
    if (f->done == count) {
        if (f->ctl->options.output == OUTPUT_TEXT)
            print_line("%zu machine%s rebooted", count, count == 1 ? "" : "s");
        fflush(stdout);
        rebalance_hint(f->ctl);
        return CTL_EXIT_DONE;
    }
    JSON_FOREACH (entry, json_object_get(f->queue, "reboots"))
        if (ctl_api_flag(entry, "halts"))
            print_error("The reboot of %s has failed: %s", ctl_api_text(entry, "hostname"),
                        ctl_api_text(entry, "reason"));
    return ctl_error("%zu of %zu machines are done. %s", f->done, count,
                     is_halted(f) ? REBOOTS_HALTED
                                  : "\"fleetctl list-reboots\" says why the others are not.");
}

int reboots_follow(struct ctl *ctl, json_t *answer, uint64_t begin_ms)
{
    struct following f = {
        .ctl = ctl, .queue = json_incref(answer), .said = json_object(), .said_ms = now_ms()};
    struct interrupt interrupt;
    struct err err = {0};
    int r, code;

    JSON_FOREACH (id, json_object_get(answer, "machines"))
        json_object_set_new(f.said, json_string_value(id), json_null());
    interrupt_begin(&interrupt, ctl->api);
    r = wait_for_end(&f, begin_ms, &err);
    interrupt_end(&interrupt, ctl->api);
    if (r == 0) {
        code = report_end(&f);
    } else {
        code = r == -EINTR ? CTL_EXIT_INTERRUPTED : ctl_fail(&err, r, "Error waiting for the reboots");
        print_error(
            "The reboots continue: \"fleetctl list-reboots\" shows them, \"fleetctl reboot --cancel\" "
            "ends them.");
    }
    json_decref(f.queue);
    json_decref(f.said);
    return code;
}
