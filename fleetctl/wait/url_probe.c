/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/url_probe.h"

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

static int probe(struct ctl *ctl, const char *unit, const char *url, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(unit), *path = xasprintf("urls/%s", escaped);
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s*}", "url", url);

    json_decref(TAKE_PTR(*ret));
    return ctl_api_call(ctl->api, "POST", path, body, URL_PROBE_REPLY_MS, ret, err);
}

/* An error does not matter: the unit may be new, or the leader too old. */
void url_probe_before_change(struct ctl *ctl, const char *unit)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;

    for (unsigned i = 0; i < PUBLISHED_URLS_MAX && !ctl->options.dry_run && !ctl->options.no_block; i++)
        if (probe(ctl, unit, NULL, &answer, &(struct err){0}) < 0 ||
            !streq(ctl_api_text(answer, "result"), "served"))
            break;
}

static bool may_change(const json_t *answer)
{
    return streq(ctl_api_text(answer, "result"), "failed") ||
           streq(ctl_api_text(answer, "result"), "unknown");
}

int url_probe_until(struct ctl *ctl, const char *unit, const char *url, uint64_t deadline_ms, json_t **ret,
                    struct err *err)
{
    struct interrupt interrupt;
    bool has_told = false;
    int r = 0;

    interrupt_begin(&interrupt, ctl->api);
    for (uint64_t ms = PAUSE_MIN_MS; r == 0; ms = MIN(2 * ms, PAUSE_MAX_MS)) {
        r = probe(ctl, unit, url, ret, err);
        if (!(r < 0 ? ctl_api_is_transient(r) : may_change(*ret)) || now_ms() + ms > deadline_ms)
            break;
        if (r >= 0 && ms == PAUSE_MAX_MS && !has_told) {
            print_line("Waiting up to %us for %s: %s", (unsigned)((deadline_ms - now_ms()) / 1000), url,
                       ctl_api_text(*ret, "reason"));
            fflush(stdout);
            has_told = true;
        }
        r = pause_ms(ms);
    }
    interrupt_end(&interrupt, ctl->api);
    return r;
}
