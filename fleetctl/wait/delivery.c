/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/delivery.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/rollout.h"
#include "fleetctl/wait/url_probe.h"
#include "fleetctl/wait/wait.h"
#include "protocol/url_probe.h"
#include "units/publish.h"

#define POLL_MS  250u
#define BRIEF_MS 2000u /* How long the probe of a URL that need not serve is repeated. */

static bool has_state(const json_t *item, const char *state)
{
    return streq(ctl_api_text(item, "state"), state);
}

static int exit_of(const json_t *item)
{
    if (has_state(item, "active") || has_state(item, "unused"))
        return CTL_EXIT_DONE;
    return has_state(item, "unknown") ? CTL_EXIT_UNKNOWN : CTL_EXIT_FAILED;
}

static bool is_pending(const json_t *answer)
{
    return has_state(answer, "pending") ||
           ctl_api_find(json_object_get(answer, "urls"), "state", "pending") != NULL;
}

static uint64_t deadline_of(const struct ctl *ctl)
{
    return ctl->options.no_block ? 0 : wait_deadline_ms(ctl, WAIT_DEFAULT_MS);
}

/* Reads RESOURCE/NAME until nothing in it is pending, or until the deadline. -EINTR: interrupted. */
static int read_settled(struct ctl *ctl, const char *resource, const char *name, uint64_t deadline_ms,
                        json_t **ret, struct err *err)
{
    struct interrupt interrupt;
    int r;

    fflush(stdout);
    interrupt_begin(&interrupt, ctl->api);
    do {
        json_decref(TAKE_PTR(*ret));
        r = ctl_api_get(ctl->api, resource, name, ret, err);
    } while ((r < 0 ? ctl_api_is_transient(r) : is_pending(*ret)) && now_ms() < deadline_ms &&
             (r = pause_ms(POLL_MS)) == 0);
    interrupt_end(&interrupt, ctl->api);
    return r;
}

/* Prints an error of read_settled(). Returns an enum ctl_exit. */
static int fail_wait(const struct err *err, int r, const char *name)
{
    if (r != -EINTR)
        return ctl_fail(err, r, "Error waiting for %s", name);
    print_error("Stopped waiting for %s; the change continues", name);
    return CTL_EXIT_INTERRUPTED;
}

int delivery_wait(struct ctl *ctl, const char *credential)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;
    struct err err = {0};
    const int r = read_settled(ctl, "deliveries", credential, deadline_of(ctl), &answer, &err);

    if (r < 0)
        return fail_wait(&err, r, credential);
    if (exit_of(answer) != CTL_EXIT_DONE)
        print_error("Credential %s has not reached all its units: %s", credential,
                    ctl_api_text(answer, "reason"));
    return exit_of(answer);
}

/* The URLs of one unit. */
struct site {
    struct ctl *ctl;
    const char *unit;
    const json_t *answer; /* Of GET /urls/NAME. */
    uint64_t begin_ms;    /* Of its time to serve. A slow page takes none of that from the next URL. */
    bool must_serve;
};

/* 'unprobed': why no request was sent; NULL: the URL has passed its probe. */
static void print_route(const struct site *site, const json_t *item, const char *unprobed)
{
    const char *url = ctl_api_text(item, "url"), *lost = ctl_api_text(site->answer, "lostProxies"),
               *certificate = ctl_api_text(item, "certificate");
    const char *word = unprobed == NULL ? "Published" : "Routed",
               *fault = publish_certificate_fault(certificate);
    _cleanup_(freep) char *where = xasprintf("%s%s%s", url, lost[0] != '\0' ? " except on " : "", lost);

    if (fault != NULL)
        print_line("%s %s: %s (apply does not wait for one; see fleetctl status)", word, where, fault);
    else
        print_line("%s %s%s", word, where, streq(certificate, "valid") ? ", with a valid certificate" : "");
    if (unprobed != NULL)
        print_warning("%s was not probed: %s", url, unprobed);
    if (lost[0] != '\0')
        print_warning(
            "the proxy of a lost machine may still serve %s without its present PublishPassword= or "
            "PublishAllow=: reconnect %s, or switch it off",
            url, lost);
}

static int fail_url(const struct site *site, const char *reason, int code)
{
    results_note(site->ctl, site->unit, result_of_exit(code), reason);
    return code;
}

static char *way_back(const struct site *site, const json_t *expected)
{
    const json_int_t number = ctl_api_number(expected, "rollbackTo");

    if (json_object_get(expected, "rollbackTo") == NULL)
        return xstrdup("apply the files with which it has served");
    return number > 0 ? xasprintf("fleetctl rollback --to=%" JSON_INTEGER_FORMAT " %s", number, site->unit)
                      : xasprintf("fleetctl rollback %s", site->unit);
}

/* A URL that is expected to serve gets the unit's time to serve. */
static struct url_patience patience_for(const struct site *site, const json_t *item, bool is_expected)
{
    const struct time_to_serve time = {
        .ms = (uint64_t)ctl_api_number(site->answer, "startTimeoutMs"),
        .is_unlimited = json_is_true(json_object_get(site->answer, "startUnlimited")),
    };
    uint64_t ms = 0;

    if (is_expected)
        ms = time.ms;
    else if (has_state(item, "active"))
        ms = BRIEF_MS;
    return (struct url_patience){MIN(site->begin_ms + ms, wait_deadline_ms(site->ctl, ms)), time};
}

/* A failure changes the exit status only if the URL must serve, or has served before this revision, and never
 * with it. */
static int probe_url(struct site *site, const json_t *item)
{
    const json_t *expected =
        ctl_api_find(json_object_get(site->answer, "expected"), "url", ctl_api_text(item, "url"));
    const bool is_expected = expected != NULL || site->must_serve;
    const struct url_patience patience = patience_for(site, item, is_expected);
    const char *url = ctl_api_text(item, "url"), *result, *reason;
    _cleanup_(json_decrefp) json_t *probe = NULL;
    struct err err = {0};
    const int r = url_probe_until(site->ctl, site->unit, url, &patience, &probe, &err);

    if (r == -EINTR)
        return fail_wait(&err, r, url);
    result = r < 0 ? "unknown" : ctl_api_text(probe, "result");
    reason = r < 0 ? err_text(&err, r) : ctl_api_text(probe, "reason");
    if (streq(result, "served"))
        site->begin_ms = now_ms();
    if (streq(result, "open")) {
        print_error("%s is open to all: %s", url, reason);
        return fail_url(site, reason, CTL_EXIT_FAILED);
    }
    if (expected == NULL && is_expected && streq(result, "failed"))
        return fail_url(site, reason, ctl_error("%s is not served: %s", url, reason));
    if (is_expected && streq(result, "failed")) {
        _cleanup_(freep) char *advice = way_back(site, expected);

        print_error("%s is no longer served: %s. If the unit's revision is the cause: %s", url, reason,
                    advice);
        return fail_url(site, reason, CTL_EXIT_FAILED);
    }
    if (is_expected && streq(result, "unknown")) {
        print_error("Cannot tell whether %s is %sserved: %s", url, expected != NULL ? "still " : "", reason);
        return fail_url(site, reason, CTL_EXIT_UNKNOWN);
    }
    if (streq(result, "failed"))
        print_warning("%s is not served: %s", url, reason);
    else
        print_route(site, item, streq(result, "served") ? NULL : reason);
    return CTL_EXIT_DONE;
}

static int check_url(struct site *site, const json_t *item)
{
    const char *url = ctl_api_text(item, "url"), *reason = ctl_api_text(item, "reason");
    const bool is_routed = has_state(item, "active") || has_state(item, "unserved"),
               can_probe = json_object_get(site->answer, "expected") != NULL;

    if (has_state(item, "unused") && site->must_serve)
        return fail_url(site, reason,
                        ctl_error("%s is not served: %s; run \"fleetctl add --now publish\"", url, reason));
    if (has_state(item, "unused")) {
        print_warning("%s is not served: %s; run \"fleetctl add publish\", and apply publish/", url, reason);
    } else if (has_state(item, "active") && !can_probe) {
        print_route(site, item, URL_PROBE_TOO_OLD);
    } else if (site->ctl->options.no_block) {
        print_line("Publishing %s (fleetctl list-services shows the progress)", url);
    } else if (is_routed && can_probe) {
        return probe_url(site, item);
    } else if (is_routed) {
        print_warning("%s is not served: %s", url, reason);
    } else {
        print_error("Not all proxies serve %s: %s", url, reason);
        return fail_url(site, reason, exit_of(item));
    }
    return CTL_EXIT_DONE;
}

int delivery_wait_for_routes(struct ctl *ctl, const struct strlist *units, bool must_serve)
{
    const uint64_t deadline_ms = deadline_of(ctl);
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < units->count && code != CTL_EXIT_INTERRUPTED; i++) {
        _cleanup_(json_decrefp) json_t *answer = NULL;
        struct err err = {0};
        const int r = read_settled(ctl, "urls", units->items[i], deadline_ms, &answer, &err);
        struct site site = {ctl, units->items[i], answer, now_ms(), must_serve};

        if (r == -ENOENT) /* The leader is too old for URLs, or the unit is gone. */
            continue;
        if (r < 0)
            return fail_wait(&err, r, units->items[i]);
        JSON_FOREACH (url, json_object_get(answer, "urls"))
            if (code != CTL_EXIT_INTERRUPTED)
                code = rollout_worse_status(code, check_url(&site, url));
    }
    return code;
}
