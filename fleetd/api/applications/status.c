/* SPDX-License-Identifier: Apache-2.0 */
/* GET /application-status/ID: all that "fleetctl status APP/" and the dashboard show of an application,
 * except for GET /survival/ID. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/applications/services.h"
#include "fleetd/api/applications/site.h"
#include "fleetd/api/monitoring/notices.h"
#include "fleetd/api/monitoring/own_problems.h"
#include "fleetd/api/move/mirrors.h"
#include "fleetd/api/releases/record.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/restore_points/points.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/proxies.h"
#include "fleetd/api/units/url_probes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/replicas.h"
#include "units/short_name.h"

#define DATA_LISTED_MAX 200u
#define PROBE_MS        5000u

/* Adds the item of a unit with a home, and the machines that have its data. */
static void add_data(const struct api_request *request, const char *unit, const char *application,
                     json_t *list, struct name_set *machines)
{
    _cleanup_(http_json_decrefp) json_t *json = api_mirror_json(request, unit);
    _cleanup_(freep) char *name = NULL;

    if (json == NULL)
        return;
    name = unit_short_name(unit, application);
    name_set_add(machines, json_string_value(json_object_get(json, "homeID")));
    if (json_string_length(json_object_get(json, "mirrorID")) > 0)
        name_set_add(machines, json_string_value(json_object_get(json, "mirrorID")));
    http_json_set_text(json, "service", name);
    json_object_set_new(json, "notices", api_unit_notices_json(request, unit));
    if (json_array_size(list) < DATA_LISTED_MAX)
        json_array_append(list, json);
}

static void set_data_and_problems(const struct api_request *request, const struct unit_survey *survey,
                                  json_t *status)
{
    const char *application = json_string_value(json_object_get(status, "name"));
    _cleanup_(name_set_done) struct name_set machines = {0};
    json_t *data = json_array();

    for (const struct survey_row *row = survey->rows; row != NULL; row = row->hh.next)
        for (size_t i = 0; i < row->count; i++) {
            const struct survey_instance *instance = &row->instances[i];

            if (!api_sees(request, instance->name))
                continue;
            if (instance->machine_id[0] != '\0')
                name_set_add(&machines, instance->machine_id);
            add_data(request, instance->name, application, data, &machines);
        }
    json_object_set_new(status, "data", data);
    own_problems_of_application(request, request->name, &machines, status);
}

/* ---- URLs ---- */

struct probes {
    bool is_wanted;
    struct url_request requests[URL_REQUESTS_MAX];
    size_t count;
};

static size_t count_instances(const struct api_request *request, const char *service)
{
    Fleet__ServiceRecord *record = scheduler_service(api_scheduler(request), service);
    const size_t count = record->n_instances;

    fleet__service_record__free_unpacked(record, NULL);
    return count;
}

static void add_probe(const struct api_request *request, const struct registry_unit *unit,
                      const struct published_url *url, json_t *item, struct probes *probes)
{
    _cleanup_(http_json_decrefp) json_t *last = api_url_last_response(request, unit, url);
    json_t *probe = json_object();

    http_json_set_if_true(probe, "slow", json_is_true(json_object_get(last, "slow")));
    json_object_set_new(probe, "idleHosts", proxies_idle_hosts(request));
    json_object_set_new(item, "probe", probe);
    probes->requests[probes->count++] =
        (struct url_request){.unit = unit, .url = url, .wait_ms = PROBE_MS, .item = probe};
}

/* The list "problems" cannot serve for this, because it is cut and filtered. A new leader has an outage
 * before it knows the URLs. */
static void note_outage(const struct api_request *request, const struct registry_unit *unit, const char *url,
                        json_t *item)
{
    for (const struct problem *outage = scheduler_problems(api_scheduler(request), PROBLEM_SITE_DOWN);
         outage != NULL; outage = outage->next) {
        const char *reason = api_is_releaser(request) ? "only an operator sees the cause" : outage->reason;

        if (outage->parts.count > 0 ? !strlist_has(&outage->parts, url) : !streq(outage->unit, unit->name))
            continue;
        json_object_set_new(item, "outage",
                            json_pack("{s:o, s:b}", "reason", http_json_text(reason), "yieldsToProbe",
                                      outage->yields_to_probe));
        if (!outage->yields_to_probe)
            return;
    }
}

/* Several units may publish a URL. It is stopped if all of them are. */
static void describe_url(const struct api_request *request, const struct registry_unit *unit,
                         const struct published_url *url, json_t *items, struct probes *probes)
{
    const bool is_to_run = registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
                           registry_rollout_instance(api_registry(request), unit, 0) != NULL;
    _cleanup_(freep) char *text = published_url_text(url);
    json_t *item;
    size_t i;

    json_array_foreach (items, i, item) {
        if (!streq(json_string_value(json_object_get(item, "url")), text) ||
            json_is_false(json_object_get(item, "stopped")))
            continue;
        json_object_set_new(item, "stopped", json_boolean(!is_to_run));
        http_json_set_count(item, "instanceCount",
                            count_instances(request, json_string_value(json_object_get(item, "service"))));
        note_outage(request, unit, text, item);
        if (is_to_run && probes->is_wanted && probes->count < URL_REQUESTS_MAX)
            add_probe(request, unit, url, item, probes);
    }
}

static void describe_urls(const struct api_request *request, json_t *items, struct probes *probes)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_SET, request->name) {
        const struct registry_unit *owner = registry_history_owner(api_registry(request), unit);
        const struct publish_rules *rules = &api_wanted_requirements(owner)->publish;

        for (size_t i = 0; i < rules->count; i++)
            describe_url(request, owner, &rules->urls[i], items, probes);
    }
}

int api_application_status_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const char *id = request->name;
    struct probes probes = {.is_wanted = streq(api_query(request, "probe"), "yes") &&
                                         registry_level(registry) >= FEATURE_LEVEL_URL_VERDICTS};
    struct unit_survey *survey;
    json_t *status;

    if (!api_sees_application(request, id))
        return err_set(err, -ENOENT, "no application has this ID");
    /* All units would seem to be down. The asked host retries. */
    if (scheduler_is_gathering(api_scheduler(request), api_now_ms(request->api)))
        return api_answer_no_leader(request, "the new leader has not heard from all machines yet");
    survey = unit_survey_application(registry, api_scheduler(request), id);
    status = application_summary_json(request, id, registry_application_directory(registry, id),
                                      name_map_get(&survey->applications, id));
    api_record_describe_application(status, request, id);
    api_point_describe_application(status, request, id);
    set_data_and_problems(request, survey, status);
    application_set_services(request, survey, status);
    unit_survey_free(survey);
    describe_urls(request, json_object_get(status, "urls"), &probes);
    application_summary_hide_reason(request, status);
    return api_urls_look(request, probes.requests, probes.count, status, application_judge_site);
}
