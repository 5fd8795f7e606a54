/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/url_probe.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"
#include "protocol/url_probe.h"
#include "units/publish.h"

#define PAUSE_MIN_MS 500u
#define PAUSE_MAX_MS 4000u

static int probe(struct ctl *ctl, const char *unit, const char *url, uint64_t wait_ms, json_t **ret,
                 struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(unit),
                          *path = xasprintf("urls/%s?waitMs=%" PRIu64, escaped, wait_ms);
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s*}", "url", url);

    json_decref(TAKE_PTR(*ret));
    return ctl_api_call(ctl->api, "POST", path, body, wait_ms + URL_PROBE_REPLY_MS, ret, err);
}

/* An error does not matter: the unit may be new, or the leader too old. */
void url_probe_before_change(struct ctl *ctl, const char *unit)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;

    for (unsigned i = 0; i < PUBLISHED_URLS_MAX && !ctl->options.dry_run && !ctl->options.no_block; i++)
        if (probe(ctl, unit, NULL, URL_PROBE_MS, &answer, &(struct err){0}) < 0 ||
            !streq(ctl_api_text(answer, "result"), "served"))
            break;
}

static bool may_change(const json_t *answer)
{
    return streq(ctl_api_text(answer, "result"), "failed") ||
           streq(ctl_api_text(answer, "result"), "unknown");
}

/* The deadline, or the earlier end of the time for which the instance may respond with such an error. */
static uint64_t end_of(const struct url_patience *patience, const json_t *answer, uint64_t *errors_since_ms)
{
    const uint64_t allowed_ms =
        time_to_serve_with_status(patience->time, (unsigned)ctl_api_number(answer, "status"));

    if (allowed_ms == patience->time.ms)
        return patience->deadline_ms;
    if (*errors_since_ms == 0)
        *errors_since_ms = now_ms();
    return MIN(patience->deadline_ms, *errors_since_ms + allowed_ms);
}

static void print_wait(const char *url, uint64_t left_ms, const json_t *answer)
{
    print_line("Waiting up to %us for %s: %s", (unsigned)(left_ms / 1000), url,
               ctl_api_text(answer, "reason"));
    fflush(stdout);
}

int url_probe_until(struct ctl *ctl, const char *unit, const char *url, const struct url_patience *patience,
                    json_t **ret, struct err *err)
{
    struct interrupt interrupt;
    uint64_t wait_ms = URL_PROBE_MS, errors_since_ms = 0;
    bool has_told = false;
    int r = 0;

    interrupt_begin(&interrupt, ctl->api);
    for (uint64_t ms = PAUSE_MIN_MS; r == 0; ms = MIN(2 * ms, PAUSE_MAX_MS)) {
        uint64_t end_ms, left_ms;
        bool is_slow;

        r = probe(ctl, unit, url, wait_ms, ret, err);
        if (!(r < 0 ? ctl_api_is_transient(r) : may_change(*ret)))
            break;
        end_ms = end_of(patience, *ret, &errors_since_ms);
        left_ms = end_ms - MIN(end_ms, now_ms());
        if (left_ms < ms)
            break;
        /* The first request may have met a copy that was stopping. The next one waits like a visitor. */
        is_slow = json_is_true(json_object_get(*ret, "timedOut"));
        wait_ms = url_probe_wait_ms(is_slow ? left_ms - ms : 0);
        if (r >= 0 && !has_told && (is_slow || ms == PAUSE_MAX_MS)) {
            print_wait(url, left_ms, *ret);
            has_told = true;
        }
        r = pause_ms(ms);
    }
    interrupt_end(&interrupt, ctl->api);
    return r;
}
