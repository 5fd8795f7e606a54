/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/delivery.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/rollout.h"
#include "fleetctl/wait/wait.h"
#include "protocol/url_probe.h"

#define POLL_MS 250u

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

static int fail_route(const struct ctl *ctl, const char *unit, const char *reason, int code)
{
    results_note(ctl, unit, result_of_exit(code), reason);
    return code;
}

/* Adds the URL to the comparison if the proxies have its route, and the leader can request it. */
static int check_route(struct url_comparison *comparison, const char *unit, json_t *routes, json_t *route)
{
    const struct ctl *ctl = comparison->ctl;
    const char *url = ctl_api_text(route, "url"), *reason = ctl_api_text(route, "reason");
    const bool is_routed = has_state(route, "active") || has_state(route, "unserved"),
               can_probe = json_object_get(routes, "expected") != NULL;

    if (has_state(route, "unused") && comparison->must_serve)
        return fail_route(ctl, unit, reason,
                          ctl_error("%s is not served: %s; run \"fleetctl add --now publish\"", url, reason));
    if (has_state(route, "unused")) {
        print_warning("%s is not served: %s; run \"fleetctl add publish\", and apply publish/", url, reason);
    } else if (has_state(route, "active") && !can_probe) {
        url_print_route(routes, route, URL_PROBE_TOO_OLD);
    } else if (ctl->options.no_block) {
        print_line("Publishing %s (fleetctl list-services shows the progress)", url);
    } else if (is_routed && can_probe) {
        url_comparison_add(comparison, unit, routes, route);
    } else if (is_routed) {
        print_warning("%s is not served: %s", url, reason);
    } else {
        print_error("Not all proxies serve %s: %s", url, reason);
        json_object_del(ctl->urls_before, url); /* It is reported only once. */
        return fail_route(ctl, unit, reason, exit_of(route));
    }
    return CTL_EXIT_DONE;
}

int delivery_wait_for_routes(struct url_comparison *comparison, const struct strlist *units)
{
    const uint64_t deadline_ms = deadline_of(comparison->ctl);
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < units->count; i++) {
        _cleanup_(json_decrefp) json_t *routes = NULL;
        struct err err = {0};
        const int r = read_settled(comparison->ctl, "urls", units->items[i], deadline_ms, &routes, &err);

        if (r == -ENOENT) /* The leader is too old for URLs, or the unit is gone. */
            continue;
        if (r < 0)
            return fail_wait(&err, r, units->items[i]);
        JSON_FOREACH (route, json_object_get(routes, "urls"))
            code = rollout_worse_status(code, check_route(comparison, units->items[i], routes, route));
    }
    return rollout_worse_status(code, url_comparison_run(comparison));
}
