/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/unfit.h"

#include <stdio.h>

#include "fleetctl/output/output.h"

void unfit_warn(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;

    if (ctl_api_call(ctl->api, "GET", "problems", NULL, 0, &reply, NULL) < 0)
        return;
    fflush(stdout);
    JSON_FOREACH (problem, json_object_get(reply, "problems"))
        if (streq(ctl_api_text(problem, "kind"), "cluster-unfit"))
            print_warning("%s: %s", ctl_api_text(problem, "summary"), ctl_api_text(problem, "reason"));
}
