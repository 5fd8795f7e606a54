/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/rebalance_hint.h"

#include "base/cleanup.h"
#include "fleetctl/output/output.h"

void rebalance_hint(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *plan = NULL;
    size_t count;

    if (ctl_api_call(ctl->api, "GET", "rebalance", NULL, 0, &plan, NULL) < 0)
        return;
    count = json_array_size(json_object_get(plan, "moves"));
    if (count > 0)
        print_error("fleetctl rebalance would move %s%zu unit%s",
                    ctl_api_flag(plan, "more") ? "at least " : "", count, count > 1 ? "s" : "");
}
