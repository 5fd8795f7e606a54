/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/url_queries.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/units/proxies.h"
#include "fleetd/scheduler/discovery/machine_address.h"
#include "fleetd/scheduler/urls/order.h"

static void fill_message(struct url_query *query, size_t first)
{
    const struct visit *visit = &query->visit;

    fleet__url_probe__init(&query->message);
    query->routes = xcalloc(visit->route_count, sizeof *query->routes);
    query->route_list = xcalloc(visit->route_count, sizeof *query->route_list);
    for (size_t i = 0; i < visit->route_count; i++) {
        Fleet__UrlRoute *route = &query->routes[i];

        fleet__url_route__init(route);
        route->is_https = visit->routes[i].is_https;
        route->name = visit->routes[i].name;
        route->path = visit->routes[i].path;
        route->port = visit->routes[i].port;
        query->route_list[i] = route;
    }
    query->message.routes = query->route_list;
    query->message.n_routes = visit->route_count;
    query->message.first_route = (uint32_t)first;
    query->message.foreign = visit->foreign.items;
    query->message.n_foreign = visit->foreign.count;
}

/* A proxy is known by its port for HTTP. */
static bool to_tcp_port(const struct api_request *request, unsigned port, uint64_t turn,
                        struct url_query *ret)
{
    struct proxy_port proxy;

    if (!proxies_find_port(request, "http", turn, &proxy))
        return false;
    ret->machine = proxy.machine;
    ret->unit = proxy.unit->name;
    fleet__url_probe__init(&ret->message);
    ret->message.port = port;
    ret->message.tcp_proxy = (char *)proxy.unit->name;
    return true;
}

/* The site is each of the unit's names with all its paths, whichever service has them. */
bool url_query_to_proxy(const struct api_request *request, const struct registry_unit *unit,
                        const struct published_url *url, uint64_t turn, struct url_query *ret)
{
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;
    struct proxy_port own, other;
    bool has_other;

    if (url->entry_port != 0)
        return to_tcp_port(request, url->entry_port, turn, ret);
    if (!proxies_find_port(request, url->is_https ? "https" : "http", turn, &own))
        return false;
    has_other = proxies_find_port(request, url->is_https ? "http" : "https", turn, &other) &&
                other.machine == own.machine;
    ret->machine = own.machine;
    ret->unit = own.unit->name;
    visit_add_route(&ret->visit, url->is_https, url->name, url->path, own.port);
    for (size_t i = 0; i < rules->count; i++) {
        const struct published_url *next = &rules->urls[i];

        if (next->entry_port != 0)
            continue;
        if (next->is_https == url->is_https)
            visit_add_route(&ret->visit, next->is_https, next->name, "/", own.port);
        else if (has_other)
            visit_add_route(&ret->visit, next->is_https, next->name, "/", other.port);
    }
    fill_message(ret, 0);
    return true;
}

static bool to_copy(const struct api_request *request, const Fleet__ServiceInstance *listed,
                    const struct published_url *url, struct url_query *ret)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, listed->unit);
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(request), listed->machine_id, listed->unit);
    const struct registry_content *content;
    const struct reported_ports *ports;
    int index;

    if (unit == NULL || report == NULL)
        return false;
    ports = report->details->surge_hash != NULL ? &report->details->surge_ports : &report->details->ports;
    content = registry_find_content(registry, unit, report->details->surge_hash ?: report->hash);
    index = content != NULL ? visit_find_url(&registry_requirements(unit, content)->publish, url) : -1;
    if (index < 0 || !urls_fill_order(registry, unit, content, &ret->visit.foreign, &ret->order))
        return false;
    ret->machine = registry_machine(registry, listed->machine_id);
    ret->unit = unit->name;
    visit_add_unit(&ret->visit, registry_requirements(unit, content));
    for (size_t i = 0; i < ret->visit.route_count; i++)
        ret->visit.routes[i].port =
            reported_port(ports, ret->visit.routes[i].port) ?: ret->visit.routes[i].port;
    fill_message(ret, (size_t)index);
    ret->message.is_direct = true;
    ret->message.address = (char *)service_machine_address(registry, ret->machine);
    return true;
}

/* The problem page-lost reads the report of the first instance, so that one is preferred. */
bool url_query_to_instance(const struct api_request *request, const struct registry_unit *unit,
                           const struct published_url *url, struct url_query *ret)
{
    const struct registry_unit *first = registry_rollout_instance(api_registry(request), unit, 0);
    _cleanup_(freep) char *service = service_name_of(unit->name) ?: xstrdup("");
    Fleet__ServiceRecord *record = scheduler_service(api_scheduler(request), service);
    bool found = false;

    for (size_t i = 0; i < record->n_instances && !found && first != NULL; i++)
        found = streq(record->instances[i]->unit, first->name) &&
                to_copy(request, record->instances[i], url, ret);
    for (size_t i = 0; i < record->n_instances && !found; i++)
        found = to_copy(request, record->instances[i], url, ret);
    fleet__service_record__free_unpacked(record, NULL);
    return found;
}

void url_query_renew_report(const struct api_request *request, struct url_query *query)
{
    query->order.unit = (char *)query->unit;
    query->order.number = registry_version(api_registry(request));
    query->message.order = &query->order;
}

void url_query_done(struct url_query *query)
{
    visit_done(&query->visit);
    free(query->routes);
    free(query->route_list);
}
