/* SPDX-License-Identifier: Apache-2.0 */
/* The Unix socket through which the DNS server of this host asks its fleetd (names.h). Both sides send
 * messages, each after its 4-byte big-endian length: WatchServices in, ServiceRecords out.
 *
 * Only root, fleet-dns.service and fleet-forward.service are served. The file's group keeps other users from
 * connecting, and the peer's unit is checked, too. A client that sends nonsense, or does not read, loses its
 * connection. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

#define NAMES_GROUP       "fleet-names"              /* Of data/sysusers.d/fleet.conf. */
#define NAMES_CLIENTS_MAX 16u                        /* Connections of one role. */
#define NAMES_REQUEST_MAX (256u * 1024)              /* Bytes of one message from a client. */
#define NAMES_QUEUE_MAX   ((size_t)64 * 1024 * 1024) /* Bytes of records that wait for a client. */

enum names_role {
    NAMES_ROLE_ROOT, /* Also the user of a fleetd that does not run as root. */
    NAMES_ROLE_DNS,
    NAMES_ROLE_FORWARDER,
    NAMES_ROLE_COUNT,
};

struct names_socket;
struct names_client;

struct names_socket_callbacks {
    /* The client's data, NULL at first, are kept for the owner: names_client_data(). */
    void (*on_message)(struct names_client *client, const Fleet__WatchServices *message, void *data);
    /* Called from the loop, never inside a function of this module. The client is freed afterwards. */
    void (*on_closed)(struct names_client *client, void *data);
};

/* Fails if the socket cannot be made. */
int names_socket_new(uv_loop_t *loop, const char *path, const struct names_socket_callbacks *callbacks,
                     void *data, struct names_socket **ret, struct err *err);
/* 'done' is called from the loop. 'socket' may be NULL: then it comes from inside this call. */
void names_socket_close(struct names_socket *socket, void (*done)(void *data), void *data);

/* Queues an encoded ServiceRecords message for one client, or for all (protocol/record_queue.h). 'socket' may
 * be NULL. */
void names_client_send(struct names_client *client, const uint8_t *bytes, size_t size);
void names_socket_send(struct names_socket *socket, const uint8_t *bytes, size_t size);
void **names_client_data(struct names_client *client);
enum names_role names_client_role(const struct names_client *client);
