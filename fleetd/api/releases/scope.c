/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/releases/scope.h"

#include <errno.h>

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "units/name.h"
#include "units/quadlet/release.h"

bool api_is_releaser(const struct api_request *request)
{
    return request->caller.role == PKI_ROLE_RELEASER;
}

const struct requirements *api_wanted_requirements(const struct registry_unit *unit)
{
    return registry_requirements(unit, registry_wanted_content(unit));
}

bool api_is_marked(const struct registry_unit *unit)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        api_wanted_requirements(unit)->quadlet != NULL ? registry_content_parse(registry_wanted_content(unit))
                                                       : NULL;

    return file != NULL && release_is_marked(file);
}

bool api_sees(const struct api_request *request, const char *name)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit;
    _cleanup_(freep) char *template = NULL;

    if (!api_is_releaser(request))
        return true;
    unit = registry_unit(registry, name);
    template = unit == NULL &&unit_name_check(name, NULL) >= 0 ? unit_name_template(name) : NULL;
    if (template != NULL)
        unit = registry_unit(registry, template);
    return unit != NULL &&
           strlist_has(&api_wanted_requirements(registry_history_owner(registry, unit))->released_by,
                       request->caller.name);
}

bool api_sees_application(const struct api_request *request, const char *id)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_SET, id)
        if (api_sees(request, unit->name))
            return registry_application_directory(api_registry(request), id) != NULL;
    return false;
}

int api_check_seen(const struct api_request *request, const char *name, struct err *err)
{
    if (api_sees(request, name))
        return 0;
    return err_set(err, -ENOENT, "unit %.256s does not exist, or has no ReleasedBy=%s", name,
                   request->caller.name);
}

static int check_body(const struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const json_t *units = NULL;
    int r = api_read_body(message, &(struct http_json_member){"units", .array = &units}, 1, &body, err);

    for (size_t i = 0; i < json_array_size(units) && r >= 0; i++)
        r = api_check_seen(request, json_string_value(json_array_get(units, i)) ?: "", err);
    return r;
}

int api_check_scope(const struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    if (!api_is_releaser(request))
        return 0;
    if (request->method->releasers == SCOPE_ITEM)
        return api_check_seen(request, request->name, err);
    return request->method->releasers == SCOPE_BODY ? check_body(request, message, err) : 0;
}
