/* SPDX-License-Identifier: Apache-2.0 */
/* Requests several URLs for one request of a client (url_probes.h). Each is first requested from a proxy, and
 * then, if that leaves a doubt, from an instance. */
#include <config.h>

#include <assert.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/units/url_probes.h"
#include "fleetd/api/units/url_queries.h"
#include "fleetd/api/units/url_results.h"
#include "fleetd/api/units/urls.h"
#include "fleetd/scheduler/urls/responses.h"
#include "protocol/url_probe.h"
#include "raftstore/registry/sites.h"

#define OPEN_MAX   8u /* Queries at a time. A client has a quota of them for each machine. */
#define LOOK_TRIES 3u /* The proxies that api_urls_look() asks about a URL. */
/* How much longer than another proxy one may take, if the other one has served the URL, or has not. */
#define AFTER_SUCCESS_MS 1000u
#define AFTER_FAILURE_MS 3000u

/* The registry may change meanwhile, so a probe has only names. */
struct probe {
    struct survey *survey;
    struct probe *first;              /* Of the tries of its URL, which follow each other. */
    char machine_id[MACHINE_ID_SIZE]; /* Of the proxy; "": none was asked. */
    uint64_t begun_ms;
    uint64_t patience_ms; /* In 'first': how long a try may take, now that one has ended; 0: none has. */
    json_t *item;
    char *unit, *url;
    char *hash; /* See url_responding_hash(). */
    uint64_t wait_ms;
    struct api_ask *ask;
    bool is_cut;           /* The open query has got less than 'wait_ms'. */
    char *asked;           /* "the proxy on HOST", or "UNIT on HOST" */
    char *proxy;           /* The proxy's unit. */
    char *proxy_name;      /* As 'asked'. */
    unsigned proxy_status; /* URL_STATUS_NONE: the proxy has not responded yet. */
    bool is_new;           /* It is served, and the registry does not know that. */
};

struct survey {
    struct api_request *request;
    json_t *response;
    uint64_t end_ms;
    bool only_looks;     /* Otherwise the registry records the successes. */
    url_look_done *done; /* If it only looks. */
    size_t count, begun, open;
    struct probe probes[];
};

static void survey_free(void *data)
{
    struct survey *survey = data;

    for (size_t i = 0; i < survey->count; i++) {
        struct probe *probe = &survey->probes[i];

        api_ask_cancel(probe->ask);
        free(probe->unit);
        free(probe->url);
        free(probe->hash);
        free(probe->asked);
        free(probe->proxy);
        free(probe->proxy_name);
    }
    json_decref(survey->response);
    free(survey);
}

/* NULL: the unit does not publish it any more. */
static const struct published_url *find_url(const struct probe *probe, const struct registry_unit **ret_unit)
{
    const struct publish_rules *rules;

    *ret_unit = registry_unit(api_registry(probe->survey->request), probe->unit);
    if (*ret_unit == NULL)
        return NULL;
    rules = &registry_wanted_requirements(*ret_unit)->publish;
    for (size_t i = 0; i < rules->count; i++) {
        _cleanup_(freep) char *text = published_url_text(&rules->urls[i]);

        if (streq(text, probe->url))
            return &rules->urls[i];
    }
    return NULL;
}

/* ---- results ---- */

/* Takes over 'reason'. A releaser does not learn the names of other units. */
static void set_result(const struct probe *probe, const char *result, char *reason)
{
    http_json_set_text(probe->item, "result", result);
    if (reason != NULL && !api_sees(probe->survey->request, probe->unit))
        http_json_set_text(probe->item, "reason",
                           "another unit publishes it, so only an operator sees the cause");
    else
        http_json_set_text(probe->item, "reason", reason);
    free(reason);
}

static bool is_tcp(const struct probe *probe)
{
    return str_has_prefix(probe->url, PUBLISH_TCP_PREFIX);
}

static char *explain_tcp(const struct probe *probe, unsigned status)
{
    const char *port = strrchr(probe->url, ':') + 1;

    if (status == URL_STATUS_STRANGER)
        return xasprintf("%s lacks port %s, because another program listens there: stop that program",
                         probe->proxy_name, port);
    if (status == URL_STATUS_CLOSED)
        return xasprintf(
            "%s reaches no instance, or the instance closes the connection at once; see fleetctl "
            "journal %s %s",
            probe->proxy_name, probe->unit, probe->proxy);
    return xasprintf("%s accepts no connection on port %s; see fleetctl journal %s", probe->proxy_name, port,
                     probe->proxy);
}

static char *explain(const struct probe *probe, unsigned status, bool is_instance)
{
    const char *who = is_instance ? probe->asked : probe->proxy_name;
    _cleanup_(freep) char *what = NULL;

    if (status == URL_STATUS_TIMED_OUT)
        what = xasprintf("gives no response within %us", (unsigned)((probe->wait_ms + 999) / 1000));
    else if (status >= 500 && !is_instance)
        what = xasprintf("responds with %u: %s", status, url_proxy_cause(status));
    else
        what = url_status_text(status);
    return xasprintf("%s %s; see fleetctl journal %s %s", who, what, probe->unit, probe->proxy);
}

static void set_status(struct probe *probe, unsigned status, bool is_instance)
{
    const struct registry_unit *unit;
    const struct published_url *url = find_url(probe, &unit);

    if (status >= 200)
        http_json_set_count(probe->item, "status", status);
    http_json_set_if_true(probe->item, "timedOut", status == URL_STATUS_TIMED_OUT);
    http_json_set_if_true(probe->item, "loop", status == URL_STATUS_LOOP);
    http_json_set_if_true(probe->item, "own", status == URL_STATUS_UNAVAILABLE && is_instance);
    if (!url_status_is_served(status)) {
        set_result(probe, "failed",
                   is_tcp(probe) ? explain_tcp(probe, status) : explain(probe, status, is_instance));
        return;
    }
    set_result(probe, "served", NULL);
    probe->is_new = url != NULL && !url_is_recorded(api_registry(probe->survey->request), unit, url);
}

/* The proxy responds with these for a password or an allow-list, whatever the instance would say. */
static bool is_hidden(const struct registry_unit *unit, unsigned status)
{
    if (registry_wanted_requirements(unit)->publish.guard_count == 0)
        return false;
    return status == 204 || status == 401 || status == 403 || status == 500;
}

/* 'why': the instance has not told its status. */
static void set_proxy_status(struct probe *probe, const char *why)
{
    const struct registry_unit *unit;

    if (find_url(probe, &unit) != NULL && is_hidden(unit, probe->proxy_status) && probe->proxy_status == 401)
        set_result(probe, "unknown", xasprintf("cannot look behind its password: %s", why));
    else
        set_status(probe, probe->proxy_status, false);
}

/* A failure at the proxy counts, even if the instance responds well. */
static void take_instance_status(struct probe *probe, unsigned status)
{
    const struct registry_unit *unit;
    const bool hides = find_url(probe, &unit) != NULL && is_hidden(unit, probe->proxy_status);

    if (status == probe->proxy_status ||
        (hides && (probe->proxy_status < 500 || !url_status_is_served(status))))
        set_status(probe, status, true);
    else
        set_status(probe, probe->proxy_status, false);
}

/* ---- queries ---- */

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data);

/* Returns NULL, or why the query was not sent. The caller owns that text. */
static char *send_query(struct probe *probe, struct url_query *query)
{
    struct survey *survey = probe->survey;
    const uint64_t now_ms = api_now_ms(survey->request->api);
    Fleet__HostRequest message = FLEET__HOST_REQUEST__INIT;
    struct err err = {0};

    if (now_ms + URL_PROBE_MIN_MS > survey->end_ms)
        return xstrdup("other pages have taken all the time");
    query->message.wait_ms = (uint32_t)MIN(probe->wait_ms, survey->end_ms - now_ms);
    probe->is_cut = query->message.wait_ms + URL_PROBE_MIN_MS < probe->wait_ms;
    free(probe->asked);
    probe->asked =
        xasprintf("%s on %s", query->message.is_direct ? query->unit : "the proxy", query->machine->hostname);
    message.question = FLEET__HOST_QUESTION__HOST_QUESTION_URL;
    message.url = &query->message;
    if (api_ask(survey->request, query->machine->id, &message, query->message.wait_ms + URL_PROBE_REPLY_MS,
                on_reply, probe, &probe->ask, &err) < 0)
        return xstrdup(err.text);
    survey->open++;
    return NULL;
}

/* During a rollout, the machines' own responses count, and a client must not replace them. */
static bool may_have_lost_page(const struct probe *probe, const struct registry_unit *unit,
                               const struct published_url *url)
{
    return url_status_is_served(probe->proxy_status) && registry_rollout(unit) == NULL &&
           (!url_status_is_page(probe->proxy_status) || is_hidden(unit, probe->proxy_status)) &&
           registry_site_state(api_registry(probe->survey->request), unit, url).is_page;
}

static void take_proxy_status(struct probe *probe, unsigned status, bool is_redirected)
{
    struct api_request *request = probe->survey->request;
    _cleanup_(url_query_done) struct url_query query = {0};
    _cleanup_(freep) char *why = NULL;
    const struct registry_unit *unit;
    const struct published_url *url = find_url(probe, &unit);

    if (probe->first->patience_ms == 0)
        probe->first->patience_ms = api_now_ms(request->api) - probe->begun_ms +
                                    (url_status_is_served(status) ? AFTER_SUCCESS_MS : AFTER_FAILURE_MS);
    probe->proxy_status = status;
    probe->proxy_name = xstrdup(probe->asked);
    if (url == NULL || is_tcp(probe)) {
        set_status(probe, status, false);
        return;
    }
    if (status >= 200 && status < 300 && !is_redirected &&
        publish_guards_path(&registry_wanted_requirements(unit)->publish, PROXY_RULE_PASSWORD, url->path)) {
        set_result(probe, "open",
                   xasprintf("%s does not ask for its PublishPassword=; check your own rules for %s",
                             probe->proxy_name, probe->proxy));
        return;
    }
    /* No instance serves a name of PublishRedirect=. Its target has a probe of its own. */
    if (url->redirect != NULL || (status != URL_STATUS_UNAVAILABLE && !is_hidden(unit, status) &&
                                  !may_have_lost_page(probe, unit, url))) {
        set_status(probe, status, false);
        return;
    }
    if (!url_query_to_instance(request, unit, url, &query)) {
        set_proxy_status(probe, "no instance has it");
        return;
    }
    if (may_have_lost_page(probe, unit, url) && !probe->survey->only_looks)
        url_query_renew_report(request, &query);
    why = send_query(probe, &query);
    if (why != NULL)
        set_proxy_status(probe, why);
}

/* A further try begins its search behind the machine of the one before. */
static uint64_t turn_of(const struct probe *probe)
{
    const struct api_request *request = probe->survey->request;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count && probe != probe->first; i++)
        if (streq(machines[i]->id, probe[-1].machine_id))
            return i + 1;
    return request->handle + probe->survey->begun;
}

static bool was_tried(const struct probe *probe, const char *machine_id)
{
    for (const struct probe *other = probe->first; other < probe; other++)
        if (streq(other->machine_id, machine_id))
            return true;
    return false;
}

static void begin_probe(struct probe *probe)
{
    struct api_request *request = probe->survey->request;
    _cleanup_(url_query_done) struct url_query query = {0};
    _cleanup_(delivery_done) struct delivery route = {0};
    const struct registry_unit *unit;
    const struct published_url *url = find_url(probe, &unit);
    char *why;

    if (url == NULL) {
        set_result(probe, "skipped", xstrdup("the unit does not publish it any more"));
        return;
    }
    /* Without its route, the URL would get the proxy's 404, or another service's response. */
    if (!probe->survey->only_looks)
        urls_check(request, unit, url, &route);
    else
        urls_check_route(request, unit, url, &route);
    if (route.state != DELIVERY_ACTIVE) {
        set_result(probe, route.state == DELIVERY_UNSERVED ? "failed" : "unknown", TAKE_PTR(route.reason));
        return;
    }
    if (!url_query_to_proxy(request, unit, url, turn_of(probe), &query)) {
        set_result(
            probe, "skipped",
            xasprintf("no proxy has a port named %s in its Announce=", url->is_https ? "https" : "http"));
        return;
    }
    if (was_tried(probe, query.machine->id))
        return;
    snprintf(probe->machine_id, sizeof probe->machine_id, "%s", query.machine->id);
    if (probe->survey->only_looks)
        http_json_set_text(probe->item, "host", query.machine->hostname);
    probe->begun_ms = api_now_ms(request->api);
    probe->proxy = xstrdup(query.unit);
    probe->hash = xstrdup(url_responding_hash(unit));
    why = send_query(probe, &query);
    if (why != NULL)
        set_result(probe, "unknown", why);
}

static int answer(struct api_request *request, struct err *err)
{
    struct survey *survey = request->work;

    return api_answer_json(request, TAKE_PTR(survey->response));
}

static int record_and_answer(struct survey *survey)
{
    Fleet__Served served[URL_REQUESTS_MAX], *list[URL_REQUESTS_MAX];
    Fleet__RecordRuns command = FLEET__RECORD_RUNS__INIT;

    command.served = list;
    for (size_t i = 0; i < survey->count; i++) {
        if (!survey->probes[i].is_new)
            continue;
        fleet__served__init(&served[i]);
        served[i].unit = survey->probes[i].unit;
        served[i].hash = survey->probes[i].hash;
        served[i].url = survey->probes[i].url;
        list[command.n_served++] = &served[i];
    }
    if (command.n_served == 0)
        return answer(survey->request, NULL);
    return api_propose(survey->request, &command.base, answer);
}

static int advance(struct survey *survey)
{
    while (survey->open < OPEN_MAX && survey->begun < survey->count)
        begin_probe(&survey->probes[survey->begun++]);
    if (survey->open > 0)
        return 0;
    if (!survey->only_looks)
        return record_and_answer(survey);
    survey->done(survey->response);
    return answer(survey->request, NULL);
}

static bool is_possible(const struct probe *probe, json_int_t status)
{
    if (is_tcp(probe))
        return status > URL_STATUS_NONE && status <= URL_STATUS_STRANGER && status != URL_STATUS_LOOP;
    return (status > URL_STATUS_NONE && status <= URL_STATUS_LOOP) ||
           (status >= 200 && status <= URL_STATUS_MAX);
}

/* Why the reply says nothing of the URL; NULL: it does. The caller owns the text. */
static char *find_doubt(const struct probe *probe, json_int_t status, const char *why)
{
    const bool is_proxy = probe->proxy_status == URL_STATUS_NONE;

    if (why != NULL)
        return xasprintf("%s could not be asked: %s", probe->asked, why);
    if (!is_possible(probe, status))
        return xasprintf("the response about %s is invalid", probe->asked);
    if (is_proxy && !is_tcp(probe) && (status == URL_STATUS_REFUSED || status == URL_STATUS_CLOSED))
        return xasprintf("%s accepts no request at 127.0.0.1", probe->asked);
    if (status == URL_STATUS_TIMED_OUT && probe->is_cut)
        return xasprintf("no time was left to wait for %s", probe->asked);
    return NULL;
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct probe *probe = data;
    struct survey *survey = probe->survey;
    struct api_request *request = survey->request;
    _cleanup_(http_json_decrefp) json_t *said = reply != NULL ? ask_parse_object(request, reply) : NULL;
    const json_int_t status = json_integer_value(json_object_get(said, "status"));
    _cleanup_(freep) char *doubt = find_doubt(probe, status, reply == NULL ? why : NULL);

    probe->ask = NULL;
    survey->open--;
    api_request_hold(request);
    if (probe->proxy_status == URL_STATUS_NONE && doubt != NULL)
        set_result(probe, "unknown", TAKE_PTR(doubt));
    else if (probe->proxy_status == URL_STATUS_NONE)
        take_proxy_status(probe, (unsigned)status, json_is_true(json_object_get(said, "redirected")));
    else if (doubt != NULL)
        set_proxy_status(probe, doubt);
    else
        take_instance_status(probe, (unsigned)status);
    advance(survey);
    api_request_release(request);
}

/* ---- a silent proxy beside one that has responded ---- */

static uint64_t give_up_ms(const struct probe *probe)
{
    if (probe->ask == NULL || probe->proxy_status != URL_STATUS_NONE || probe->first->patience_ms == 0)
        return UINT64_MAX;
    return probe->begun_ms + probe->first->patience_ms;
}

static uint64_t due_ms(const struct api_request *request)
{
    const struct survey *survey = request->work;
    uint64_t first_ms = UINT64_MAX;

    for (size_t i = 0; i < survey->begun; i++)
        first_ms = MIN(first_ms, give_up_ms(&survey->probes[i]));
    return first_ms;
}

/* Ends one query, because that may end the request. */
static void give_up(struct api_request *request)
{
    struct survey *survey = request->work;

    for (size_t i = 0; i < survey->begun; i++)
        if (give_up_ms(&survey->probes[i]) <= api_now_ms(request->api)) {
            api_ask_cancel(survey->probes[i].ask);
            on_reply(NULL, "it does not respond", &survey->probes[i]);
            return;
        }
}

/* ---- the request ---- */

static json_t *add_try(json_t *item)
{
    json_t *try = json_object();

    if (json_object_get(item, "tries") == NULL)
        json_object_set_new(item, "tries", json_array());
    json_array_append_new(json_object_get(item, "tries"), try);
    return try;
}

int api_urls_look(struct api_request *request, const struct url_request *requests, size_t count,
                  json_t *response, url_look_done *done)
{
    const size_t tries = done != NULL ? LOOK_TRIES : 1;
    struct survey *survey =
        api_work_new(request, sizeof *survey + count * tries * sizeof survey->probes[0], survey_free);

    assert(count <= URL_REQUESTS_MAX);
    survey->request = request;
    survey->response = response;
    survey->only_looks = done != NULL;
    survey->done = done;
    survey->end_ms = api_now_ms(request->api) + URL_PROBE_MAX_MS;
    survey->count = count * tries;
    for (size_t i = 0; i < survey->count; i++) {
        const struct url_request *wanted = &requests[i / tries];

        survey->probes[i] = (struct probe){
            .survey = survey,
            .first = &survey->probes[i - i % tries],
            .item = survey->only_looks ? add_try(wanted->item) : wanted->item,
            .unit = xstrdup(wanted->unit->name),
            .url = published_url_text(wanted->url),
            .wait_ms = url_visit_wait_ms(wanted->wait_ms),
        };
    }
    if (tries > 1 && count > 0)
        api_request_enlist(request, API_SLEEPERS, due_ms, give_up);
    return advance(survey);
}

int api_urls_probe(struct api_request *request, const struct url_request *requests, size_t count,
                   json_t *response)
{
    return api_urls_look(request, requests, count, response, NULL);
}

json_t *api_url_last_response(const struct api_request *request, const struct registry_unit *unit,
                              const struct published_url *url)
{
    const struct url_response response = urls_best_response(api_scheduler(request), unit, url);
    _cleanup_(freep) char *text = published_url_text(url);
    json_t *json;

    if (response.status == URL_STATUS_NONE)
        return NULL;
    json = json_pack("{s:s}", "url", text);
    if (response.status >= 200)
        http_json_set_count(json, "status", response.status);
    http_json_set_if_true(json, "slow", response.is_slow);
    http_json_set_if_true(json, "waited", response.is_late);
    return json;
}
