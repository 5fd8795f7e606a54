/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/urls.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/credentials/certificates.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/proxies.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/route_table.h"
#include "raftstore/registry/sites.h"
#include "units/port_set.h"

#define NO_INSTANCE "the service has no active instance"

/* Why the instance does not serve the URL's port; NULL: it does, or that is not known yet. */
static const char *find_fault(const struct api_request *request, const struct published_url *url,
                              const Fleet__ServiceInstance *instance)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), instance->unit);
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(request), instance->machine_id, instance->unit);

    return unit != NULL &&
                   copy_unserved_ports(report, port_set_of_url(url, &unit->requirements->service)) != 0
               ? copy_serving_fault(report)
               : NULL;
}

/* 'route' has the state of the proxies. */
static void check_route(const struct api_request *request, const struct published_url *url,
                        const char *service, const Fleet__ServiceRecord *record, struct delivery *route)
{
    const struct registry *registry = api_registry(request);
    const char *fault = NO_INSTANCE;

    if (route->state == DELIVERY_UNUSED)
        return;
    for (size_t i = 0; i < record->n_instances && fault != NULL; i++)
        fault = find_fault(request, url, record->instances[i]);
    if (fault != NULL)
        delivery_note(route, DELIVERY_UNSERVED, xstrdup(fault));
    if (!registry_has_route(registry, url, service))
        delivery_note(route, DELIVERY_PENDING,
                      xstrdup(registry_service_address(registry, service) == NULL
                                  ? "the service has no address yet"
                                  : "not in the route table yet; another service may still have it"));
}

static void check_service(const struct api_request *request, const struct registry_unit *unit,
                          const struct published_url *url, struct delivery *ret)
{
    _cleanup_(freep) char *service = service_name_of(unit->name) ?: xstrdup("");
    Fleet__ServiceRecord *record = scheduler_service(api_scheduler(request), service);

    if (record->n_instances == 0 && unit->desired == UNIT_STATE_LOADED && ret->state != DELIVERY_UNUSED)
        delivery_note(ret, DELIVERY_UNSERVED,
                      xasprintf(NO_INSTANCE ", because it is stopped: fleetctl start %s", unit->name));
    check_route(request, url, service, record, ret);
    fleet__service_record__free_unpacked(record, NULL);
}

void urls_check(const struct api_request *request, const struct registry_unit *unit,
                const struct published_url *url, struct delivery *ret)
{
    proxies_check(request, ret);
    check_service(request, unit, url, ret);
}

void urls_check_route(const struct api_request *request, const struct registry_unit *unit,
                      const struct published_url *url, struct delivery *ret)
{
    delivery_note(ret, DELIVERY_ACTIVE, NULL);
    check_service(request, unit, url, ret);
}

static void set_certificate(json_t *json, struct api *api, const struct published_url *url)
{
    const uint64_t end_ms = url->is_https ? api_certificate_end_ms(api, url->name) : 0;
    const char *state = !url->is_https              ? "none"
                        : end_ms > api_wall_ms(api) ? "valid"
                        : end_ms == 0               ? "pending"
                                                    : "expired";

    http_json_set_text(json, "certificate", state);
    http_json_set_nonzero(json, "certificateEnd", end_ms);
    if (json_object_get(json, "reason") == NULL)
        http_json_set_text(json, "reason", publish_certificate_fault(state));
}

static json_t *url_json(const struct api_request *request, const struct published_url *url,
                        const char *service, const Fleet__ServiceRecord *record,
                        const struct delivery *proxies)
{
    _cleanup_(delivery_done) struct delivery route = {proxies->state, xstrdup(proxies->reason)};
    _cleanup_(freep) char *text = published_url_text(url);
    json_t *json = json_pack("{s:s, s:s}", "url", text, "service", service);

    check_route(request, url, service, record, &route);
    delivery_set_json(json, &route);
    set_certificate(json, request->api, url);
    return json;
}

static void append_once(json_t *array, json_t *item)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        if (json_equal(json_array_get(array, i), item))
            return;
    json_array_append(array, item);
}

void api_urls_add(const struct api_request *request, const struct registry_unit *unit, json_t *array)
{
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;
    _cleanup_(freep) char *service = rules->count > 0 ? service_name_of(unit->name) : NULL;
    _cleanup_(delivery_done) struct delivery proxies = {0};
    Fleet__ServiceRecord *record;

    if (service == NULL || registry_history_owner(api_registry(request), unit) != unit)
        return;
    proxies_check(request, &proxies);
    record = scheduler_service(api_scheduler(request), service);
    for (size_t i = 0; i < rules->count; i++) {
        _cleanup_(http_json_decrefp) json_t *json =
            url_json(request, &rules->urls[i], service, record, &proxies);

        append_once(array, json);
    }
    fleet__service_record__free_unpacked(record, NULL);
}

/* Names the revision that has served the URL last, if a rollback can bring it back. */
static json_t *expected_json(const struct registry *registry, const struct registry_unit *unit,
                             const char *url, const struct registry_site *site)
{
    const struct registry_revision *before = registry_revision_before(unit);
    const struct registry_revision *to =
        site->hash[0] == '\0'
            ? before
            : registry_revision_with(registry, unit, registry_find_content(registry, unit, site->hash));
    json_t *json = json_pack("{s:s}", "url", url);

    if (to != NULL && registry_rollback_target(unit, to->number) != NULL)
        http_json_set_count(json, "rollbackTo",
                            before != NULL && before->content == to->content ? 0 : to->number);
    return json;
}

/* What a client needs to judge a probe. A unit that its user has stopped need not serve. */
static void set_expectations(json_t *json, const struct api_request *request,
                             const struct registry_unit *unit)
{
    const bool is_to_run = registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
                           registry_rollout_instance(api_registry(request), unit, 0) != NULL;
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;
    json_t *expected = json_array();

    for (size_t i = 0; i < rules->count && is_to_run; i++) {
        const struct registry_site *site = registry_site(api_registry(request), unit, &rules->urls[i]);
        _cleanup_(freep) char *url = published_url_text(&rules->urls[i]);

        if (site != NULL && !strlist_has(&registry_extras(unit)->served_urls, url))
            json_array_append_new(expected, expected_json(api_registry(request), unit, url, site));
    }
    json_object_set_new(json, "expected", expected);
    http_json_set_count(json, "startTimeoutMs", registry_wanted_requirements(unit)->time_to_serve.ms);
    http_json_set_if_true(json, "startUnlimited",
                          registry_wanted_requirements(unit)->time_to_serve.is_unlimited);
}

int api_urls_get(struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    _cleanup_(http_json_decrefp) json_t *entry_hosts = NULL;
    _cleanup_(freep) char *lost = NULL;
    json_t *json;

    if (unit == NULL)
        return err_set(err, -ENOENT, "unit does not exist");
    unit = registry_history_owner(api_registry(request), unit);
    json = json_pack("{s:[]}", "urls");
    api_urls_add(request, unit, json_object_get(json, "urls"));
    if (registry_level(api_registry(request)) >= FEATURE_LEVEL_SERVING)
        set_expectations(json, request, unit);
    if (registry_wanted_requirements(unit)->publish.guard_count > 0)
        lost = proxies_name_lost(request);
    http_json_set_text(json, "lostProxies", lost);
    if (!api_is_releaser(request)) /* It learns only the names of machines. */
        entry_hosts = proxies_entry_hosts(request);
    if (json_array_size(entry_hosts) > 0)
        json_object_set(json, "entryHosts", entry_hosts);
    return api_answer_json(request, json);
}
