/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/problem_text.h"

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/timestamp.h"

const char *problem_label(const json_t *problem)
{
    return streq(ctl_api_text(problem, "severity"), "error") ? "Error" : "Warning";
}

char *problem_text(const json_t *problem)
{
    const char *hostname = ctl_api_text(problem, "hostname"), *reason = ctl_api_text(problem, "reason");
    const bool on_machine = ctl_api_text(problem, "unit")[0] != '\0' && hostname[0] != '\0';

    return xasprintf("%s%s%s%s%s", ctl_api_text(problem, "summary"), on_machine ? " on " : "",
                     on_machine ? hostname : "", reason[0] != '\0' ? ": " : "", reason);
}

char *problem_advice_text(const json_t *problem)
{
    const uint64_t since_ms = ctl_api_count(problem, "since"), now = wall_ms();
    _cleanup_(freep) char *span = moment_span(now > since_ms ? (now - since_ms) / 1000 : 0);

    return xasprintf("%s%s%s; try: %s", ctl_api_text(problem, "kind"), since_ms > 0 ? " for " : "",
                     since_ms > 0 ? span : "", ctl_api_text(problem, "advice"));
}
