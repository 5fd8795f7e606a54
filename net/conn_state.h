/* SPDX-License-Identifier: Apache-2.0 */
/* What the sources of the cluster port share. cluster_port.c listens and accepts; conn*.c handle one
 * connection.
 *
 *      from                 to
 *      RESOLVING            CONNECTING, CLOSED
 *      CONNECTING           HANDSHAKING (TLS), GREETING (plain text), CLOSED
 *      ARRIVED              HANDSHAKING, CLOSED
 *      HANDSHAKING          GREETING, CLOSED
 *      GREETING             OPEN, LINGERING (a refusal is being sent), CLOSED
 *      OPEN                 LINGERING (queued frames are being sent), CLOSED
 *      LINGERING            CLOSED
 *
 * In CLOSED the handles are being closed. After the last one, on_close is called and the connection is freed.
 * If the resolver cannot be cancelled, the connection is freed when it returns. */
#pragma once

#include <netdb.h>

#include "base/origin.h"
#include "net/address.h"
#include "net/cluster_port.h"
#include "net/frame.h"
#include "net/pulse.h"
#include "net/tls_handshake.h"
#include "protocol/limits.h"

#define PORT_PEER_MAX 64u /* The size of "[IPv6%scope]:port" with a NUL. */

enum conn_state {
    CONN_RESOLVING,
    CONN_CONNECTING,
    CONN_ARRIVED, /* Accepted; the peer has not begun TLS yet. */
    CONN_HANDSHAKING,
    CONN_GREETING,
    CONN_OPEN,
    CONN_LINGERING,
    CONN_CLOSED,
    CONN_STATES,
};

enum handle_state { HANDLE_NONE, HANDLE_OPEN, HANDLE_CLOSING };

enum lane_kind { LANE_ARRIVED, LANE_CONSENSUS, LANE_ORDINARY, LANE_KINDS };

/* Accepted connections whose peer is unknown, the oldest first (conn_admit.c). */
struct lane {
    struct conn *conns;
    unsigned count;
};

/* All times are of the loop's clock. */
struct port_load {
    uint64_t period_ms;                   /* When the present second began. */
    unsigned completed, completed_before; /* Handshakes of members in it, and in the one before. */
    unsigned backlog;                     /* See port_set_backlog(). */
    uint64_t booked_us;                   /* When all callers that were turned away could be served. */
    uint64_t busy_until_ms;               /* When the last of them is to call again. */
};

/* Outgoing frames, one after the other. */
struct block {
    struct block *next;
    size_t size, capacity;
    size_t sent; /* The number of bytes that TLS has already encrypted. */
    char bytes[];
};

struct conn {
    struct port *port;
    struct conn *prev, *next;               /* In port->conns. */
    struct conn *prev_dirty, *next_dirty;   /* In port->dirty. */
    const struct conn_callbacks *callbacks; /* NULL until the connection is accepted. */
    void *data;
    enum conn_state state;
    enum conn_rank rank;
    struct lane *lane; /* NULL: it was dialled, or its peer is known. */
    struct conn *lane_prev, *lane_next;
    uint64_t entered_ms; /* When it entered the lane. */
    bool dialled, has_connected, dirty, shut, finished;
    bool is_ours;       /* The caller belongs to this cluster. */
    bool other_history; /* The caller's history is outdated, so it gets a proof even with a refusal. */

    Fleet__Purpose purpose;
    uint64_t to_server_id, peer_server_id;
    uint64_t answer_ms; /* The limit for the handshake, and for the greeting. */
    char peer[ADDRESS_MAX + 1];
    struct origin origin; /* Only of an accepted connection. */
    char *reason;
    int handshake_error; /* See conn_handshake_error(). */
    uint64_t busy_ms;    /* See conn_busy_ms(). */
    Fleet__Welcome *refusal;

    uv_tcp_t tcp;
    enum handle_state tcp_state;
    uv_timer_t timer; /* The limit for the present state. */
    enum handle_state timer_state;
    uv_connect_t connect;
    uv_shutdown_t shutdown;
    uv_getaddrinfo_t resolve;
    bool resolving;
    struct addrinfo *addresses, *address; /* The resolver's addresses, and the next one to try. */
    bool is_hasty; /* The first round over several addresses: each has only a part of FIRST_ROUND_MS. */
    /* Used instead of the resolver's list if the host is an IP address. */
    struct addrinfo literal;
    struct sockaddr_storage literal_address;

    struct tls_credentials *credentials; /* NULL: plain text. */
    bool pinned;
    uint8_t pin[PKI_PIN_SIZE];
    struct tls_handshake *handshake; /* Only in HANDSHAKING. */
    struct tls_stream *tls;          /* After the handshake. */
    bool tls_ended;
    bool peer_expired;         /* Only with PURPOSE_IDENTIFY: the peer's certificate has expired. */
    bool peer_proved;          /* The peer proved in its greeting that it has an authority's key. */
    struct pki_info proved_by; /* The authority of that proof. */
    struct pki_info peer_info; /* name.kind is PKI_NOBODY if the peer showed no certificate. */

    struct frame_reader reader;

    struct block *queue, *queue_last; /* Frames that libuv does not have yet. */
    struct block *writing;            /* Frames that one uv_write() is sending. */
    uint8_t *writing_records;         /* The same, encrypted, if there is TLS. */
    size_t queued;                    /* Bytes in 'queue'. */
    uv_write_t write;
    struct pulse *pulse; /* See conn_set_pulse(). Take it back before any use of 'tls' or write to 'tcp'. */

    const char *stream_id; /* See conn_set_stream_id(). */
    bool is_spliced;       /* The connection owns 'spliced_fd'. */
    int spliced_fd;
    struct pump *pump; /* Starts when the greeting is sent. Then only the pump uses 'tcp' and 'tls'. */
};

struct port_listener {
    struct port_listener *next;
    struct port *port;
    uv_tcp_t tcp;
    bool paused;
    uint64_t waiting_since_ns; /* The end of the last batch, or the first arrival. 0: nobody waits. */
};

struct port {
    uv_loop_t *loop;
    struct port_identity identity;
    struct port_callbacks callbacks;
    void *data;
    uint64_t greeting_ms;
    struct tls_credentials *credentials; /* For new connections. NULL: plain text. */
    /* The second one is for CONN_RANK_CONSENSUS. NULL: TLS was not needed so far. */
    struct tls_handshaker *handshaker, *consensus_handshaker;
    struct pulser *pulser; /* NULL: no connection has had a pulse. */

    struct port_listener *listeners;
    char listening[PORT_PEER_MAX];
    uv_idle_t resume; /* Ends the pause of listeners. */
    struct conn *conns;
    struct lane lanes[LANE_KINDS];
    struct port_load load;
    bool leads;

    uv_prepare_t flush; /* Runs just before the loop sleeps, if 'dirty' is not empty. */
    uv_idle_t awake;    /* Keeps the loop from sleeping before 'flush' has run. */
    struct conn *dirty; /* In the order in which they are flushed. */

    uint64_t next_probe_ms; /* Of port_probe_history(). */
    uint64_t stranger_log_ms;
    unsigned strangers_unlogged;

    unsigned refs; /* Connections, listeners, 'resume', 'flush', 'awake' and the handshakers. */
    bool closing;
    void (*done)(void *data);
    void *done_data;

    char inbox[64 * 1024];         /* Received bytes that belong to no incomplete frame. */
    uint8_t plain[TLS_RECORD_MAX]; /* Decrypted bytes. */
};

/* ---- conn_state.c ---- */

void port_unref(struct port *port); /* Frees the port after its last part has ended. */
/* Logs a message about an unknown peer, at most once in ten seconds, so that strangers cannot fill the
 * journal. */
void port_log_stranger(struct port *port, const char *peer, const char *what);
/* Counts a caller that has completed a handshake with a certificate; and returns how many did lately. */
void port_count_member(struct port *port);
unsigned port_members_per_second(struct port *port);
void port_format_peer(const struct sockaddr *address, char peer[PORT_PEER_MAX]);

void conn_move(struct conn *conn, enum conn_state to);
void conn_start_timer(struct conn *conn, uint64_t ms); /* The limit for resolving, greeting or lingering. */
void conn_leave_lane(struct conn *conn);
void conn_shut(struct conn *conn, const char *reason); /* Closes at once, without sending queued frames. */
void conn_close_tcp(struct conn *conn, uv_close_cb on_closed);
/* Calls on_close when all handles are closed. */
void conn_maybe_finish(struct conn *conn);
/* Called when its handles are closed and its resolver has returned. */
void conn_free(struct conn *conn);
void conn_drop_queue(struct conn *conn);
void conn_free_blocks(struct block *block);

/* ---- conn_write.c ---- */

void conn_queue_frame(struct conn *conn, const void *bytes, size_t size);
/* Queues bytes without a frame header. */
void conn_queue_bytes(struct conn *conn, const void *bytes, size_t size);
void conn_send_pending(struct conn *conn);
/* Lends the connection to its pulse, unless the kernel has only a part of a frame. */
void conn_resume_pulse(struct conn *conn);

/* ---- conn_admit.c ---- */

/* Begins with an accepted connection. Returns libuv's errors. */
int conn_admit(struct conn *conn);

/* ---- conn_greet.c ---- */

void conn_send_hello(struct conn *conn);
void conn_receive_hello(struct conn *conn, const uint8_t *bytes, size_t size);
void conn_receive_welcome(struct conn *conn, const uint8_t *bytes, size_t size);
void conn_refuse(struct conn *conn, const char *text, const char *leader_address);

/* ---- conn_read.c ---- */

int conn_start_reading(struct conn *conn);
int conn_start_greeting(struct conn *conn);
void conn_read_secure(struct conn *conn, const uint8_t *bytes, size_t size);

/* ---- conn_secure.c ---- */

int conn_start_handshake(struct conn *conn);
/* The rank that a caller claims in its first bytes, a ClientHello. */
enum conn_rank conn_claimed_rank(const uint8_t *bytes, size_t size);

/* ---- conn.c ---- */

struct conn *conn_new(struct port *port, bool dialled);
void conn_start_dial(struct conn *conn, const char *address);
void conn_start_accepted(struct conn *conn, uv_stream_t *listener);
void conn_start_accepted_fd(struct conn *conn, int fd); /* Takes over the socket. */
