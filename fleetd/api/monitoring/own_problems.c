/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/own_problems.h"

#include "fleetd/api/monitoring/problems.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/homes/homes.h"
#include "raftstore/registry/replicas.h"

typedef bool problem_filter(const struct problem *problem, const void *data);

/* A reason or an advice may name units that a releaser must not know of. So it gets only the summary. */
static json_t *visible_json(const struct api_request *request, const struct problem *problem)
{
    static const char *const kept[] = {"kind",     "severity", "unit",    "machineID",
                                       "hostname", "since",    "summary", "url"};
    _cleanup_(http_json_decrefp) json_t *whole = api_problem_json(request, problem);
    json_t *json;

    if (!api_is_releaser(request))
        return TAKE_PTR(whole);
    json =
        json_pack("{s:s, s:s, s:i, s:[]}", "reason", "", "advice", "", "affectedCount", 0, "affectedUnits");
    for (size_t i = 0; i < ARRAY_SIZE(kept); i++)
        json_object_set(json, kept[i], json_object_get(whole, kept[i]));
    return json;
}

static void set_problems(const struct api_request *request, problem_filter *chooses, const void *data,
                         size_t max, json_t *json)
{
    json_t *list = json_array();
    size_t left_out = 0;

    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        for (const struct problem *problem = scheduler_problems(api_scheduler(request), kind);
             problem != NULL; problem = problem->next) {
            if (!chooses(problem, data) || (problem->unit[0] != '\0' && !api_sees(request, problem->unit)))
                continue;
            if (json_array_size(list) < max)
                json_array_append_new(list, visible_json(request, problem));
            else
                left_out++;
        }
    http_json_set_array(json, "problems", list);
    http_json_set_nonzero(json, "problemsLeftOut", left_out);
}

struct application_filter {
    const struct registry *registry;
    const char *id;
    const struct name_set *machines;
    const struct problem *causes[OWN_PROBLEMS_MAX]; /* Of its outages. They may be of other applications. */
    size_t cause_count;
};

static bool is_of_application(const struct problem *problem, const void *data)
{
    const struct application_filter *filter = data;

    for (size_t i = 0; i < filter->cause_count; i++)
        if (filter->causes[i] == problem)
            return true;
    if (problem->unit[0] != '\0')
        return registry_application_has(filter->registry, filter->id, problem->unit);
    return name_set_has(filter->machines, problem->machine_id);
}

void own_problems_of_application(const struct api_request *request, const char *id,
                                 const struct name_set *machines, json_t *json)
{
    const struct scheduler *scheduler = api_scheduler(request);
    struct application_filter filter = {.registry = api_registry(request), .id = id, .machines = machines};

    for (const struct problem *outage = scheduler_problems(scheduler, PROBLEM_SITE_DOWN);
         outage != NULL && filter.cause_count + PROBLEM_CAUSES_MAX <= ARRAY_SIZE(filter.causes);
         outage = outage->next)
        if (is_of_application(outage, &filter))
            filter.cause_count +=
                scheduler_problem_causes(scheduler, outage, filter.causes + filter.cause_count);
    set_problems(request, is_of_application, &filter, OWN_PROBLEMS_MAX, json);
}

struct unit_filter {
    const char *unit, *template, *machine_id, *home_id;
};

static bool is_of_unit(const struct problem *problem, const void *data)
{
    const struct unit_filter *filter = data;

    if (problem->unit[0] != '\0')
        return streq(problem->unit, filter->unit) || streq(problem->unit, filter->template);
    if (problem->machine_id[0] == '\0' || problem_kind_row(problem->kind)->severity != SEVERITY_ERROR)
        return false;
    return streq(problem->machine_id, filter->machine_id) || streq(problem->machine_id, filter->home_id);
}

void own_problems_of_unit(const struct api_request *request, const struct registry_unit *unit, json_t *json)
{
    const struct registry *registry = api_registry(request);
    const struct registry_home *home = registry_home_of(registry, unit);
    const struct unit_filter filter = {unit->name, registry_history_owner(registry, unit)->name, unit->target,
                                       home != NULL ? home->machine_id : ""};

    set_problems(request, is_of_unit, &filter, UNIT_PROBLEMS_MAX, json);
}
