/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/restore_points/words.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/timestamp.h"

bool point_is_in(const json_t *point, const char *phase)
{
    return streq(ctl_api_text(point, "phase"), phase);
}

bool point_has_outcome(const json_t *point, const char *outcome)
{
    return streq(ctl_api_text(point, "outcome"), outcome);
}

bool point_is_going_back(const json_t *point)
{
    return str_has_prefix(ctl_api_text(point, "phase"), "return-") || point_is_in(point, "exchanging") ||
           (point_is_in(point, "restarting") && !point_has_outcome(point, "aborted"));
}

char *point_words_homes(const json_t *point)
{
    _cleanup_(strlist_done) struct strlist hosts = {0};
    struct strbuf text = {0};

    JSON_FOREACH (part, json_object_get(point, "parts"))
        if (!strlist_has(&hosts, ctl_api_text(part, "hostname")))
            strlist_add(&hosts, ctl_api_text(part, "hostname"));
    strlist_sort(&hosts);
    for (size_t i = 0; i < hosts.count; i++)
        strbuf_addf(&text, "%s%s", i == 0 ? "" : i + 1 < hosts.count ? ", " : " and ", hosts.items[i]);
    return hosts.count > 0 ? strbuf_take(&text) : xstrdup("");
}

char *point_words_failure(const json_t *point)
{
    const char *unit = ctl_api_text(point, "failedUnit"), *reason = ctl_api_text(point, "reason");
    const bool is_unreached = ctl_api_text(point, "leak")[0] == '\0' &&
                              ctl_api_text(point, "doubt")[0] == '\0' && !ctl_api_flag(point, "opened");
    const char *when = is_unreached ? " before any visitor reached it" : "";

    if (unit[0] == '\0')
        return xasprintf("Release %" JSON_INTEGER_FORMAT " of %s/ was ended%s: %s",
                         ctl_api_number(point, "release"), ctl_api_text(point, "applicationName"), when,
                         reason);
    if (str_has_prefix(reason, unit) && str_has_prefix(reason + strlen(unit), ": "))
        reason += strlen(unit) + 2;
    return xasprintf("Unit %s: revision %" JSON_INTEGER_FORMAT " failed%s: %s", unit,
                     ctl_api_number(point, "failedRevision"), when, reason);
}

char *point_words_obstacle(const json_t *point)
{
    const char *remark = ctl_api_text(point, "remark"), *leak = ctl_api_text(point, "leak");

    if (point_is_in(point, "ended"))
        return xasprintf("its restore point has ended: %s", remark);
    if (remark[0] != '\0')
        return xasprintf("the return has failed: %s", remark);
    return xasprintf("it may have acknowledged writes: %s", leak);
}

const char *point_words_brief(const json_t *point)
{
    if (point_is_going_back(point))
        return "data returning";
    if (point_is_in(point, "kept"))
        return "restore point";
    if (point_has_outcome(point, "returned") || point_has_outcome(point, "undone"))
        return "data returned";
    if (point_has_outcome(point, "aborted"))
        return "aborted";
    if (point_has_outcome(point, "unprotected"))
        return "no restore point";
    return ctl_api_flag(point, "open") ? "in one stop" : NULL;
}

static char *describe_kept(const json_t *point, uint64_t now_ms)
{
    const uint64_t made_ms = ctl_api_count(point, "stopped"), end_ms = ctl_api_count(point, "expires");
    _cleanup_(freep) char *homes = point_words_homes(point),
                          *age = moment_span(now_ms > made_ms ? (now_ms - made_ms) / 1000 : 0),
                          *left = moment_span(end_ms > now_ms ? (end_ms - now_ms) / 1000 : 0);
    struct strbuf text = {0};

    strbuf_addf(&text, "from before release %" JSON_INTEGER_FORMAT "%s%s; %s old, ",
                ctl_api_number(point, "release"), homes[0] != '\0' ? ", on " : "", homes, age);
    if (end_ms > now_ms)
        strbuf_addf(&text, "expires in %s", left);
    else
        strbuf_add(&text,
                   point_has_outcome(point, "failed") ? "kept while that release fails" : "expires now");
    return strbuf_take(&text);
}

char *point_words_state(const json_t *point, uint64_t now_ms)
{
    const json_int_t release = ctl_api_number(point, "release");

    if (point_is_in(point, "kept"))
        return describe_kept(point, now_ms);
    if (point_is_going_back(point))
        return xasprintf("returning to before release %" JSON_INTEGER_FORMAT ", with the data: %s", release,
                         ctl_api_text(point, "doing"));
    if (point_has_outcome(point, "aborted"))
        return xasprintf("release %" JSON_INTEGER_FORMAT " is aborted: %s", release,
                         ctl_api_text(point, "doing"));
    return xasprintf("updating to release %" JSON_INTEGER_FORMAT " in one stop: %s", release,
                     ctl_api_text(point, "doing"));
}
