/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/summary.h"

#include "base/alloc.h"
#include "fleetd/api/monitoring/notices.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/units/rollouts.h"
#include "fleetd/api/units/urls.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/restore_points/points.h"
#include "units/name.h"

static const char *const words[APPLICATION_STATE_COUNT] = {
    [APPLICATION_STOPPED] = "stopped", [APPLICATION_FINISHED] = "finished",
    [APPLICATION_RUNNING] = "running", [APPLICATION_CHANGING] = "changing",
    [APPLICATION_UNKNOWN] = "unknown", [APPLICATION_DEGRADED] = "degraded",
};

static const enum application_state of_condition[CONDITION_COUNT] = {
    [CONDITION_FAILED] = APPLICATION_DEGRADED,   [CONDITION_FLAPPING] = APPLICATION_DEGRADED,
    [CONDITION_UNPLACED] = APPLICATION_DEGRADED, [CONDITION_STUCK] = APPLICATION_DEGRADED,
    [CONDITION_UNKNOWN] = APPLICATION_UNKNOWN,   [CONDITION_WAITING] = APPLICATION_CHANGING,
    [CONDITION_RUNNING] = APPLICATION_RUNNING,   [CONDITION_ACTIVE] = APPLICATION_RUNNING,
    [CONDITION_FINISHED] = APPLICATION_FINISHED, [CONDITION_LOADED] = APPLICATION_STOPPED,
    [CONDITION_INACTIVE] = APPLICATION_STOPPED,
};

void application_summary_done(void *data)
{
    struct application_summary *summary = data;

    free(summary->addon);
    free(summary->reason);
    strlist_done(&summary->idle);
}

static void worsen(struct application_summary *summary, enum application_state state, const char *unit,
                   const char *reason)
{
    if (state <= summary->state)
        return;
    summary->state = state;
    free(summary->reason);
    summary->reason = reason != NULL ? xasprintf("%s: %s", unit, reason) : NULL;
}

void application_summary_add(struct application_summary *summary, const struct registry_unit *unit,
                             enum condition condition, const char *reason)
{
    const bool is_template = unit_name_is_template(unit->name);
    const bool is_idle =
        is_template ? unit->requirements->has_replicas && unit->replicas.desired != UNIT_STATE_LAUNCHED
                    : condition >= CONDITION_LOADED;

    if (summary->addon == NULL)
        summary->addon = xstrdup(unit->requirements->addon.name);
    if (is_idle && !unit->requirements->job.ends && unit->timer == NULL)
        strlist_add(&summary->idle, unit->name);
    if (!is_template || condition <= CONDITION_STUCK) {
        /* The first failure explains more than a unit that is stuck behind it. */
        if (condition == CONDITION_FAILED && summary->counts[condition] == 0)
            summary->state = APPLICATION_STOPPED;
        summary->counts[condition] += !is_template;
        worsen(summary, of_condition[condition], unit->name, reason);
    }
    if (!is_idle && api_rollout_is_open(unit))
        worsen(summary, APPLICATION_CHANGING, unit->name, "its rollout has not ended");
}

void application_summary_finish(struct application_summary *summary, const struct registry *registry,
                                const char *id)
{
    _cleanup_(strlist_done) struct strlist triggered = {0};

    for (const struct registry_point *point = registry_open_points(registry); point != NULL;
         point = point->open_next) {
        char key[REGISTRY_SET_KEY_SIZE];

        registry_set_key(point->set, key);
        if (streq(key, id))
            worsen(summary, APPLICATION_CHANGING, point->unit, "its update in one stop has not ended");
    }
    if (summary->idle.count > 0 && summary->state == APPLICATION_FINISHED)
        summary->state = APPLICATION_STOPPED;
    if (summary->idle.count == 0 || summary->state != APPLICATION_RUNNING)
        return;
    registry_application_add_triggered(registry, id, &triggered);
    strlist_sort(&triggered);
    for (size_t i = 0; i < summary->idle.count; i++)
        if (!strlist_sorted_has(&triggered, summary->idle.items[i]))
            worsen(summary, APPLICATION_DEGRADED, summary->idle.items[i], "it is stopped");
}

static json_t *urls_json(const struct api_request *request, const char *id)
{
    json_t *urls = json_array();
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_SET, id)
        api_urls_add(request, unit, urls);
    return urls;
}

/* Each change of any application's routes makes all URLs pending for a moment, and breaks none. */
static void judge_urls(const json_t *urls, struct application_summary *ret)
{
    for (size_t i = 0; i < json_array_size(urls); i++) {
        const json_t *url = json_array_get(urls, i);
        const char *reason = json_string_value(json_object_get(url, "reason"));
        const bool is_pending = streq(json_string_value(json_object_get(url, "state")) ?: "", "pending");

        if (reason != NULL)
            worsen(ret, is_pending ? APPLICATION_CHANGING : APPLICATION_DEGRADED,
                   json_string_value(json_object_get(url, "url")), reason);
    }
}

json_t *application_summary_json(const struct api_request *request, const char *id, const char *directory,
                                 const struct application_summary *summary)
{
    json_t *json = json_object(), *urls = request->stale ? json_array() : urls_json(request, id);
    _cleanup_(freep) char *marks = registry_application_marks(api_registry(request), id);
    _cleanup_(application_summary_done) struct application_summary with_urls = {.state = summary->state};

    if (summary->state == APPLICATION_RUNNING)
        judge_urls(urls, &with_urls);
    http_json_set_text_or_empty(json, "name", application_name(directory));
    http_json_set_text(json, "id", id);
    http_json_set_text(json, "directory", directory);
    http_json_set_text(json, "repository", marks);
    http_json_set_text(json, "addOn", summary->addon);
    http_json_set_text(json, "state", words[with_urls.state]);
    http_json_set_text_or_empty(json, "reason", with_urls.reason ?: summary->reason ?: "");
    http_json_set_count(json, "unitCount", registry_index_count(api_registry(request), INDEX_SET, id));
    http_json_set_count(json, "wanted", summary->wanted);
    http_json_set_count(json, "active", summary->active);
    json_object_set_new(json, "urls", urls);
    http_json_set_array(json, "notices", api_application_notices_json(request, id));
    return json;
}

/* A service has the name of its unit. */
static void hide_services(const struct api_request *request, json_t *application)
{
    const struct registry_unit *unit;
    json_t *url;
    size_t i;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_SET,
                      json_string_value(json_object_get(application, "id"))) {
        _cleanup_(freep) char *service = api_sees(request, unit->name) ? NULL : service_name_of(unit->name);

        json_array_foreach (json_object_get(application, "urls"), i, url)
            if (service != NULL && streq(json_string_value(json_object_get(url, "service")), service))
                http_json_set_text_or_empty(url, "service", "");
    }
}

/* The reason begins with a unit, and may quote its file or its output. */
void application_summary_hide_reason(const struct api_request *request, json_t *application)
{
    const char *reason = json_string_value(json_object_get(application, "reason")),
               *end = strstr(reason, ": ");
    _cleanup_(freep) char *name = xstrndup(reason, end != NULL ? (size_t)(end - reason) : 0),
                          *text = xasprintf("%s is %s", name,
                                            json_string_value(json_object_get(application, "state")));

    if (registry_unit(api_registry(request), name) != NULL && !api_sees(request, name))
        http_json_set_text(application, "reason", text);
    if (api_is_releaser(request))
        hide_services(request, application);
}
