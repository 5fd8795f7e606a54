/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/routes.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "protocol/bundle.h"
#include "protocol/move_task.h"
#include "protocol/url_probe.h"

#define METHODS_MAX 3

enum route_form { COLLECTION, ITEM }; /* "resource", or "resource/<name>". */

struct route {
    const char *resource;
    enum route_form form;
    struct api_method methods[METHODS_MAX];
    bool schedulers;      /* The role "scheduler" may use it, too. */
    enum api_grant grant; /* Only for its first method. */
    uint64_t work_ms; /* How long its change may wait for a host, if that is more than API_BRIEF_WORK_MS. */
    /* The first fleet's response to other methods, if it differs from that of refuse_method(). */
    struct {
        unsigned status;
        const char *text;
    } refusal;
};

/* Reads no body. With a begin(), stale=yes does not apply: a backup needs a barrier, and only the leader
 * knows the catalog, the problems, and which units are active. */
static int leader_only(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return 0;
}

/* All resources (tests/COMPATIBILITY.md §4.3, docs/api), under both prefixes, and the role that each
 * method needs. A viewer reads. An operator decides about units and where they run. An administrator also
 * decides about members, permissions and settings. A scheduler has only the routes that are marked for it,
 * and a releaser only the methods with a scope. */
static const struct route routes[] = {
    {"discovery", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_LOCAL, api_discovery_get, NULL, SCOPE_NONE}},
     .refusal = {400, "only HTTP GET supported against this resource"}},
    {"openapi.json", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_LOCAL, api_openapi_get, NULL, SCOPE_NONE}}},
    {"machines", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_machines_get, SCOPE_HANDLER},
                 {"PATCH", PKI_ROLE_OPERATOR, API_CHANGE, api_machines_patch, NULL, SCOPE_NONE}},
     .grant = GRANT_MACHINES},
    {"claims", ITEM, .methods = {{"PUT", PKI_ROLE_OPERATOR, API_CHANGE, api_claim_put, NULL, SCOPE_NONE}},
     .grant = GRANT_CLAIM},
    {"machines", ITEM,
     .methods = {{"DELETE", PKI_ROLE_ADMIN, API_CHANGE, api_machine_delete, NULL, SCOPE_NONE}},
     .refusal = {404, ""}},
    {"authority", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_authority_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_ADMIN, API_CHANGE, api_authority_post, NULL, SCOPE_NONE}}},
    {"join-tokens", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_join_tokens_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_ADMIN, API_CHANGE, api_join_tokens_post, NULL, SCOPE_NONE}}},
    {"join-tokens", ITEM,
     .methods = {{"DELETE", PKI_ROLE_ADMIN, API_CHANGE, api_join_token_delete, NULL, SCOPE_NONE}}},
    {"units", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_units_list, SCOPE_HANDLER},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_units_post, NULL, SCOPE_NONE}},
     .refusal = {405, "only GET supported against this resource"}},
    {"units", ITEM,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_unit_get, SCOPE_ITEM},
                 {"PUT", PKI_ROLE_OPERATOR, API_CHANGE, api_unit_put, NULL, SCOPE_NONE},
                 {"DELETE", PKI_ROLE_OPERATOR, API_CHANGE, api_unit_delete, NULL, SCOPE_NONE}}},
    {"files", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_files_post, NULL, SCOPE_NONE}}},
    {"files", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_file_get, SCOPE_NONE}}},
    {"missing-files", COLLECTION,
     .methods = {{"POST", PKI_ROLE_VIEWER, API_READ, api_missing_files_begin, api_missing_files_get,
                  SCOPE_NONE}}},
    {"state", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_state_list, SCOPE_HANDLER}}},
    {"state", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_state_get, SCOPE_ITEM}}},
    {"wait", COLLECTION,
     .methods = {{"POST", PKI_ROLE_VIEWER, API_WAIT, api_wait_begin, api_wait_start, SCOPE_BODY}}},
    {"status", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, NULL, api_status_get, SCOPE_ITEM}}},
    {"journal", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, NULL, api_journal_get, SCOPE_ITEM}}},
    {"statuses", COLLECTION,
     .methods = {{"POST", PKI_ROLE_VIEWER, API_WAIT, api_statuses_begin, api_units_ask, SCOPE_BODY}}},
    {"journals", COLLECTION,
     .methods = {{"POST", PKI_ROLE_VIEWER, API_WAIT, api_journals_begin, api_units_ask, SCOPE_BODY}}},
    {"output", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_WAIT, api_output_begin, api_output_ask, SCOPE_NONE}}},
    {"pipe", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_WAIT, api_pipe_begin, api_pipe_ask, SCOPE_NONE}}},
    {"streams", COLLECTION,
     .methods = {{"GET", PKI_ROLE_OPERATOR, API_READ, leader_only, api_answer_done, SCOPE_NONE},
                 {"POST", PKI_ROLE_OPERATOR, API_ORDER, api_streams_begin, api_streams_open, SCOPE_NONE}}},
    {"viewer-streams", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_answer_done, SCOPE_NONE},
                 {"POST", PKI_ROLE_VIEWER, API_WAIT, api_viewer_streams_begin, api_streams_open,
                  SCOPE_NONE}}},
    {"properties", COLLECTION,
     .methods = {{"POST", PKI_ROLE_VIEWER, API_WAIT, api_properties_begin, api_units_ask, SCOPE_NONE}}},
    {"orders", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_ORDER, api_orders_begin, api_units_ask, SCOPE_NONE}}},
    {"explain", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_explain_get, SCOPE_NONE}},
     .schedulers = true},
    {"port-checks", ITEM,
     .methods = {{"GET", PKI_ROLE_OPERATOR, API_WAIT, api_port_checks_begin, api_port_checks_get,
                  SCOPE_NONE}}},
    {"availability", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_machines_availability, NULL, SCOPE_NONE}}},
    {"confirm-lost", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_machines_confirm_lost, NULL, SCOPE_NONE}}},
    {"backup", COLLECTION,
     .methods = {{"GET", PKI_ROLE_ADMIN, API_READ, leader_only, api_backup_get, SCOPE_NONE}}},
    {"backup", ITEM, .methods = {{"GET", PKI_ROLE_ADMIN, API_READ, api_backup_piece, NULL, SCOPE_NONE}}},
    {"members", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_members_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_ADMIN, API_CHANGE, api_members_post, NULL, SCOPE_NONE}}},
    {"leadership", COLLECTION,
     .methods = {{"POST", PKI_ROLE_ADMIN, API_CHANGE, api_leadership_post, NULL, SCOPE_NONE}}},
    {"client-certificates", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_clients_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_ADMIN, API_CHANGE, api_clients_post, NULL, SCOPE_NONE}}},
    {"client-certificates", ITEM,
     .methods = {{"DELETE", PKI_ROLE_ADMIN, API_CHANGE, api_client_delete, NULL, SCOPE_NONE}}},
    {"file-store", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_file_store_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_OPERATOR, API_READ, api_file_store_reserve_begin, api_file_store_reserve,
                  SCOPE_NONE}}},
    {"credentials", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_credentials_get, SCOPE_NONE}}},
    {"credentials", ITEM,
     .methods = {{"PUT", PKI_ROLE_OPERATOR, API_CHANGE, api_credential_put, NULL, SCOPE_NONE},
                 {"DELETE", PKI_ROLE_OPERATOR, API_CHANGE, api_credential_delete, NULL, SCOPE_NONE}},
     .grant = GRANT_CREDENTIAL},
    {"applications", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_applications_list, SCOPE_HANDLER}}},
    {"applications", ITEM,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_application_get, SCOPE_HANDLER}}},
    {"application-status", ITEM,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, leader_only, api_application_status_get, SCOPE_HANDLER}}},
    {"deliveries", ITEM,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_delivery_get, SCOPE_NONE}},
     .grant = GRANT_CREDENTIAL},
    {"problems", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_problems_get, SCOPE_NONE}},
     .grant = GRANT_PROBLEMS},
    {"notices", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_notices_get, SCOPE_NONE}}},
    {"notices", ITEM, .methods = {{"PUT", PKI_ROLE_OPERATOR, API_CHANGE, api_notice_put, NULL, SCOPE_NONE}},
     .grant = GRANT_NOTICE},
    {"data", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_data_get, SCOPE_NONE}},
     .grant = GRANT_DATA},
    {"mirrors", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_mirrors_get, SCOPE_NONE}}},
    {"overview", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, leader_only, api_overview_get, SCOPE_NONE}}},
    {"targets", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_targets_get, SCOPE_NONE}},
     .grant = GRANT_METRICS},
    {"cluster-metrics", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_cluster_metrics_get, SCOPE_NONE}},
     .grant = GRANT_METRICS},
    {"level", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_level_get, SCOPE_HANDLER}}},
    {"rollouts", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_rollouts_get, SCOPE_HANDLER},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_rollouts_post, NULL, SCOPE_BODY}}},
    {"rollouts", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_rollout_get, SCOPE_ITEM}}},
    {"runs", COLLECTION, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_runs_get, SCOPE_NONE}}},
    {"timers", COLLECTION, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_timers_get, SCOPE_NONE}}},
    {"history", ITEM, .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_history_get, SCOPE_ITEM}}},
    {"events", COLLECTION, .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, NULL, api_events_get, SCOPE_NONE}}},
    {"homes", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_homes_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_homes_post, NULL, SCOPE_NONE}}},
    {"clean", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_ORDER, api_clean_begin, api_clean_ask, SCOPE_NONE}}},
    {"moves", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_moves_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_moves_post, NULL, SCOPE_NONE}},
     .work_ms = MOVE_CHECKS_MS},
    {"restores", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_restores_post, NULL, SCOPE_NONE}}},
    {"clean-moved", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_ORDER, api_clean_moved_begin, api_clean_moved_ask,
                  SCOPE_NONE}}},
    {"pull", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_WAIT, api_pull_begin, api_pull_ask, SCOPE_HANDLER}}},
    {"releases", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_releases_list, SCOPE_HANDLER},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_releases_post, NULL, SCOPE_HANDLER}}},
    {"rollbacks", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_rollbacks_post, NULL, SCOPE_HANDLER}}},
    {"restore-points", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, leader_only, api_restore_points_get, SCOPE_HANDLER}}},
    {"reboots", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_reboots_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_reboots_post, NULL, SCOPE_NONE}}},
    {"rebalance", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_rebalance_get, SCOPE_NONE},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_rebalance_post, NULL, SCOPE_NONE}}},
    {"plan", COLLECTION,
     .methods = {{"POST", PKI_ROLE_VIEWER, API_WAIT, api_plan_begin, api_plan_start, SCOPE_NONE}}},
    {"survival", ITEM,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, leader_only, api_survival_get, SCOPE_HANDLER}}},
    {"usage", COLLECTION, .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, NULL, api_usage_get, SCOPE_NONE}},
     .grant = GRANT_METRICS},
    {"cluster", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_WAIT, api_cluster_begin, api_cluster_get, SCOPE_NONE}},
     .schedulers = true},
    {"placements", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_placements_post, NULL, SCOPE_NONE}},
     .schedulers = true},
    {"services", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_services_get, SCOPE_NONE}}},
    {"urls", COLLECTION,
     .methods = {{"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_urls_survey, NULL, SCOPE_BODY}},
     .work_ms = URL_PROBE_MAX_MS + URL_PROBE_REPLY_MS},
    {"urls", ITEM,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, leader_only, api_urls_get, SCOPE_ITEM},
                 {"POST", PKI_ROLE_OPERATOR, API_CHANGE, api_urls_post, NULL, SCOPE_ITEM}},
     .work_ms = URL_PROBE_MAX_MS + URL_PROBE_REPLY_MS},
    {"settings", COLLECTION,
     .methods = {{"GET", PKI_ROLE_VIEWER, API_READ, NULL, api_settings_get, SCOPE_NONE},
                 {"PATCH", PKI_ROLE_ADMIN, API_CHANGE, api_settings_patch, NULL, SCOPE_NONE}}},
};

/* Returns the path behind the prefix and its slash, "" for the prefix itself, and NULL for another path. */
static const char *below_prefix(const char *path)
{
    static const char *const prefixes[] = {"/fleet/v1", "/v1-alpha"};

    /* These two are beside /metrics, too. */
    if (streq(path, "/metrics/cluster"))
        return "cluster-metrics";
    if (streq(path, "/targets"))
        return "targets";
    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++) {
        size_t size = strlen(prefixes[i]);

        if (strncmp(path, prefixes[i], size) != 0)
            continue;
        if (path[size] == '\0')
            return "";
        if (path[size] == '/' && path[size + 1] != '\0')
            return path + size + 1;
    }
    return NULL;
}

static const struct route *find_route(const char *rest, const char **ret_name)
{
    const char *slash = strchr(rest, '/');
    size_t size = slash != NULL ? (size_t)(slash - rest) : strlen(rest);
    bool item = slash != NULL;

    if (item && (slash[1] == '\0' || strchr(slash + 1, '/') != NULL))
        return NULL;
    for (size_t i = 0; i < ARRAY_SIZE(routes); i++)
        if ((routes[i].form == ITEM) == item && strlen(routes[i].resource) == size &&
            strncmp(routes[i].resource, rest, size) == 0) {
            *ret_name = item ? slash + 1 : NULL;
            return &routes[i];
        }
    return NULL;
}

static const struct api_method *find_method(const struct route *route, const char *name)
{
    for (size_t i = 0; i < METHODS_MAX && route->methods[i].name != NULL; i++)
        if (streq(route->methods[i].name, name))
            return &route->methods[i];
    return NULL;
}

bool api_route_each(size_t index, struct api_route *ret)
{
    for (size_t i = 0; i < ARRAY_SIZE(routes); i++)
        for (size_t j = 0; j < METHODS_MAX && routes[i].methods[j].name != NULL; j++)
            if (index-- == 0) {
                *ret = (struct api_route){routes[i].resource, routes[i].form == ITEM, &routes[i].methods[j]};
                return true;
            }
    return false;
}

/* Returns the status for a method that the route does not have, and sets the text. */
static unsigned refuse_method(const struct route *route, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};

    if (route->refusal.status != 0) {
        err_set(err, -EINVAL, "%s", route->refusal.text);
        return route->refusal.status;
    }
    for (size_t i = 0; i < METHODS_MAX && route->methods[i].name != NULL; i++) {
        const bool last = i + 1 == METHODS_MAX || route->methods[i + 1].name == NULL;

        strbuf_addf(&names, "%s%s", i == 0 ? "" : last ? " and " : ", ", route->methods[i].name);
    }
    err_set(err, -EINVAL, "only %s supported against this resource", names.text);
    return 405;
}

const struct api_method *api_route(const char *path, const char *method, const char **ret_name,
                                   unsigned *ret_status, struct err *err)
{
    const char *rest = below_prefix(path);
    const struct route *route;
    const struct api_method *found;

    *ret_status = 405;
    if (streq(path, "/") || (rest != NULL && rest[0] == '\0'))
        return NULL;
    route = rest != NULL ? find_route(rest, ret_name) : NULL;
    if (route == NULL) {
        *ret_status = 404;
        return NULL;
    }
    found = find_method(route, method);
    if (found == NULL)
        *ret_status = refuse_method(route, err);
    return found;
}

bool api_path_is_uploads(const char *path)
{
    const char *rest = below_prefix(path);

    return rest != NULL && streq(rest, "uploads");
}

bool api_path_is_bundle(const char *path)
{
    const char *rest = below_prefix(path);

    return rest != NULL && streq(rest, BUNDLE_RESOURCE);
}

bool api_route_opens_stream(const char *path, const char *method)
{
    return streq(method, "POST") &&
           (str_has_suffix(path, "/streams") || str_has_suffix(path, "/viewer-streams"));
}

bool api_route_fits_bundle(const char *path, const char *method)
{
    static const char *const beside_the_router[] = {BUNDLE_RESOURCE, "init", "join", "uploads"};
    const char *rest = below_prefix(path);

    /* A pipe carries bytes that are no text. */
    if (rest == NULL || streq(rest, "pipe") || api_route_opens_stream(path, method))
        return false;
    return STR_INDEX(beside_the_router, rest) < 0;
}

enum api_grant api_route_grant(const char *path, const char *method_name)
{
    const char *rest = below_prefix(path), *name;
    const struct route *route = rest != NULL ? find_route(rest, &name) : NULL;

    return route != NULL && streq(route->methods[0].name, method_name) ? route->grant : GRANT_NONE;
}

uint64_t api_route_work_ms(const char *path, const char *method_name)
{
    const char *rest = below_prefix(path), *name;
    const struct route *route = rest != NULL ? find_route(rest, &name) : NULL;
    const struct api_method *method = route != NULL ? find_method(route, method_name) : NULL;

    return method != NULL && method->kind == API_CHANGE ? route->work_ms : 0;
}

enum pki_role api_role_needed(const char *path, const char *method_name, const struct access_caller *caller)
{
    const char *rest = below_prefix(path), *name;
    const struct route *route = rest != NULL ? find_route(rest, &name) : NULL;
    const struct api_method *method = route != NULL ? find_method(route, method_name) : NULL;

    if (rest != NULL && (streq(rest, "init") || streq(rest, "join")) && streq(method_name, "POST"))
        return PKI_ROLE_ADMIN; /* The client's host serves these itself (fleetd/membership/). */
    if (api_path_is_uploads(path))
        return PKI_ROLE_OPERATOR;
    if (caller->role == PKI_ROLE_RELEASER && rest != NULL && streq(rest, "status"))
        return PKI_ROLE_RELEASER; /* The router gives it only what a retry needs. */
    if (api_path_is_bundle(path) && (caller->role == PKI_ROLE_RELEASER || caller->role == PKI_ROLE_SCHEDULER))
        return caller->role; /* Each of its requests needs its own role. */
    if (method == NULL)
        return PKI_ROLE_VIEWER;
    if (caller->unit[0] != '\0' && api_route_grant(path, method_name) != GRANT_NONE)
        return PKI_ROLE_NONE; /* The unit's options decide. */
    if (caller->role == PKI_ROLE_RELEASER && method->releasers != SCOPE_NONE)
        return PKI_ROLE_RELEASER;
    return route->schedulers && caller->role == PKI_ROLE_SCHEDULER ? PKI_ROLE_SCHEDULER : method->needs;
}

static const struct api_method *method_of(const Fleet__ApiRequest *request)
{
    const char *name;
    unsigned status;

    return api_route(request->path, request->method, &name, &status, NULL);
}

static const char *first_value(const Fleet__ApiRequest *request, const char *key)
{
    for (size_t i = 0; i < request->n_query; i++)
        if (streq(request->query[i]->key, key))
            return request->query[i]->value;
    return "";
}

bool api_asks_stale(const struct api_method *method, const Fleet__ApiRequest *request)
{
    return (method->kind == API_READ || method->kind == API_WAIT) && method->begin == NULL &&
           streq(first_value(request, "stale"), "yes");
}

bool api_request_is_local(const Fleet__ApiRequest *request)
{
    const struct api_method *method = method_of(request);

    return method == NULL || method->kind == API_LOCAL || api_asks_stale(method, request);
}

bool api_request_changes(const Fleet__ApiRequest *request)
{
    const struct api_method *method = method_of(request);

    return method != NULL && (method->kind == API_CHANGE || method->kind == API_ORDER);
}

bool api_request_lasts(const Fleet__ApiRequest *request)
{
    const struct api_method *method = method_of(request);

    if (method != NULL && (method->answer == api_machines_get || method->answer == api_problems_get))
        return first_value(request, "after")[0] != '\0'; /* list_wait.h */
    return method != NULL && (method->kind == API_WAIT || method->kind == API_ORDER);
}

bool api_request_is_order(const Fleet__ApiRequest *request)
{
    const struct api_method *method = method_of(request);

    return method != NULL && method->kind == API_ORDER;
}
