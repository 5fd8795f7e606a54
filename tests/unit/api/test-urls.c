/* SPDX-License-Identifier: Apache-2.0 */
/* Publish=, the route table that follows from it, and MaySetCredential=. */
#include <config.h>

#include "base/alloc.h"
#include "protocol/url_probe.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/route_table.h"
#include "raftstore/registry/sites.h"
#include "tests/unit/support/api-world.h"

#define SERVICE(name, value) "," OPTION("Service", name, value)
#define FLEET(name, value)   "," OPTION("X-Fleet", name, value)
#define PUBLISH(url)         FLEET("Announce", "admin:81 http:80 dns:53/udp") FLEET("Publish", url)
#define UNIT_WITH(name, members, options)                                                                    \
    "{\"name\":\"" name "\"," members                                                                        \
    "\"apply\":true,\"desiredState\":\"launched\",\"options\":[" OPTION("Service", "ExecStart", "/bin/work") \
        options "]}"
#define UNIT(name, options) UNIT_WITH(name, "", options)

static const struct access_caller root = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_ADMIN};

static void give_address(struct world *world, const char *service, const char *address)
{
    Fleet__ServiceAddress item = FLEET__SERVICE_ADDRESS__INIT, *items[] = {&item};
    Fleet__AssignAddresses body = FLEET__ASSIGN_ADDRESSES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.service = (char *)service;
    item.address = (char *)address;
    body.addresses = items;
    body.n_addresses = 1;
    command.body_case = FLEET__COMMAND__BODY_ASSIGN_ADDRESSES;
    command.assign_addresses = &body;
    world_apply(world, &command);
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    world->secure = true;
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    set_setting(world, "service_network", "10.96.0.0/16");
    give_address(world, "api", "10.96.0.1");
    give_address(world, "web", "10.96.0.2");
    return r;
}

static void expect(struct world *world, unsigned status, struct ask ask)
{
    ask.caller = ask.caller ?: &root;
    ask.content_type = "application/json";
    ask.content_type_count = 1;
    world->status = 0;
    ask_raw(world, &ask);
    while (world->host_response != NULL && world->asked_count > 0)
        unit_answers(world, world->host_response, NULL);
    if (world->status != status)
        fail_msg("%s %s: %u %s", ask.path, ask.body ?: "", world->status, world->body);
}

static void apply(struct world *world, unsigned status, const char *units)
{
    _cleanup_(freep) char *body = xasprintf("{\"units\":[%s]}", units);

    expect(world, status, (struct ask){"POST", V1 "/units", .body = body});
}

static void store_table(struct world *world, const char *user, const char *table)
{
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.user = (char *)user;
    body.name = (char *)CREDENTIAL_ROUTES;
    body.value = (ProtobufCBinaryData){.len = strlen(table), .data = (uint8_t *)table};
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    world_apply(world, &command);
}

/* Also stores the table, as the scheduler does. */
static void assert_table(struct world *world, const char *expected)
{
    _cleanup_(freep) char *table = registry_route_table(world->registry);

    assert_string_equal(table, expected);
    store_table(world, ROUTE_TABLE_WRITER, table);
}

static void test_malformed_urls_are_refused(void **state)
{
    static const char *const values[] = {
        "a.test",
        "ftp://a.test",
        "https://",
        "https://a..test",
        "https://a.test.",
        "https://-a.test",
        "https://a_b.test",
        "https://a.test:8443",
        "https://u@a.test",
        "https://10.0.0.1",
        "https://*",
        "https://a.*.test",
        "https://%i.test",
        "https://b\xc3\xbc.test",
        "https://a.test,b.test",
        "https://a.test//",
        "https://a.test/a/../b",
        "https://a.test/?a",
        "https://a.test/#",
        "https://a.test/%0a",
        "https://a.test/${A}",
        "\\\"https://a.test/a b\\\"",
        "https://a.test https://b.test",
        "https://a.test http more",
        "https://a.test dns",
        "https://a.test other",
    };
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
        _cleanup_(freep) char *unit = xasprintf(UNIT("web.service", PUBLISH("%s")), values[i]);

        apply(world, 400, unit);
        assert_has(world, "Publish=");
    }
    apply(world, 400, UNIT("web.service", FLEET("Publish", "https://a.test")));
    set_setting(world, "service_network", "");
    apply(world, 400, UNIT("web.service", PUBLISH("https://a.test")));
    assert_has(world, "fleetctl set service_network=");
    assert_int_equal(registry_unit_count(world->registry), 0);
}

static void test_the_table(void **state)
{
    struct world *world = *state;

    apply(world, 200,
          UNIT("web.service", PUBLISH("https://A.test/") FLEET("Publish", "http://a.test admin")));
    apply(world, 200,
          UNIT("api@.service",
               FLEET("Replicas", "2") FLEET("Announce", "80%i") FLEET("Publish", "https://a.test/v1/")));
    assert_table(world, "http a.test / web 10.96.0.2 81\n"
                        "https a.test / web 10.96.0.2 80\n"
                        "https a.test /v1 api 10.96.0.1 801\n");
    expect(world, 200, (struct ask){"GET", .path = V1 "/urls/api@1.service"});
    assert_has(world, "\"state\":\"unused\",\"url\":\"https://a.test/v1\"");
    expect(world, 400, (struct ask){"PUT", V1 "/credentials/fleet.routes", .body = "{\"value\":\"\"}"});
    expect(world, 400, (struct ask){"DELETE", V1 "/credentials/fleet.routes", .query = "force=yes"});
}

#define REPLICAS(...) UNIT("web@.service", FLEET("Replicas", "2") __VA_ARGS__)
#define TCP_ROUTE     "tcp :2222 / web 10.96.0.2 22\n"

static void update_instance(struct world *world, const char *unit, const char *instance)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *changes[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.unit = (char *)unit;
    change.instances = (char **)&instance;
    change.n_instances = body.n_changes = 1;
    change.revision = registry_newest_revision(registry_unit(world->registry, unit))->number;
    body.changes = changes;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);
}

/* Otherwise the first replica could not start: the proxy of its host would keep the port for the second. */
static void test_a_tcp_port_has_no_route_once_its_replicas_begin_to_take_it(void **state)
{
    static const struct {
        const char *next;
        bool has_route;
    } rows[] = {{REPLICAS(FLEET("Announce", "2222")), false},
                {REPLICAS(FLEET("Announce", "2223")), true},
                {REPLICAS(FLEET("Announce", "2222/udp")), true},
                {REPLICAS(FLEET("Announce", "2222") FLEET("DynamicPort", "yes")), true}};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        uint64_t changes;
        void *world;

        setup(&world);
        ((struct world *)world)->host_response = "{}";
        apply(world, 200,
              REPLICAS(FLEET("Announce", "22") FLEET("DynamicPort", "yes")
                           FLEET("Publish", "tcp://a.test:2222")));
        place(world, "web@1.service", ID_A);
        place(world, "web@2.service", ID_B);
        apply(world, 200, rows[i].next);
        assert_table(world, TCP_ROUTE); /* The preparation may still fail. */
        changes = registry_route_changes(((struct world *)world)->registry);
        update_instance(world, "web@.service", "web@1.service");
        assert_true(registry_route_changes(((struct world *)world)->registry) > changes);
        assert_table(world, rows[i].has_route ? TCP_ROUTE : "");
        world_teardown(&world);
    }
}

static void test_malformed_rules_are_refused(void **state)
{
    static const char *const lines[][2] = {{"PublishAllow", "/api"},
                                           {"PublishAllow", "example.com"},
                                           {"PublishAllow", "192.0.2.1/24"},
                                           {"PublishAllow", "192.0.2.0/33"},
                                           {"PublishAllow", "192.0.2.0/"},
                                           {"PublishAllow", "192.0.2.1,192.0.2.2"},
                                           {"PublishAllow", "api 192.0.2.1"},
                                           {"PublishAllow", "/api/* ::1"},
                                           {"PublishAllow", "/admin ::1"},
                                           {"PublishAllow", "/apis ::1"},
                                           {"PublishPassword", "/api"},
                                           {"PublishPassword", "ann:secret"},
                                           {"PublishPassword", "a b"},
                                           {"PublishRedirect", "a.test"},
                                           {"PublishRedirect", "*.b.test"},
                                           {"PublishRedirect", "https://b.test"},
                                           {"PublishRedirect", "b.test c.test"}};

    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        _cleanup_(freep) char *unit = xasprintf(
            UNIT("web.service", PUBLISH("https://a.test/api") FLEET("%s", "%s")), lines[i][0], lines[i][1]);

        apply(*state, 400, unit);
        assert_has(*state, lines[i][0]);
    }
}

static void test_rules_in_the_table(void **state)
{
    struct world *world = *state;

    apply(world, 200,
          UNIT("web.service", PUBLISH("https://www.a.test") FLEET("PublishRedirect", "www") FLEET(
                                  "PublishAllow", "/Admin/ ::1") FLEET("PublishAllow", "/admin 192.0.2.0/24")
                                  FLEET("PublishAllow", "/old ::2")));
    place(world, "web.service", ID_A);
    assert_table(world, "allow web /admin ::1,192.0.2.0/24\nallow web /old ::2\n"
                        "https a.test / web 10.96.0.2 80 redirect=https://www.a.test\n"
                        "https www.a.test / web 10.96.0.2 80 guarded\n");
    apply(world, 400, UNIT("api.service", PUBLISH("https://a.test")));
    assert_has(world, "taken by web.service");
    apply(world, 200, UNIT("more.service", PUBLISH("https://www.a.test/api")));
    assert_lacks(world, "does not protect");
    apply(world, 200, UNIT("most.service", PUBLISH("https://www.a.test/admin/api")));
    assert_has(world, "PublishAllow=/admin of web.service does not protect www.a.test/admin/api");
    apply(world, 400,
          UNIT("edge.service", SERVICE("LoadCredential", "fleet.routes") FLEET("ProxyRules", "allow")));
    assert_has(world, "would ignore the PublishRedirect=");

    /* While the previous revision runs, a changed rule holds at once, and a removed one stays. */
    apply(world, 200,
          UNIT("web.service",
               SERVICE("Nice", "1") PUBLISH("https://www.a.test") FLEET("PublishAllow", "/admin ::3")));
    assert_table(world, "allow web /admin ::3\nallow web /old ::2\n"
                        "https a.test / web 10.96.0.2 80 redirect=https://www.a.test\n"
                        "https www.a.test / web 10.96.0.2 80 guarded\n");
}

static void test_a_dry_run_stores_no_credential(void **state)
{
    struct world *world = *state;
    const uint64_t version = registry_version(world->registry);

    expect(world, 200, (struct ask){"PUT", V1 "/credentials/a", .body = "{\"trialValue\":\"YQ==\"}"});
    expect(world, 400,
           (struct ask){"PUT", V1 "/credentials/a", .body = "{\"trialValue\":\"YQ==\",\"value\":\"YQ==\"}"});
    assert_int_equal(registry_version(world->registry), version);
}

static void test_a_name_has_one_service(void **state)
{
    struct world *world = *state;

    apply(world, 400,
          UNIT("web.service", PUBLISH("https://a.test")) "," UNIT("api.service", PUBLISH("https://a.test")));
    apply(world, 200, UNIT("web.service", PUBLISH("https://a.test")));
    place(world, "web.service", ID_A);
    assert_table(world, "https a.test / web 10.96.0.2 80\n");
    apply(world, 400, UNIT("api.service", PUBLISH("http://A.test/")));
    assert_has(world, "taken by web.service");

    /* One request can move the name. It stays with the revision that still runs. */
    apply(world, 200,
          UNIT("web.service", SERVICE("Nice", "1") PUBLISH("https://b.test")) "," UNIT(
              "api.service", PUBLISH("https://a.test")));
    assert_table(world, "https a.test / web 10.96.0.2 80\nhttps b.test / web 10.96.0.2 80\n");
    expect(world, 400,
           (struct ask){"POST", V1 "/rollouts",
                        .body = "{\"action\":\"rollback\",\"toRevision\":1,\"units\":[\"web.service\"]}"});
    assert_has(world, "taken by api.service");
    apply(world, 200, "{\"name\":\"web.service\",\"destroy\":true}");
    assert_table(world, "https a.test / api 10.96.0.1 80\n");
}

static void end_rollout(struct world *world, const char *unit)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *changes[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.unit = (char *)unit;
    change.instances = &change.unit;
    change.n_instances = body.n_changes = 1;
    change.revision = registry_newest_revision(registry_unit(world->registry, unit))->number;
    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
    change.healthy = true;
    body.changes = changes;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);
}

static void assert_url(struct world *world, const char *text)
{
    expect(world, 200, (struct ask){"GET", .path = V1 "/urls/web.service"});
    assert_has(world, text);
}

static void test_a_url_is_active_only_if_it_is_served(void **state)
{
    struct world *world = *state;

    expect(world, 200,
           (struct ask){"POST", V1 "/units",
                        .body = "{\"folders\":[\"/shop\"],\"origins\":[\"a\"],\"units\":[" UNIT_WITH(
                            "web.service", "\"folder\":0,", PUBLISH("https://a.test")) "]}"});
    assert_table(world, "https a.test / web 10.96.0.2 80\n");
    apply(world, 200,
          "{\"name\":\"config.service\",\"desiredState\":\"launched\",\"options\":[" OPTION(
              "Unit", "PropagatesReloadTo", "proxy.service") SERVICE("ExecStart", "/bin/work")
              SERVICE("LoadCredential", "fleet.routes") "]}");
    place(world, "config.service", ID_A);
    fake_scheduler_status(&world->scheduler, "config.service", OUTCOME_ACTIVE, ID_A, "");
    fake_scheduler_report(&world->scheduler, "config.service", ID_A, "active", true);
    world->scheduler.reports[0].details.credentials_since = UINT64_MAX;
    assert_url(world, "proxy.service does not serve on host-a");

    apply(world, 200, UNIT("proxy.service", FLEET("Global", "yes")));
    fake_scheduler_report(&world->scheduler, "proxy.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "proxy.service", ID_B, "active", true);
    assert_url(world, "config.service does not serve on host-b");
    world->scheduler.lost = ID_B;
    assert_url(world, "\"state\":\"unserved\"");
    fake_scheduler_report(&world->scheduler, "web.service", ID_A, "active", true);
    assert_url(world, "\"state\":\"active\"");
    store_table(world, ROUTE_TABLE_WRITER, "https a.test / web 10.96.0.2 81\n");
    assert_url(world, "the route table is being updated");
    end_rollout(world, "web.service");
    fake_scheduler_status(&world->scheduler, "web.service", OUTCOME_ACTIVE, ID_A, "");
    expect(world, 200, (struct ask){"GET", .path = V1 "/applications"});
    assert_has(world, "\"reason\":\"https://a.test: the route table is being updated\"");
    assert_has(world, "\"state\":\"changing\"");
}

static void set_outer_address(struct world *world, const char *id, const char *address)
{
    _cleanup_(freep) char *body = xasprintf(
        "[{\"op\":\"add\",\"path\":\"/%s/metadata/outer_ipv4\",\"value\":{\"value\":\"%s\"}}]", id, address);

    expect(world, 204, (struct ask){"PATCH", V1 "/machines", .body = body});
}

static void test_entry_hosts_have_addresses_that_lead_to_them(void **state)
{
    static const char *const useless[] = {"127.0.0.1", "169.254.0.1", "a.test"};
    struct world *world = *state;

    apply(world, 200, UNIT("web.service", PUBLISH("https://a.test")));
    assert_table(world, "https a.test / web 10.96.0.2 80\n");
    apply(world, 200,
          UNIT("proxy.service", SERVICE("LoadCredential", "fleet.routes") FLEET("Announce", "http:80")));
    place(world, "proxy.service", ID_A);
    fake_scheduler_report(&world->scheduler, "proxy.service", ID_A, "active", true);
    set_outer_address(world, ID_A, "203.0.113.1");
    set_outer_address(world, ID_B, "203.0.113.2");
    assert_url(world, "\"entryHosts\":[{\"address\":\"203.0.113.1\",\"hostname\":\"host-a\"}]");
    for (size_t i = 0; i < ARRAY_SIZE(useless); i++) {
        set_outer_address(world, ID_A, useless[i]);
        assert_url(world, "https://a.test");
        assert_lacks(world, "entryHosts");
    }
}

#define SITE(name, version) UNIT(name, SERVICE("Nice", version) PUBLISH("http://a.test"))
#define DESTROY(name)       "{\"name\":\"" name "\",\"destroy\":true}"
#define NEED_NOT_SERVE      "\"expected\":[]"
#define MUST_SERVE(advice)  "\"expected\":[{" advice "\"url\":\"http://a.test\"}]"

static int setup_proxy(void **state)
{
    const int r = setup(state);
    struct world *world = *state;

    store_table(world, ROUTE_TABLE_WRITER, "");
    apply(world, 200,
          "{\"name\":\"proxy.service\",\"desiredState\":\"launched\",\"options\":[" OPTION(
              "Service", "ExecStart", "/bin/work") SERVICE("LoadCredential", "fleet.routes")
              FLEET("Announce", "http:8000") FLEET("ProxyRules", "password redirect") "]}");
    place(world, "proxy.service", ID_A);
    fake_scheduler_status(&world->scheduler, "proxy.service", OUTCOME_ACTIVE, ID_A, "");
    fake_scheduler_report(&world->scheduler, "proxy.service", ID_A, "active", true);
    world->scheduler.reports[0].details.credentials_since = UINT64_MAX;
    fake_scheduler_report(&world->scheduler, "web.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "api.service", ID_A, "active", true);
    return r;
}

/* The proxy responds with 'status'. */
static void probe(struct world *world, const char *unit, unsigned status, const char *result)
{
    _cleanup_(freep) char *table = registry_route_table(world->registry),
                          *path = xasprintf(V1 "/urls/%s", unit),
                          *response = xasprintf("{\"status\":%u}", status),
                          *member = xasprintf("\"result\":\"%s\"", result);

    store_table(world, ROUTE_TABLE_WRITER, table);
    ask_raw(world, &(struct ask){"POST", path, .body = "{\"url\":\"http://a.test\"}", .caller = &root,
                                 .content_type = "application/json", .content_type_count = 1});
    if (world->asked_count == 0)
        fail_msg("%s", world->body);
    unit_answers(world, response, NULL);
    assert_has(world, member);
}

/* The client's host would otherwise report a slow page as a lost leader. */
static void test_a_probe_ends_before_its_request(void **state)
{
    static const struct {
        const char *path, *query;
        uint64_t wait_ms;
    } rows[] = {
        {V1 "/urls/web.service", NULL, URL_PROBE_MS},
        {V1 "/urls/web.service", "waitMs=1", URL_PROBE_MS},
        {V1 "/urls/web.service", "waitMs=25000", 25000},
        {"/v1-alpha/urls/web.service", "waitMs=999999999", URL_PROBE_MAX_MS},
    };
    struct world *world = *state;

    apply(world, 200, SITE("web.service", "1"));
    end_rollout(world, "web.service");
    probe(world, "web.service", 500, "failed");
    assert_has(world, "\"status\":500");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        ask_raw(world,
                &(struct ask){"POST", rows[i].path, rows[i].query, .body = "{\"url\":\"http://a.test\"}",
                              .caller = &root, .content_type = "application/json", .content_type_count = 1});
        assert_int_equal(world->asked_count, 1);
        assert_int_equal(world->asked[0].timeout_ms, rows[i].wait_ms + URL_PROBE_REPLY_MS);
        assert_true(world->asked[0].timeout_ms <= api_route_work_ms(rows[i].path, "POST"));
        unit_answers(world, "{\"status\":1}", NULL);
        assert_has(world, "\"timedOut\":true");
    }
}

static void test_each_revision_must_serve_once(void **state)
{
    struct world *world = *state;

    apply(world, 200, SITE("web.service", "1"));
    end_rollout(world, "web.service");
    assert_url(world, NEED_NOT_SERVE);
    probe(world, "web.service", 200, "served");
    apply(world, 200, SITE("web.service", "1"));
    assert_url(world, NEED_NOT_SERVE);

    apply(world, 200, SITE("web.service", "2"));
    probe(world, "web.service", 200, "served"); /* By the old copy. */
    end_rollout(world, "web.service");
    probe(world, "web.service", 500, "failed");
    assert_url(world, MUST_SERVE("\"rollbackTo\":0,"));
    apply(world, 200, SITE("web.service", "3"));
    end_rollout(world, "web.service");
    assert_url(world, MUST_SERVE("\"rollbackTo\":1,"));
    apply(world, 200, SITE("web.service", "1"));
    assert_url(world, MUST_SERVE(""));

    apply(world, 200, UNIT("web.service", PUBLISH("https://a.test")));
    assert_url(world, "\"expected\":[{");
    apply(world, 200, UNIT("web.service", PUBLISH("https://a.test") FLEET("Publish", "http://a.test")));
    assert_url(world, MUST_SERVE("\"rollbackTo\":4,"));
}

static void test_a_site_outlasts_its_unit(void **state)
{
    struct world *world = *state;

    apply(world, 200, SITE("api.service", "1"));
    end_rollout(world, "api.service");
    probe(world, "api.service", 200, "served");
    world->now_ms += 2 * SITE_KEPT_MS;
    apply(world, 200, SITE("web.service", "1") "," DESTROY("api.service"));
    assert_url(world, MUST_SERVE(""));
    for (unsigned late_ms = 0; late_ms < 2; late_ms++) {
        apply(world, 200, DESTROY("web.service"));
        world->now_ms += SITE_KEPT_MS + late_ms;
        apply(world, 200, SITE("web.service", "1"));
        assert_url(world, late_ms == 0 ? MUST_SERVE("") : NEED_NOT_SERVE);
    }
}

static void test_too_many_sites_displace_a_dropped_one(void **state)
{
    struct world *world = *state;
    Fleet__Served served = FLEET__SERVED__INIT, *list[] = {&served};
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    apply(world, 200, SITE("web.service", "1"));
    probe(world, "web.service", 200, "served");
    served.unit = "api.service";
    body.served = list;
    body.n_served = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &body;
    for (size_t i = 0; i < SITES_MAX; i++) {
        _cleanup_(freep) char *url = xasprintf("http://b%zu.test", i),
                              *unit = xasprintf(UNIT("api.service", PUBLISH("%s")), url);

        apply(world, 200, unit);
        served.url = url;
        world_apply(world, &command);
        apply(world, 200, DESTROY("api.service"));
    }
    assert_url(world, MUST_SERVE(""));
    apply(world, 200, UNIT("web.service", PUBLISH("http://b0.test")));
    assert_url(world, NEED_NOT_SERVE);
    apply(world, 200, UNIT("web.service", PUBLISH("http://b1.test")));
    assert_url(world, "\"expected\":[{");
}

static void test_a_url_that_needs_no_password_is_open(void **state)
{
    struct world *world = *state;

    expect(world, 200,
           (struct ask){"PUT", V1 "/credentials/publish.password.staff", .body = "{\"value\":\"YTpi\"}"});
    apply(world, 200, UNIT("web.service", PUBLISH("http://a.test") FLEET("PublishPassword", "staff")));
    probe(world, "web.service", 200, "open");
    probe(world, "web.service", 401, "served");
}

/* The proxy's response is that of the target, and no instance serves the redirected name. */
static void test_a_redirect_to_a_password_is_served(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *table = NULL;

    expect(world, 200,
           (struct ask){"PUT", V1 "/credentials/publish.password.staff", .body = "{\"value\":\"YTpi\"}"});
    apply(world, 200,
          UNIT("web.service", PUBLISH("http://b.test") FLEET("PublishPassword", "staff")
                                  FLEET("PublishRedirect", "a.test")));
    table = registry_route_table(world->registry);
    store_table(world, ROUTE_TABLE_WRITER, table);
    ask_raw(world,
            &(struct ask){"POST", V1 "/urls",
                          .body = "{\"units\":[\"web.service\"],\"only\":[\"http://a.test\"]}",
                          .caller = &root, .content_type = "application/json", .content_type_count = 1});
    unit_answers(world, "{\"status\":401,\"redirected\":true}", NULL);
    assert_has(world, "\"result\":\"served\"");
}

static void test_a_unit_sets_only_its_credentials(void **state)
{
    static const struct access_caller job = {.kind = ACCESS_LOCAL, .unit = "job.service"},
                                      other = {.kind = ACCESS_LOCAL, .unit = "other.service"};
    static const char value[] = "{\"value\":\"YQ==\"}";
    struct world *world = *state;
    const struct ask refused[] = {
        {"PUT", V1 "/credentials/own.a", .body = value, .caller = &job, .via = ID_A},
        {"PUT", V1 "/credentials/own.a", .body = value, .caller = &other, .via = ID_B},
        {"PUT", V1 "/credentials/next", .body = value, .caller = &job, .via = ID_B},
        {"PUT", V1 "/credentials/own.a", .body = "{\"value\":\"\",\"onlyOn\":[\"" ID_B "\"]}", .caller = &job,
         .via = ID_B},
        {"DELETE", V1 "/credentials/own.a", .caller = &job, .via = ID_B},
        {"GET", V1 "/deliveries/next", .caller = &job, .via = ID_B},
        {"GET", V1 "/units", .caller = &job, .via = ID_B},
    };

    set_setting(world, "host_role", "none");
    apply(world, 200, UNIT("job.service", FLEET("MaySetCredential", "own.*")) "," UNIT("other.service", ""));
    place(world, "job.service", ID_B);
    place(world, "other.service", ID_B);
    /* The rollout has not brought this revision to the machine yet. */
    apply(world, 200, UNIT("job.service", SERVICE("Nice", "1") FLEET("MaySetCredential", "next")));
    expect(world, 200,
           (struct ask){"PUT", V1 "/credentials/own.a", .body = value, .caller = &job, .via = ID_B});
    expect(world, 200, (struct ask){"GET", V1 "/deliveries/own.a", .caller = &job, .via = ID_B});
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
        expect(world, 403, refused[i]);
}

static void test_a_pattern_keeps_only_its_last_match(void **state)
{
    struct world *world = *state;

    expect(world, 200, (struct ask){"PUT", V1 "/credentials/own.a", .body = "{\"value\":\"\"}"});
    expect(world, 200, (struct ask){"PUT", V1 "/credentials/own.b", .body = "{\"value\":\"\"}"});
    apply(world, 200, UNIT("web.service", SERVICE("ImportCredential", "own.*")));
    expect(world, 204, (struct ask){"DELETE", .path = V1 "/credentials/own.a"});
    expect(world, 409, (struct ask){"DELETE", .path = V1 "/credentials/own.b"});
}

static size_t count_values(const struct world *world, const char *unit)
{
    _cleanup_(credential_list_done) struct credential_list list = {0};
    size_t count = 0;

    registry_credentials_for(world->registry,
                             &registry_unit(world->registry, unit)->requirements->credentials, &list);
    for (size_t i = 0; i < list.count; i++)
        count += registry_credential_is_set(list.items[i]);
    return count;
}

static void test_an_older_credential_keeps_the_name_of_the_table(void **state)
{
    struct world *world = *state;

    store_table(world, "uid 0", "mine");
    apply(world, 200, UNIT("old.service", SERVICE("ImportCredential", "fleet.*")));
    assert_int_equal(count_values(world, "old.service"), 1);
    apply(world, 400, UNIT("web.service", PUBLISH("https://a.test")));
    assert_has(world, "your credential fleet.routes");
    expect(world, 200, (struct ask){"PUT", V1 "/credentials/fleet.routes", .body = "{\"value\":\"\"}"});
    expect(world, 204, (struct ask){"DELETE", V1 "/credentials/fleet.routes", .query = "force=yes"});
    apply(world, 200, UNIT("proxy.service", SERVICE("LoadCredential", "fleet.routes")));
    apply(world, 200, UNIT("web.service", PUBLISH("https://a.test")));
}

static void test_no_pattern_matches_the_table(void **state)
{
    struct world *world = *state;

    expect(world, 200, (struct ask){"PUT", V1 "/credentials/own.a", .body = "{\"value\":\"\"}"});
    apply(world, 200, UNIT("web.service", SERVICE("ImportCredential", "*") PUBLISH("https://a.test")));
    assert_table(world, "https a.test / web 10.96.0.2 80\n");
    assert_int_equal(count_values(world, "web.service"), 1);
    expect(world, 200, (struct ask){"GET", .path = V1 "/urls/web.service"});
    assert_has(world, "no proxy loads");
}

static void test_a_removal_outdates_a_proxy_that_can_restart(void **state)
{
    struct world *world = *state;
    const struct registry_credential *table;

    assert_table(world, "");
    table = registry_credential(world->registry, CREDENTIAL_ROUTES);
    expect(world, 200, (struct ask){"PUT", V1 "/credentials/own.a", .body = "{\"value\":\"\"}"});
    expect(world, 200, (struct ask){"PUT", V1 "/credentials/own.b", .body = "{\"value\":\"\"}"});
    apply(world, 200,
          UNIT("proxy.service",
               SERVICE("LoadCredential", "fleet.routes") SERVICE("ImportCredential", "own.*")));
    expect(world, 204, (struct ask){"DELETE", .path = V1 "/credentials/own.a"});
    assert_true(table->since == registry_version(world->registry));
    expect(world, 204, (struct ask){"DELETE", V1 "/credentials/own.b", .query = "force=yes"});
    assert_true(table->since < registry_version(world->registry));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_malformed_urls_are_refused, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_the_table, setup, world_teardown),
        cmocka_unit_test(test_a_tcp_port_has_no_route_once_its_replicas_begin_to_take_it),
        cmocka_unit_test_setup_teardown(test_malformed_rules_are_refused, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_rules_in_the_table, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_dry_run_stores_no_credential, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_name_has_one_service, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_url_is_active_only_if_it_is_served, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_entry_hosts_have_addresses_that_lead_to_them, setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_a_probe_ends_before_its_request, setup_proxy, world_teardown),
        cmocka_unit_test_setup_teardown(test_each_revision_must_serve_once, setup_proxy, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_site_outlasts_its_unit, setup_proxy, world_teardown),
        cmocka_unit_test_setup_teardown(test_too_many_sites_displace_a_dropped_one, setup_proxy,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_a_redirect_to_a_password_is_served, setup_proxy, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_url_that_needs_no_password_is_open, setup_proxy,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_a_unit_sets_only_its_credentials, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_pattern_keeps_only_its_last_match, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_an_older_credential_keeps_the_name_of_the_table, setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_no_pattern_matches_the_table, setup, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_removal_outdates_a_proxy_that_can_restart, setup,
                                        world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
