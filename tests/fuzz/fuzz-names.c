/* SPDX-License-Identifier: Apache-2.0 */
/* What two clients of /run/fleet/names.sock and the leader send to a host: for each message its sender (0, 1;
 * 2: the leader; 3: the first client leaves), its 2-byte big-endian size, and its bytes. A client gets
 * records only of names that it watches. */
#include <config.h>

#include <assert.h>

#include "base/cleanup.h"
#include "fleetd/worker/discovery/names_socket.h"
#include "fleetd/worker/state.h"
#include "protocol/decode.h"
#include "tests/fuzz/fuzz.h"

struct names_client {
    void *data;
    struct strlist watched;
    bool forwards; /* It also gets the records of all service addresses. */
};

static struct names_client clients[2];
static const struct names_socket_callbacks *callbacks;
static void *callbacks_data;

/* ---- instead of names_socket.c ---- */

int names_socket_new(uv_loop_t *loop, const char *path, const struct names_socket_callbacks *given,
                     void *data, struct names_socket **ret, struct err *err)
{
    callbacks = given;
    callbacks_data = data;
    *ret = NULL;
    return 0;
}

void names_socket_close(struct names_socket *socket, void (*done)(void *data), void *data)
{
    done(data);
}

void names_client_send(struct names_client *client, const uint8_t *bytes, size_t size)
{
    Fleet__ServiceRecords *message = decode(&fleet__service_records__descriptor, bytes, size);

    assert(message != NULL);
    for (size_t i = 0; i < message->n_records; i++)
        assert(strlist_has(&client->watched, message->records[i]->name) ||
               (client->forwards && message->records[i]->address[0] != '\0'));
    decode_free(message);
}

void names_socket_send(struct names_socket *socket, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
        names_client_send(&clients[i], bytes, size);
}

enum names_role names_client_role(const struct names_client *client)
{
    return NAMES_ROLE_ROOT;
}

void **names_client_data(struct names_client *client)
{
    return &client->data;
}

/* ---- the input ---- */

static void client_sends(struct names_client *client, const uint8_t *bytes, size_t size)
{
    Fleet__WatchServices *message = decode(&fleet__watch_services__descriptor, bytes, size);

    if (message == NULL)
        return;
    for (size_t i = 0; i < message->n_removed; i++)
        strlist_remove(&client->watched, message->removed[i]);
    for (size_t i = 0; i < message->n_added; i++)
        strlist_add(&client->watched, message->added[i]);
    client->forwards = client->forwards || message->forwards;
    callbacks->on_message(client, message, callbacks_data);
    decode_free(message);
}

static void client_leaves(struct names_client *client)
{
    callbacks->on_closed(client, callbacks_data);
    assert(client->data == NULL);
    strlist_done(&client->watched);
    *client = (struct names_client){0};
}

static void leader_sends(struct names *names, const uint8_t *bytes, size_t size)
{
    Fleet__ServiceRecords *message = decode(&fleet__service_records__descriptor, bytes, size);

    if (message != NULL)
        names_received(names, message);
    decode_free(message);
}

static void on_closed(void *data)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char directory[] = "/nowhere";
    const struct config config = {.systemd_user = true};
    uv_loop_t loop;
    struct worker worker = {.config = &config, .directory = directory, .loop = &loop};
    struct names *names;

    uv_loop_init(&loop);
    names = names_new(&worker);

    while (size >= 3) {
        const size_t told = (size_t)data[1] << 8 | data[2], length = told < size - 3 ? told : size - 3;

        if (data[0] < 2)
            client_sends(&clients[data[0]], data + 3, length);
        else if (data[0] == 2)
            leader_sends(names, data + 3, length);
        else
            client_leaves(&clients[0]);
        data += 3 + length;
        size -= 3 + length;
    }
    for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
        client_leaves(&clients[i]);
    names_close(names, on_closed, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    return 0;
}
