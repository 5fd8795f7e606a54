/* SPDX-License-Identifier: Apache-2.0 */
/* GET /applications and /applications/ID. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/applications/remains.h"
#include "fleetd/api/applications/summary.h"
#include "fleetd/api/overview/survey.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/applications.h"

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

        if (directory != NULL &&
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
    _cleanup_(strlist_done) struct strlist units = {0}, triggered = {0};

    if (registry_application_directory(registry, id) == NULL)
        return err_set(err, -ENOENT, "no application has this ID");
    registry_application_add_units(registry, id, &units);
    registry_application_add_triggered(registry, id, &triggered);
    return api_answer_json(request, json_pack("{s:o, s:o, s:o, s:o}", "units", http_json_texts(&units),
                                              "triggered", http_json_texts(&triggered), "data",
                                              remains_data_json(registry, id, &units), "credentials",
                                              remains_credentials_json(registry, id, &units)));
}
