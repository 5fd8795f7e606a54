/* SPDX-License-Identifier: Apache-2.0 */
/* Says which problems of /overview have one cause, so that a display can show them as one. */
#include <config.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/api/overview/view.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/kinds.h"
#include "units/name.h"

#define CHAIN_MAX      8u  /* Units in a chain of needs. */
#define ANNOUNCERS_MAX 16u /* A service counts as down if its first instances are. */

static bool is_broken(const struct api_request *request, const struct registry_unit *unit)
{
    _cleanup_(freep) char *reason = NULL;

    return unit != NULL && scheduler_condition(api_scheduler(request), unit, "", &reason) <= CONDITION_STUCK;
}

/* An instance of a service that is down; NULL: some instance works, or none is started. */
static const struct registry_unit *broken_announcer(const struct api_request *request, const char *service)
{
    const struct registry_unit *unit, *broken = NULL;
    size_t count = 0;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_ANNOUNCING, service) {
        if (++count > ANNOUNCERS_MAX)
            break;
        if (unit->desired != UNIT_STATE_LAUNCHED)
            continue;
        if (!is_broken(request, unit))
            return NULL;
        broken = unit;
    }
    return broken;
}

static const struct registry_unit *first_broken(const struct api_request *request,
                                                const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++) {
        const struct registry_unit *unit = registry_unit(api_registry(request), names->items[i]);

        if (is_broken(request, unit))
            return unit;
    }
    return NULL;
}

static const struct registry_unit *broken_need(const struct api_request *request,
                                               const struct requirements *r)
{
    const struct registry_unit *need =
        first_broken(request, &r->service.jobs) ?: first_broken(request, &r->dependencies.required);

    for (size_t i = 0; i < r->service.needs.count && need == NULL; i++)
        need = broken_announcer(request, r->service.needs.items[i]);
    return need;
}

/* The unit or template at the end of the chain of broken needs, or the lost machine that has its data. */
static char *cause_of_unit(const struct api_request *request, const struct registry_unit *unit,
                           size_t chain_max)
{
    const struct registry_unit *need;
    const struct registry_home *home;

    for (size_t i = 0; i < chain_max && (need = broken_need(request, unit->requirements)) != NULL; i++)
        unit = need;
    home = registry_home_of(api_registry(request), unit);
    if (home != NULL && scheduler_machine_state(api_scheduler(request), home->machine_id) == MACHINE_LOST)
        return xstrdup(home->machine_id);
    return unit_name_template(unit->name) ?: xstrdup(unit->name);
}

/* NULL: the problem stands alone. */
static char *cause_of(const struct api_request *request, const json_t *problem)
{
    const struct registry_unit *unit =
        registry_unit(api_registry(request), json_string_value(json_object_get(problem, "unit")));

    switch (problem_kind_from_string(json_string_value(json_object_get(problem, "kind")))) {
    case PROBLEM_SITE_DOWN: return unit != NULL ? cause_of_unit(request, unit, CHAIN_MAX) : NULL;
    case PROBLEM_MACHINE_LOST:
    case PROBLEM_MACHINE_MISSING:
    case PROBLEM_MACHINE_HUNG:
    case PROBLEM_VOTER_AWAY:
    case PROBLEM_PORT_UNREACHABLE: return xstrdup(json_string_value(json_object_get(problem, "machineID")));
    case PROBLEM_UNIT_FAILED:
    case PROBLEM_UNIT_FLAPPING:
    case PROBLEM_UNIT_UNHEALTHY:
    case PROBLEM_UNIT_NOT_SERVING:
    case PROBLEM_UNIT_WAITING:
    case PROBLEM_RUN_FAILED:
    case PROBLEM_ROLLOUT_STUCK: return unit != NULL ? cause_of_unit(request, unit, CHAIN_MAX) : NULL;
    case PROBLEM_UNIT_UNPLACED:
    case PROBLEM_FILE_MISSING:
    case PROBLEM_CREDENTIAL_MISSING: return unit != NULL ? cause_of_unit(request, unit, 0) : NULL;
    default: return NULL;
    }
}

static bool is_same_problem(const json_t *a, const json_t *b)
{
    return json_equal(json_object_get(a, "kind"), json_object_get(b, "kind")) &&
           json_equal(json_object_get(a, "unit"), json_object_get(b, "unit")) &&
           json_equal(json_object_get(a, "machineID"), json_object_get(b, "machineID"));
}

/* An outage that has the problem as a further cause. NULL: there is none, or it is the first cause of one. */
static const json_t *find_outage_of_cause(const json_t *problems, const json_t *problem)
{
    const json_t *found = NULL, *outage, *cause;
    size_t i, j;

    json_array_foreach (problems, i, outage)
        json_array_foreach (json_object_get(outage, "causes"), j, cause) {
            if (!is_same_problem(cause, problem))
                continue;
            if (j == 0)
                return NULL;
            found = outage;
        }
    return found;
}

/* An outage shares the cause of its first cause. Its further causes and its symptom share it, too. */
static const json_t *find_origin(const json_t *problems, const json_t *problem)
{
    const json_t *outage = json_object_get(problem, "partOf"), *other;
    size_t i;

    problem = find_outage_of_cause(problems, problem) ?: problem;
    json_array_foreach (outage != NULL ? problems : NULL, i, other)
        if (json_equal(json_object_get(other, "kind"), json_object_get(outage, "kind")) &&
            json_equal(json_object_get(other, "unit"), json_object_get(outage, "unit")))
            problem = other;
    return json_array_get(json_object_get(problem, "causes"), 0) ?: problem;
}

void overview_add_causes(const struct overview_view *view, json_t *json)
{
    _cleanup_(name_set_done) struct name_set causes = {0};
    size_t i, alone = (size_t)json_integer_value(json_object_get(json, "leftOut"));
    json_t *problem;

    json_array_foreach (json_object_get(json, "problems"), i, problem) {
        _cleanup_(freep) char *cause =
            cause_of(view->request, find_origin(json_object_get(json, "problems"), problem));

        http_json_set_text(problem, "cause", cause);
        if (cause != NULL)
            name_set_add(&causes, cause);
        else
            alone++;
    }
    http_json_set_count(json, "causeCount", name_set_count(&causes) + alone);
}
