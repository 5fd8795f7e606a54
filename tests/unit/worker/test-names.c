/* SPDX-License-Identifier: Apache-2.0 */
/* Which names a host watches at the leader, and in which pieces it tells them. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/worker/discovery/names.h"
#include "fleetd/worker/discovery/names_socket.h"
#include "fleetd/worker/state.h"
#include "protocol/watch.h"

struct names_client {
    void *data;
    size_t message_count;
    bool is_forwarder;
};

static const struct names_socket_callbacks *callbacks;
static struct strlist at_leader; /* The names that the leader was told to watch. */

/* ---- instead of the socket and the session ---- */

int names_socket_new(uv_loop_t *loop, const char *path, const struct names_socket_callbacks *given,
                     void *data, struct names_socket **ret, struct err *err)
{
    callbacks = given;
    *ret = NULL;
    return 0;
}

void names_socket_close(struct names_socket *socket, void (*done)(void *data), void *data)
{
    done(data);
}

void names_client_send(struct names_client *client, const uint8_t *bytes, size_t size)
{
    client->message_count++;
}

void names_socket_send(struct names_socket *socket, const uint8_t *bytes, size_t size)
{
}

enum names_role names_client_role(const struct names_client *client)
{
    return client->is_forwarder ? NAMES_ROLE_FORWARDER : NAMES_ROLE_DNS;
}

void **names_client_data(struct names_client *client)
{
    return &client->data;
}

bool __wrap_uplink_send(struct uplink *uplink, const Fleet__SessionUp *message);

bool __wrap_uplink_send(struct uplink *uplink, const Fleet__SessionUp *message)
{
    const Fleet__WatchServices *watch = message->watch_services;

    assert_true(watch->n_added + watch->n_removed <= WATCH_PIECE_NAMES);
    for (size_t i = 0; i < watch->n_removed; i++)
        strlist_remove(&at_leader, watch->removed[i]);
    for (size_t i = 0; i < watch->n_added; i++)
        strlist_add(&at_leader, watch->added[i]);
    return true;
}

typeof(uplink_poll_silence) __wrap_uplink_poll_silence;
typeof(uplink_leader_id) __wrap_uplink_leader_id;

bool __wrap_uplink_poll_silence(struct uplink *uplink)
{
    return true;
}

const char *__wrap_uplink_leader_id(const struct uplink *uplink)
{
    return "leader";
}

/* ---- tests ---- */

static void leader_tells(struct names *names, const char *name, bool exists)
{
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT, *pointer = &record;
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;

    record.name = (char *)name;
    record.exists = exists;
    message.records = &pointer;
    message.n_records = 1;
    names_received(names, &message);
}

static void on_closed(void *data)
{
}

static void test_only_existing_names_outlive_their_clients(void **state)
{
    static char directory[] = "/nowhere";
    const struct config config = {.systemd_user = true};
    _cleanup_(strlist_done) struct strlist wanted = {0};
    Fleet__WatchServices message = FLEET__WATCH_SERVICES__INIT;
    struct names_client client = {0};
    uv_loop_t loop;
    struct worker worker = {
        .config = &config, .directory = directory, .loop = &loop, .uplink = (struct uplink *)&client};
    struct names *names;

    uv_loop_init(&loop);
    names = names_new(&worker);
    for (unsigned i = 0; i < 1000; i++)
        strlist_take(&wanted, xasprintf("n%u", i));
    strlist_add(&wanted, "not a name");
    message.added = wanted.items;
    message.n_added = wanted.count;
    callbacks->on_message(&client, &message, names);
    assert_int_equal(at_leader.count, 1000);

    strlist_done(&at_leader);
    names_session_opened(names);
    assert_int_equal(at_leader.count, 1000);

    for (unsigned i = 0; i < 900; i++) /* The others get no response. */
        leader_tells(names, wanted.items[i], i == 7);
    callbacks->on_closed(&client, names);
    assert_int_equal(at_leader.count, 1);
    assert_string_equal(at_leader.items[0], "n7");
    leader_tells(names, "n7", false);
    assert_int_equal(at_leader.count, 0);

    strlist_done(&at_leader);
    names_close(names, on_closed, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static void test_a_silent_leader_stays_out_of_the_records_when_fleetd_stops(void **state)
{
    const struct config config = {.systemd_user = true};
    Fleet__ServiceInstance first = FLEET__SERVICE_INSTANCE__INIT, second = FLEET__SERVICE_INSTANCE__INIT;
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;
    Fleet__ServiceRecords records = FLEET__SERVICE_RECORDS__INIT;
    Fleet__WatchServices watch = FLEET__WATCH_SERVICES__INIT;
    struct names_client client = {0};
    uv_loop_t loop;
    struct worker worker = {
        .config = &config, .directory = "/nowhere", .loop = &loop, .uplink = (struct uplink *)&client};
    struct names *names;

    first.machine_id = "leader";
    second.machine_id = "other";
    record.name = "web";
    record.exists = true;
    record.instances = (Fleet__ServiceInstance *[]){&first, &second};
    record.n_instances = 2;
    records.records = (Fleet__ServiceRecord *[]){&record};
    watch.added = &record.name;
    records.n_records = watch.n_added = 1;
    uv_loop_init(&loop);
    names = names_new(&worker);
    callbacks->on_message(&client, &watch, names);
    names_received(names, &records);
    client.message_count = 0;
    uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(client.message_count, 1);
    worker.uplink = NULL;
    uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(client.message_count, 1);

    callbacks->on_closed(&client, names);
    strlist_done(&at_leader);
    names_close(names, on_closed, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static void test_the_forwarder_gets_a_containers_addresses_without_a_lookup(void **state)
{
    char *hosts[] = {"db.fleet.internal:10.96.0.5", "db:10.96.0.5", "later:10.96.0.6", "bad",
                     "bad:no address"};
    const struct config config = {.systemd_user = true};
    Fleet__WatchServices hello = FLEET__WATCH_SERVICES__INIT, watch = FLEET__WATCH_SERVICES__INIT;
    struct names_client forwarder = {.is_forwarder = true};
    uv_loop_t loop;
    struct worker worker = {
        .config = &config, .directory = "/nowhere", .loop = &loop, .uplink = (struct uplink *)&forwarder};
    struct names *names;

    uv_loop_init(&loop);
    names = names_new(&worker);
    names_need(names, hosts, ARRAY_SIZE(hosts));
    assert_int_equal(at_leader.count, 2);
    strlist_done(&at_leader);
    names_session_opened(names);
    assert_int_equal(at_leader.count, 2);

    /* After a boot, the records may come before fleet-forward. It gets one, and the lost machines. */
    leader_tells(names, "10.96.0.5", true);
    leader_tells(names, "10.96.0.6", false);
    hello.forwards = true;
    callbacks->on_message(&forwarder, &hello, names);
    assert_int_equal(forwarder.message_count, 2);
    leader_tells(names, "10.96.0.6", true);
    assert_int_equal(forwarder.message_count, 3);

    /* A service that is destroyed and applied again. Each change comes once. */
    watch.added = watch.removed = (char *[]){"10.96.0.5"};
    watch.n_added = 1;
    callbacks->on_message(&forwarder, &watch, names);
    forwarder.message_count = 0;
    names_need(names, hosts, 2);
    leader_tells(names, "10.96.0.5", true);
    leader_tells(names, "10.96.0.5", false);
    assert_int_equal(forwarder.message_count, 2);
    watch.n_added = 0;
    watch.n_removed = 1;
    callbacks->on_message(&forwarder, &watch, names);
    leader_tells(names, "10.96.0.5", true);
    assert_int_equal(forwarder.message_count, 3);

    callbacks->on_closed(&forwarder, names);
    strlist_done(&at_leader);
    names_close(names, on_closed, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_existing_names_outlive_their_clients),
        cmocka_unit_test(test_a_silent_leader_stays_out_of_the_records_when_fleetd_stops),
        cmocka_unit_test(test_the_forwarder_gets_a_containers_addresses_without_a_lookup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
