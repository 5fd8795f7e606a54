/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/site.h"

#include "base/alloc.h"
#include "base/str.h"
#include "fleetd/http/json.h"

enum url_verdict { URL_UP, URL_DOWN, URL_STOPPED, URL_UNKNOWN, URL_VERDICT_COUNT };

static const char *const words[URL_VERDICT_COUNT] = {
    [URL_UP] = "up", [URL_DOWN] = "down", [URL_STOPPED] = "stopped", [URL_UNKNOWN] = "unknown"};

struct judgment {
    enum url_verdict verdict;
    const char *why;
};

static const char *text_of(const json_t *json, const char *key)
{
    return json_string_value(json_object_get(json, key)) ?: "";
}

static struct judgment judge_url(const json_t *url)
{
    const json_t *probe = json_object_get(url, "probe"), *outage = json_object_get(url, "outage");
    const char *state = text_of(url, "state"), *result = text_of(probe, "result");
    const bool has_probed = streq(result, "served") || streq(result, "open") || streq(result, "failed");

    if (json_is_true(json_object_get(url, "stopped")))
        return (struct judgment){URL_STOPPED, ""};
    if (streq(state, "unused") || streq(state, "unserved"))
        return (struct judgment){URL_DOWN, text_of(url, "reason")};
    /* The state of the proxies may hide this. */
    if (json_integer_value(json_object_get(url, "instanceCount")) == 0)
        return (struct judgment){URL_DOWN, "the service has no active instance"};
    /* A response is newer than fleet's earlier requests, but tells nothing of the visitors' requests. */
    if (outage != NULL && !(has_probed && json_is_true(json_object_get(outage, "yieldsToProbe"))))
        return (struct judgment){URL_DOWN, text_of(outage, "reason")};
    if (!streq(state, "active"))
        return (struct judgment){URL_UNKNOWN, text_of(url, "reason")};
    if (json_is_true(json_object_get(probe, "timedOut")) && json_is_true(json_object_get(probe, "slow")))
        return (struct judgment){URL_UNKNOWN, text_of(probe, "reason")};
    if (streq(result, "failed"))
        return (struct judgment){URL_DOWN, text_of(probe, "reason")};
    if (streq(result, "unknown"))
        return (struct judgment){URL_UNKNOWN, text_of(probe, "reason")};
    /* A URL that serves may still lack its certificate or its password. */
    return (struct judgment){URL_UP,
                             streq(result, "open") ? text_of(probe, "reason") : text_of(url, "reason")};
}

static const char *site_word(const size_t counts[URL_VERDICT_COUNT])
{
    if (counts[URL_DOWN] > 0)
        return counts[URL_UP] + counts[URL_UNKNOWN] > 0 ? "partly-down" : words[URL_DOWN];
    if (counts[URL_UNKNOWN] > 0)
        return words[URL_UNKNOWN];
    if (counts[URL_STOPPED] > 0)
        return counts[URL_UP] > 0 ? "partly-down" : words[URL_STOPPED];
    return words[URL_UP];
}

void application_judge_site(json_t *status)
{
    json_t *urls = json_object_get(status, "urls"), *url;
    size_t i, counts[URL_VERDICT_COUNT] = {0};

    json_array_foreach (urls, i, url) {
        const struct judgment judgment = judge_url(url);

        counts[judgment.verdict]++;
        http_json_set_text(url, "verdict", words[judgment.verdict]);
        http_json_set_text(url, "why", judgment.why);
        json_object_del(url, "outage");
    }
    if (json_array_size(urls) > 0)
        http_json_set_text(status, "site", site_word(counts));
}
