/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/problems.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/events/events.h"
#include "fleetd/api/list_wait.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"
#include "protocol/limits.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/security.h"

#define AFFECTED_NAMED_MAX 10u
#define STOPPED_NAMED_MAX  100u
#define FAILOVERS_MAX      100u
#define FAILOVER_LISTED_MS (UINT64_C(24) * 3600 * 1000)
#define LIST_BYTES_MAX     (API_BODY_MAX / 6) /* The escape of a character may take six bytes. */

struct problem_list {
    json_t *items;
    size_t bytes, errors, warnings;
    bool settled;
};

/* Has the members that every problem has, and "parts". 'subject' is for the summary. */
static json_t *problem_json(const struct problem *problem, const char *hostname, const char *subject)
{
    const struct problem_kind_row *row = problem_kind_row(problem->kind);
    _cleanup_(freep) char *summary = problem_kind_summary(problem->kind, subject);
    json_t *json = json_object();

    http_json_set_text_or_empty(json, "kind", row->name);
    http_json_set_text_or_empty(json, "severity", severity_to_string(row->severity));
    http_json_set_text_or_empty(json, "unit", problem->unit);
    http_json_set_text_or_empty(json, "machineID", problem->machine_id);
    http_json_set_text_or_empty(json, "hostname", hostname);
    http_json_set_count(json, "since", problem->since_wall_ms);
    http_json_set_text_or_empty(json, "summary", summary);
    http_json_set_text_or_empty(json, "reason", problem->reason);
    http_json_set_text_or_empty(json, "advice", problem->advice);
    http_json_set_count(json, "affectedCount", 0);
    json_object_set_new(json, "affectedUnits", json_array());
    if (problem->parts.count > 0)
        json_object_set_new(json, "parts", http_json_texts(&problem->parts));
    return json;
}

static json_t *reference_json(const struct problem *problem)
{
    json_t *json = json_object();

    http_json_set_text_or_empty(json, "kind", problem_kind_row(problem->kind)->name);
    http_json_set_text_or_empty(json, "unit", problem->unit);
    http_json_set_text_or_empty(json, "machineID", problem->machine_id);
    return json;
}

/* A new leader has the problem before it knows which of the unit's URLs are down. */
static char *url_of_outage(const struct api_request *request, const struct problem *problem)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), problem->unit);

    if (problem->parts.count > 0)
        return xstrdup(problem->parts.items[0]);
    if (unit == NULL || registry_wanted_requirements(unit)->publish.count == 0)
        return xstrdup(problem->unit);
    return published_url_text(&registry_wanted_requirements(unit)->publish.urls[0]);
}

static json_t *outage_json(const struct api_request *request, const struct problem *problem)
{
    const struct problem *causes[PROBLEM_CAUSES_MAX];
    const size_t count = scheduler_problem_causes(api_scheduler(request), problem, causes);
    _cleanup_(freep) char *url = url_of_outage(request, problem);
    json_t *json = problem_json(problem, "", url), *references = json_array();

    for (size_t i = 0; i < count; i++)
        json_array_append_new(references, reference_json(causes[i]));
    http_json_set_text_or_empty(json, "url", url);
    json_object_set_new(json, "causes", references);
    return json;
}

/* Failing requests are a symptom of their site's outage. */
static void set_outage(const struct api_request *request, const struct problem *problem, json_t *json)
{
    for (const struct problem *outage = scheduler_problems(api_scheduler(request), PROBLEM_SITE_DOWN);
         outage != NULL; outage = outage->next)
        if (streq(outage->unit, problem->unit))
            json_object_set_new(json, "partOf", reference_json(outage));
}

json_t *api_problem_json(const struct api_request *request, const struct problem *problem)
{
    const char *hostname = registry_machine_name(api_registry(request), problem->machine_id);
    json_t *json = problem->kind == PROBLEM_SITE_DOWN
                       ? outage_json(request, problem)
                       : problem_json(problem, hostname, problem->unit[0] != '\0' ? problem->unit : hostname);
    _cleanup_(strlist_done) struct strlist names = {0};

    if (problem->kind == PROBLEM_SITE_FAILING)
        set_outage(request, problem, json);
    http_json_set_count(
        json, "affectedCount",
        scheduler_affected_units(api_scheduler(request), problem, AFFECTED_NAMED_MAX, &names));
    strlist_sort(&names);
    json_object_set_new(json, "affectedUnits", http_json_texts(&names));
    return json;
}

static void add_problem(const struct api_request *request, const struct problem *problem,
                        struct problem_list *list)
{
    json_t *json = api_problem_json(request, problem);

    list->bytes += http_json_size(json);
    json_array_append_new(list->items, json);
}

static json_t *list_json(const struct problem_list *list)
{
    json_t *json = json_object();

    http_json_set_text_or_empty(json, "state", list->errors > 0 ? "degraded" : "running");
    json_object_set_new(json, "settled", json_boolean(list->settled));
    http_json_set_count(json, "errors", list->errors);
    http_json_set_count(json, "warnings", list->warnings);
    http_json_set_count(json, "leftOut", list->errors + list->warnings - json_array_size(list->items));
    json_object_set_new(json, "problems", list->items);
    return json;
}

static void name_stopped_units(json_t *json, const char *why, const struct strlist *stopped)
{
    const struct strlist named = {.items = stopped->items,
                                  .count = stopped->count < STOPPED_NAMED_MAX ? stopped->count
                                                                              : STOPPED_NAMED_MAX};
    _cleanup_(freep) char *reason =
        xasprintf("%s; this host's lease has ended, and keeps %s%s stopped until there is a leader", why,
                  stopped->items[0], stopped->count > 1 ? " and the other affected units" : "");

    http_json_set_text(json, "reason", reason);
    http_json_set_count(json, "affectedCount", stopped->count);
    json_object_set_new(json, "affectedUnits", http_json_texts(&named));
}

json_t *api_problems_without_leader(const char *why, uint64_t since_wall_ms, const struct strlist *stopped)
{
    _cleanup_(freep) char *advice = problem_kind_advice(PROBLEM_NO_LEADER, "");
    const struct problem problem = {.kind = PROBLEM_NO_LEADER,
                                    .unit = "",
                                    .machine_id = "",
                                    .since_wall_ms = since_wall_ms,
                                    .reason = (char *)why,
                                    .advice = advice};
    const struct problem_list list = {.items = json_array(), .errors = 1};

    json_array_append_new(list.items, problem_json(&problem, "", ""));
    if (stopped->count > 0)
        name_stopped_units(json_array_get(list.items, 0), why, stopped);
    return list_json(&list);
}

json_t *api_problems_json(const struct api_request *request, size_t max, size_t bytes_max)
{
    const struct scheduler *scheduler = api_scheduler(request);
    struct problem_list list = {.items = json_array(), .settled = scheduler_is_settled(scheduler)};

    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        *(problem_kind_row(kind)->severity == SEVERITY_ERROR ? &list.errors : &list.warnings) +=
            scheduler_problem_count(scheduler, kind);
        for (const struct problem *problem = scheduler_problems(scheduler, kind);
             problem != NULL && json_array_size(list.items) < max && list.bytes < bytes_max;
             problem = problem->next)
            add_problem(request, problem, &list);
    }
    return list_json(&list);
}

/* Lost writes are no problem, because nothing ends them. But an alerting tool must learn of them, even if it
 * was down at that time. */
static json_t *recent_failovers(const struct api_request *request)
{
    const uint64_t now_wall_ms = api_wall_ms(request->api);
    json_t *list = json_array();

    for (const struct registry_event *event = registry_events(api_registry(request)); event != NULL;
         event = event->next) {
        if (event->kind != EVENT_FAILED_OVER || event->wall_ms + FAILOVER_LISTED_MS < now_wall_ms)
            continue;
        if (json_array_size(list) == FAILOVERS_MAX)
            json_array_remove(list, 0);
        json_array_append_new(list, api_event_json(api_registry(request), event));
    }
    return list;
}

static int build_list(const struct api_request *request, json_t **ret, struct err *err)
{
    json_t *failovers = recent_failovers(request);

    *ret = api_problems_json(request, API_PROBLEMS_MAX, LIST_BYTES_MAX - http_json_size(failovers));
    http_json_set_array(*ret, "failovers", failovers);
    return 0;
}

static void summarize(const struct api_request *request, struct strbuf *text)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    _cleanup_(freep) char *printed = NULL;
    size_t size;

    build_list(request, &json, NULL);
    printed = http_json_print(json, &size);
    strbuf_add_bytes(text, printed, size);
}

int api_problems_get(struct api_request *request, struct err *err)
{
    static const struct waited_list list = {build_list, summarize};
    const struct scheduler *scheduler = api_scheduler(request);

    /* Below this level, a new leader knows only what the machines have told it. The asked host retries. */
    if (registry_level(api_registry(request)) < FEATURE_LEVEL_EVENTS &&
        scheduler_is_gathering(scheduler, api_now_ms(request->api)))
        return api_answer_no_leader(request, "the new leader has not heard from all machines yet");
    return api_answer_list(request, &list, err);
}
