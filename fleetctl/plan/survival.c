/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/plan/survival.h"

#include "base/cleanup.h"

json_t *survival_ask(struct ctl *ctl, const char *application_id)
{
    _cleanup_(json_decrefp) json_t *survival = NULL;

    if (ctl->stale || ctl_api_get(ctl->api, "survival", application_id, &survival, NULL) < 0)
        return NULL;
    if (streq(ctl_api_text(survival, "verdict"), "idle") || ctl_api_text(survival, "summary")[0] == '\0')
        return NULL;
    return TAKE_PTR(survival);
}
