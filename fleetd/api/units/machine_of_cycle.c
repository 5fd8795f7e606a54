/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/cleanup.h"
#include "fleetd/api/units/rules.h"
#include "units/name.h"
#include "units/options.h"

bool api_cycle_is_possible(const struct registry *registry, const char *name, const json_t *options)
{
    _cleanup_(freep) char *template_name =
        registry_unit(registry, name) == NULL ? unit_name_template(name) : NULL;
    const struct registry_unit *template =
        template_name != NULL ? registry_unit(registry, template_name) : NULL;
    enum xfleet_option option;

    for (size_t i = 0; i < json_array_size(options); i++) {
        const char *key = json_string_value(json_object_get(json_array_get(options, i), "name"));

        if (key != NULL && xfleet_find(key, &option) &&
            (option == XFLEET_MACHINE_OF || option == XFLEET_NEEDS || option == XFLEET_PUBLISH))
            return true;
    }
    return template != NULL && template->requirements->machine_of.count +
                                       template->requirements->service.needs.count +
                                       template->requirements->service.jobs.count >
                                   0;
}
