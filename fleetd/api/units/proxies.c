/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/proxies.h"

#include "base/alloc.h"
#include "base/hostname.h"
#include "base/network.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/discovery/routes.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/problems/conditions.h"
#include "protocol/url_probe.h"
#include "raftstore/registry/route_claims.h"
#include "units/name.h"

#define LOST_NAMES_MAX 5u

static bool is_to_run(const struct api_request *request, const struct registry_unit *unit,
                      const struct registry_machine *machine)
{
    return unit != NULL && unit->desired == UNIT_STATE_LAUNCHED &&
           scheduler_machine_wants(api_scheduler(request), machine->id, unit);
}

static bool is_entry_host(const struct api_request *request, const struct registry_machine *machine,
                          const struct strlist *parts)
{
    for (size_t i = 0; i < parts->count; i++)
        if (is_to_run(request, registry_unit(api_registry(request), parts->items[i]), machine))
            return scheduler_machine_state(api_scheduler(request), machine->id) != MACHINE_LOST;
    return false;
}

/* Notes why a unit does not serve on an entry host. */
static void check_copy(const struct api_request *request, const char *name,
                       const struct registry_machine *machine, struct delivery *delivery)
{
    const struct scheduler *scheduler = api_scheduler(request);
    const struct registry_unit *unit = registry_unit(api_registry(request), name);
    const struct scheduler_report *report = scheduler_report(scheduler, machine->id, name);
    enum condition condition = CONDITION_INACTIVE;
    _cleanup_(freep) char *why = NULL;
    bool may_follow;

    if (is_to_run(request, unit, machine)) {
        if (copy_serves(report) && !copy_has_stopped_serving(report))
            return;
        condition = scheduler_condition(scheduler, unit, machine->id, &why);
    }
    may_follow =
        condition == CONDITION_WAITING || condition == CONDITION_RUNNING || condition == CONDITION_UNKNOWN;
    delivery_note(delivery, may_follow ? DELIVERY_PENDING : DELIVERY_FAILED,
                  xasprintf("%s does not serve on %s: %s", name, machine->hostname,
                            why ?: copy_serving_fault(report) ?: "it is not running there"));
}

/* A machine with one part of a proxy needs all. */
static void check_proxy(const struct api_request *request, const struct registry_unit *loader,
                        struct delivery *delivery)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    route_add_proxy_parts(loader, &parts);
    for (size_t i = 0; i < count && delivery->state < DELIVERY_PENDING; i++)
        if (is_entry_host(request, machines[i], &parts))
            for (size_t j = 0; j < parts.count; j++)
                check_copy(request, parts.items[j], machines[i], delivery);
}

/* The status of a global unit only counts its failed copies. */
static void name_failed_host(const struct api_request *request, const struct registry_unit *loader,
                             struct delivery *delivery)
{
    _cleanup_(delivery_done) struct delivery host = {0};
    _cleanup_(freep) char *summary = NULL;

    check_proxy(request, loader, &host);
    if (host.reason == NULL)
        return;
    summary = delivery->reason;
    delivery->reason = xasprintf("%s; %s", summary, host.reason);
}

void proxies_check(const struct api_request *request, struct delivery *ret)
{
    const struct registry_credential *table = registry_credential(api_registry(request), CREDENTIAL_ROUTES);
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_PROXIES, "") {
        const bool had_failed = ret->state == DELIVERY_FAILED;

        delivery_add_unit(ret, request, table, unit);
        if (!had_failed && ret->state == DELIVERY_FAILED && unit->requirements->global)
            name_failed_host(request, unit, ret);
        if (!unit_name_is_template(unit->name) && credential_restarts(unit))
            check_proxy(request, unit, ret);
    }
    if (ret->state == DELIVERY_UNUSED)
        ret->reason = xstrdup("no proxy loads " CREDENTIAL_ROUTES);
    if (ret->state == DELIVERY_ACTIVE && !scheduler_routes_are_current(api_scheduler(request)))
        delivery_note(ret, DELIVERY_PENDING, xstrdup("the route table is being updated"));
}

static bool is_lost_entry_host(const struct api_request *request, const struct registry_machine *machine)
{
    const struct registry_unit *unit;

    if (!machine->registered || scheduler_machine_state(api_scheduler(request), machine->id) != MACHINE_LOST)
        return false;
    REGISTRY_FOREACH (unit, api_registry(request), INDEX_PROXIES, "")
        if (machine_may_have_run(api_registry(request), unit, machine))
            return true;
    return false;
}

char *proxies_name_lost(const struct api_request *request)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < count; i++)
        if (is_lost_entry_host(request, machines[i]))
            strlist_add(&names, machines[i]->hostname);
    return names.count > 0 ? strlist_join_first(&names, LOST_NAMES_MAX) : NULL;
}

static bool is_idle_entry_host(const struct api_request *request, const struct registry_machine *machine,
                               const struct strlist *parts)
{
    const struct scheduler *scheduler = api_scheduler(request);

    for (size_t i = 0; i < parts->count; i++) {
        const struct scheduler_report *report = scheduler_report(scheduler, machine->id, parts->items[i]);

        if (!is_to_run(request, registry_unit(api_registry(request), parts->items[i]), machine))
            continue;
        if (scheduler_machine_state(scheduler, machine->id) != MACHINE_READY || !copy_serves(report) ||
            copy_has_stopped_serving(report))
            return true;
    }
    return is_lost_entry_host(request, machine);
}

json_t *proxies_idle_hosts(const struct api_request *request)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    const struct registry_unit *loader;
    json_t *names = json_array();

    REGISTRY_FOREACH (loader, api_registry(request), INDEX_PROXIES, "")
        route_add_proxy_parts(loader, &parts);
    for (size_t i = 0; i < count; i++)
        if (is_idle_entry_host(request, machines[i], &parts))
            json_array_append_new(names, http_json_text(machines[i]->hostname));
    return names;
}

/* The machine's port with this name, if the unit is active there; or 0. */
static unsigned port_on(const struct api_request *request, const struct registry_unit *unit,
                        const struct registry_machine *machine, const char *name)
{
    const struct service_rules *service = &unit->requirements->service;
    const struct scheduler_report *report = scheduler_report(api_scheduler(request), machine->id, unit->name);

    if (!copy_serves(report) || !is_to_run(request, unit, machine) ||
        scheduler_machine_state(api_scheduler(request), machine->id) != MACHINE_READY)
        return 0;
    for (size_t i = 0; i < service->port_count; i++) {
        const struct announced_port *port = &service->ports[i];

        if (!port->udp && streq(port->name, name))
            return service->dynamic ? reported_port(&report->details->ports, port->port) : port->port;
    }
    return 0;
}

bool proxies_find_port(const struct api_request *request, const char *name, uint64_t turn,
                       struct proxy_port *ret)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    const struct registry_unit *loader;

    REGISTRY_FOREACH (loader, api_registry(request), INDEX_PROXIES, "")
        route_add_proxy_parts(loader, &parts);
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < parts.count; j++) {
            const struct registry_machine *machine = machines[(turn + i) % count];
            const struct registry_unit *unit = registry_unit(api_registry(request), parts.items[j]);
            const unsigned port = unit != NULL ? port_on(request, unit, machine, name) : 0;

            if (port == 0)
                continue;
            *ret = (struct proxy_port){machine, unit, port};
            return true;
        }
    return false;
}

static bool takes_visitors(const struct api_request *request, const struct registry_machine *machine,
                           const struct strlist *parts)
{
    for (size_t i = 0; i < parts->count; i++) {
        const struct registry_unit *unit = registry_unit(api_registry(request), parts->items[i]);

        if (unit != NULL && (port_on(request, unit, machine, "http") == 80 ||
                             port_on(request, unit, machine, "https") == 443))
            return true;
    }
    return false;
}

/* A machine chooses its addresses, and a client connects to them. So each must lead to another host. */
static void add_entry_host(const struct registry_machine *machine, json_t *hosts)
{
    const char *outer = api_machine_label(machine, OUTER_IPV4_KEY);
    _cleanup_(freep) char *own = hostname_of_address(machine->cluster_address);
    const char *address = outer[0] != '\0' ? outer : own;

    if (network_address_scope(address) == ADDRESS_HOST)
        json_array_append_new(hosts, json_pack("{s:o, s:s}", "hostname", http_json_text(machine->hostname),
                                               "address", address));
}

json_t *proxies_entry_hosts(const struct api_request *request)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    const struct registry_unit *loader;
    json_t *hosts = json_array();

    REGISTRY_FOREACH (loader, api_registry(request), INDEX_PROXIES, "")
        route_add_proxy_parts(loader, &parts);
    for (size_t i = 0; i < count && json_array_size(hosts) < URL_ENTRY_HOSTS_MAX; i++)
        if (takes_visitors(request, machines[i], &parts))
            add_entry_host(machines[i], hosts);
    return hosts;
}
