/* SPDX-License-Identifier: Apache-2.0 */
/* A TLS client that does what no daemon does. It blocks, in its own thread. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "pki/pki.h"

struct odd_client {
    unsigned port;             /* On 127.0.0.1. */
    const char *priority;      /* GnuTLS's priorities; NULL: TLS 1.3 as fleetd wants it. */
    const char *protocol;      /* ALPN, NULL: none. */
    const struct pki_key *key; /* NULL: no certificate. */
    const struct pki_blob *chain;
    size_t chain_count;
    const void *bytes; /* Sent when the handshake is done. */
    size_t size;
    bool raw;          /* 'bytes' are sent without TLS. */
    unsigned delay_ms; /* Sent before 'bytes'. */
    /* KeyUpdate messages before 'bytes'; each requests one of the server, too. */
    unsigned key_updates;
    bool no_reading; /* Until 'may_read'. */

    /* The result. */
    /* For a client of TLS 1.3 the handshake ends before the server has accepted its certificate. */
    bool shaken;
    int alert;   /* Received, or -1. */
    bool closed; /* The server has closed it properly. */
    size_t got;  /* The number of bytes received before. */
    uint8_t inbox[4096];

    atomic_bool may_read; /* Lets a client with 'no_reading' continue. */
    uv_thread_t thread;
    uv_async_t done; /* On the test's loop. */
    bool ended;
};

void odd_client_start(struct odd_client *odd, uv_loop_t *loop);
void odd_client_join(struct odd_client *odd); /* After 'ended'. */
