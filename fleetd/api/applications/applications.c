/* SPDX-License-Identifier: Apache-2.0 */
/* GET /applications and /applications/ID. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/applications/needed_by.h"
#include "fleetd/api/applications/remains.h"
#include "fleetd/api/applications/summary.h"
#include "fleetd/api/overview/survey.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/applications.h"

static json_t *seen_units(const struct api_request *request, const struct strlist *names)
{
    json_t *list = json_array();

    for (size_t i = 0; i < names->count; i++)
        if (api_sees(request, names->items[i]))
            json_array_append_new(list, http_json_text(names->items[i]));
    return list;
}

static void set_units(json_t *json, const struct api_request *request, const char *id,
                      const struct strlist *units)
{
    _cleanup_(strlist_done) struct strlist triggered = {0};

    registry_application_add_triggered(api_registry(request), id, &triggered);
    json_object_set_new(json, "units", seen_units(request, units));
    json_object_set_new(json, "triggered", seen_units(request, &triggered));
}

static json_t *application_json(const struct api_request *request, const char *id)
{
    const struct registry *registry = api_registry(request);
    const struct application_summary unknown = {.state = APPLICATION_UNKNOWN};
    struct unit_survey *survey =
        request->stale ? NULL : unit_survey_application(registry, api_scheduler(request), id);
    json_t *json =
        application_summary_json(request, id, registry_application_directory(registry, id),
                                 survey != NULL ? name_map_get(&survey->applications, id) : &unknown);

    unit_survey_free(survey);
    application_summary_hide_reason(request, json);
    if (streq(api_query(request, "units"), "yes")) {
        _cleanup_(strlist_done) struct strlist units = {0};

        registry_application_add_units(registry, id, &units);
        set_units(json, request, id, &units);
    }
    return json;
}

int api_applications_list(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const char *name = api_query(request, "name");
    _cleanup_(strlist_done) struct strlist ids = {0}, keys = {0};
    struct api_page page;

    if (registry_level(registry) < FEATURE_LEVEL_APPLICATION_NAMES)
        return err_set(err, -EPROTO,
                       "applications have names when all hosts of the cluster run fleet %s or newer "
                       "(fleetctl list-machines says which do not)",
                       level_row(FEATURE_LEVEL_APPLICATION_NAMES)->version);
    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    registry_index_add_keys(registry, INDEX_SET, &ids);
    for (size_t i = 0; i < ids.count; i++) {
        const char *id = ids.items[i], *directory = registry_application_directory(registry, id);

        if (api_sees_application(request, id) &&
            (name[0] == '\0' || streq(name, application_name(directory)) || streq(name, id)))
            strlist_take(&keys, xasprintf("%s %s", application_name(directory), id));
    }
    strlist_sort(&keys);
    for (size_t i = 0; i < keys.count; i++)
        if (api_page_wants(&page, keys.items[i]))
            api_page_add(&page, application_json(request, strrchr(keys.items[i], ' ') + 1));
    return api_answer_json(request, api_page_end(&page, "applications"));
}

int api_application_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const char *id = request->name;
    _cleanup_(strlist_done) struct strlist units = {0};
    _cleanup_(dependents_search_done) struct dependents_search search = {.registry = registry};
    json_t *json;

    if (!api_sees_application(request, id))
        return err_set(err, -ENOENT, "no application has this ID");
    registry_application_add_units(registry, id, &units);
    json = json_object();
    set_units(json, request, id, &units);
    if (!api_is_releaser(request)) {
        json_object_set_new(json, "data", remains_data_json(registry, id, &units));
        json_object_set_new(json, "credentials", remains_credentials_json(registry, id, &units));
        needed_by_set(json, registry, dependents_of_application(&search, id));
    }
    return api_answer_json(request, json);
}
