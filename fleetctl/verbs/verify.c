/* SPDX-License-Identifier: Apache-2.0 */
/* verify: checks whether fleet will accept unit files, like "systemd-analyze verify" for systemd. The exit
 * status depends only on the files. (The first fleet's verb of this name checked signatures, and later only
 * printed that it no longer did.) */
#include <config.h>

#include "fleetctl/changes/apply_request.h"
#include "fleetctl/changes/missing_needs.h"
#include "fleetctl/verbs.h"

#define PROBE_MS           2000u
#define LEVEL_CHECKS_NEEDS 8 /* From this feature level on, the cluster warns of missing needs. */

/* The feature level of the cluster, if one responds at once. */
static json_int_t probe_cluster(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    const uint64_t timeout_ms = ctl->options.request_timeout_ms;
    struct err err = {0};
    int r;

    if (timeout_ms == 0 || timeout_ms > PROBE_MS)
        ctl->options.request_timeout_ms = PROBE_MS;
    r = ctl_api_new(&ctl->options, &ctl->api, &err);
    if (r == 0)
        r = ctl_api_call(ctl->api, "GET", "level", NULL, 0, &level, &err);
    ctl->options.request_timeout_ms = timeout_ms;
    return r == 0 ? json_integer_value(json_object_get(level, "level")) : APPLY_LEVEL_UNKNOWN;
}

int verb_verify(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(apply_request_done) struct apply_request request = {.files.may_repeat = true};
    const int code = apply_request_read(&request, ctl, args);
    const json_t *unit;
    json_int_t level;
    size_t i;

    if (code != CTL_EXIT_DONE)
        return code;
    level = probe_cluster(ctl);
    if (!missing_needs_check(&request.files, level < LEVEL_CHECKS_NEEDS))
        return CTL_EXIT_FAILED;
    apply_request_preview(&request, ctl, level);
    json_array_foreach (request.change.replies, i, unit)
        apply_request_print_effect(unit);
    return CTL_EXIT_DONE;
}
