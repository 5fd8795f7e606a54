/* SPDX-License-Identifier: Apache-2.0 */
/* Notices, and what a unit may do with MayNotify=, MayRead= and MayClaim=. */
#include <config.h>

#include "base/alloc.h"
#include "raftstore/registry/notices.h"
#include "tests/unit/support/api-world.h"

#define FLEET(name, value) OPTION("X-Fleet", name, value)
#define STATE(name)        OPTION("Service", "StateDirectory", name)

static const struct access_caller saver = {.kind = ACCESS_LOCAL, .unit = "saver.service"},
                                  pager = {.kind = ACCESS_LOCAL, .unit = "pager.service"},
                                  root = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_ADMIN};

static unsigned call(struct world *world, const struct access_caller *caller, const char *method,
                     const char *path, const char *body)
{
    world->status = 0;
    ask_raw(world,
            &(struct ask){method, path, .body = body, .content_type = "application/json",
                          .content_type_count = 1, .caller = caller, .via = caller != &root ? ID_B : NULL});
    return world->status;
}

static void add_unit(struct world *world, const char *name, const char *options, const char *machine_id)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"units\":[{\"name\":\"%s\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[%s,%s]}]}",
        name, OPTION("Service", "ExecStart", "/bin/work"), options);

    assert_int_equal(call(world, &root, "POST", V1 "/units", body), 200);
    place(world, name, machine_id);
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    world->secure = true;
    world->booted_wall_ms = 1000000;
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    set_setting(world, "host_role", "none");
    set_setting(world, "sticky_state", "yes");
    add_unit(world, "saver.service", FLEET("MayNotify", "backup*") "," FLEET("MayRead", "data"), ID_B);
    add_unit(world, "pager.service", FLEET("MayRead", "problems"), ID_B);
    add_unit(world, "near.service", STATE("near"), ID_B);
    add_unit(world, "far.service", STATE("far"), ID_A);
    return r;
}

static unsigned notify(struct world *world, const struct access_caller *caller, const char *topic,
                       const char *unit, const char *members)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/notices/%s", topic),
                          *body = xasprintf("{\"unit\":\"%s\"%s}", unit, members);

    return call(world, caller, "PUT", path, body);
}

static void test_a_unit_speaks_only_for_its_machine(void **state)
{
    struct world *world = *state;

    assert_int_equal(notify(world, &saver, "backup", "", ""), 204);
    assert_int_equal(notify(world, &saver, "backup.more", "near.service", ""), 204);
    assert_int_equal(notify(world, &saver, "backup", "far.service", ""), 403);
    assert_int_equal(notify(world, &saver, "backup", "pager.service", ""), 403);
    assert_int_equal(notify(world, &saver, "backup", "absent.service", ""), 403);
    assert_int_equal(notify(world, &saver, "primary", "", ""), 403);
    assert_int_equal(notify(world, &pager, "backup", "", ""), 403);
    assert_int_equal(name_map_count(registry_notices(world->registry)), 2);
    assert_int_equal(notify(world, &root, "backup", "far.service", ""), 204);
    assert_int_equal(notify(world, &root, "backup", "absent.service", ""), 404);
    assert_int_equal(notify(world, &root, "a b", "far.service", ""), 400);
    assert_int_equal(notify(world, &root, "backup", "far.service", ",\"severity\":\"bad\""), 400);
}

static void test_a_unit_reads_only_what_it_names(void **state)
{
    struct world *world = *state;

    assert_int_equal(call(world, &pager, "GET", V1 "/problems", NULL), 200);
    assert_int_equal(call(world, &pager, "GET", V1 "/data", NULL), 403);
    assert_int_equal(call(world, &saver, "GET", V1 "/problems", NULL), 403);
    assert_int_equal(call(world, &saver, "GET", V1 "/notices", NULL), 403);
    assert_int_equal(call(world, &saver, "DELETE", V1 "/credentials/backup", NULL), 403);
    assert_int_equal(call(world, &saver, "GET", V1 "/data", NULL), 200);
    assert_has(world, "near.service");
    assert_lacks(world, "far.service");
}

static void test_a_unit_claims_only_free_values_for_its_machine(void **state)
{
    static const struct access_caller seat = {.kind = ACCESS_LOCAL, .unit = "seat.service"};
    struct world *world = *state;
    unsigned status = 0;

    add_unit(world, "seat.service", FLEET("MayClaim", "seat") "," FLEET("MayRead", "machines"), ID_B);
    assert_int_equal(call(world, &root, "PATCH", V1 "/machines",
                          "[{\"op\":\"add\",\"path\":\"/" ID_A "/metadata/seat\",\"value\":\"1\"}]"),
                     204);
    assert_int_equal(call(world, &seat, "PUT", V1 "/claims/seat", "{\"value\":\"1\"}"), 409);
    assert_int_equal(call(world, &seat, "PUT", V1 "/claims/seat", "{\"value\":\"\"}"), 400);
    assert_int_equal(call(world, &seat, "PUT", V1 "/claims/zone", "{\"value\":\"2\"}"), 403);
    assert_int_equal(call(world, &pager, "PUT", V1 "/claims/seat", "{\"value\":\"2\"}"), 403);
    assert_int_equal(call(world, &root, "PUT", V1 "/claims/seat", "{\"value\":\"2\"}"), 400);
    assert_int_equal(call(world, &seat, "PATCH", V1 "/machines", "[]"), 403);
    for (unsigned i = 0; i < 200; i++, world->now_ms += 100) /* The same value again costs nothing. */
        assert_int_equal(call(world, &seat, "PUT", V1 "/claims/seat", "{\"value\":\"2\"}"), 204);
    assert_string_equal(registry_machine(world->registry, ID_A)->override_labels[0].value, "1");
    assert_int_equal(call(world, &pager, "GET", V1 "/machines", NULL), 403);
    assert_int_equal(call(world, &seat, "GET", V1 "/machines", NULL), 200);
    assert_lacks(world, "storedMetadata");
    ask_raw(world, &(struct ask){"GET", V1 "/machines", .query = "stored=yes", .caller = &seat, .via = ID_B});
    assert_has(world, "\"storedMetadata\":{\"seat\":\"2\"}");
    for (unsigned i = 0; i < 200; i++, world->now_ms += 100)
        status = call(world, &seat, "PUT", V1 "/claims/seat",
                      i % 2 == 0 ? "{\"value\":\"3\"}" : "{\"value\":\"4\"}") == 429
                     ? 429
                     : status;
    assert_int_equal(status, 429);
    assert_true(world->proposals < 140);
}

static void test_a_group_has_all_writers(void **state)
{
    struct world *world = *state;

    add_unit(world, "tied.service", STATE("tied") "," FLEET("MachineOf", "near.service"), ID_B);
    add_unit(world, "inner.service", STATE("near/inner"), ID_B);
    assert_int_equal(call(world, &saver, "GET", V1 "/data", NULL), 200);
    assert_has(world, "\"directories\":[\"near\",\"tied\"],\"requiredCount\":0,"
                      "\"units\":[\"inner.service\",\"near.service\",\"tied.service\"]");
}

static void test_a_failure_keeps_the_last_good_time(void **state)
{
    struct world *world = *state;
    const uint64_t good_ms = world_wall_ms(world);

    notify(world, &saver, "backup", "near.service", ",\"ttlMs\":5000");
    world->now_ms += 6000;
    call(world, &root, "GET", V1 "/notices", NULL);
    assert_has(world, "\"state\":\"overdue\"");
    notify(world, &saver, "backup", "near.service", ",\"severity\":\"error\",\"text\":\"no\\nspace\"");
    call(world, &root, "GET", V1 "/notices", NULL);
    assert_has(world, "\"state\":\"error\",\"text\":\"no space\"");
    assert_int_equal(registry_notice(world->registry, "near.service", "backup")->good_wall_ms, good_ms);
}

static void test_notices_end_with_their_unit_and_their_author(void **state)
{
    struct world *world = *state;

    notify(world, &saver, "backup", "near.service", "");
    notify(world, &root, "own", "near.service", "");
    assert_int_equal(call(world, &root, "DELETE", V1 "/units/saver.service", NULL), 204);
    assert_int_equal(registry_notices_of(world->registry, "near.service")->count, 1);
    assert_int_equal(call(world, &root, "DELETE", V1 "/units/near.service", NULL), 204);
    assert_int_equal(name_map_count(registry_notices(world->registry)), 0);
}

static void test_a_snapshot_has_the_notices(void **state)
{
    struct world *world = *state;
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    struct registry_snapshot *snapshot;
    const struct registry_notice *notice;
    struct registry *copy = registry_new();

    notify(world, &saver, "backup", "near.service", ",\"ttlMs\":5000,\"text\":\"words\"");
    snapshot = registry_snapshot_new(world->registry);
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(world->registry, snapshot);
    assert_int_equal(registry_restore(copy, bytes.text, bytes.size, NULL), 0);
    notice = registry_notice(copy, "near.service", "backup");
    assert_string_equal(notice->text, "words");
    assert_string_equal(notice->author, "saver.service");
    assert_int_equal(notice->ttl_ms, 5000);
    assert_int_equal(notice->good_wall_ms, world_wall_ms(world));
    registry_free(copy);
}

static void test_notices_have_limits(void **state)
{
    struct world *world = *state;
    unsigned before;

    for (unsigned i = 0; i <= NOTICES_PER_UNIT_MAX; i++) {
        _cleanup_(freep) char *topic = xasprintf("t%u", i);

        assert_int_equal(notify(world, &root, topic, "far.service", ""),
                         i < NOTICES_PER_UNIT_MAX ? 204 : 507);
    }
    before = world->proposals;
    for (unsigned i = 0; i < 5; i++, world->now_ms += 1000)
        notify(world, &saver, "backup.same", "", ",\"text\":\"same\"");
    assert_int_equal(world->proposals, before + 1);
    for (unsigned i = 0; i < 3000; i++, world->now_ms += 200) /* Ten minutes. */
        notify(world, &saver, "backup", "", i % 2 == 0 ? "" : ",\"clear\":true");
    assert_in_range(world->proposals - before, 100, 500);
}

#define WARNING ",\"severity\":\"warning\""

static void test_a_proxy_only_warns_of_sites_and_only_for_a_while(void **state)
{
    static const struct access_caller proxy = {.kind = ACCESS_LOCAL, .unit = "proxy.service"};
    struct world *world = *state;
    unsigned before;

    set_setting(world, "service_network", "10.96.0.0/16");
    add_unit(world, "proxy.service",
             OPTION("Service", "LoadCredential", "fleet.routes") "," FLEET("MayNotify", "backup*"), ID_B);
    add_unit(world, "Web.service", FLEET("Announce", "80") "," FLEET("Publish", "http://a.test"), ID_A);
    add_unit(world, "db.service", FLEET("Announce", "81"), ID_A);
    assert_int_equal(notify(world, &saver, "backup", "Web.service", WARNING), 403);
    assert_int_equal(notify(world, &proxy, "backup", "db.service", WARNING), 403);
    assert_int_equal(notify(world, &proxy, "backup", "Web.service", ",\"severity\":\"error\""), 403);
    assert_int_equal(notify(world, &root, "backup.own", "Web.service", ""), 204);
    assert_int_equal(notify(world, &proxy, "backup.own", "Web.service", WARNING), 403);

    before = world->proposals;
    for (unsigned i = 0; i < 60; i++, world->now_ms += 1000)
        assert_int_equal(notify(world, &proxy, "backup", "web.service", WARNING), 204);
    assert_int_equal(world->proposals - before, 4);
    call(world, &root, "GET", V1 "/notices", NULL);
    assert_has(world, "warning");
    world->now_ms += NOTICE_PROXY_TTL_MS;
    call(world, &root, "GET", V1 "/notices", NULL);
    assert_lacks(world, "warning");
}

static void test_a_text_has_no_login(void **state)
{
    static const struct {
        const char *json, *stored; /* NULL: the same. */
    } cases[] = {
        {"at s3:https://bob:pw@vault/r: refused", "at s3:https://***@vault/r: refused"},
        {"parse \\\"http://bob:ab/cd@vault:1/r/\\\": invalid port \\\":ab\\\" after host",
         "parse \"http://***@vault:1/r/\": invalid port \"***\" after host"},
        {"parse \\\"http://bob:a b@c\\\\\\\"d@vault/\\\" of web@1", "parse \"http://***@vault/\" of web@1"},
        {"parse \\\"http://bob:ab\\\": invalid port \\\":ab\\\"",
         "parse \"http://***\": invalid port \"***\""},
        {"a://token@one b://:12/3@4@[::1]:5", "a://***@one b://***@[::1]:5"},
        {"https://site/@ann, http://[::1]:80/ and http://site:80: web@1 <ops@site> ://", NULL},
    };
    struct world *world = *state;
    _cleanup_(freep) char *cut = xasprintf(",\"text\":\"%0380d a://secret%030d@vault\"", 0, 0);

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf(",\"text\":\"%s\"", cases[i].json);

        assert_int_equal(notify(world, &saver, "backup", "", text), 204);
        assert_string_equal(registry_notice(world->registry, "saver.service", "backup")->text,
                            cases[i].stored ?: cases[i].json);
    }
    assert_int_equal(notify(world, &saver, "backup", "", cut), 204);
    assert_null(strstr(registry_notice(world->registry, "saver.service", "backup")->text, "secret"));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_a_unit_speaks_only_for_its_machine),
        CASE(test_a_unit_reads_only_what_it_names),
        CASE(test_a_unit_claims_only_free_values_for_its_machine),
        CASE(test_a_group_has_all_writers),
        CASE(test_a_failure_keeps_the_last_good_time),
        CASE(test_notices_end_with_their_unit_and_their_author),
        CASE(test_a_snapshot_has_the_notices),
        CASE(test_notices_have_limits),
        CASE(test_a_text_has_no_login),
        CASE(test_a_proxy_only_warns_of_sites_and_only_for_a_while),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
