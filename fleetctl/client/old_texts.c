/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/old_texts.h"

#include <string.h>

#include "base/str.h"
#include "protocol/api_reasons.h"

const char *old_texts_error_reason(long status, const char *message, const char **ret_detail)
{
    static const char destroyed[] = "unit does not exist: ";

    *ret_detail = "";
    if (status == 503 && str_has_prefix(message, "no leader"))
        return API_REASON_NO_LEADER;
    if (status == 503 && str_has_prefix(message, "this host belongs to no cluster"))
        return API_REASON_NO_CLUSTER;
    if (status != 404 || !str_has_prefix(message, "unit "))
        return "";
    if (!str_has_prefix(message, destroyed))
        return API_REASON_NOT_FOUND;
    *ret_detail = message + strlen(destroyed);
    return strstr(message, "(ExpireSec=") != NULL ? API_REASON_UNIT_EXPIRED : API_REASON_UNIT_DESTROYED;
}

bool old_texts_has_journal_hint(const char *reason)
{
    return strstr(reason, "(see: ") != NULL;
}

bool old_texts_includes_error(const char *reason, const char *error)
{
    return strstr(reason, error) != NULL;
}

bool old_texts_rollout_has_failed(const char *reason)
{
    return str_has_prefix(reason, "failed: ");
}

bool old_texts_is_unknown_query(const char *error)
{
    return streq(error, "its fleetd is too old for this question");
}
