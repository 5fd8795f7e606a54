/* SPDX-License-Identifier: Apache-2.0 */
/* The ways into an application that closed routes leave open (points.h). */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "units/privacy.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/plain_run.h"
#include "units/quadlet/ports.h"

static bool listens_on_network(const struct unit_file *file)
{
    UNIT_OPTION_FOREACH (option, file, "Socket", NULL)
        if (str_has_prefix(option->name, "Listen") && option->value[0] != '\0' &&
            strchr("/%@", option->value[0]) == NULL)
            return true;
    return false;
}

static bool publishes_ports(const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist flags = {0};

    quadlet_own_flags(file, &flags);
    return unit_file_get(file, NULL, "PublishPort") != NULL || quadlet_flag_last(&flags, "publish") != NULL ||
           quadlet_flag_last(&flags, "publish-all") != NULL;
}

/* NULL: each is Podman's own, or comes with the unit. */
static const char *find_outside_network(const struct quadlet *quadlet)
{
    for (size_t i = 0; i < quadlet->networks.count; i++) {
        const char *name = quadlet->networks.items[i];

        if (!str_has_suffix(name, ".network") && !str_has_suffix(name, ".container") &&
            !quadlet_network_is_builtin(name))
            return name;
    }
    return NULL;
}

int point_check_ports(const struct registry *registry, const char *unit, const struct requirements *r,
                      const struct unit_file *file, struct err *err)
{
    const uint64_t setting = registry_setting_number(registry, SETTING_PRIVATE_PORTS);
    const struct service_rules *service = &r->service;

    if (r->quadlet != NULL && publishes_ports(file))
        return err_set(err, -EBUSY, "%s has a port on its host (PublishPort=, or ports in a Compose file)",
                       unit);
    if (r->quadlet != NULL && find_outside_network(r->quadlet) != NULL)
        return err_set(err, -EBUSY, "%s is in the network %s, which others can join", unit,
                       find_outside_network(r->quadlet));
    if (!r->job.ends && plain_run_leaves_unit(file))
        return err_set(err, -EBUSY,
                       "fleet cannot see the ports of the container of %s, which runs outside of the unit",
                       unit);
    if (service->privacy == PRIVACY_NO)
        return err_set(err, -EBUSY, "%s has PrivatePorts=no", unit);
    if (r->quadlet != NULL && service_is_offered(service) && setting == PRIVATE_PORTS_NO)
        return err_set(err, -EBUSY, "the ports of %s are open, because the setting private_ports is \"no\"",
                       unit);
    for (size_t i = 0; i < service->port_count; i++)
        if (!privacy_closes(r, &service->ports[i], setting != PRIVATE_PORTS_NO, setting == PRIVATE_PORTS_ALL))
            return err_set(err, -EBUSY, "port %u of %s is open to all (PrivatePorts=yes closes it)",
                           service->ports[i].port, unit);
    if (service->port_count == 0 && listens_on_network(file))
        return err_set(err, -EBUSY, "%s has ports on its host that Announce= does not name", unit);
    return 0;
}

int point_check_clients(const struct registry *registry, uint64_t set, const char *unit,
                        const struct requirements *r, struct err *err)
{
    _cleanup_(strlist_done) struct strlist services = {0};
    const struct registry_unit *client;

    service_add_names(&r->service, unit, &services);
    for (size_t i = 0; i < services.count; i++)
        REGISTRY_FOREACH (client, registry, INDEX_CLIENTS, services.items[i])
            if (registry_application_member(registry, client->name)->set != set &&
                (client->desired != UNIT_STATE_INACTIVE || registry_first_copy(client) != NULL))
                return err_set(err, -EBUSY, "%s of another application needs the service %s", client->name,
                               services.items[i]);
    return 0;
}

static bool closes_routes(const struct requirements *r)
{
    return (r->publish.served & 1u << PROXY_RULE_CLOSED) != 0;
}

int point_check_proxies(const struct registry *registry, struct err *err)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_PROXIES, "")
        if (!unit->requirements->job.ends && registry_wanted_state(unit) != UNIT_STATE_INACTIVE &&
            (!closes_routes(unit->requirements) || !closes_routes(registry_wanted_requirements(unit))))
            return err_set(err, -EBUSY,
                           "%s cannot close routes (apply the current proxies: fleetctl add --now publish)",
                           unit->name);
    return 0;
}

int point_check_files(const struct registry *registry, const struct registry_point *point, struct err *err)
{
    _cleanup_(strlist_done) struct strlist published = {0};

    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;

        if (unit == NULL || entry->is_removed)
            continue;
        file = registry_content_parse(registry_wanted_content(unit));
        if (point_check_ports(registry, unit->name, registry_wanted_requirements(unit), file, err) < 0 ||
            point_check_clients(registry, point->set, unit->name, registry_wanted_requirements(unit), err) <
                0)
            return -EBUSY;
    }
    point_add_published(registry, point, &published);
    return published.count > 0 ? point_check_proxies(registry, err) : 0;
}

int point_check_sealed(const struct registry *registry, const struct registry_point *point, struct err *err)
{
    if (point->leak[0] != '\0')
        return err_set(err, -EBUSY, "%s", point->leak);
    return point_check_files(registry, point, err);
}
