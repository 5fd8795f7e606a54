/* SPDX-License-Identifier: Apache-2.0 */
/* The budgets of API clients: unprivileged clients exhaust each one, and an administrator is still served. */
#include <config.h>

#include "tests/unit/support/api-world.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/api/read_queue.h"
#include "fleetd/security/audit.h"
#include "fleetd/security/quota.h"

#define WAIT "{\"units\":[\"a.service\"],\"until\":\"gone\"}"

static struct access_caller user(uint32_t uid, enum pki_role role)
{
    return (struct access_caller){.kind = ACCESS_LOCAL, .uid = uid, .role = role};
}

static struct quota_client client_of(uint32_t uid, enum pki_role role, const char *machine)
{
    const struct access_caller caller = user(uid, role);

    return quota_client_of(&caller, "", machine);
}

/* ---- the accounts ---- */

/* Takes what many viewers on many machines can get. Returns the number of claims. */
static size_t exhaust(struct quota *quota, enum quota_resource resource, struct quota_claim *claims)
{
    const struct quota_limit *limit = quota_limit(resource);
    const uint64_t piece = limit->client / 4;
    size_t count = 0;

    for (uint32_t uid = 1; uid <= 64; uid++) {
        const char machine[] = {(char)('a' + uid % 8), '\0'};
        const struct quota_client viewer = client_of(uid, PKI_ROLE_VIEWER, machine);

        for (unsigned i = 0; i < 5; i++)
            if (quota_take(quota, resource, "", &viewer, piece, &claims[count], NULL) < 0)
                break;
        assert_in_range(claims[count].amount, 0, limit->client);
        count++;
    }
    return count;
}

static void test_a_part_of_each_resource_is_reserved(void **state)
{
    const struct quota_client root = client_of(0, PKI_ROLE_ADMIN, "b");

    for (enum quota_resource resource = 0; resource < QUOTA_RESOURCES; resource++) {
        struct quota_claim claims[64] = {0}, claim = {0};
        struct quota quota = {0};
        uint64_t used = 0;
        size_t count;

        if (resource == QUOTA_PIPE_WAITS) /* Only operators use pipes. */
            continue;
        count = exhaust(&quota, resource, claims);
        for (size_t i = 0; i < count; i++)
            used += claims[i].amount;
        assert_in_range(used, quota_limit(resource)->client + 1, quota_limit(resource)->unprivileged);
        assert_int_equal(quota_take(&quota, resource, "", &root, used / 4, &claim, NULL), 0);
        quota_release(&claim);
        for (size_t i = 0; i < count; i++)
            quota_release(&claims[i]);
        assert_int_equal(name_map_count(&quota.accounts), 0);
    }
}

static void test_a_part_is_reserved_for_actions(void **state)
{
    const uint64_t ordinary = quota_limit(QUOTA_HOST_QUERIES)->ordinary;
    struct quota_client root = client_of(0, PKI_ROLE_ADMIN, ID_A);
    struct quota_claim queries = {0}, elsewhere = {0}, action = {0};
    struct quota quota = {0};

    assert_int_equal(quota_take(&quota, QUOTA_HOST_QUERIES, ID_A, &root, ordinary, &queries, NULL), 0);
    assert_int_equal(quota_take(&quota, QUOTA_HOST_QUERIES, ID_A, &root, 1, &queries, NULL), -EAGAIN);
    assert_int_equal(quota_take(&quota, QUOTA_HOST_QUERIES, ID_B, &root, 1, &elsewhere, NULL), 0);
    root.class = QUOTA_ACTION;
    assert_int_equal(quota_take(&quota, QUOTA_HOST_QUERIES, ID_A, &root, 1, &action, NULL), 0);
    quota_release(&queries);
    quota_release(&elsewhere);
    quota_release(&action);
}

static void test_clients_without_tls_are_known_by_their_network(void **state)
{
    static const char *const rows[][2] = {
        {"10.0.0.7:4711", "address 10.0.0.7"},
        {"[2001:db8::1]:4711", "address 2001:db8::/64"},
        {"[2001:db8::ffff:2%eth0]:1", "address 2001:db8::/64"},
        {"[::ffff:10.0.0.7]:4711", "address ::ffff:10.0.0.7"},
        {"[", "address "},
    };
    const struct access_caller open = {.kind = ACCESS_OPEN, .role = PKI_ROLE_VIEWER};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct quota_client client = quota_client_of(&open, rows[i][0], NULL);

        assert_string_equal(client.name, rows[i][1]);
    }
}

/* ---- the queue of reads ---- */

/* Serves the next read, which takes 'cost_ms'. Returns its entry, or NULL. */
static struct read_entry *serve(struct read_queue *queue, uint64_t *now_ms, uint64_t cost_ms)
{
    struct read_entry *entry = read_queue_next(queue, *now_ms);

    if (entry == NULL)
        return NULL;
    read_queue_charge(queue, entry->client, *now_ms, *now_ms + cost_ms);
    read_queue_remove(queue, entry);
    *now_ms += cost_ms;
    return entry;
}

static void test_readers_take_turns(void **state)
{
    const struct quota_client greedy = client_of(1, PKI_ROLE_VIEWER, NULL),
                              modest = client_of(2, PKI_ROLE_VIEWER, NULL),
                              root = client_of(0, PKI_ROLE_ADMIN, NULL);
    struct read_entry many[10] = {0}, one = {0}, roots = {0};
    struct read_queue queue = {0};
    uint64_t now_ms = 1000;

    for (size_t i = 0; i < ARRAY_SIZE(many); i++)
        read_queue_add(&queue, &many[i], &greedy, now_ms);
    read_queue_add(&queue, &one, &modest, now_ms);
    read_queue_add(&queue, &roots, &root, now_ms);
    assert_ptr_equal(serve(&queue, &now_ms, 1), &roots);
    assert_ptr_equal(serve(&queue, &now_ms, 1), &many[0]);
    assert_ptr_equal(serve(&queue, &now_ms, READ_TURN_MS), &one);
    assert_null(serve(&queue, &now_ms, 1)); /* The loop turns first. */
    read_queue_begin_turn(&queue);
    assert_ptr_equal(serve(&queue, &now_ms, 1), &many[1]);
}

static void test_viewers_get_half_of_the_time(void **state)
{
    enum { COST_MS = 60, START_MS = 1000 };
    const struct quota_client viewer = client_of(1, PKI_ROLE_VIEWER, NULL);
    struct read_entry entries[100] = {0};
    struct read_queue queue = {0};
    uint64_t now_ms = START_MS;

    for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
        read_queue_add(&queue, &entries[i], &viewer, now_ms);
    assert_null(read_queue_expired(&queue, now_ms + READ_QUEUED_MS - 1));
    assert_non_null(read_queue_expired(&queue, now_ms + READ_QUEUED_MS));
    for (size_t i = 0; i < ARRAY_SIZE(entries); i++) {
        if (read_queue_deadline_ms(&queue) > now_ms)
            now_ms = read_queue_deadline_ms(&queue);
        read_queue_begin_turn(&queue);
        assert_non_null(serve(&queue, &now_ms, COST_MS));
    }
    assert_true(now_ms - START_MS >= 19 * ARRAY_SIZE(entries) * COST_MS / 10);
    assert_true(read_queue_deadline_ms(&queue) == UINT64_MAX);
}

/* ---- through the API ---- */

/* Returns the status; 0 if the request stays open. */
static unsigned send_as(struct world *world, struct access_caller caller, const char *method,
                        const char *path, const char *body)
{
    const struct ask ask = {.method = method,
                            .path = path,
                            .body = body,
                            .content_type = "application/json",
                            .content_type_count = 1,
                            .caller = &caller,
                            .via = ID_A};

    return ask_raw(world, &ask) != 0 ? 0 : world->status;
}

static unsigned lines;

static void count_line(int priority, const char *message, const char *const *fields)
{
    lines++;
}

static void test_viewers_exhaust_open_requests(void **state)
{
    const struct quota_limit *limit = quota_limit(QUOTA_REQUESTS);
    struct world *world = *state;
    uint64_t open = 0;

    log_set_sink(count_line);
    put(world, "a.service", "{" PLAIN "}", 201);
    for (uint32_t uid = 1; uid <= 8; uid++)
        for (uint64_t i = 0; i <= limit->client; i++)
            open += send_as(world, user(uid, PKI_ROLE_VIEWER), "POST", V1 "/wait", WAIT) == 0;
    assert_int_equal(open, limit->unprivileged_machine);
    assert_error(world, 429,
                 "too many open requests: the limit for the viewers and schedulers of one machine");
    for (unsigned i = 0; i < 300; i++)
        assert_int_equal(send_as(world, user(0, PKI_ROLE_ADMIN), "POST", V1 "/wait", WAIT), 0);
    assert_int_equal(send_as(world, user(0, PKI_ROLE_ADMIN), "PUT", V1 "/units/b.service", "{" PLAIN "}"),
                     201);
    api_yield(world->api);
    assert_int_equal(send_as(world, user(1, PKI_ROLE_VIEWER), "GET", V1 "/units", NULL), 200);
    log_set_sink(NULL);
}

static void test_viewers_exhaust_queries_to_a_machine(void **state)
{
    struct world *world = *state;
    size_t before;

    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    put(world, "a.service", "{\"desiredState\":\"launched\"," PLAIN "}", 201);
    place(world, "a.service", ID_A);
    for (uint32_t i = 0; i < 100; i++)
        send_as(world, user(1 + i % 5, PKI_ROLE_VIEWER), "GET", V1 "/journal/a.service", NULL);
    assert_has(world, "too many open queries to this machine");
    before = world->asked_count;
    assert_int_equal(before, quota_limit(QUOTA_HOST_QUERIES)->unprivileged_machine);
    assert_int_equal(send_as(world, user(0, PKI_ROLE_ADMIN), "GET", V1 "/journal/a.service", NULL), 0);
    assert_int_equal(world->asked_count, before + 1);
}

static void test_one_viewer_hides_no_refusal_of_others(void **state)
{
    struct world *world = *state;

    log_set_sink(count_line);
    lines = 0;
    for (unsigned i = 0; i < 10 * AUDIT_REFUSALS_BURST; i++)
        assert_int_equal(send_as(world, user(1, PKI_ROLE_VIEWER), "DELETE", V1 "/units/a.service", NULL),
                         403);
    assert_int_equal(lines, AUDIT_REFUSALS_BURST);
    assert_int_equal(send_as(world, user(2, PKI_ROLE_VIEWER), "DELETE", V1 "/units/a.service", NULL), 403);
    assert_int_equal(send_as(world, user(3, PKI_ROLE_OPERATOR), "PATCH", V1 "/settings", "{}"), 403);
    assert_int_equal(lines, AUDIT_REFUSALS_BURST + 2);
    log_set_sink(NULL);
}

static void test_a_scheduler_has_a_rate_of_changes(void **state)
{
    static const char body[] =
        "{\"index\":0,\"scheduler\":\"packer\",\"placements\":[{\"unit\":\"a.service\",\"machine\":\"\"}]}";
    const struct access_caller packer = {.kind = ACCESS_LOCAL, .name = "packer", .role = PKI_ROLE_SCHEDULER};
    struct world *world = *state;
    unsigned done = 0;

    log_set_sink(count_line);
    for (unsigned i = 0; i < 1000; i++)
        done += send_as(world, packer, "POST", V1 "/placements", body) == 200;
    assert_in_range(done, 100, 500);
    assert_error(world, 429, "too many changes");
    for (unsigned i = 0; i < 1000; i++)
        assert_int_equal(send_as(world, user(0, PKI_ROLE_ADMIN), "POST", V1 "/placements", body), 200);
    world->now_ms += 1000;
    assert_int_equal(send_as(world, packer, "POST", V1 "/placements", body), 200);
    log_set_sink(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_part_of_each_resource_is_reserved),
        cmocka_unit_test(test_a_part_is_reserved_for_actions),
        cmocka_unit_test(test_clients_without_tls_are_known_by_their_network),
        cmocka_unit_test(test_readers_take_turns),
        cmocka_unit_test(test_viewers_get_half_of_the_time),
        TEST(test_viewers_exhaust_open_requests),
        TEST(test_viewers_exhaust_queries_to_a_machine),
        TEST(test_one_viewer_hides_no_refusal_of_others),
        TEST(test_a_scheduler_has_a_rate_of_changes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
