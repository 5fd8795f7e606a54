/* SPDX-License-Identifier: Apache-2.0 */
/* The TLS proxy of the remote API: accepts TCP connections, does TLS 1.3 with certificates on both sides, and
 * passes plain bytes and the client's identity to the HTTP server. It runs in a thread with its own loop, so
 * that neither encryption nor a flood of clients takes the daemon's time. Handshakes run in another thread
 * (net/tls_handshake.h).
 *
 *      client === TCP, TLS ===  proxy (thread)  --- socket pair, plain --- HTTP server (the daemon's loop)
 *
 * Only clients with a valid certificate of this cluster pass. docs/design/security.md has the limits and
 * their reasons. */
#pragma once

#include <uv.h>

#include "base/err.h"
#include "fleetd/http/peer.h"
#include "net/tls_credentials.h"

/* Connections in total, and of one address (for IPv6: of one /64 network). Further ones are closed at once.
 */
#define TLS_PROXY_CONNECTIONS_MAX 512u
#define TLS_PROXY_PER_ADDRESS_MAX 64u

/* Connections without a certificate yet. For a further one, the oldest connection of the network and address
 * with the most of them is closed (base/origin.h). So a flood locks out neither other addresses nor clients
 * behind its own. */
#define TLS_PROXY_HANDSHAKES_MAX             128u
#define TLS_PROXY_HANDSHAKES_PER_ADDRESS_MAX 16u
#define TLS_PROXY_HANDSHAKE_MS               10000u

/* Memory of one connection, besides GnuTLS's own: one side is read only while the other side reads. */
#define TLS_PROXY_CHUNK       16384u
#define TLS_PROXY_BUFFERS_MAX (7 * TLS_PROXY_CHUNK)

/* The time without progress in sending to the client. When the HTTP server has closed: the time to read the
 * rest. */
#define TLS_PROXY_STALL_MS  30000u
#define TLS_PROXY_FINISH_MS 5000u

/* A connection ends so long after this host has stopped trusting the authority of the client's certificate.
 * The client that rotates the authority must get its response. */
#define TLS_PROXY_UNTRUSTED_MS 5000u

struct tls_proxy;

/* Called on the daemon's loop for each accepted client. 'fd' is the plain side of its connection; the
 * callee owns it. 'peer' is borrowed. */
typedef void tls_proxy_arrival(int fd, const struct peer *peer, void *data);

struct tls_proxy *tls_proxy_new(uv_loop_t *loop, tls_proxy_arrival *on_arrival, void *data);

/* Sets this host's certificate and its trusted authorities. Takes a reference. Open connections live on,
 * unless the new credentials do not trust the client's certificate. Before the first call all clients are
 * refused. */
void tls_proxy_set_credentials(struct tls_proxy *tls_proxy, struct tls_credentials *credentials);

/* tls_proxy_add() serves a listening TCP socket, and owns 'fd' from now on. tls_proxy_remove() stops that:
 * from this call on no client is accepted, and the address is free. Its connections live on. */
void tls_proxy_add(struct tls_proxy *tls_proxy, int fd);
void tls_proxy_remove(struct tls_proxy *tls_proxy, int fd);

/* Closes everything; on_arrival is not called any more. 'done' is called when all is closed and the proxy
 * is freed. */
void tls_proxy_close(struct tls_proxy *tls_proxy, void (*done)(void *data), void *data);

unsigned tls_proxy_connections(const struct tls_proxy *tls_proxy); /* Open ones, including handshakes. */
