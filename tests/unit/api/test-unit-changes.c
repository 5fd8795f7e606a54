/* SPDX-License-Identifier: Apache-2.0 */
/* What a unit with MaySetCredential= can cost the cluster: events, journal lines, space and the leader's
 * time. */
#include <config.h>

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/api/credentials/certificates.h"
#include "pki/pki.h"
#include "protocol/base64.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/events/events.h"
#include "tests/unit/support/api-world.h"

#define MINUTE_MS ((uint64_t)60 * 1000)
#define HOUR_MS   (60 * MINUTE_MS)

/* A machine can send any name and uid with the unit. */
static const struct access_caller job = {.kind = ACCESS_LOCAL,
                                         .uid = 1000,
                                         .name = "alice",
                                         .unit = "job.service"},
                                  other = {.kind = ACCESS_LOCAL, .unit = "other.service"},
                                  root = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_ADMIN};

static unsigned lines;

static void count_line(int priority, const char *message, const char *const *fields)
{
    lines++;
}

static unsigned call(struct world *world, const struct access_caller *caller, const char *method,
                     const char *path, const char *body)
{
    world->status = 0;
    ask_raw(world,
            &(struct ask){method, path, .body = body, .content_type = "application/json",
                          .content_type_count = 1, .caller = caller, .via = caller != &root ? ID_B : NULL});
    return world->status;
}

static void add_unit(struct world *world, const char *name, const char *option)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"units\":[{\"name\":\"%s\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[%s,%s]}]}",
        name, OPTION("Service", "ExecStart", "/bin/work"), option);

    assert_int_equal(call(world, &root, "POST", V1 "/units", body), 200);
    place(world, name, ID_B);
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    log_set_sink(count_line);
    world->secure = true;
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    set_setting(world, "host_role", "none");
    add_unit(world, "job.service", OPTION("X-Fleet", "MaySetCredential", "own.*"));
    add_unit(world, "other.service", OPTION("X-Fleet", "MaySetCredential", "other.*"));
    lines = 0;
    return r;
}

/* Sets the credential PREFIX.NUMBER. Returns the status. */
static unsigned set(struct world *world, const struct access_caller *caller, const char *prefix,
                    unsigned number, const char *value)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/credentials/%s.%04u", prefix, number),
                          *text = base64_from_bytes(value, strlen(value)),
                          *body = xasprintf("{\"value\":\"%s\"}", text);

    return call(world, caller, "PUT", path, body);
}

static unsigned set_new_value(struct world *world, const struct access_caller *caller, const char *prefix,
                              unsigned number)
{
    static unsigned count;
    _cleanup_(freep) char *value = xasprintf("%u", count++);

    return set(world, caller, prefix, number, value);
}

static unsigned count_events(const struct registry *registry, enum registry_event_kind kind, const char *unit)
{
    const struct registry_event *event;
    struct event_reader reader;
    unsigned count = 0;

    event_reader_init(&reader, registry, 0);
    while ((event = event_reader_next(&reader)) != NULL)
        count += event->kind == kind && streq(event->unit, unit);
    return count;
}

static void finish_rollout(struct world *world, const char *name)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *changes[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.unit = (char *)name;
    change.revision = registry_newest_revision(registry_unit(world->registry, name))->number;
    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
    body.changes = changes;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);
}

static void test_a_unit_displaces_no_event_of_a_user(void **state)
{
    struct world *world = *state;

    assert_int_equal(set_new_value(world, &root, "own", 0), 200);
    add_unit(world, "web.service", OPTION("Service", "LoadCredential", "own.0000"));
    for (unsigned i = 0; i < REGISTRY_EVENTS_MAX / 2 + 100; i++) {
        world->now_ms += MINUTE_MS;
        assert_int_equal(set_new_value(world, &job, "own", 0), 200);
        finish_rollout(world, "web.service");
    }
    assert_true(registry_events_are_full(world->registry));
    assert_int_equal(count_events(world->registry, EVENT_SETTING_CHANGED, ""), 1);
    assert_int_equal(count_events(world->registry, EVENT_CHANGED, "other.service"), 1);
}

static void test_changes_have_a_rate(void **state)
{
    struct world *world = *state;
    unsigned done = 0;

    for (unsigned i = 0; i < 1000; i++, world->now_ms += 60)
        done += set_new_value(world, &job, "own", 0) == 200;
    assert_in_range(done, 60, 70);
    assert_error(world, 429, "too many changes: unit job.service may");
    assert_int_equal(set_new_value(world, &other, "other", 0), 200);
    assert_int_equal(set_new_value(world, &root, "own", 0), 200);
    world->now_ms += MINUTE_MS / 6;
    assert_int_equal(set_new_value(world, &job, "own", 0), 200);
}

/* As in examples/publish: each run records its attempts twice, and stores 16 certificates. */
static void test_an_issuer_orders_and_renews_all_certificates(void **state)
{
    struct world *world = *state;

    for (unsigned round = 0; round < 2; round++, world->now_ms += 24 * HOUR_MS)
        for (unsigned run = 0; run < 32; run++, world->now_ms += MINUTE_MS / 2) {
            assert_int_equal(set_new_value(world, &job, "own.attempts", 0), 200);
            for (unsigned i = 0; i < 16; i++)
                assert_int_equal(set_new_value(world, &job, "own", 16 * run + i), 200);
            assert_int_equal(set_new_value(world, &job, "own.attempts", 0), 200);
        }
}

static void test_requests_without_an_effect_flood_no_journal(void **state)
{
    struct world *world = *state;

    for (unsigned i = 0; i < 1000; i++, world->now_ms += 20)
        assert_int_equal(set(world, &job, "own", 0, "same"), 200);
    assert_int_equal(lines, 1);
    for (unsigned i = 0; i < 1000; i++, world->now_ms += 20)
        assert_int_equal(call(world, &job, "PUT", V1 "/credentials/own.a", "{"), 400);
    assert_in_range(lines, 200, 410);
}

/* Returns how many new names the unit gets. */
static unsigned fill(struct world *world, const struct access_caller *caller, const char *prefix,
                     const char *value)
{
    unsigned count = 0;

    do
        world->now_ms += MINUTE_MS;
    while (set(world, caller, prefix, count, value) == 200 && ++count <= CREDENTIALS_MAX);
    assert_int_equal(world->status, 507);
    return count;
}

static void test_a_unit_has_a_share_of_the_names(void **state)
{
    struct world *world = *state;

    assert_int_equal(fill(world, &job, "own", "a"), 1024);
    assert_has(world, "fleetctl remove-credential");
    assert_int_equal(set(world, &root, "own.more", 0, "a"), 200);
    assert_int_equal(set(world, &job, "own", 0, "longer"), 200);
    /* The last quarter is for users. */
    for (unsigned i = 0; i < 2000; i++)
        assert_int_equal(set(world, &root, "user", i, "a"), 200);
    assert_int_equal(fill(world, &other, "other", "a"), 3072 - 1025 - 2000);
}

static void test_a_unit_has_a_share_of_the_bytes(void **state)
{
    _cleanup_(freep) char *large = xasprintf("%0*d", CREDENTIAL_SIZE_MAX, 0);
    struct world *world = *state;

    assert_int_equal(fill(world, &job, "own", large), 32);
    assert_int_equal(set(world, &root, "own.more", 0, large), 200);
    large[0] = '1';
    assert_int_equal(set(world, &job, "own", 0, large), 200);
}

/* The leader parses this value for each assignment of a container. */
static void test_a_unit_sets_only_a_small_registry_auth(void **state)
{
    static const struct access_caller login = {.kind = ACCESS_LOCAL, .unit = "login.service"};
    _cleanup_(freep) char *value = xasprintf("{%*s}", 16 * 1024, ""),
                          *text = base64_from_bytes(value, strlen(value)),
                          *body = xasprintf("{\"value\":\"%s\"}", text);
    struct world *world = *state;

    add_unit(world, "login.service", OPTION("X-Fleet", "MaySetCredential", "registry-auth"));
    assert_int_equal(call(world, &login, "PUT", V1 "/credentials/registry-auth", "{\"value\":\"e30=\"}"),
                     200);
    assert_int_equal(call(world, &login, "PUT", V1 "/credentials/registry-auth", body), 413);
    assert_int_equal(call(world, &root, "PUT", V1 "/credentials/registry-auth", body), 200);
}

/* A new leader finds many values, and each takes long. */
static void test_certificates_get_a_part_of_the_leaders_time(void **state)
{
    static const uint8_t cluster_id[PKI_CLUSTER_ID_SIZE];
    _cleanup_(pki_blob_done) struct pki_blob der = {0}, pem = {0};
    _cleanup_(pki_key_freep) struct pki_key *key = NULL;
    struct world *world = *state;
    char text[256] = "";
    unsigned calls = 0;

    world->booted_wall_ms = 1800000000000;
    assert_int_equal(pki_key_new(&key, NULL), 0);
    assert_int_equal(pki_authority_new(cluster_id, key, world->booted_wall_ms, &der, NULL), 0);
    assert_int_equal(pki_to_pem(&der, 1, &pem, NULL), 0);
    for (unsigned i = 0; i < 100; i++)
        assert_int_equal(set(world, &root, "own", i, (char *)pem.data), 200);
    for (; strstr(text, "and 99 more") == NULL && calls < 100; calls++) {
        world->step_ms = 20;
        api_certificates_find_ending(world->api, text, sizeof text);
        world->now_ms += 1000;
    }
    assert_in_range(calls, 10, 20);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_certificates_get_a_part_of_the_leaders_time),
        CASE(test_a_unit_displaces_no_event_of_a_user),
        CASE(test_changes_have_a_rate),
        CASE(test_an_issuer_orders_and_renews_all_certificates),
        CASE(test_requests_without_an_effect_flood_no_journal),
        CASE(test_a_unit_has_a_share_of_the_names),
        CASE(test_a_unit_has_a_share_of_the_bytes),
        CASE(test_a_unit_sets_only_a_small_registry_auth),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
