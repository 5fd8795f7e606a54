/* SPDX-License-Identifier: Apache-2.0 */
/* The sockets on which the API is served, and their change by a reload: sockets that systemd has passed
 * (socket activation), the Unix socket of 'api_socket', and the addresses of 'api_listen' and
 * 'api_http_listen'.
 *
 * 1. All passed sockets are served, Unix or TCP, as long as the daemon runs. If one cannot be served,
 *    because it is no listening stream socket, the journal says why.
 * 2. 'api_socket' is opened as well, unless a passed socket is the same file, under whatever name.
 * 3. TCP uses TLS (tls_proxy.h) with this host's credentials. Without TLS are only 'api_http_listen',
 *    'metrics_listen' and, for a laboratory, an 'insecure' cluster.
 * 4. A socket that is removed accepts no new clients; its connections live on. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "fleetd/http/server.h"
#include "net/tls_credentials.h"

struct listeners;

/* 'server' is borrowed. Call listeners_end() before it is closed. */
struct listeners *listeners_new(uv_loop_t *loop, struct http_server *server, bool insecure);

/* Sets this host's certificate and key for TLS. Takes a reference. */
void listeners_set_credentials(struct listeners *listeners, struct tls_credentials *credentials);

/* listeners_end() stops the use of the server. listeners_close() frees the listeners when the server is
 * closed. Socket files stay: the next start replaces them. */
void listeners_end(struct listeners *listeners);
void listeners_close(struct listeners *listeners, void (*done)(void *data), void *data);

/* Serves the descriptors from 'first' to 'first' + 'count' - 1, and owns them from now on, even if one
 * cannot be served. 'names' are systemd's names for them (FileDescriptorName=). */
void listeners_take_passed(struct listeners *listeners, int first, int count, char *const *names);

/* Replaces the Unix socket by this one ("": none). It belongs to 'group' (http_find_group()); 'others' may
 * read. If somebody has removed the socket's file, it is created again. On failure the old socket stays. */
int listeners_set_socket(struct listeners *listeners, const char *path, gid_t group, bool others,
                         struct err *err);

/* Opens the socket for MaySetCredential=. All users can connect, and none has a role there. */
int listeners_open_for_units(struct listeners *listeners, const char *path, struct err *err);

/* Replaces the address of 'api_listen' ("": none). On failure the old one stays. */
int listeners_set_address(struct listeners *listeners, const char *address, struct err *err);

/* Replaces the address of 'api_http_listen', which never uses TLS. 'role' is the role of all its clients. */
int listeners_set_http(struct listeners *listeners, const char *address, enum pki_role role, struct err *err);

/* Replaces the address of 'metrics_listen', which never uses TLS. Its clients have no role
 * (fleetd/monitoring.h). */
int listeners_set_metrics(struct listeners *listeners, const char *address, struct err *err);

/* Calls 'each' for every path or address on which the API is served, in a defined order. */
void listeners_each(const struct listeners *listeners, void (*each)(const char *place, void *data),
                    void *data);
