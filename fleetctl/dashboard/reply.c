/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/reply.h"

#include "base/cleanup.h"

struct dashboard_reply dashboard_reply_json(unsigned status, const json_t *value)
{
    return (struct dashboard_reply){status, value != NULL ? json_dumps(value, JSON_COMPACT) : NULL};
}

struct dashboard_reply dashboard_reply_error(unsigned status, const char *reason, const char *detail,
                                             const char *message)
{
    _cleanup_(json_decrefp) json_t *error =
        json_pack("{s:{s:i, s:s, s:s, s:s}}", "error", "code", (int)status, "message", message, "reason",
                  reason, "detail", detail);

    return dashboard_reply_json(status, error);
}
