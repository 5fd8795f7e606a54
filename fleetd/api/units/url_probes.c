/* SPDX-License-Identifier: Apache-2.0 */
/* POST /urls/NAME lets an entry host request one of the unit's URLs from its own proxy. The registry records
 * each revision's first success. The URL and the proxy's port come from the registry, never from the client.
 */
#include <config.h>

#include "fleetd/api/units/url_probes.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/proxies.h"
#include "fleetd/api/units/url_results.h"
#include "fleetd/api/units/urls.h"
#include "protocol/url_probe.h"

struct url_probe {
    struct api_request *request;
    struct api_ask *ask;
    char *unit, *url, *proxy, *hostname;
    char *hash;        /* See url_responding_hash(). */
    uint64_t asked_ms; /* When the host was asked. */
    bool has_password, is_recorded;
};

static void url_probe_free(void *data)
{
    struct url_probe *probe = data;

    api_ask_cancel(probe->ask);
    free(probe->unit);
    free(probe->url);
    free(probe->hash);
    free(probe->proxy);
    free(probe->hostname);
    free(probe);
}

/* Takes over 'reason'. */
static json_t *describe(const char *result, char *reason)
{
    json_t *json = json_pack("{s:s}", "result", result);

    http_json_set_text(json, "reason", reason);
    free(reason);
    return json;
}

static int answer(struct api_request *request, const char *result, char *reason)
{
    return api_answer_json(request, describe(result, reason));
}

static int answer_served(struct api_request *request, struct err *err)
{
    return answer(request, "served", NULL);
}

static int record(const struct url_probe *probe)
{
    Fleet__Served served = FLEET__SERVED__INIT, *list[] = {&served};
    Fleet__RecordRuns command = FLEET__RECORD_RUNS__INIT;

    if (probe->is_recorded)
        return answer_served(probe->request, NULL);
    served.unit = probe->unit;
    served.hash = probe->hash;
    served.url = probe->url;
    command.served = list;
    command.n_served = 1;
    return api_propose(probe->request, &command.base, answer_served);
}

/* It is measured, because an older host does not wait as long as it was asked to. */
static unsigned waited_s(const struct url_probe *probe)
{
    return (unsigned)((api_now_ms(probe->request->api) - probe->asked_ms + 500) / 1000);
}

static char *explain(const struct url_probe *probe, unsigned status)
{
    if (status == URL_PROBE_TIMED_OUT)
        return xasprintf("the proxy on %s gives no response within %us; see fleetctl journal %s %s",
                         probe->hostname, waited_s(probe), probe->unit, probe->proxy);
    return xasprintf("the proxy on %s responds with %u: %s; see fleetctl journal %s %s", probe->hostname,
                     status, url_proxy_cause(status), probe->unit, probe->proxy);
}

static void answer_failed(const struct url_probe *probe, unsigned status)
{
    json_t *json = describe("failed", explain(probe, status));

    if (status == URL_PROBE_TIMED_OUT)
        http_json_set_if_true(json, "timedOut", true);
    else
        http_json_set_count(json, "status", status);
    api_answer_json(probe->request, json);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct url_probe *probe = data;
    struct api_request *request = probe->request;
    _cleanup_(http_json_decrefp) json_t *said = reply != NULL ? ask_parse_object(request, reply) : NULL;
    const json_int_t status = json_integer_value(json_object_get(said, "status"));

    probe->ask = NULL;
    api_request_hold(request);
    if (reply == NULL)
        answer(request, "unknown", xasprintf("%s could not send a request: %s", probe->hostname, why));
    else if (status == URL_PROBE_TIMED_OUT || (status >= 500 && status <= 999))
        answer_failed(probe, (unsigned)status);
    else if (status < 200 || status > 999)
        answer(request, "unknown",
               xasprintf("the proxy on %s accepts no request at 127.0.0.1", probe->hostname));
    else if (probe->has_password && status < 300)
        answer(request, "open",
               xasprintf("the proxy on %s does not ask for its PublishPassword=; check your own rules for %s",
                         probe->hostname, probe->proxy));
    else
        record(probe);
    api_request_release(request);
}

/* The URL with this text. Without a text, the first one that is not recorded. */
static const struct published_url *find_url(const struct registry *registry, const struct registry_unit *unit,
                                            const char *wanted)
{
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;

    for (size_t i = 0; i < rules->count; i++) {
        _cleanup_(freep) char *text = published_url_text(&rules->urls[i]);

        if (wanted[0] != '\0' ? streq(text, wanted) : !url_is_recorded(registry, unit, &rules->urls[i]))
            return &rules->urls[i];
    }
    return NULL;
}

static int ask(struct api_request *request, const struct registry_unit *unit, const struct published_url *url,
               const struct proxy_port *proxy, uint64_t wait_ms)
{
    _cleanup_(freep) char *name = url->name[0] == '*' ? xasprintf("fleet-probe%s", url->name + 1) : NULL;
    struct url_probe *probe = api_work_new(request, sizeof *probe, url_probe_free);
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    Fleet__UrlProbe message = FLEET__URL_PROBE__INIT;
    struct err why = {0};

    *probe = (struct url_probe){
        .request = request,
        .unit = xstrdup(unit->name),
        .url = published_url_text(url),
        .proxy = xstrdup(proxy->unit->name),
        .hostname = xstrdup(proxy->machine->hostname),
        .hash = xstrdup(url_responding_hash(unit)),
        .asked_ms = api_now_ms(request->api),
        .is_recorded = url_is_recorded(api_registry(request), unit, url),
        .has_password =
            publish_guards_path(&registry_wanted_requirements(unit)->publish, PROXY_RULE_PASSWORD, url->path),
    };
    message.port = proxy->port;
    message.is_https = url->is_https;
    message.name = name ?: url->name;
    message.path = url->path;
    message.wait_ms = (uint32_t)wait_ms;
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_URL;
    query.url = &message;
    if (api_ask(request, proxy->machine->id, &query, wait_ms + URL_PROBE_REPLY_MS, on_reply, probe,
                &probe->ask, &why) < 0)
        return answer(request, "unknown", xstrdup(why.text));
    return 0;
}

int api_urls_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    _cleanup_(delivery_done) struct delivery route = {0};
    const struct published_url *url;
    const char *text = "", *scheme;
    const struct http_json_member members[] = {{"url", .text = &text}};
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);
    struct proxy_port proxy;
    uint64_t wait_ms;

    if (r < 0)
        return r;
    r = api_query_number(request, "waitMs", URL_PROBE_MS, &wait_ms, err);
    if (r < 0)
        return r;
    if (unit == NULL && text[0] == '\0') /* The journal would show an error for each first "apply". */
        return answer(request, "skipped", xstrdup("the unit does not exist"));
    if (unit == NULL)
        return err_set(err, -ENOENT, "unit does not exist");
    unit = registry_history_owner(api_registry(request), unit);
    url = find_url(api_registry(request), unit, text);
    if (url == NULL)
        return text[0] != '\0' ? err_set(err, -ENOENT, "the unit does not publish this URL")
                               : answer(request, "skipped", xstrdup("each URL has served before"));
    if (registry_level(api_registry(request)) < FEATURE_LEVEL_SERVING)
        return answer(request, "skipped", xstrdup(URL_PROBE_TOO_OLD));
    if (url->entry_port != 0) {
        json_t *response = json_object();

        return api_urls_probe(request, &(struct url_request){unit, url, url_probe_wait_ms(wait_ms), response},
                              1, response);
    }
    /* Without its route, the URL would get the proxy's 404, or another service's response. */
    urls_check(request, unit, url, &route);
    if (route.state != DELIVERY_ACTIVE)
        return answer(request, route.state == DELIVERY_UNSERVED ? "failed" : "unknown",
                      TAKE_PTR(route.reason));
    scheme = url->is_https ? "https" : "http";
    if (!proxies_find_port(request, scheme, request->handle, &proxy))
        return answer(request, "skipped", xasprintf("no proxy has a port named %s in its Announce=", scheme));
    return ask(request, unit, url, &proxy, url_probe_wait_ms(wait_ms));
}
