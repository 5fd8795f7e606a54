/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/stored_names.h"

#include <errno.h>

#include "fleetctl/changes/local_files.h"
#include "units/name.h"
#include "units/quadlet/names.h"

/* Finds a unit that ServiceName= has renamed. 'file' may be an instance that is not stored yet. */
static char *find_renamed(struct ctl *ctl, const char *file)
{
    _cleanup_(freep) char *template = unit_name_template(file), *instance = unit_name_instance_of(file);
    _cleanup_(json_decrefp) json_t *units = NULL;
    struct err err = {0};

    if (ctl_read_all(ctl, "units", "units", false, &units, &err) < 0)
        return NULL;
    JSON_FOREACH (unit, units) {
        const char *own = ctl_api_text(unit, "quadletFile");

        if (streq(own, file) || (template != NULL && streq(own, template)))
            return unit_name_instance(ctl_api_text(unit, "name"), instance);
    }
    return NULL;
}

char *stored_names_unit(struct ctl *ctl, const char *arg)
{
    _cleanup_(freep) char *plain = unit_name_mangle(arg), *service = NULL;
    const char *file = local_file_name(arg);

    if (!quadlet_is_scheduled(quadlet_kind_of(file)))
        return TAKE_PTR(plain);
    service = quadlet_service_name(file, NULL);
    if (ctl->api == NULL)
        return TAKE_PTR(service);
    if (ctl_api_get(ctl->api, "units", plain, NULL, NULL) == 0) /* A unit may be named my.pod.service. */
        return TAKE_PTR(plain);
    if (ctl_api_get(ctl->api, "units", service, NULL, NULL) != -ENOENT)
        return TAKE_PTR(service);
    return find_renamed(ctl, file) ?: TAKE_PTR(service);
}
