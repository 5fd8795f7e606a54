/* SPDX-License-Identifier: Apache-2.0 */
/* verify: checks whether fleet will accept unit files, like "systemd-analyze verify" for systemd. Without
 * --fatal-warnings, the exit status depends only on the files, and on the objections to a Compose file. (The
 * first fleet's verb of this name checked signatures, and later only printed that it no longer did.) */
#include <config.h>

#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/changes/missing_needs.h"
#include "fleetctl/changes/peer_graph.h"
#include "fleetctl/output/output.h"
#include "fleetctl/sources.h"
#include "fleetctl/verbs.h"

#define PROBE_MS           2000u
#define LEVEL_CHECKS_NEEDS 8 /* From this feature level on, the cluster warns of missing needs. */

/* The feature level of the cluster, if one responds. */
static json_int_t probe_cluster(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *level = NULL;

    if (ctl->api == NULL || ctl_api_call(ctl->api, "GET", "level", NULL, 0, &level, NULL) < 0)
        return APPLY_LEVEL_UNKNOWN;
    return ctl_api_number(level, "level");
}

/* Until the cluster has responded, a request waits only for a moment. Returns an enum ctl_exit. */
static int read_and_probe(struct apply_request *request, struct ctl *ctl, const struct strlist *args,
                          json_int_t *ret_level)
{
    const uint64_t timeout_ms = ctl->options.request_timeout_ms;
    int code;

    if (timeout_ms == 0 || timeout_ms > PROBE_MS)
        ctl->options.request_timeout_ms = PROBE_MS;
    ctl_api_new(&ctl->options, &ctl->api, NULL);
    ctl->read_meter.limit = UINT64_MAX; /* The exit status does not depend on the cluster. */
    code = apply_request_read(request, sources_open(ctl, args, SOURCE_CHECK), args);
    if (code == CTL_EXIT_DONE)
        code = apply_request_build(request, BUILDS_CHECK);
    *ret_level = code == CTL_EXIT_DONE ? probe_cluster(ctl) : APPLY_LEVEL_UNKNOWN;
    ctl->options.request_timeout_ms = timeout_ms;
    return code;
}

static bool check_cycles(const struct apply_files *files)
{
    _cleanup_(peer_graph_done) struct peer_graph graph = peer_graph_of(files);
    struct err err = {0};

    if (peer_graph_check(&graph, &err) == 0)
        return true;
    print_error("%s; remove one of these lines", err.text);
    return false;
}

int verb_verify(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(apply_request_done) struct apply_request request = {.files.may_repeat = true};
    json_int_t level;
    const int code = read_and_probe(&request, ctl, args, &level);

    if (code != CTL_EXIT_DONE)
        return code;
    if (!missing_needs_check(&request.files, level < LEVEL_CHECKS_NEEDS) || !check_cycles(&request.files))
        return CTL_EXIT_FAILED;
    apply_request_preview(&request, ctl, level);
    JSON_FOREACH (unit, request.change.replies)
        apply_request_print_effect(unit);
    if (request.source->is_refused)
        return CTL_EXIT_FAILED;
    return ctl->options.fatal_warnings && output_warning_count() > 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}
