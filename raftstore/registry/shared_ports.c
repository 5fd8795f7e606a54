/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/shared_ports.h"

#include "raftstore/registry/feature_level.h"
#include "units/name.h"

/* NULL unless the unit takes ports, and is an instance of a stored template. */
static const struct registry_unit *template_of(const struct registry *registry,
                                               const struct registry_unit *unit)
{
    _cleanup_(freep) char *name =
        service_taken_count(&unit->requirements->service) > 0 ? unit_name_template(unit->name) : NULL;

    return name != NULL ? registry_unit(registry, name) : NULL;
}

unsigned registry_shared_port(const struct registry *registry, const struct registry_unit *unit)
{
    const struct service_rules *service = &unit->requirements->service;
    const struct registry_unit *template = template_of(registry, unit), *other;

    for (size_t i = 0; template != NULL && i < service_taken_count(service); i++)
        REGISTRY_FOREACH (other, registry, INDEX_ON_MACHINE, unit->target)
            if (other != unit && streq(other->target, unit->target) &&
                service_announces(&other->requirements->service, service_taken(service, i)) &&
                template_of(registry, other) == template)
                return service_taken(service, i)->port;
    return 0;
}

bool registry_may_share_ports(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *template = template_of(registry, unit);

    return template != NULL && (template->shares_ports || registry_level(registry) < FEATURE_LEVEL_COPIES);
}

void registry_keep_shared_port(struct registry *registry, const struct registry_unit *unit)
{
    if (registry_shared_port(registry, unit) != 0)
        ((struct registry_unit *)template_of(registry, unit))->shares_ports = true;
}
