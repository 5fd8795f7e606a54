/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api_service.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/lease/stops.h"
#include "fleetd/api/bundles.h"
#include "fleetd/http/json.h"
#include "fleetd/http/own_names.h"
#include "fleetd/http/sockets.h"
#include "fleetd/metrics_source.h"
#include "fleetd/monitoring.h"
#include "fleetd/parts.h"
#include "fleetd/stream_gateway.h"

struct api_service {
    const struct parts *parts;
    struct http_server *http;
    struct listeners *listeners;
    struct router *router;
    struct bundles bundles;
    struct stream_gateway gateway;
    struct own_names names;
    void (*closed)(void *data);
    void *closed_data;
};

/* ---- what the router needs of this host ---- */

static bool router_send(const Fleet__SessionUp *message, void *data)
{
    struct api_service *service = data;
    struct uplink *uplink = worker_uplink(service->parts->worker);

    if (uplink == NULL)
        return false;
    uplink_hurry(uplink);
    return uplink_send(uplink, message);
}

static size_t router_queued(void *data)
{
    const struct api_service *service = data;
    const struct uplink *uplink = worker_uplink(service->parts->worker);

    return uplink != NULL ? uplink_queued(uplink) : 0;
}

static void router_add_stopped(struct strlist *units, void *data)
{
    struct api_service *service = data;

    lease_stops_add_lasting(agent_lease_stops(worker_agent(service->parts->worker)), units);
}

static const char *router_trouble(void *data)
{
    struct api_service *service = data;
    struct uplink *uplink = worker_uplink(service->parts->worker);

    return uplink != NULL ? uplink_trouble(uplink) : "fleetd is starting";
}

static bool router_member(void *data)
{
    struct api_service *service = data;

    return local_machine_is_member(service->parts->machine) &&
           !local_machine_member(service->parts->machine)->removed;
}

static uint64_t router_version(void *data)
{
    const struct api_service *service = data;

    return status_known_version(service->parts);
}

static unsigned router_level(void *data)
{
    const struct api_service *service = data;
    const struct uplink *uplink = worker_uplink(service->parts->worker);
    const struct store *store = leader_store(service->parts->leader);
    const struct registry *registry = store != NULL ? store_registry(store) : NULL;

    if (uplink == NULL || !uplink_is_open(uplink) || uplink_leader_level(uplink) >= FEATURE_LEVEL)
        return FEATURE_LEVEL;
    /* A copy of the data that has all the leader's changes knows the level exactly. */
    if (registry != NULL && store_leader_address(store)[0] != '\0' && registry_version(registry) > 0 &&
        registry_version(registry) >= uplink_version(uplink))
        return registry_level(registry);
    return uplink_leader_level(uplink);
}

static void answer_without_store(api_done *done, void *done_data)
{
    _cleanup_(http_json_decrefp) json_t *error = json_error(
        503,
        "this host keeps no copy of the cluster's data at the moment, so it cannot respond without a leader");
    size_t size;
    _cleanup_(freep) char *text = http_json_print(error, &size);

    done(&(struct api_answer){.status = 503, .content_type = "application/json", .body = text, .size = size},
         done_data);
}

static uint64_t router_local(const Fleet__ApiRequest *request, api_done *done, void *done_data, void *data)
{
    struct api_service *service = data;

    if (!local_machine_has_store(service->parts->machine)) {
        answer_without_store(done, done_data);
        return 0;
    }
    return api_handle(leader_api(service->parts->leader), request, NULL, done, done_data);
}

/* The leader decides about the request, but other local processes must not reach it. */
static int admit_unit(const struct agent *agent, const char *unit, struct err *err)
{
    if (!agent_owns(agent, unit))
        return err_set(err, -EACCES, "the process has no role, and %s is not a unit of the cluster", unit);
    if (!agent_may_use_api(agent, unit))
        return err_set(
            err, -EACCES,
            "unit %s has no MaySetCredential=, MayNotify=, MayRead= or MayClaim=; add one to [X-Fleet]",
            unit);
    return 0;
}

static int router_admit(const struct access_caller *caller, enum pki_role needed, bool here, struct err *err,
                        void *data)
{
    struct api_service *service = data;
    const struct store *store = leader_store(service->parts->leader);
    const struct registry *registry = store != NULL ? store_registry(store) : NULL;
    struct access_facts facts = {.secure = !service->parts->config->insecure,
                                 .certificate = ACCESS_CERTIFICATE_UNCHECKED,
                                 .via = local_machine_identity(service->parts->machine)->hostname,
                                 .via_role = PKI_ROLE_ADMIN};

    if (needed == PKI_ROLE_NONE)
        return admit_unit(worker_agent(service->parts->worker), caller->unit, err);
    if (registry != NULL)
        facts.certificate = api_certificate_here(registry, store_leader_id(store), caller, wall_ms());
    /* It may just have been made: the leader knows. */
    if (facts.certificate == ACCESS_CERTIFICATE_UNKNOWN && !here)
        facts.certificate = ACCESS_CERTIFICATE_UNCHECKED;
    return access_check(caller, &facts, needed, err);
}

static int router_check_host(const char *header, struct err *err, void *data)
{
    struct api_service *service = data;
    const struct own_names_facts facts = {.hostname =
                                              local_machine_identity(service->parts->machine)->hostname,
                                          .cluster_address = service->parts->config->cluster_address,
                                          .allowed = &service->parts->config->api_allowed_hosts,
                                          .hosts_file = OWN_NAMES_HOSTS_FILE,
                                          .now_ms = uv_now(service->parts->loop)};

    return own_names_check(&service->names, &facts, header, err);
}

static char *router_metrics(void *data)
{
    struct api_service *service = data;

    return metrics_source_text(service->parts, service->http);
}

static char *router_status(void *data)
{
    struct api_service *service = data;

    return status_json(service->parts);
}

static void router_open_stream(struct http_request *request, const Fleet__ApiReply *grant, void *data)
{
    stream_gateway_open(api_service_gateway(data), request, grant);
}

/* ---- what bundles need of the router ---- */

static void bundle_request(struct http_request *part, void *router)
{
    router_request(router, part);
}

static void bundle_gone(struct http_request *part, void *router)
{
    router_gone(router, part);
}

static bool bundle_has_leader(void *router)
{
    return router_has_leader(router);
}

/* ---- requests ---- */

static int on_head(const struct http_request *request, struct err *err, void *data)
{
    struct api_service *service = data;

    if (monitoring_is_client(request))
        return err_set(err, -EACCES, "this port takes no request with a body");
    return router_head(service->router, request, err);
}

static void on_request(struct http_request *request, void *data)
{
    struct api_service *service = data;

    if (monitoring_request(service->parts, service->router, request))
        return;
    if (api_path_is_uploads(request->path) && router_member(service)) {
        if (router_admits(service->router, request, PKI_ROLE_OPERATOR))
            file_store_upload(service->parts->file_store, request);
    } else if (api_path_is_bundle(request->path)) {
        if (router_admits_bundle(service->router, request))
            bundles_request(&service->bundles, request);
    } else if (!membership_request(service->parts->membership, request)) {
        router_request(service->router, request);
    }
}

static void on_gone(struct http_request *request, void *data)
{
    struct api_service *service = data;

    membership_client_gone(service->parts->membership, request);
    file_store_client_gone(service->parts->file_store, request);
    stream_gateway_client_gone(&service->gateway, request);
    bundles_client_gone(&service->bundles, request);
    router_gone(service->router, request);
}

/* ---- life ---- */

static void listen_for_units(struct api_service *service)
{
    const char *units = service->parts->config->units_directory;
    _cleanup_(freep) char *path = xasprintf("%.*s/units.sock", (int)(strrchr(units, '/') - units), units);
    struct err err = {0};
    const int r = listeners_open_for_units(service->listeners, path, &err);

    if (r < 0)
        log_warn("MaySetCredential=, MayNotify=, MayRead= and MayClaim= do not work on this host: %s",
                 err_text(&err, r));
}

static int start_listeners(struct api_service *service, struct err *err)
{
    char **names = NULL;
    int r, count = sd_listen_fds_with_names(1, &names);

    if (count < 0)
        log_error("Cannot use the sockets that systemd passed: %s", strerror(-count));
    service->listeners = listeners_new(service->parts->loop, service->http, service->parts->config->insecure);
    listeners_take_passed(service->listeners, SD_LISTEN_FDS_START, count > 0 ? count : 0, names);
    for (int i = 0; i < count; i++)
        free(names[i]);
    free(names);
    listen_for_units(service);
    r = listeners_set_socket(service->listeners, service->parts->config->api_socket,
                             http_find_group(service->parts->config->api_socket_group),
                             service->parts->config->api_socket_others, err);
    if (r >= 0)
        r = listeners_set_address(service->listeners, service->parts->config->api_listen, err);
    if (r >= 0)
        r = listeners_set_metrics(service->listeners, service->parts->config->metrics_listen, err);
    return r < 0 ? r
                 : listeners_set_http(service->listeners, service->parts->config->api_http_listen,
                                      service->parts->config->api_http_role, err);
}

struct api_service *api_service_new(const struct parts *parts)
{
    struct api_service *service = NEW0(struct api_service);

    service->parts = parts;
    return service;
}

int api_service_start(struct api_service *service, struct err *err)
{
    static const struct http_callbacks http_callbacks = {
        .on_head = on_head, .on_request = on_request, .on_gone = on_gone};
    static const struct router_callbacks router_callbacks = {
        .send = router_send,
        .queued = router_queued,
        .trouble = router_trouble,
        .add_stopped = router_add_stopped,
        .member = router_member,
        .version = router_version,
        .level = router_level,
        .admit = router_admit,
        .check_host = router_check_host,
        .local = router_local,
        .open_stream = router_open_stream,
        .status = router_status,
        .metrics = router_metrics,
    };
    static const struct bundle_callbacks bundle_callbacks = {
        .request = bundle_request, .gone = bundle_gone, .has_leader = bundle_has_leader};

    service->gateway.worker = service->parts->worker;
    service->router = router_new(service->parts->loop, &router_callbacks, service);
    service->bundles = (struct bundles){
        .loop = service->parts->loop, .callbacks = &bundle_callbacks, .data = service->router};
    service->http =
        http_server_new(service->parts->loop, "fleetd/" PACKAGE_VERSION, &http_callbacks, service);
    return start_listeners(service, err);
}

static void on_router_closed(void *data)
{
    struct api_service *service = data;

    service->router = NULL;
    service->closed(service->closed_data);
}

static void on_listeners_closed(void *data)
{
    struct api_service *service = data;

    service->listeners = NULL;
    router_close(service->router, on_router_closed, service);
}

static void on_http_closed(void *data)
{
    struct api_service *service = data;

    service->http = NULL;
    listeners_close(service->listeners, on_listeners_closed, service);
}

void api_service_close(struct api_service *service, void (*done)(void *data), void *data)
{
    service->closed = done;
    service->closed_data = data;
    listeners_end(service->listeners);
    http_server_close(service->http, on_http_closed, service);
}

void api_service_free(struct api_service *service)
{
    if (service != NULL)
        own_names_done(&service->names);
    free(service);
}

struct router *api_service_router(const struct api_service *service)
{
    return service->router;
}

struct listeners *api_service_listeners(const struct api_service *service)
{
    return service->listeners;
}

struct stream_gateway *api_service_gateway(struct api_service *service)
{
    return &service->gateway;
}
