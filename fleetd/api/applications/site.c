/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/site.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/http/json.h"

#define HOSTS_NAMED_MAX 5u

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

/* A proxy that lacks the newest route table has a 404 of its own. */
static bool has_served(const json_t *url, const json_t *probe)
{
    const char *result = text_of(probe, "result");

    if (!streq(text_of(url, "state"), "active") &&
        json_integer_value(json_object_get(probe, "status")) == 404)
        return false;
    return streq(result, "served") || streq(result, "open");
}

/* The try with the highest rank speaks for the URL. A missing password must not go unnoticed. */
static int rank_of(const json_t *url, const json_t *try)
{
    static const char *const order[] = {"", "skipped", "unknown", "failed"};

    if (has_served(url, try))
        return (int)ARRAY_SIZE(order) + streq(text_of(try, "result"), "open");
    return STR_INDEX(order, text_of(try, "result"));
}

/* Also adds the entry hosts that do not serve the URL. */
static void choose_try(const json_t *url, struct strlist *idle)
{
    json_t *probe = json_object_get(url, "probe"), *item, *best = NULL;
    size_t i;

    json_array_foreach (json_object_get(probe, "idleHosts"), i, item)
        strlist_add(idle, json_string_value(item) ?: "");
    json_array_foreach (json_object_get(probe, "tries"), i, item) {
        const char *host = text_of(item, "host");

        strlist_remove(idle, host);
        if (host[0] != '\0' && !has_served(url, item))
            strlist_add(idle, host);
        if (best == NULL || rank_of(url, item) > rank_of(url, best))
            best = item;
    }
    strlist_sort(idle);
    json_object_update(probe, best);
    json_object_del(probe, "host");
    json_object_del(probe, "tries");
    json_object_del(probe, "idleHosts");
}

/* The caller owns the text. */
static char *explain(struct judgment judgment, const struct strlist *idle)
{
    _cleanup_(freep) char *hosts = strlist_join_first(idle, HOSTS_NAMED_MAX);

    if (judgment.verdict != URL_UP || idle->count == 0)
        return xstrdup(judgment.why);
    return xasprintf("not served by %s%s%s", hosts, judgment.why[0] != '\0' ? "; " : "", judgment.why);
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
    if (!streq(state, "active") && !has_served(url, probe))
        return outage != NULL ? (struct judgment){URL_DOWN, text_of(outage, "reason")}
                              : (struct judgment){URL_UNKNOWN, text_of(url, "reason")};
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
        _cleanup_(strlist_done) struct strlist idle = {0};
        _cleanup_(freep) char *why = NULL;
        struct judgment judgment;

        choose_try(url, &idle);
        judgment = judge_url(url);
        why = explain(judgment, &idle);
        counts[judgment.verdict]++;
        http_json_set_text(url, "verdict", words[judgment.verdict]);
        http_json_set_text(url, "why", why);
        json_object_del(url, "outage");
    }
    if (json_array_size(urls) > 0)
        http_json_set_text(status, "site", site_word(counts));
}
