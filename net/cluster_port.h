/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster port: all connections between hosts, with TLS. A connection carries frames: a 4-byte big-endian
 * length, then the message. The side that dials sends a Hello, and the other side answers with a Welcome or a
 * refusal. Then messages flow.
 *
 *      dial:    RESOLVING -> CONNECTING -> HANDSHAKING -> GREETING (Hello sent) -> OPEN -> CLOSED
 *      accept:                  ARRIVED -> HANDSHAKING -> GREETING (awaits Hello) -> OPEN -> CLOSED
 *
 * The port protects itself against other clusters and protocols, too large frames, peers that do not greet
 * (PORT_GREETING_MS), too many callers (conn_admit.c), and peers that do not read (CONN_QUEUE_MAX,
 * TCP_USER_TIMEOUT). TLS handshakes run in separate threads (tls_handshake.h), everything else on the loop's
 * thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "base/err.h"
#include "base/origin.h"
#include "pki/pki.h"
#include "protocol/fleet.pb-c.h"
#include "protocol/history.h"

#define PORT_PROTOCOL 1u
/* The limit for each step: resolving the name, connecting to one address, TLS, the greeting. */
#define PORT_GREETING_MS 5000u
#define PORT_LINGER_MS   1000u

struct port;
struct conn;
struct tls_credentials;

/* This host's data for every Hello and Welcome. Copied. */
struct port_identity {
    bool has_cluster; /* Without a cluster, the port connects only to join one. */
    uint8_t cluster_id[16];
    uint64_t server_id;
    char machine_id[33];
    uint8_t boot_id[16];
    uint32_t level; /* This host's feature level (raftstore/registry/feature_level.h). */
    /* The cluster's feature level. A host with a lower one may not take part in consensus. */
    uint32_t level_needed;
    struct cluster_history history; /* Raft connects only hosts with the same history. */
    bool has_log;                   /* This host has a log of that history. */
    bool moved;                     /* See port_callbacks.on_moved. */
};

/* Who gets a TLS handshake when many peers call. A rank is only a claim, and grants nothing else. */
enum conn_rank {
    CONN_RANK_ORDINARY,
    CONN_RANK_SEEKING, /* Ordinary, and wants no handshake with a host that does not lead. */
    CONN_RANK_SPARE,   /* Wants no session yet (fleetd/worker/spares.h), and gets only half of the places. */
    CONN_RANK_URGENT,  /* Has some places of its own, and a short pause if it is turned away. */
    CONN_RANK_CONSENSUS, /* Has a thread of its own, and is never turned away. */
};

/* The events of a connection. on_close is called exactly once, as the last one, and never during a conn_*()
 * or port_*() call. Then the connection is freed. Its 'refusal' is the Welcome that refused this host and may
 * name the leader, or NULL. */
struct conn_callbacks {
    /* Only if this side has dialled. */
    void (*on_open)(struct conn *conn, const Fleet__Welcome *welcome, void *data);
    /* 'bytes' are borrowed for the call. */
    void (*on_message)(struct conn *conn, const uint8_t *bytes, size_t size, void *data);
    void (*on_close)(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data);
    /* The kernel has everything that was queued. May be NULL. */
    void (*on_drain)(struct conn *conn, void *data);
    /* Only if the other side has dialled: the connection is open. May be NULL. */
    void (*on_accepted)(struct conn *conn, void *data);
};

/* A proof (proof.h). The authorities are borrowed until the next turn of the loop. */
struct port_proof {
    struct pki_blob signature;
    ProtobufCBinaryData authorities[3];
    size_t authority_count;
};

/* What a member says about the cluster's history. */
struct history_claim {
    struct cluster_history history;
    const char *machine_id;
    bool proved; /* The member has the CA's private key (proof.h), or the cluster uses no TLS. */
    const char
        *ask; /* The address for port_probe_history(). NULL: asking is not needed, or would not help. */
};

struct port_callbacks {
    /* A peer has sent a valid Hello. To accept it, return 0 and set *ret and *ret_data, which are used until
     * on_close. The connection is open after this returns.
     *
     * To refuse it, return a negative errno with a text, which the peer receives. 'leader_address'
     * (ADDRESS_MAX + 1 bytes, preset to "") may tell the peer where the leader is. */
    int (*on_accept)(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data);
    /* A member of this cluster has data of a later history, or of a different history with the same number.
     * Called during greetings in both directions, maybe repeatedly. May be NULL. */
    void (*on_later_history)(const struct history_claim *claim, void *data);
    /* Signs the text with the private key of the cluster's authority (pki_prove()). Returns false if this
     * host does not have the key. Only with TLS. May be NULL. */
    bool (*prove)(const void *text, size_t size, struct port_proof *ret, void *data);
    /* Checks that the peer's certificate has the key that the machine with this server id is known to have.
     * If not (a negative errno with a text), this host sends nothing to a server that it has dialled, and
     * ignores the peer's history. May be NULL. */
    int (*check_key)(const struct conn *conn, uint64_t server_id, struct err *err, void *data);
    /* Checks whether a dialled peer may be this server, for PURPOSE_RAFT. If not (a negative errno with a
     * text), this host sends nothing to it. May be NULL. */
    int (*check_server)(const struct conn *conn, uint64_t server_id, struct err *err, void *data);
    /* A machine that has lost its address calls with PURPOSE_IDENTIFY, to say that it is up in this boot. Its
     * certificate and key were checked. May be NULL. */
    void (*on_moved)(const char *machine_id, const uint8_t *boot_id, void *data);
};

/* Ignores SIGPIPE in the whole process, because libuv writes to sockets without MSG_NOSIGNAL. */
struct port *port_new(uv_loop_t *loop, const struct port_identity *identity,
                      const struct port_callbacks *callbacks, void *data);
void port_set_identity(struct port *port, const struct port_identity *identity);
void port_set_level_needed(struct port *port, uint32_t level);

/* Sets this host's certificate and the authorities that it trusts, for new connections. Takes its own
 * reference. NULL: plain text.
 *
 * With credentials, both sides show a machine's certificate of their cluster, and its machine id must be the
 * one in Hello or Welcome. Only a host that wants to join has no certificate; it knows the cluster by its
 * join token. The ALPN protocol names the purpose: fleet-raft/1, fleet-session/1, fleet-identify/1,
 * fleet-join/1. Without credentials the port uses plain text. If only one side uses TLS, both learn it. A
 * connection continues when its certificate expires, because a wrong clock must not separate a host from its
 * leader. For the same reason, PURPOSE_IDENTIFY accepts expired certificates. */
void port_set_credentials(struct port *port, struct tls_credentials *credentials);

/* Listens on an IP address and a port. "[::]:7390" and ":7390" mean IPv4 and IPv6. May be called for several
 * addresses. With port 0 the kernel chooses; see port_listening(). -EINVAL: this is no IP address. */
int port_listen(struct port *port, const char *address, struct err *err);

/* The address of the first successful port_listen(), or "". Valid as long as the port. */
const char *port_listening(const struct port *port);

/* Unless this host leads, callers with CONN_RANK_SEEKING are turned away. */
void port_set_leads(struct port *port, bool leads);
/* The owner has yet to serve this many callers that it has accepted. The port admits that many fewer. */
void port_set_backlog(struct port *port, unsigned count);
/* Whether callers that the port has turned away are still to call again. */
bool port_is_busy(const struct port *port);

/* Replaces PORT_GREETING_MS for new connections, in tests. */
void port_set_greeting_ms(struct port *port, uint64_t ms);

/* Connects to the first address of the name that answers. Never fails at once: errors arrive in on_close.
 * 'to_server_id' is the expected server, or 0 for any. Without a cluster, only PURPOSE_JOIN is possible. */
struct conn *port_dial(struct port *port, const char *address, Fleet__Purpose purpose, uint64_t to_server_id,
                       const struct conn_callbacks *callbacks, void *data);

/* Connects with PURPOSE_JOIN from a host without credentials. The other side must be a machine whose
 * authority has a fingerprint that begins with this pin (pki_verify_pinned()). */
struct conn *port_dial_join(struct port *port, const char *address, const uint8_t pin[PKI_PIN_SIZE],
                            const struct conn_callbacks *callbacks, void *data);

/* Asks the host at this address, or its leader, to prove its history; on_later_history gets the result. Does
 * so at most once a second. */
void port_probe_history(struct port *port, const char *address);

/* Closes open connections. 'unwanted' returns the reason for on_close, or NULL to keep the connection. */
void port_end(struct port *port, const char *(*unwanted)(const struct conn *conn, void *data), void *data);

/* Stops listening and closes every connection, with on_close for each. Then calls 'done' and frees the
 * port. */
void port_close(struct port *port, void (*done)(void *data), void *data);

/* Queues a copy of one frame. All frames of one turn of the loop are sent together. -ENOBUFS: the peer reads
 * too slowly, and more than CONN_QUEUE_MAX bytes would wait, so the connection is closed; -ENOTCONN: it is
 * not open; -EMSGSIZE: the frame is larger than FRAME_MAX. */
int conn_send(struct conn *conn, const void *bytes, size_t size);

/* After conn_send(): sets a small frame that is repeated during long turns of the loop in the next 'valid_ms'
 * (pulse.h). It may overtake queued frames. */
void conn_set_pulse(struct conn *conn, const void *bytes, size_t size, uint64_t valid_ms);

/* Whether the kernel has received bytes that the loop has not read yet. */
bool conn_has_unread_bytes(const struct conn *conn);
/* Whether sent bytes are still on their way, and the peer's kernel has responded within this time. */
bool conn_is_delivering(const struct conn *conn, unsigned within_ms);

/* For PURPOSE_STREAM, right after port_dial(): sets the id for the Hello. Borrowed until on_close. */
void conn_set_stream_id(struct conn *conn, const char *id);
/* For PURPOSE_STREAM, in on_open or on_accepted: from now on the connection carries the bytes of the stream
 * socket 'fd' (pump.h), and owns it. on_close follows when both directions have ended. */
void conn_splice(struct conn *conn, int fd);

size_t conn_queued(const struct conn *conn); /* Bytes that the kernel does not have yet. */

/* Closes the connection. No message arrives any more. Queued frames are sent for up to PORT_LINGER_MS, and
 * then on_close is called with a copy of 'reason'. A second call has no effect. */
void conn_close(struct conn *conn, const char *reason);
/* For on_close: the error of the TLS handshake (struct tls_result); 0: there was none. */
int conn_handshake_error(const struct conn *conn);
/* For on_close: the peer has too many callers, and asks for another call within this time. 0: it does not. */
uint64_t conn_busy_ms(const struct conn *conn);
/* For PURPOSE_SESSION, right after port_dial(). PURPOSE_RAFT and PURPOSE_IDENTIFY have the highest rank. */
void conn_set_rank(struct conn *conn, enum conn_rank rank);
enum conn_rank conn_rank(const struct conn *conn);
/* Hands the connection to another owner, which gets all further events. NULL: the caller closes it now, and
 * wants no on_close. */
void conn_set_callbacks(struct conn *conn, const struct conn_callbacks *callbacks, void *data);

/* How the certificates of the handshake compare with this host's present one. From best to worst. */
enum conn_age {
    CONN_AGE_CURRENT,
    CONN_AGE_RENEWED,   /* This host has a newer certificate from the same CA. */
    CONN_AGE_OTHER_CA,  /* One of them is from another CA, so the end of a rotation may make it untrusted. */
    CONN_AGE_UNTRUSTED, /* The peer's has expired, its CA was dropped, or there is no TLS. */
};
enum conn_age conn_age(const struct conn *conn);

/* Right after port_dial(): replaces PORT_GREETING_MS for the steps after the peer's kernel has accepted. */
void conn_set_patience(struct conn *conn, uint64_t ms);
bool conn_is_connected(const struct conn *conn);  /* Whether the peer's kernel has accepted the connection. */
bool conn_has_connected(const struct conn *conn); /* The same for on_close, if this side has dialled. */
char *conn_own_ip(const struct conn *conn); /* Of an open connection; NULL: unknown. The caller owns it. */
const char *conn_peer(const struct conn *conn); /* The other side's "address:port", for messages. */
const struct origin *conn_origin(const struct conn *conn); /* Where an accepted connection comes from. */
uint64_t conn_peer_server_id(const struct conn *conn);

/* The name in the peer's certificate. NULL: it showed none, because it uses plain text or wants to join.
 * Valid as long as the connection, and also in on_accept. */
const struct pki_name *conn_peer_name(const struct conn *conn);
/* Whether the peer has proved in its greeting that it has the private key of the cluster's authority
 * (proof.h), and the port still trusts that authority. Only hosts with a copy of the data have the key, so
 * only they may lead. Known for every dialled peer, and for callers with PURPOSE_RAFT. */
bool conn_peer_proved(const struct conn *conn);
const struct pki_info *conn_peer_info(const struct conn *conn);
/* Calls port_callbacks.check_key. */
int conn_check_key(const struct conn *conn, uint64_t server_id, struct err *err);
/* Whether the port still trusts the authority of the peer's certificate. The trusted authorities may have
 * changed since the connection began. Always true for plain text and for a host that joins. */
bool conn_peer_trusted(const struct conn *conn);
/* Whether the peer proved that it has the authority's key, but the port no longer trusts that authority. */
bool conn_peer_proof_ended(const struct conn *conn);
Fleet__Purpose conn_purpose(const struct conn *conn);
bool conn_is_dialled(const struct conn *conn); /* Whether this side has dialled. */
