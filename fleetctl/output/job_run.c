/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/job_run.h"

#include "base/alloc.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetctl/client/api.h"

#define PRECISE_MS 10000 /* Shorter durations have milliseconds. */

char *job_run_duration(const json_t *run)
{
    const bool runs = streq(ctl_api_text(run, "result"), "running");
    const json_int_t begin = ctl_api_number(run, "begin"),
                     end = runs ? (json_int_t)wall_ms() : ctl_api_number(run, "end");
    json_int_t ms = end - begin;

    if (begin <= 0 || ms < 0) /* A running job's machine may have another clock than this one. */
        return xstrdup("");
    if (ms >= PRECISE_MS || runs)
        ms -= ms % 1000;
    return ms == 0 ? xstrdup("0s") : duration_format((uint64_t)ms);
}

char *job_run_reason(const json_t *run)
{
    const json_int_t place = ctl_api_number(run, "place"), status = ctl_api_number(run, "exitStatus");
    const char *reason = ctl_api_text(run, "reason");

    if (place > 0)
        return xasprintf("place %" JSON_INTEGER_FORMAT " in the queue%s%s", place,
                         reason[0] != '\0' ? ": " : "", reason);
    if (reason[0] == '\0' && status != 0)
        return xasprintf("exit status %" JSON_INTEGER_FORMAT, status);
    return xstrdup(reason);
}
