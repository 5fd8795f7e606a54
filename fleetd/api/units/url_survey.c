/* SPDX-License-Identifier: Apache-2.0 */
/* POST /urls requests all URLs that a change of some units can affect, side by side. A client sends it before
 * and after its change, and compares the responses. */
#include <config.h>

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/affected.h"
#include "fleetd/api/units/url_probes.h"
#include "protocol/url_probe.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/sites.h"

/* After a change, a page that was only slow at its first request gets the time to respond through a proxy. */
#define RECALL_CHANGED_MS 2000u

struct survey {
    struct api_request *request;
    const struct registry *registry;
    struct name_set changed, only;
    bool has_only;
    const char *recall;
    uint64_t wait_ms;
    uint64_t others_ms; /* How long the changed units may take to serve the others. */
    struct url_request requests[URL_REQUESTS_MAX];
    size_t count;
    json_t *urls;
};

static void survey_done(struct survey *survey)
{
    name_set_done(&survey->changed);
    name_set_done(&survey->only);
    json_decref(survey->urls);
}

static const char *text_at(const json_t *array, size_t index)
{
    return json_string_value(json_array_get(array, index)) ?: "";
}

static void add_owner(const struct registry *registry, const char *name, struct name_set *to)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    name_set_add(to, unit != NULL ? registry_history_owner(registry, unit)->name : name);
}

/* ---- the changed units ---- */

static void add_credential_users(struct survey *survey, const char *credential)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, survey->registry, INDEX_ALL, "")
        if (credential_is_used_by(unit, credential))
            add_owner(survey->registry, unit->name, &survey->changed);
}

static void add_placed(struct survey *survey, const json_t *machines)
{
    const struct registry_unit *unit;

    for (size_t i = 0; i < json_array_size(machines); i++)
        REGISTRY_FOREACH (unit, survey->registry, INDEX_ON_MACHINE, text_at(machines, i))
            add_owner(survey->registry, unit->name, &survey->changed);
}

/* A start without a timeout does not let the other units fail for ever. */
static uint64_t time_for_others_ms(const struct survey *survey)
{
    uint64_t ms = 0;

    NAME_SET_FOREACH (name, &survey->changed) {
        const struct registry_unit *unit = registry_unit(survey->registry, name->name);
        const struct requirements *r = unit != NULL ? api_wanted_requirements(unit) : NULL;

        if (r != NULL && r->service.announces)
            ms = MAX(ms, r->time_to_serve.is_unlimited ? TIME_TO_SERVE_DEFAULT_MS : r->time_to_serve.ms);
    }
    return ms > 0 ? ms : TIME_TO_SERVE_DEFAULT_MS;
}

static json_t *rollback_arguments_json(const struct survey *survey)
{
    json_t *arguments = json_object();

    NAME_SET_FOREACH (name, &survey->changed) {
        const struct registry_unit *unit = registry_unit(survey->registry, name->name);
        _cleanup_(freep) char *argument =
            unit != NULL ? release_rollback_argument(survey->registry, unit) : NULL;

        if (argument != NULL && !streq(argument, unit->name))
            http_json_set_text(arguments, unit->name, argument);
    }
    return arguments;
}

/* ---- one URL ---- */

static bool is_to_run(const struct registry *registry, const struct registry_unit *unit)
{
    return registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
           registry_rollout_instance(registry, unit, 0) != NULL;
}

/* Only the whole response shows that the proxy demands a password. */
static bool may_recall(const struct survey *survey, const struct registry_unit *unit,
                       const struct published_url *url)
{
    if (streq(survey->recall, "all"))
        return true;
    return streq(survey->recall, "changed") && name_set_has(&survey->changed, unit->name) &&
           !publish_guards_path(&api_wanted_requirements(unit)->publish, PROXY_RULE_PASSWORD, url->path);
}

/* Adds what the unit's machines have seen. Returns how long to wait for the URL. */
static uint64_t add_last_response(const struct survey *survey, const struct registry_unit *unit,
                                  const struct published_url *url, json_t *item)
{
    _cleanup_(http_json_decrefp) json_t *last = api_url_last_response(survey->request, unit, url);
    const json_int_t status = json_integer_value(json_object_get(last, "status"));
    const bool is_served = status > 0 && status < 500;

    if (status > 0 && json_is_true(json_object_get(last, "waited")))
        http_json_set_count(item, "waitedStatus", (uint64_t)status);
    if (!is_served || !json_is_true(json_object_get(last, "slow")) || !may_recall(survey, unit, url))
        return survey->wait_ms;
    http_json_set_count(item, "slowStatus", (uint64_t)status);
    return streq(survey->recall, "all") ? URL_PROBE_MIN_MS : MIN(RECALL_CHANGED_MS, survey->wait_ms);
}

static void add_url(struct survey *survey, const struct registry_unit *unit, const struct published_url *url,
                    bool is_affected)
{
    _cleanup_(freep) char *text = published_url_text(url);
    const bool is_changed = name_set_has(&survey->changed, unit->name);
    const struct time_to_serve time = is_changed || !is_affected
                                          ? api_wanted_requirements(unit)->time_to_serve
                                          : (struct time_to_serve){.ms = survey->others_ms};
    json_t *item;

    if (survey->has_only && !name_set_has(&survey->only, text))
        return;
    item = json_pack("{s:s}", "url", text);
    json_array_append_new(survey->urls, item);
    if (survey->count == URL_REQUESTS_MAX)
        return;
    if (api_sees(survey->request, unit->name))
        http_json_set_text(item, "hash", registry_wanted_content(unit)->hash);
    http_json_set_if_true(item, "changed", is_changed);
    http_json_set_if_true(item, "unaffected", !is_affected);
    http_json_set_if_true(item, "hasServed", registry_site(survey->registry, unit, url) != NULL);
    http_json_set_if_true(item, "stopped", !is_to_run(survey->registry, unit));
    http_json_set_count(item, "startTimeoutMs", time.ms);
    http_json_set_if_true(item, "startUnlimited", time.is_unlimited);
    survey->requests[survey->count++] = (struct url_request){
        .unit = unit, .url = url, .wait_ms = add_last_response(survey, unit, url, item), .item = item};
}

static void add_urls(struct survey *survey, const char *name, bool is_affected)
{
    const struct registry_unit *unit = registry_unit(survey->registry, name);
    const struct publish_rules *rules = unit != NULL ? &api_wanted_requirements(unit)->publish : NULL;

    for (size_t i = 0; rules != NULL && i < rules->count; i++)
        add_url(survey, unit, &rules->urls[i], is_affected);
}

/* ---- the request ---- */

/* A releaser learns nothing of other applications. */
static void add_all_urls(struct survey *survey, const json_t *unchanged)
{
    _cleanup_(name_set_done) struct name_set affected = {0}, others = {0};

    if (api_is_releaser(survey->request))
        affected_add_applications(survey->registry, &survey->changed, &affected);
    else
        affected_add(survey->registry, &survey->changed, &affected);
    NAME_SET_FOREACH (unit, &affected)
        add_urls(survey, unit->name, true);
    for (size_t i = 0; i < json_array_size(unchanged); i++)
        if (api_sees(survey->request, text_at(unchanged, i)))
            add_owner(survey->registry, text_at(unchanged, i), &others);
    NAME_SET_FOREACH (unit, &others)
        if (!name_set_has(&affected, unit->name))
            add_urls(survey, unit->name, false);
}

int api_urls_survey(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(survey_done) struct survey survey = {
        .request = request, .registry = api_registry(request), .recall = "", .urls = json_array()};
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const json_t *units = NULL, *unchanged = NULL, *machines = NULL, *only = NULL;
    const char *credential = "";
    const struct http_json_member members[] = {
        {"units", .array = &units},
        {"credential", .text = &credential},
        {"machines", .array = &machines},
        {"unchanged", .array = &unchanged},
        {"only", .array = &only},
        {"recall", .text = &survey.recall},
        {"waitMs", .count = &survey.wait_ms, .otherwise = URL_PROBE_MS},
    };
    const int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);
    json_t *response;

    if (r < 0)
        return r;
    if (api_is_releaser(request) && (credential[0] != '\0' || json_array_size(machines) > 0))
        return err_set(err, -EACCES, "a releaser may name only units");
    if (registry_level(survey.registry) < FEATURE_LEVEL_URL_VERDICTS)
        return api_answer_json(request, json_object());
    survey.has_only = only != NULL;
    for (size_t i = 0; i < json_array_size(only); i++)
        name_set_add(&survey.only, text_at(only, i));
    for (size_t i = 0; i < json_array_size(units); i++)
        add_owner(survey.registry, text_at(units, i), &survey.changed);
    if (credential[0] != '\0')
        add_credential_users(&survey, credential);
    add_placed(&survey, machines);
    survey.others_ms = time_for_others_ms(&survey);
    add_all_urls(&survey, unchanged);
    response = json_pack("{s:O}", "urls", survey.urls);
    if (survey.has_only)
        json_object_set_new(response, "rollbackArguments", rollback_arguments_json(&survey));
    return api_urls_probe(request, survey.requests, survey.count, response);
}
