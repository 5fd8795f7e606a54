/* SPDX-License-Identifier: Apache-2.0 */
/* What the parts of the handshaker share. tls_handshake.c runs on the owner's loop. tls_thread.c runs in the
 * thread, and tls_session.c is its interface to GnuTLS.
 *
 * Between them are two queues with one lock, and a wakeup in each direction:
 *
 *      owner                      thread
 *      start   -> submitted   ->  begin, step, step...
 *      report  <- finished    <-  report, then linger until the peer has the alert
 *
 * The thread returns every handshake exactly once, even a cancelled one. So each side knows when it holds the
 * last reference. */
#pragma once

#include <stdatomic.h>

#include "net/loop_wakeup.h"
#include "net/tls_handshake.h"

struct tls_handshaker {
    uv_loop_t *loop; /* The owner's loop. */
    struct loop_wakeup reports;
    struct tls_handshake *all; /* Handshakes without a result yet, oldest first. Only for the owner. */
    unsigned count;            /* The number of those that were not dropped. */
    unsigned incoming;         /* The servers among them. */
    bool closing;
    void (*done)(void *data);
    void *done_data;

    uv_mutex_t lock;
    struct tls_handshake *submitted, *finished;
    bool stop, ended;
    atomic_bool has_dropped; /* The thread must look for handshakes with 'stop'. */

    int nice;
    uv_thread_t thread;
    uv_loop_t own; /* Only the thread uses this and the following fields. */
    struct loop_wakeup wake;
    struct tls_handshake *active;
    gnutls_priority_t priority; /* The offered algorithms, parsed only once. */
    char drain[4096];
};

struct tls_handshake {
    struct tls_handshaker *handshaker;
    atomic_uint refs; /* The owner has one until the result, and the thread has one. */
    struct tls_options options;

    /* Only the owner uses these. */
    struct tls_handshake *prev, *next; /* In 'all'. */
    tls_handshake_callback *callback;  /* NULL: cancelled. */
    void *data;
    bool dropped;

    /* The lock protects these. */
    struct tls_handshake *queue_prev, *queue_next; /* In 'submitted', then in 'finished'. */
    bool taken;                                    /* The thread has taken it from 'submitted'. */

    atomic_bool stop; /* The owner has dropped it. */

    /* Only the thread uses these, until the result. */
    struct tls_handshake *active_prev, *active_next;
    int fd;
    gnutls_session_t session;
    uv_poll_t poll;
    uv_timer_t timer;
    unsigned handles;
    bool reported, lingers, closing, verified, expired;
    int polled;
    size_t drained;
    int alert; /* The alert to send after a failure; -1: GnuTLS chooses. */

    struct tls_stream *stream;
    const struct tls_protocol *protocol;
    struct pki_info peer;
    uint8_t first_byte;
    uint64_t busy_ms;
    int r;
    struct err err;
};

/* ---- tls_handshake_state.c ---- */
void tls_handshake_unref(struct tls_handshake *handshake);
/* Returns a handshake to its owner. 'r' and the other results are set. */
void tls_handshake_hand_back(struct tls_handshake *handshake);

/* ---- tls_thread.c ---- */
void tls_thread_run(void *data);     /* For uv_thread_create(); 'data' is the tls_handshaker. */
void tls_thread_on_wake(void *data); /* The callback of 'wake'. */

/* ---- tls_session.c ---- */
int tls_session_offer(gnutls_priority_t *ret); /* These two return GnuTLS's error codes. */
int tls_session_init(struct tls_handshake *handshake);
/* Sets 'protocol' to the agreed one. -EPROTO: there is none. */
int tls_session_protocol(struct tls_handshake *handshake);
/* Returns the errno for GnuTLS's error code. Sets 'err', and 'alert' to the alert to send (-1: none). */
int tls_session_translate(struct tls_handshake *handshake, int code, int saved_errno);
