/* SPDX-License-Identifier: Apache-2.0 */
/* Runs TLS handshakes in a separate thread, because they are expensive and the peer is still unknown. Beyond
 * TLS_HANDSHAKES_MAX handshakes, a new one displaces the oldest incoming one, because a
 * real host needs only milliseconds.
 *
 * The thread uses a duplicate of the socket's descriptor. Meanwhile the owner may close the socket, but not
 * use it. After the handshake the owner continues with a tls_stream, without this thread. A refused peer gets
 * a TLS alert (tls_alert.h). For this, the duplicate stays open for up to TLS_LINGER_MS after the result.
 *
 * TLS 1.3 only, with ALPN, without tickets, early data and resumption. The certificates are those of pki/.
 * Any server on a libuv loop can use this, with its own protocols. */
#pragma once

#include <uv.h>

#include "net/tls_credentials.h"
#include "net/tls_stream.h"

#define TLS_THREAD_NICE 5
#define TLS_LINGER_MS   1000u

struct tls_handshaker; /* The thread. */
struct tls_handshake;  /* One connection in it. */

/* Which certificate a server demands for a protocol. */
enum tls_demand {
    TLS_DEMAND_NOTHING, /* It does not ask for a certificate. */
    TLS_DEMAND_IF_ANY,  /* The client may have no certificate, but an invalid one is refused. */
    TLS_DEMAND_CERTIFICATE,
};

/* An ALPN protocol. */
struct tls_protocol {
    const char *name;
    enum tls_demand demand;
    bool takes_expired; /* The peer's certificate is accepted if its only fault is its expiry. */
};

enum { TLS_TAKE_MACHINES = 1 << 0, TLS_TAKE_CLIENTS = 1 << 1 };

struct tls_options {
    bool client;
    struct tls_credentials *credentials; /* A reference is taken. A server needs a certificate. */
    /* The protocols in the order of preference. They must exist until
     * the result. */
    const struct tls_protocol *protocols;
    size_t protocol_count;
    bool protocol_optional; /* Server: a client without ALPN gets the first protocol. */
    unsigned take;          /* The accepted kinds of certificates: TLS_TAKE_*. */
    /* Client: the server's authority must fit 'pin' instead of the credentials' roots. */
    bool pinned;
    uint8_t pin[PKI_PIN_SIZE];
    uint64_t timeout_ms; /* The limit for the whole handshake. */
};

/* 'r' is 0 or one of these errors:
 *   -EPROTONOSUPPORT   the peer does not use TLS. A server gets its first byte, which stays in the socket
 *   -EKEYEXPIRED       the peer's certificate or its authority has expired
 *   -EKEYREJECTED      the peer's certificate is damaged, or belongs to another cluster
 *   -EACCES            this kind of certificate is not accepted here
 *   -ENOKEY            the peer must have a certificate, and shows none
 *   -ECONNABORTED      the peer refused the connection, and 'text' says why
 *   -ENOBUFS           the handshake was displaced (TLS_HANDSHAKES_MAX)
 *   -ETIMEDOUT, -ECONNRESET and other errors of sockets
 *   -EPROTO            anything else
 *
 * 'text' is for people and begins with "the other side". */
struct tls_result {
    int r;
    const char *text;
    uint8_t first_byte;
    uint64_t busy_ms; /* See tls_alert_busy_ms(). */
    /* NULL if r < 0. The callback may take it with TAKE_PTR(), otherwise it is freed. */
    struct tls_stream *stream;
    const struct tls_protocol *protocol; /* The agreed protocol. */
    const struct pki_info *peer;         /* NULL: the peer showed no certificate. */
    bool peer_expired;                   /* See tls_protocol.takes_expired. */
};

/* The result is borrowed for the call. */
typedef void tls_handshake_callback(struct tls_result *result, void *data);

/* Results arrive on this loop. 'nice' is TLS_THREAD_NICE, or 0 for the priority of the loop. */
struct tls_handshaker *tls_handshaker_new(uv_loop_t *loop, int nice);

/* Ends all handshakes without callbacks, then calls 'done'. */
void tls_handshaker_close(struct tls_handshaker *handshaker, void (*done)(void *data), void *data);

/* Starts a handshake on a connected, non-blocking socket. The callback is called exactly once, after this
 * call, unless the handshake is cancelled. Returns a negative errno if there is no free descriptor. */
int tls_handshake_start(struct tls_handshaker *handshaker, int fd, const struct tls_options *options,
                        tls_handshake_callback *callback, void *data, struct tls_handshake **ret);

/* Prevents the callback. Must be called before it. */
void tls_handshake_cancel(struct tls_handshake *handshake);

/* The number of handshakes that were not dropped. */
unsigned tls_handshaker_count(const struct tls_handshaker *handshaker);
