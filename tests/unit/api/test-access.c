/* SPDX-License-Identifier: Apache-2.0 */
/* The permissions of the API: every path with every role, for every kind of caller, through every kind of
 * host; clients' certificates; and the journal's entries about all this. */
#include "tests/unit/support/api-world.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/api/routes.h"
#include "protocol/limits.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/security.h"

#define CLUSTER "0123456789abcdef" /* 16 bytes. */
#define WALL_MS 1000000000000ull   /* September 2001. */
#define HOUR_MS (3600ull * 1000)
#define VIEWER  PKI_ROLE_VIEWER
#define ADMIN   PKI_ROLE_ADMIN
#define OPERATE PKI_ROLE_OPERATOR

/* Servers of api-world.c: 1 is a voter, 9 a standby. */
#define VOTER   ID_A
#define STANDBY ID_B
#define WORKER  "cccccccccccccccccccccccccccccccc"

/* ---- a cluster with an authority ---- */

static void apply(struct world *world, Fleet__Command *command)
{
    uint8_t *bytes;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = world_wall_ms(world);
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    assert_int_equal(registry_apply(world->registry, bytes, size)->status, 0);
    free(bytes);
}

static void found(struct world *world)
{
    Fleet__Authority authority = FLEET__AUTHORITY__INIT;
    Fleet__CreateCluster body = FLEET__CREATE_CLUSTER__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct pki_blob certificate = {0}, private_key = {0};
    struct pki_key *key;

    assert_int_equal(pki_key_new(&key, NULL), 0);
    assert_int_equal(
        pki_authority_new((const uint8_t *)CLUSTER, key, WALL_MS + 100000 * HOUR_MS, &certificate, NULL), 0);
    assert_int_equal(pki_key_encode(key, &private_key, NULL), 0);
    authority.certificate = (ProtobufCBinaryData){.len = certificate.size, .data = certificate.data};
    authority.private_key = (ProtobufCBinaryData){.len = private_key.size, .data = private_key.data};
    body.cluster_id = (ProtobufCBinaryData){.len = CLUSTER_ID_SIZE, .data = (uint8_t *)CLUSTER};
    body.authority = &authority;
    command.body_case = FLEET__COMMAND__BODY_CREATE_CLUSTER;
    command.create_cluster = &body;
    apply(world, &command);
    pki_blob_done(&certificate);
    pki_blob_done(&private_key);
    pki_key_free(key);
}

static struct strlist lines, fields;

static void catch_log(int priority, const char *message, const char *const *list)
{
    strlist_add(&lines, message);
    for (size_t i = 0; list != NULL && list[i] != NULL; i++)
        strlist_add(&fields, list[i]);
}

static void forget_log(void)
{
    strlist_done(&lines);
    strlist_done(&fields);
}

static int secure_setup(void **state)
{
    struct world *world;

    assert_int_equal(world_setup(state), 0);
    world = *state;
    world->secure = true;
    world->booted_wall_ms = WALL_MS - world->now_ms;
    found(world);
    add_machine(world, VOTER, "alpha", "10.0.0.1", 1);
    add_machine(world, STANDBY, "beta", "10.0.0.2", 9);
    add_machine(world, WORKER, "gamma", "10.0.0.3", 5);
    log_set_sink(catch_log);
    return 0;
}

static int secure_teardown(void **state)
{
    log_set_sink(NULL);
    forget_log();
    return world_teardown(state);
}

#define SECURE(name) cmocka_unit_test_setup_teardown(name, secure_setup, secure_teardown)

static struct access_caller local(enum pki_role role)
{
    return (struct access_caller){.kind = ACCESS_LOCAL, .uid = 1000, .role = role};
}

static struct access_caller client(const char *name, const char *serial, enum pki_role role)
{
    struct access_caller caller = {.kind = ACCESS_CLIENT, .role = role};

    snprintf(caller.name, sizeof caller.name, "%s", name);
    snprintf(caller.serial, sizeof caller.serial, "%s", serial);
    return caller;
}

static struct access_caller machine(const char *id)
{
    struct access_caller caller = {.kind = ACCESS_MACHINE, .role = ADMIN}; /* The host may claim anything. */

    snprintf(caller.name, sizeof caller.name, "%s", id);
    return caller;
}

/* Returns the status. A request that is not answered at once counts as 200. */
static unsigned try_it(struct world *world, const struct access_caller *caller, const char *via,
                       const char *method, const char *path, const char *body)
{
    unsigned before = world->answers;
    uint64_t handle = ask_raw(world, &(struct ask){.method = method,
                                                   .path = path,
                                                   .body = body,
                                                   .content_type = "application/json",
                                                   .content_type_count = 1,
                                                   .caller = caller,
                                                   .via = via});

    if (world->answers > before)
        return world->status;
    api_cancel(world->api, handle);
    return 200;
}

/* ---- every path ---- */

/* All paths and the roles that they need. A path that is missing here fails the test: decide who may use
 * it. */
static const struct {
    const char *method, *resource;
    bool item;
    enum pki_role needs;
} paths[] = {
    {"GET", "discovery", false, VIEWER},
    {"GET", "openapi.json", false, VIEWER},
    {"GET", "machines", false, VIEWER},
    {"GET", "usage", false, VIEWER},
    {"PATCH", "machines", false, OPERATE},
    {"DELETE", "machines", true, ADMIN},
    {"GET", "authority", false, VIEWER},
    {"POST", "authority", false, ADMIN},
    {"GET", "join-tokens", false, VIEWER},
    {"POST", "join-tokens", false, ADMIN},
    {"DELETE", "join-tokens", true, ADMIN},
    {"GET", "units", false, VIEWER},
    {"POST", "units", false, OPERATE},
    {"GET", "units", true, VIEWER},
    {"PUT", "units", true, OPERATE},
    {"DELETE", "units", true, OPERATE},
    {"POST", "files", false, OPERATE},
    {"GET", "files", true, VIEWER},
    {"POST", "missing-files", false, VIEWER},
    {"GET", "state", false, VIEWER},
    {"GET", "state", true, VIEWER},
    {"POST", "wait", false, VIEWER},
    {"GET", "status", true, VIEWER},
    {"GET", "journal", true, VIEWER},
    {"GET", "explain", true, VIEWER},
    {"POST", "availability", false, OPERATE},
    {"POST", "confirm-lost", false, OPERATE},
    {"POST", "statuses", false, VIEWER},
    {"POST", "journals", false, VIEWER},
    {"POST", "output", false, OPERATE},
    {"POST", "pipe", false, OPERATE},
    {"POST", "properties", false, VIEWER},
    {"POST", "orders", false, OPERATE},
    {"GET", "backup", false, ADMIN},
    {"GET", "backup", true, ADMIN},
    {"GET", "members", false, VIEWER},
    {"POST", "members", false, ADMIN},
    {"POST", "leadership", false, ADMIN},
    {"GET", "client-certificates", false, VIEWER},
    {"POST", "client-certificates", false, ADMIN},
    {"DELETE", "client-certificates", true, ADMIN},
    {"GET", "file-store", false, VIEWER},
    {"POST", "file-store", false, OPERATE},
    {"GET", "credentials", false, VIEWER},
    {"PUT", "credentials", true, OPERATE},
    {"DELETE", "credentials", true, OPERATE},
    {"GET", "applications", false, VIEWER},
    {"GET", "applications", true, VIEWER},
    {"GET", "problems", false, VIEWER},
    {"GET", "notices", false, VIEWER},
    {"PUT", "notices", true, OPERATE},
    {"PUT", "claims", true, OPERATE},
    {"GET", "data", false, VIEWER},
    {"GET", "mirrors", false, VIEWER},
    {"GET", "overview", false, VIEWER},
    {"GET", "targets", false, VIEWER},
    {"GET", "cluster-metrics", false, VIEWER},
    {"GET", "level", false, VIEWER},
    {"POST", "plan", false, VIEWER},
    {"GET", "survival", true, VIEWER},
    {"GET", "application-status", true, VIEWER},
    {"GET", "rebalance", false, VIEWER},
    {"POST", "rebalance", false, OPERATE},
    {"GET", "reboots", false, VIEWER},
    {"POST", "reboots", false, OPERATE},
    {"GET", "rollouts", false, VIEWER},
    {"POST", "rollouts", false, OPERATE},
    {"GET", "rollouts", true, VIEWER},
    {"GET", "history", true, VIEWER},
    {"GET", "events", false, VIEWER},
    {"GET", "homes", false, VIEWER},
    {"POST", "homes", false, OPERATE},
    {"POST", "clean", false, OPERATE},
    {"GET", "moves", false, VIEWER},
    {"POST", "moves", false, OPERATE},
    {"POST", "clean-moved", false, OPERATE},
    {"POST", "restores", false, OPERATE},
    {"POST", "pull", false, OPERATE},
    {"GET", "releases", false, VIEWER},
    {"POST", "releases", false, OPERATE},
    {"POST", "rollbacks", false, OPERATE},
    {"GET", "restore-points", false, VIEWER},
    {"GET", "streams", false, OPERATE},
    {"POST", "streams", false, OPERATE},
    {"GET", "viewer-streams", false, VIEWER},
    {"POST", "viewer-streams", false, VIEWER},
    {"GET", "port-checks", true, OPERATE},
    {"GET", "runs", false, VIEWER},
    {"GET", "timers", false, VIEWER},
    {"GET", "cluster", false, VIEWER},
    {"POST", "placements", false, OPERATE},
    {"GET", "services", false, VIEWER},
    {"POST", "urls", false, OPERATE},
    {"GET", "urls", true, VIEWER},
    {"POST", "urls", true, OPERATE},
    {"GET", "deliveries", true, VIEWER},
    {"GET", "settings", false, VIEWER},
    {"PATCH", "settings", false, ADMIN},
};

static enum pki_role needs_of(const struct api_route *route)
{
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        if (streq(paths[i].method, route->method->name) && streq(paths[i].resource, route->resource) &&
            paths[i].item == route->item)
            return paths[i].needs;
    fail_msg("%s /%s%s: who may?", route->method->name, route->resource, route->item ? "/x" : "");
    return PKI_ROLE_NONE;
}

static void test_every_path_has_its_role(void **state)
{
    struct api_route route;
    size_t count = 0;

    for (; api_route_each(count, &route); count++)
        assert_int_equal(route.method->needs, needs_of(&route));
    assert_int_equal(count, ARRAY_SIZE(paths));
}

/* A viewer changes nothing. */
static void test_no_viewer_changes_anything(void **state)
{
    struct api_route route;

    for (size_t i = 0; api_route_each(i, &route); i++)
        assert_true((route.method->kind != API_CHANGE && route.method->kind != API_ORDER) ||
                    route.method->needs > VIEWER);
}

static char *path_of(const struct api_route *route)
{
    return xasprintf(V1 "/%s%s", route->resource, route->item ? "/x.service" : "");
}

static void assert_allowed(struct world *world, const struct access_caller *caller, const char *via,
                           const struct api_route *route, bool allowed)
{
    _cleanup_(freep) char *path = path_of(route), *who = access_describe(caller);
    unsigned status = try_it(world, caller, via, route->method->name, path, "{}");

    if ((status != 403) != allowed)
        fail_msg("%s %s by %s (%s) through %s: %u", route->method->name, path, who,
                 pki_role_name(caller->role), via, status);
}

static void test_every_path_with_every_role(void **state)
{
    struct api_route route;

    for (size_t i = 0; api_route_each(i, &route); i++)
        for (enum pki_role role = PKI_ROLE_NONE; role <= PKI_ROLE_ADMIN; role++) {
            struct access_caller caller = local(role);

            assert_allowed(*state, &caller, VOTER, &route, role >= route.method->needs);
            assert_allowed(*state, &caller, STANDBY, &route, role >= route.method->needs);
            assert_allowed(*state, &caller, NULL, &route, role >= route.method->needs);
        }
}

/* Through a host without the data no client has a higher role than the setting allows. */
static void test_every_path_through_every_host(void **state)
{
    static const char *const words[] = {"none", "viewer", "operator", "admin"};
    struct access_caller admin = local(ADMIN);
    struct api_route route;

    for (enum pki_role role = PKI_ROLE_NONE; role <= PKI_ROLE_ADMIN; role++) {
        set_setting(*state, "host_role", words[role]);
        for (size_t i = 0; api_route_each(i, &route); i++) {
            assert_allowed(*state, &admin, WORKER, &route, role >= route.method->needs);
            assert_allowed(*state, &admin, VOTER, &route, true);
            assert_allowed(*state, &admin, "dddddddddddddddddddddddddddddddd", &route, false);
        }
    }
}

static void test_hosts_and_strangers_have_no_say(void **state)
{
    struct access_caller callers[] = {
        machine(VOTER),
        machine(WORKER),
        client("laptop", "77", ADMIN), /* Its certificate was never issued. */
        {.kind = ACCESS_UNKNOWN, .role = ADMIN},
    };
    struct api_route route;

    for (size_t i = 0; api_route_each(i, &route); i++)
        for (size_t j = 0; j < ARRAY_SIZE(callers); j++)
            assert_allowed(*state, &callers[j], VOTER, &route, false);
}

/* Clients of api_http_listen have the role of api_http_role, up to the role of the host. */
static void test_without_tls(void **state)
{
    struct access_caller reads = {.kind = ACCESS_OPEN, .role = VIEWER},
                         rules = {.kind = ACCESS_OPEN, .role = ADMIN};
    struct world *world = *state;
    struct api_route route;

    for (unsigned secure = 0; secure < 2; secure++) {
        world->secure = secure != 0;
        for (size_t i = 0; api_route_each(i, &route); i++) {
            assert_allowed(world, &reads, VOTER, &route, route.method->needs == VIEWER);
            assert_allowed(world, &rules, VOTER, &route, true);
        }
    }
    set_setting(world, "host_role", "none");
    for (size_t i = 0; api_route_each(i, &route); i++)
        assert_allowed(world, &rules, WORKER, &route, false);
}

/* Also for paths that do not exist. */
static void test_nothing_is_said_to_those_without_a_role(void **state)
{
    struct access_caller nobody = local(PKI_ROLE_NONE), viewer = local(VIEWER);

    assert_int_equal(try_it(*state, &nobody, VOTER, "GET", V1 "/nothing", NULL), 403);
    assert_int_equal(try_it(*state, &viewer, VOTER, "GET", V1 "/nothing", NULL), 404);
    assert_int_equal(try_it(*state, &nobody, VOTER, "POST", V1 "/state", NULL), 403);
    assert_int_equal(try_it(*state, &viewer, VOTER, "POST", V1 "/state", NULL), 405);
}

/* Without an authority only clients of Unix sockets have roles. */
static void test_insecure_cluster(void **state)
{
    struct access_caller open = {.kind = ACCESS_OPEN, .role = ADMIN}, nobody = local(PKI_ROLE_NONE),
                         viewer = local(VIEWER), admin = local(ADMIN);
    struct world *world = *state;
    struct api_route route;

    world->secure = false;
    set_setting(world, "host_role", "none");
    for (size_t i = 0; api_route_each(i, &route); i++) {
        assert_allowed(world, &open, WORKER, &route, true);
        assert_allowed(world, &admin, WORKER, &route, true);
        assert_allowed(world, &viewer, WORKER, &route, route.method->needs == VIEWER);
        assert_allowed(world, &nobody, WORKER, &route, false);
    }
    assert_int_equal(try_it(world, NULL, WORKER, "GET", V1 "/units", NULL), 200); /* An older host. */
}

/* Its session is open only until it has stopped its units. */
static void test_a_removed_machine_asks_for_nothing(void **state)
{
    struct access_caller admin = local(ADMIN);
    struct world *world = *state;
    struct api_route route;

    remove_machine(world, WORKER);
    for (unsigned secure = 0; secure < 2; secure++) {
        world->secure = secure != 0;
        for (size_t i = 0; api_route_each(i, &route); i++) {
            assert_allowed(world, &admin, WORKER, &route, false);
            assert_allowed(world, &admin, VOTER, &route, true);
        }
    }
}

/* ---- reasons of refusals ---- */

static void test_reasons(void **state)
{
    struct access_caller caller = local(PKI_ROLE_NONE);
    struct world *world = *state;

    try_it(world, &caller, VOTER, "GET", V1 "/units", NULL);
    assert_error(world, 403,
                 "uid 1000 is neither root nor in the group that may use the API here (api_socket_group in "
                 "fleet.conf)\"");
    caller = local(VIEWER);
    try_it(world, &caller, VOTER, "PATCH", V1 "/settings", NULL);
    assert_error(world, 403, "this needs the role admin, but uid 1000 has the role viewer\"");
    caller = machine(WORKER);
    try_it(world, &caller, VOTER, "GET", V1 "/units", NULL);
    assert_error(world, 403, "the certificate of machine " WORKER " gives no access to the API");
    set_setting(world, "host_role", "viewer");
    caller = local(ADMIN);
    try_it(world, &caller, WORKER, "DELETE", V1 "/units/x.service", NULL);
    assert_error(world, 403,
                 "this needs the role operator, but machine gamma does not hold the cluster's data, so its "
                 "clients are limited to the role viewer (setting host_role): connect to a voter\"");
    try_it(world, NULL, WORKER, "GET", V1 "/units", NULL);
    assert_error(
        world, 403,
        "machine gamma did not identify the client, because its fleetd is another version; upgrade it\"");
}

/* ---- certificates of clients ---- */

static char *request_pem(void)
{
    struct pki_blob request = {0}, pem = {0};
    struct pki_key *key;

    assert_int_equal(pki_key_new(&key, NULL), 0);
    assert_int_equal(pki_request_new(key, &request, NULL), 0);
    assert_int_equal(pki_request_to_pem(&request, &pem, NULL), 0);
    pki_key_free(key);
    pki_blob_done(&request);
    return (char *)pem.data;
}

static char *wish(const char *name, const char *role, const char *ttl, const char *pem)
{
    json_t *json = json_pack("{s:s,s:s,s:s,s:s}", "name", name, "role", role, "ttl", ttl, "request", pem);
    char *text = json_dumps(json, 0);

    json_decref(json);
    return text;
}

/* Returns the serial. */
static const char *issue(struct world *world, const char *name, const char *role, const char *ttl)
{
    static char serial[PKI_SERIAL_SIZE];
    struct access_caller admin = local(ADMIN);
    _cleanup_(freep) char *pem = request_pem(), *body = wish(name, role, ttl, pem);
    json_t *json;

    assert_int_equal(try_it(world, &admin, VOTER, "POST", V1 "/client-certificates", body), 200);
    json = json_loads(world->body, 0, NULL);
    snprintf(serial, sizeof serial, "%s", json_string_value(json_object_get(json, "serial")));
    json_decref(json);
    return serial;
}

static void test_a_certificate_is_issued(void **state)
{
    struct world *world = *state;
    const char *serial = issue(world, "laptop", "operator", "2h");
    json_t *json = json_loads(world->body, 0, NULL);
    const char *pem = json_string_value(json_object_get(json, "certificate")),
               *roots_pem = json_string_value(json_object_get(json, "authorities"));
    struct pki_blob chain[1], roots[PKI_ROOTS_MAX];
    size_t chain_count, root_count;
    struct pki_info info;

    assert_int_equal(pki_from_pem(pem, strlen(pem), chain, 1, &chain_count, NULL), 0);
    assert_int_equal(pki_from_pem(roots_pem, strlen(roots_pem), roots, PKI_ROOTS_MAX, &root_count, NULL), 0);
    assert_int_equal(root_count, 1);
    assert_int_equal(pki_verify(chain, 1, roots, 1, WALL_MS, &info, NULL), 0);
    assert_int_equal(info.name.kind, PKI_CLIENT);
    assert_int_equal(info.name.role, OPERATE);
    assert_string_equal(info.name.id, "laptop");
    assert_string_equal(info.serial, serial);
    assert_memory_equal(info.name.cluster_id, CLUSTER, CLUSTER_ID_SIZE);
    assert_int_equal(info.not_after_ms, WALL_MS + 2 * HOUR_MS);
    pki_blobs_done(chain, 1);
    pki_blobs_done(roots, 1);
    json_decref(json);
}

static void test_a_certificate_is_what_it_says(void **state)
{
    struct world *world = *state;
    const char *serial = issue(world, "laptop", "operator", "1h");
    struct access_caller caller = client("laptop", serial, OPERATE);

    assert_int_equal(try_it(world, &caller, VOTER, "GET", V1 "/units", NULL), 200);
    assert_int_equal(try_it(world, &caller, WORKER, "GET", V1 "/units", NULL), 200);
    assert_int_equal(try_it(world, &caller, VOTER, "DELETE", V1 "/units/x.service", NULL), 404);
    assert_int_equal(try_it(world, &caller, VOTER, "PATCH", V1 "/settings", "{}"), 403);
    assert_error(world, 403, "this needs the role admin, but client laptop has the role operator\"");
    set_setting(world, "host_role", "viewer");
    assert_int_equal(try_it(world, &caller, WORKER, "DELETE", V1 "/units/x.service", NULL), 403);
    /* A host that invents a client. */
    caller.role = ADMIN;
    assert_int_equal(try_it(world, &caller, VOTER, "GET", V1 "/units", NULL), 403);
    caller = client("desktop", serial, OPERATE);
    assert_int_equal(try_it(world, &caller, VOTER, "GET", V1 "/units", NULL), 403);
}

/* ---- the role "scheduler" ---- */

static struct access_caller new_scheduler(struct world *world, const char *name)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    apply(world, &command);
    return client(name, issue(world, name, "scheduler", "1h"), PKI_ROLE_SCHEDULER);
}

static void test_a_scheduler_has_three_routes(void **state)
{
    static const char *const allowed[] = {"cluster", "explain", "placements"};
    const struct access_caller packer = new_scheduler(*state, "packer");
    struct api_route route;

    for (size_t i = 0; api_route_each(i, &route); i++)
        assert_allowed(*state, &packer, VOTER, &route, STR_INDEX(allowed, route.resource) >= 0);
    assert_int_equal(try_it(*state, &packer, VOTER, "GET", V1 "/nothing", NULL), 403);
    /* A machine that may not place units cannot do so by claiming to speak for a scheduler. */
    set_setting(*state, "host_role", "viewer");
    assert_int_equal(try_it(*state, &packer, WORKER, "POST", V1 "/placements", "{}"), 403);
}

static unsigned place_as(struct world *world, const struct access_caller *caller, const char *scheduler)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"index\":1,\"scheduler\":\"%s\",\"placements\":[{\"unit\":\"a.service\",\"machine\":\"\"}]}",
        scheduler);

    return try_it(world, caller, VOTER, "POST", V1 "/placements", body);
}

static void test_a_scheduler_acts_under_its_own_name(void **state)
{
    struct world *world = *state;
    const struct access_caller packer = new_scheduler(world, "packer"), admin = local(ADMIN),
                               laptop = client("laptop", issue(world, "laptop", "operator", "1h"), OPERATE);

    assert_int_equal(place_as(world, &packer, "other"), 403);
    assert_error(world, 403,
                 "client packer has the role scheduler, which covers only units with Scheduler=packer");
    assert_null(world->wish);
    assert_int_equal(place_as(world, &packer, "packer"), 200);
    assert_int_equal(place_as(world, &laptop, "other"), 200);

    try_it(world, &admin, VOTER, "PUT", V1 "/units/own.service",
           "{\"options\":[" OPTION("X-Fleet", "Scheduler", "packer") "]}");
    try_it(world, &admin, VOTER, "PUT", V1 "/units/plain.service", "{" PLAIN "}");
    assert_int_equal(try_it(world, &packer, VOTER, "GET", V1 "/explain/own.service", NULL), 200);
    assert_int_equal(try_it(world, &packer, VOTER, "GET", V1 "/explain/plain.service", NULL), 403);
}

/* An attacker with the authority's key can sign another certificate with the same serial, name and role. */
static void test_a_certificate_is_the_one_that_was_issued(void **state)
{
    struct world *world = *state;
    struct access_caller caller = client("laptop", issue(world, "laptop", "admin", "1h"), ADMIN);

    /* An older host does not send the fingerprint. */
    assert_int_equal(try_it(world, &caller, VOTER, "GET", V1 "/units", NULL), 200);
    memcpy(caller.fingerprint, registry_client(world->registry, caller.serial)->fingerprint,
           sizeof caller.fingerprint);
    assert_int_equal(try_it(world, &caller, VOTER, "GET", V1 "/units", NULL), 200);
    caller.fingerprint[0] ^= 1;
    assert_int_equal(try_it(world, &caller, VOTER, "GET", V1 "/units", NULL), 403);
    assert_has(world, "is not known to this cluster");
}

static void test_the_last_year_of_the_ca_is_flagged(void **state)
{
    struct world *world = *state;
    const struct access_caller viewer = local(VIEWER);

    world->booted_wall_ms += (100000 - 366 * 24) * HOUR_MS;
    assert_int_equal(try_it(world, &viewer, VOTER, "GET", V1 "/authority", NULL), 200);
    assert_lacks(world, "expiresSoon");
    world->booted_wall_ms += 24 * HOUR_MS;
    assert_int_equal(try_it(world, &viewer, VOTER, "GET", V1 "/authority", NULL), 200);
    assert_has(world, "\"expiresSoon\":true");
}

static void test_a_certificate_ends(void **state)
{
    struct world *world = *state;
    struct access_caller first = client("laptop", issue(world, "laptop", "viewer", "1h"), VIEWER),
                         second = client("laptop", issue(world, "laptop", "viewer", "2h"), VIEWER),
                         other = client("phone", issue(world, "phone", "viewer", "2h"), VIEWER),
                         admin = local(ADMIN);
    _cleanup_(freep) char *path = xasprintf(V1 "/client-certificates/%s", other.serial);

    world->booted_wall_ms += HOUR_MS - 1;
    assert_int_equal(try_it(world, &first, VOTER, "GET", V1 "/units", NULL), 200);
    world->booted_wall_ms++;
    assert_int_equal(try_it(world, &first, VOTER, "GET", V1 "/units", NULL), 403);
    assert_has(world, "of client laptop has expired");
    assert_int_equal(try_it(world, &second, VOTER, "GET", V1 "/units", NULL), 200);

    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", path, NULL), 204);
    assert_int_equal(try_it(world, &other, VOTER, "GET", V1 "/units", NULL), 403);
    assert_has(world, "of client phone was revoked");
    assert_int_equal(try_it(world, &second, VOTER, "GET", V1 "/units", NULL), 200);
    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", V1 "/client-certificates/laptop", NULL), 204);
    assert_int_equal(try_it(world, &second, VOTER, "GET", V1 "/units", NULL), 403);
    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", V1 "/client-certificates/nobody", NULL), 404);
}

/* A host that was demoted has an old list. */
static void test_a_certificate_that_a_host_cannot_know(void **state)
{
    struct world *world = *state;
    struct access_caller known = client("laptop", issue(world, "laptop", "viewer", "1h"), VIEWER),
                         revoked = client("phone", issue(world, "phone", "viewer", "1h"), VIEWER),
                         later = client("desktop", "77", VIEWER), admin = local(ADMIN);
    struct ask ask = {.method = "GET", .path = V1 "/units", .query = "stale=yes", .caller = &later};

    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", V1 "/client-certificates/phone", NULL), 204);
    world->leads = false;
    ask_raw(world, &ask); /* It follows a leader, so its list is complete. */
    assert_error(world, 403, "the certificate 77 of client desktop is not known to this cluster");
    world->no_leader = true;
    ask_raw(world, &ask);
    assert_int_equal(world->status, 200);
    ask.caller = &known;
    ask_raw(world, &ask);
    assert_int_equal(world->status, 200);
    ask.caller = &revoked;
    ask_raw(world, &ask);
    assert_error(world, 403, "the certificate");
    assert_has(world, "of client phone was revoked");
}

static void test_certificates_are_listed(void **state)
{
    struct world *world = *state;
    struct access_caller viewer = local(VIEWER);
    _cleanup_(freep) char *first = xstrdup(issue(world, "laptop", "viewer", "1h")), *second = NULL,
                          *wanted = NULL;

    world->booted_wall_ms += HOUR_MS / 2;
    second = xstrdup(issue(world, "phone", "admin", "2h"));
    world->booted_wall_ms += HOUR_MS;
    try_it(world, &viewer, VOTER, "GET", V1 "/client-certificates", NULL);
    wanted =
        xasprintf("{\"certificates\":[{\"expires\":%llu,\"issued\":%llu,\"name\":\"laptop\",\"role\":"
                  "\"viewer\",\"serial\":\"%s\",\"state\":\"expired\"},{\"expires\":%llu,\"issued\":%llu,"
                  "\"name\":\"phone\",\"role\":\"admin\",\"serial\":\"%s\",\"state\":\"valid\"}]}",
                  WALL_MS + HOUR_MS, WALL_MS, first, WALL_MS + HOUR_MS / 2 + 2 * HOUR_MS,
                  WALL_MS + HOUR_MS / 2, second);
    assert_string_equal(world->body, wanted);
    assert_lacks(world, "BEGIN");
}

/* The answer was lost: the repeated request gets the same certificate. */
static void test_a_repeated_request(void **state)
{
    struct world *world = *state;
    struct access_caller admin = local(ADMIN);
    _cleanup_(freep) char *pem = request_pem(), *body = wish("laptop", "viewer", "1h", pem), *first = NULL;
    struct ask ask = {.method = "POST",
                      .path = V1 "/client-certificates",
                      .body = body,
                      .content_type = "application/json",
                      .content_type_count = 1,
                      .request_id = "repeat me please",
                      .caller = &admin,
                      .via = VOTER};

    ask_raw(world, &ask);
    assert_int_equal(world->status, 200);
    first = xstrdup(world->body);
    ask_raw(world, &ask);
    assert_string_equal(world->body, first);
    assert_int_equal(HASH_COUNT(registry_clients(world->registry)), 1);
}

static void test_bad_wishes(void **state)
{
    static const struct {
        const char *name, *role, *ttl, *why;
    } cases[] = {
        {"", "viewer", "1h", ""},
        {"-x", "viewer", "1h", ""},
        {"a b", "viewer", "1h", ""},
        {"a/admin", "viewer", "1h", ""},
        {"laptop", "", "1h", "role must be admin, operator, viewer, scheduler or releaser, not \\\"\\\"\""},
        {"laptop", "none", "1h",
         "role must be admin, operator, viewer, scheduler or releaser, not \\\"none\\\"\""},
        {"laptop", "root", "1h",
         "role must be admin, operator, viewer, scheduler or releaser, not \\\"root\\\"\""},
        {"laptop", "viewer", "soon", "ttl: \\\"soon\\\" is not a duration"},
        {"laptop", "viewer", "0", "ttl must be from 1s to 3660d\""},
        {"laptop", "viewer", "20000d", "ttl must be from 1s to 3660d\""},
    };
    struct access_caller admin = local(ADMIN);
    struct world *world = *state;
    _cleanup_(freep) char *pem = request_pem();

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *body = wish(cases[i].name, cases[i].role, cases[i].ttl, pem);

        try_it(world, &admin, VOTER, "POST", V1 "/client-certificates", body);
        assert_error(world, 400, cases[i].why);
    }
    for (size_t i = 0; i < 3; i++) {
        _cleanup_(freep) char *body =
            wish("laptop", "viewer", "1h",
                 i == 0   ? ""
                 : i == 1 ? "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"
                          : "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");

        try_it(world, &admin, VOTER, "POST", V1 "/client-certificates", body);
        assert_error(world, 400, "");
    }
    assert_null(registry_clients(world->registry));
}

/* ---- what the registry keeps ---- */

static int add(struct world *world, const char *serial, const char *name, uint64_t expires_ms)
{
    Fleet__ClientCertificate body = FLEET__CLIENT_CERTIFICATE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    uint8_t *bytes;
    size_t size;
    int status;

    body.serial = (char *)serial;
    body.name = (char *)name;
    body.role = VIEWER;
    body.expires_wall_ms = expires_ms;
    body.certificate = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *)"DER"};
    command.wall_ms = world_wall_ms(world);
    command.body_case = FLEET__COMMAND__BODY_ADD_CLIENT;
    command.add_client = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    status = registry_apply(world->registry, bytes, size)->status;
    free(bytes);
    return status;
}

static void test_the_registry_keeps_few(void **state)
{
    struct world *world = *state;
    struct access_caller admin = local(ADMIN);
    char serial[CLIENT_SERIAL_BYTES];

    assert_int_equal(add(world, "", "x", WALL_MS + 1), -EINVAL);
    assert_int_equal(add(world, "01", "", WALL_MS + 1), -EINVAL);
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        snprintf(serial, sizeof serial, "%04x", i);
        assert_int_equal(add(world, serial, i < 2 ? "two" : "many", WALL_MS + HOUR_MS + (i == 9 ? 1 : 0)), 0);
    }
    assert_int_equal(add(world, "0009", "again", WALL_MS + HOUR_MS), -EEXIST);
    assert_int_equal(add(world, "ffff", "x", WALL_MS + HOUR_MS), -E2BIG);
    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", V1 "/client-certificates/two", NULL), 204);
    assert_true(registry_client(world->registry, "0000")->revoked);
    assert_int_equal(add(world, "ffff", "x", WALL_MS + 2 * HOUR_MS), 0); /* It replaces a revoked one. */
    assert_int_equal(add(world, "fffe", "x", WALL_MS + 2 * HOUR_MS), 0);
    assert_int_equal(add(world, "fffd", "x", WALL_MS + 2 * HOUR_MS), -E2BIG);
    world->booted_wall_ms += HOUR_MS;
    assert_int_equal(add(world, "fffd", "x", WALL_MS + 2 * HOUR_MS), 0); /* All others have expired. */
    assert_int_equal(HASH_COUNT(registry_clients(world->registry)), 4);
    assert_non_null(registry_client(world->registry, "0009"));
}

static void test_snapshot(void **state)
{
    struct world *world = *state;
    struct registry *fresh = registry_new();
    struct access_caller admin = local(ADMIN);
    _cleanup_(freep) char *serial = xstrdup(issue(world, "laptop", "operator", "1h"));
    const struct registry_client *before = registry_client(world->registry, serial), *after;
    struct registry_snapshot *snapshot;
    struct strbuf bytes = {0};

    add(world, "01", "phone", WALL_MS + HOUR_MS);
    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", V1 "/client-certificates/01", NULL), 204);
    snapshot = registry_snapshot_new(world->registry);
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(world->registry, snapshot);
    assert_int_equal(registry_restore(fresh, bytes.text, bytes.size, NULL), 0);
    after = registry_client(fresh, serial);
    assert_string_equal(after->name, "laptop");
    assert_int_equal(after->role, OPERATE);
    assert_int_equal(after->issued_wall_ms, WALL_MS);
    assert_int_equal(after->expires_wall_ms, WALL_MS + HOUR_MS);
    assert_int_equal(after->certificate_size, before->certificate_size);
    assert_memory_equal(after->certificate, before->certificate, before->certificate_size);
    assert_memory_equal(after->request_id, before->request_id, REQUEST_ID_SIZE);
    assert_false(after->revoked);
    assert_true(registry_client(fresh, "01")->revoked);
    strbuf_done(&bytes);
    registry_free(fresh);
    /* In another cluster they would be unknown. */
    fresh = registry_new();
    snapshot = registry_snapshot_for_backup(world->registry);
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(world->registry, snapshot);
    assert_int_equal(registry_restore(fresh, bytes.text, bytes.size, NULL), 0);
    assert_null(registry_clients(fresh));
    strbuf_done(&bytes);
    registry_free(fresh);
}

/* ---- the journal ---- */

static const char *field(const char *name)
{
    for (size_t i = 0; i < fields.count; i++)
        if (str_has_prefix(fields.items[i], name) && fields.items[i][strlen(name)] == '=')
            return fields.items[i] + strlen(name) + 1;
    return NULL;
}

static void test_a_change_is_written_down(void **state)
{
    struct world *world = *state;
    struct access_caller caller = client("laptop", issue(world, "laptop", "operator", "1h"), OPERATE);
    struct ask ask = {.method = "PUT",
                      .path = V1 "/units/x.service",
                      .body = "{\"desiredState\":\"inactive\"," PLAIN "}",
                      .content_type = "application/json",
                      .content_type_count = 1,
                      .request_id = "0123456789abcdef",
                      .caller = &caller,
                      .via = WORKER};

    forget_log();
    ask_raw(world, &ask);
    assert_int_equal(world->status, 201);
    assert_int_equal(lines.count, 1);
    assert_string_equal(lines.items[0], "PUT /fleet/v1/units/x.service by client laptop (operator) from test "
                                        "through machine " WORKER ": done");
    assert_string_equal(field("MESSAGE_ID"), "5e7330d110df4b119456ab505d4a1830");
    assert_string_equal(field("FLEET_CALLER"), "client laptop");
    assert_string_equal(field("FLEET_ROLE"), "operator");
    assert_string_equal(field("FLEET_SERIAL"), caller.serial);
    assert_string_equal(field("FLEET_PEER"), "test");
    assert_string_equal(field("FLEET_MACHINE"), WORKER);
    assert_string_equal(field("FLEET_METHOD"), "PUT");
    assert_string_equal(field("FLEET_PATH"), "/fleet/v1/units/x.service");
    assert_string_equal(field("FLEET_REQUEST_ID"), "30313233343536373839616263646566");
    assert_string_equal(field("FLEET_STATUS"), "201");
    assert_string_equal(field("FLEET_REASON"), "done");
}

static void test_a_refused_change_is_written_down(void **state)
{
    struct world *world = *state;
    struct access_caller admin = local(ADMIN);

    try_it(world, &admin, NULL, "DELETE", V1 "/units/x.service", NULL);
    assert_int_equal(lines.count, 1);
    assert_string_equal(lines.items[0],
                        "DELETE /fleet/v1/units/x.service by test (admin): unit does not exist");
    assert_string_equal(field("FLEET_STATUS"), "404");
    forget_log();
    try_it(world, &admin, NULL, "GET", V1 "/units", NULL); /* Reads are not logged. */
    assert_int_equal(lines.count, 0);
}

/* The client has gone, but the change may still be made. */
static void test_an_abandoned_change_is_written_down(void **state)
{
    struct world *world = *state;
    struct access_caller admin = local(ADMIN);

    world->mood = MOOD_WAIT;
    try_it(world, &admin, VOTER, "PUT", V1 "/units/x.service", "{\"desiredState\":\"inactive\"," PLAIN "}");
    assert_int_equal(lines.count, 1);
    assert_non_null(strstr(lines.items[0], "under way; the client has disconnected"));
    world_resume(world);
}

/* If a host asks the next leader, only the final outcome is logged. */
static void test_what_goes_on_elsewhere_is_not_written_down(void **state)
{
    struct world *world = *state;
    struct access_caller admin = local(ADMIN);

    world->leads = false;
    assert_int_equal(try_it(world, &admin, VOTER, "DELETE", V1 "/units/x.service", NULL), 503);
    assert_int_equal(lines.count, 0);
}

static void test_a_refusal_is_written_down(void **state)
{
    struct world *world = *state;
    struct access_caller viewer = local(VIEWER);

    try_it(world, &viewer, VOTER, "DELETE", V1 "/units/x\n<0>forged", NULL);
    assert_int_equal(lines.count, 1);
    assert_string_equal(lines.items[0],
                        "DELETE /fleet/v1/units/x?<0>forged by test (viewer) through machine " VOTER
                        ": this needs the role operator, but uid 1000 has the role viewer");
    assert_string_equal(field("MESSAGE_ID"), "c9b6fdfacc3648fbbcdf8ba0f583f3a4");
    assert_string_equal(field("FLEET_STATUS"), "403");
    assert_string_equal(field("FLEET_PATH"), "/fleet/v1/units/x?<0>forged");
    assert_string_equal(field("FLEET_REASON"),
                        "this needs the role operator, but uid 1000 has the role viewer");
}

static void test_refusals_do_not_drown_the_journal(void **state)
{
    struct world *world = *state;
    struct access_caller viewer = local(VIEWER), admin = local(ADMIN);

    for (unsigned i = 0; i < 10 * AUDIT_REFUSALS_BURST; i++)
        try_it(world, &viewer, VOTER, "DELETE", V1 "/units/x.service", NULL);
    assert_int_equal(lines.count, AUDIT_REFUSALS_BURST);
    try_it(world, &admin, VOTER, "DELETE", V1 "/units/x.service", NULL); /* Changes are always logged. */
    assert_int_equal(lines.count, AUDIT_REFUSALS_BURST + 1);
    world->now_ms += AUDIT_REFUSAL_MS;
    try_it(world, &viewer, VOTER, "DELETE", V1 "/units/x.service", NULL);
    try_it(world, &viewer, VOTER, "DELETE", V1 "/units/x.service", NULL);
    assert_int_equal(lines.count, AUDIT_REFUSALS_BURST + 2);
    assert_non_null(strstr(lines.items[lines.count - 1], "(1800 earlier refusals were not logged)"));
    world->now_ms += (uint64_t)AUDIT_REFUSALS_BURST * AUDIT_REFUSAL_MS;
    forget_log();
    for (unsigned i = 0; i < 2 * AUDIT_REFUSALS_BURST; i++)
        try_it(world, &viewer, VOTER, "DELETE", V1 "/units/x.service", NULL);
    assert_int_equal(lines.count, AUDIT_REFUSALS_BURST);
}

/* A host that passes a request on may claim anything about it, in up to 4 MiB. */
static void test_no_entry_is_long(void **state)
{
    static char endless[4 * 1024 * 1024];
    struct access_caller caller = client("", "", ADMIN);
    struct audit_event event = {.caller = &caller,
                                .peer = endless,
                                .via = WORKER,
                                .method = endless,
                                .path = endless,
                                .request_id = (const uint8_t *)"0123456789abcdef",
                                .status = 403,
                                .outcome = endless};
    struct audit_refusals refusals = {.left_out = UINT64_MAX};
    size_t size = 0;

    memset(endless, '\n', sizeof endless - 1);
    memset(caller.name, 'n', sizeof caller.name - 1);
    memset(caller.serial, 's', sizeof caller.serial - 1);
    audit_refusal(&refusals, &(struct quota_client){0}, &event, 0);
    assert_int_equal(lines.count, 1);
    assert_null(strchr(lines.items[0], '\n'));
    size = strlen(lines.items[0]);
    for (size_t i = 0; i < fields.count; i++) {
        size += strlen(fields.items[i]);
        assert_null(strchr(fields.items[i], '\n'));
    }
    print_message("the largest entry that a request can cause: %zu bytes\n", size);
    assert_in_range(size, 1, AUDIT_ENTRY_MAX);
}

/* ---- on the wire ---- */

static void test_wire(void **state)
{
    struct access_caller callers[] = {local(ADMIN),
                                      client("laptop", "0a", VIEWER),
                                      machine(WORKER),
                                      {.kind = ACCESS_OPEN, .role = ADMIN},
                                      {.kind = ACCESS_UNKNOWN}};
    char longest[PKI_ID_SIZE + 1] = "";
    struct access_caller back;
    Fleet__Caller message;

    for (size_t i = 0; i < ARRAY_SIZE(callers); i++) {
        access_to_wire(&callers[i], &message);
        access_from_wire(&message, &back);
        assert_memory_equal(&back, &callers[i], sizeof back);
    }
    memset(callers[1].fingerprint, 'f', sizeof callers[1].fingerprint);
    access_to_wire(&callers[1], &message);
    access_from_wire(&message, &back);
    assert_memory_equal(&back, &callers[1], sizeof back);
    message.fingerprint.len--;
    access_from_wire(&message, &back);
    assert_int_equal(back.kind, ACCESS_UNKNOWN);
    memset(longest, 'x', PKI_ID_SIZE);
    access_to_wire(&callers[1], &message);
    message.name = longest;
    access_from_wire(&message, &back);
    assert_int_equal(back.kind, ACCESS_UNKNOWN);
    access_to_wire(&callers[1], &message);
    message.serial = longest;
    access_from_wire(&message, &back);
    assert_int_equal(back.kind, ACCESS_UNKNOWN);
    access_to_wire(&callers[1], &message);
    message.role = PKI_ROLE_COUNT;
    access_from_wire(&message, &back);
    assert_int_equal(back.kind, ACCESS_UNKNOWN);
    assert_int_equal(back.role, PKI_ROLE_NONE);
    access_to_wire(&callers[1], &message);
    message.kind = (Fleet__CallerKind)77; /* From a newer version. */
    access_from_wire(&message, &back);
    assert_int_equal(back.kind, ACCESS_UNKNOWN);
    access_from_wire(NULL, &back);
    assert_int_equal(back.kind, ACCESS_UNKNOWN);
}

static void test_web_pages_only_read(void **state)
{
    static const char *const methods[] = {"POST", "PUT", "PATCH", "DELETE", "get", ""};

    for (size_t i = 0; i < ARRAY_SIZE(methods); i++) {
        assert_int_equal(access_check_origin(methods[i], false, NULL), 0);
        assert_int_equal(access_check_origin(methods[i], true, NULL), -EACCES);
    }
    assert_int_equal(access_check_origin("GET", true, NULL), 0);
    assert_int_equal(access_check_origin("HEAD", true, NULL), 0);
}

static void test_local_roles(void **state)
{
    assert_int_equal(access_local_role(true, false), PKI_ROLE_ADMIN);
    assert_int_equal(access_local_role(true, true), PKI_ROLE_ADMIN);
    assert_int_equal(access_local_role(false, true), PKI_ROLE_VIEWER);
    assert_int_equal(access_local_role(false, false), PKI_ROLE_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_path_has_its_role),
        cmocka_unit_test(test_no_viewer_changes_anything),
        SECURE(test_every_path_with_every_role),
        SECURE(test_every_path_through_every_host),
        SECURE(test_hosts_and_strangers_have_no_say),
        SECURE(test_without_tls),
        SECURE(test_nothing_is_said_to_those_without_a_role),
        SECURE(test_insecure_cluster),
        SECURE(test_a_removed_machine_asks_for_nothing),
        SECURE(test_reasons),
        SECURE(test_a_certificate_is_issued),
        SECURE(test_a_certificate_is_what_it_says),
        SECURE(test_a_certificate_is_the_one_that_was_issued),
        SECURE(test_a_certificate_ends),
        SECURE(test_the_last_year_of_the_ca_is_flagged),
        SECURE(test_a_scheduler_has_three_routes),
        SECURE(test_a_scheduler_acts_under_its_own_name),
        SECURE(test_a_certificate_that_a_host_cannot_know),
        SECURE(test_certificates_are_listed),
        SECURE(test_a_repeated_request),
        SECURE(test_bad_wishes),
        SECURE(test_the_registry_keeps_few),
        SECURE(test_snapshot),
        SECURE(test_a_change_is_written_down),
        SECURE(test_a_refused_change_is_written_down),
        SECURE(test_an_abandoned_change_is_written_down),
        SECURE(test_what_goes_on_elsewhere_is_not_written_down),
        SECURE(test_a_refusal_is_written_down),
        SECURE(test_refusals_do_not_drown_the_journal),
        SECURE(test_no_entry_is_long),
        cmocka_unit_test(test_wire),
        cmocka_unit_test(test_web_pages_only_read),
        cmocka_unit_test(test_local_roles),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
