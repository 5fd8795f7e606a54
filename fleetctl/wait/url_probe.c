/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/url_probe.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/times.h"
#include "protocol/url_probe.h"
#include "units/publish.h"

#define BEFORE_MS 2000u /* A site that hangs holds up its repair for this long. */

int url_probe_one(struct ctl *ctl, const char *unit, const char *url, uint64_t wait_ms, json_t **ret,
                  struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(unit),
                          *path = xasprintf("urls/%s?waitMs=%" PRIu64, escaped, wait_ms);
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s*}", "url", url);

    return ctl_api_call(ctl->api, "POST", path, body, wait_ms + URL_PROBE_REPLY_MS, ret, err);
}

int url_probe_many(struct ctl *ctl, json_t *body, uint64_t wait_ms, json_t **ret, struct err *err)
{
    json_object_set_new(body, "waitMs", json_integer((json_int_t)wait_ms));
    return ctl_api_call(ctl->api, "POST", "urls", body, URL_PROBE_MAX_MS + URL_PROBE_REPLY_MS, ret, err);
}

/* Keeps the probes by their URLs. Returns the URLs that were too many for one request. */
static json_t *keep_probes(const json_t *reply, json_t *by_url)
{
    json_t *left = json_array();

    JSON_FOREACH (probe, json_object_get(reply, "urls")) {
        if (json_object_get(probe, "result") != NULL)
            json_object_set(by_url, ctl_api_text(probe, "url"), probe);
        else
            json_array_append(left, json_object_get(probe, "url"));
    }
    return left;
}

static bool compares_urls(const struct ctl *ctl)
{
    return !ctl->options.dry_run && !ctl->options.no_block;
}

/* Takes over 'value'. */
static json_t *new_survey(const char *member, json_t *value)
{
    return json_pack("{s:o, s:s, s:i}", member, value, "recall", "all", "waitMs", BEFORE_MS);
}

/* Takes over 'value'. An error does not matter: the command itself meets it, or the leader is too old. */
static bool probe_before(struct ctl *ctl, const char *member, json_t *value)
{
    const uint64_t end_ms = now_ms() + BEFORE_MS;
    _cleanup_(json_decrefp) json_t *body = new_survey(member, value);

    json_decref(TAKE_PTR(ctl->urls_before));
    if (!compares_urls(ctl))
        return true;
    do {
        _cleanup_(json_decrefp) json_t *reply = NULL;

        if (url_probe_many(ctl, body, BEFORE_MS, &reply, &(struct err){0}) < 0 ||
            json_object_get(reply, "urls") == NULL)
            break;
        if (ctl->urls_before == NULL)
            ctl->urls_before = json_object();
        json_object_set_new(body, "only", keep_probes(reply, ctl->urls_before));
    } while (json_array_size(json_object_get(body, "only")) > 0 && now_ms() < end_ms);
    return ctl->urls_before != NULL;
}

bool url_probe_before(struct ctl *ctl, const struct strlist *units)
{
    return probe_before(ctl, "units", ctl_api_array(units));
}

void url_probe_expect_before(struct ctl *ctl, const struct strlist *units)
{
    _cleanup_(json_decrefp) json_t *body = new_survey("units", ctl_api_array(units));

    if (compares_urls(ctl))
        ctl_api_expect(ctl->api, "POST", "urls", body);
}

void url_probe_before_credential(struct ctl *ctl, const char *credential)
{
    probe_before(ctl, "credential", json_string(credential));
}

void url_probe_before_drain(struct ctl *ctl, json_t *machine_ids)
{
    probe_before(ctl, "machines", json_incref(machine_ids));
}

/* An error does not matter: the unit may be new, or the leader too old. */
void url_probe_before_change(struct ctl *ctl, const char *unit)
{
    for (unsigned i = 0; i < PUBLISHED_URLS_MAX && compares_urls(ctl); i++) {
        _cleanup_(json_decrefp) json_t *probe = NULL;

        if (url_probe_one(ctl, unit, NULL, URL_PROBE_MS, &probe, &(struct err){0}) < 0 ||
            !url_response_is_served(url_probe_response(probe)))
            break;
    }
}

/* The leader has not waited for a page that it knows to be slow. */
static bool is_recalled(const json_t *probe)
{
    return ctl_api_flag(probe, "timedOut") && json_object_get(probe, "slowStatus") != NULL;
}

unsigned url_probe_status(const json_t *probe)
{
    return (unsigned)ctl_api_count(probe, is_recalled(probe) ? "slowStatus" : "status");
}

enum url_response url_probe_response(const json_t *probe)
{
    const char *result = ctl_api_text(probe, "result");

    if (streq(result, "served") || is_recalled(probe))
        return url_probe_status(probe) >= 400 ? URL_NO_PAGE : URL_PAGE;
    if (streq(result, "failed"))
        return URL_FAILS;
    if (streq(result, "open"))
        return URL_OPEN;
    return streq(result, "unknown") ? URL_UNKNOWN : URL_NOT_ASKED;
}
