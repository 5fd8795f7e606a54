/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/services.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/copy_state.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/machine_names.h"
#include "units/quadlet/values.h"
#include "units/short_name.h"

struct service {
    const struct registry_unit *unit; /* Its service, if it has one; otherwise its first unit. */
    enum condition condition;         /* The worst one. */
    const char *reason;               /* Borrowed from the survey or a report; NULL: none. */
    size_t wanted, active, restarts;
    struct name_set hosts;
    const struct registry_unit *timer; /* NULL: it has none. */
    const char *problem;               /* The worst severity; NULL: it has none. */
};

static void row_done(void *data)
{
    name_set_done(&((struct service *)data)->hosts);
}

static void worsen(struct service *service, enum condition condition, const char *reason)
{
    if (condition >= service->condition)
        return;
    service->condition = condition;
    service->reason = reason;
}

static void add_instance(const struct api_request *request, struct service *service,
                         const struct survey_instance *instance)
{
    const struct scheduler *scheduler = api_scheduler(request);
    const char *fault =
        instance->condition == CONDITION_ACTIVE
            ? copy_serving_fault(scheduler_report(scheduler, instance->machine_id, instance->name))
            : NULL;

    worsen(service, fault != NULL ? CONDITION_STUCK : instance->condition, fault ?: instance->reason);
    service->wanted += instance->is_wanted;
    service->active += instance->is_active;
    service->restarts += instance->restarts;
    if (instance->machine_id[0] != '\0')
        name_set_add(&service->hosts, registry_machine_name(api_registry(request), instance->machine_id));
}

static void add_row(const struct api_request *request, const struct survey_row *row, const char *application,
                    struct name_map *services)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), row->name);
    _cleanup_(freep) char *name = unit_service_name(row->name, application);
    struct service *service;

    if (unit == NULL && row->count > 0) /* Instances need no template. */
        unit = registry_unit(api_registry(request), row->instances[0].name);
    if (unit == NULL || !api_sees(request, unit->name))
        return;
    service = NAME_MAP_ENSURE(services, name, struct service);
    if (service->unit == NULL)
        service->condition = CONDITION_INACTIVE;
    if (service->unit == NULL || str_has_suffix(unit->name, ".service"))
        service->unit = unit;
    if (str_has_suffix(unit->name, ".timer"))
        service->timer = unit;
    for (size_t i = 0; i < row->count; i++)
        add_instance(request, service, &row->instances[i]);
    if (row->condition <= CONDITION_STUCK)
        worsen(service, row->condition, row->reason);
}

/* The errors come first. */
static void note_problems(const json_t *problems, const char *application, struct name_map *services)
{
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i);
        _cleanup_(freep) char *name =
            unit_service_name(json_string_value(json_object_get(problem, "unit")), application);
        struct service *service = name_map_get(services, name);

        if (service != NULL && service->problem == NULL)
            service->problem = json_string_value(json_object_get(problem, "severity"));
    }
}

/* An image that comes with the unit has only a path of hashes for a name. */
static void set_image(json_t *json, const struct quadlet *quadlet)
{
    _cleanup_(freep) char *repository = NULL, *released = NULL;

    if (quadlet == NULL)
        return;
    if (quadlet->image_kind == QUADLET_IMAGE_ARCHIVE) {
        http_json_set_if_true(json, "built", true);
        return;
    }
    if (quadlet->release[0] != '\0') {
        repository = quadlet_repository(quadlet->image);
        released = xasprintf("%s:%s", repository, quadlet->release);
    }
    http_json_set_text(json, "image", released ?: quadlet->image);
}

static void set_schedule(json_t *json, const struct registry_unit *timer)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(timer->content);

    UNIT_OPTION_FOREACH (option, file, "Timer", "OnCalendar")
        if (option->value[0] == '\0')
            json_object_del(json, "onCalendar");
        else
            http_json_add_text(json, "onCalendar", option->value);
}

static const char *kind_of(const struct service *service)
{
    if (service->timer != NULL)
        return "timer";
    return service->unit->requirements->job.run_once ? "job" : "service";
}

static json_t *service_json(const struct service *service)
{
    _cleanup_(strlist_done) struct strlist hosts = {0};
    json_t *json = json_object();

    NAME_SET_FOREACH (host, &service->hosts)
        if (hosts.count < SERVICE_HOSTS_MAX)
            strlist_add(&hosts, host->name);
    strlist_sort(&hosts);
    http_json_set_text_or_empty(json, "name", name_map_name(service));
    http_json_set_text(json, "unit", service->unit->name);
    http_json_set_text(json, "kind", kind_of(service));
    http_json_set_text(json, "state", condition_to_string(service->condition));
    http_json_set_text_or_empty(json, "reason", service->reason ?: "");
    http_json_set_count(json, "wanted", service->wanted);
    http_json_set_count(json, "active", service->active);
    http_json_set_count(json, "restarts", service->restarts);
    json_object_set_new(json, "hosts", http_json_texts(&hosts));
    http_json_set_count(json, "hostCount", name_set_count(&service->hosts));
    http_json_set_text(json, "problem", service->problem);
    set_image(json, service->unit->requirements->quadlet);
    if (service->timer != NULL)
        set_schedule(json, service->timer);
    return json;
}

void application_set_services(const struct api_request *request, const struct unit_survey *survey,
                              json_t *status)
{
    const char *application = json_string_value(json_object_get(status, "name"));
    struct name_map services = {0};
    json_t *list = json_array();

    for (const struct survey_row *row = survey->rows; row != NULL; row = row->hh.next)
        add_row(request, row, application, &services);
    note_problems(json_object_get(status, "problems"), application, &services);
    NAME_MAP_FOREACH (const struct service, service, &services)
        if (json_array_size(list) < SERVICES_LISTED_MAX)
            json_array_append_new(list, service_json(service));
    http_json_set_nonzero(status, "servicesLeftOut", name_map_count(&services) - json_array_size(list));
    json_object_set_new(status, "services", list);
    name_map_done(&services, row_done);
}
