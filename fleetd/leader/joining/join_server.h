/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's side of joining: receives a host's request, has it checked and registered, and sends what a
 * member must know. The host's side is fleetd/membership/join_client.h. */
#pragma once

#include "base/err.h"
#include "net/cluster_port.h"
#include "pki/pki.h"

/* Hosts that have proved nothing yet. The limit keeps a flood of them from using much memory. */
#define JOIN_SERVER_VISITORS_MAX 64u

struct join_server;

/* What a host gets that may join. */
struct join_server_pass {
    char token_id[JOIN_TOKEN_ID_SIZE]; /* The join token that the host has used; "": none. */
    struct pki_blob certificate;       /* Empty: the cluster is insecure. */
};

struct join_server_callbacks {
    /* Whether the host may join, and its certificate. Returns 0, or a negative errno with a text; -EAGAIN and
     * -EEXIST mean that it may succeed soon. 'peer' is the host's address. */
    int (*check)(const Fleet__JoinRequest *request, const char *peer, struct join_server_pass *ret,
                 struct err *err, void *data);
    /* Registers the host. 'done' gets the outcome, with a text if the host was not admitted. 'again': the
     * host may try once more. */
    void (*admit)(const Fleet__RegisterMachine *machine, const struct join_server_pass *pass,
                  void (*done)(bool admitted, bool again, const char *why, void *done_data), void *done_data,
                  void *data);
    /* Fills in what is the same for all hosts. 'reply' may borrow data until the next call. The first place
     * of 'chain', if there is one, stays free for the host's own certificate. */
    void (*fill)(Fleet__JoinReply *reply, void *data);
};

struct join_server *join_server_new(const struct join_server_callbacks *callbacks, void *data);
/* Takes over a connection; returns its callbacks. If there are JOIN_SERVER_VISITORS_MAX already, one of the
 * address that has most of them is ended (base/origin.h). NULL: all of them are being registered. */
const struct conn_callbacks *join_server_accept(struct join_server *join_server, struct conn *conn,
                                                void **ret_data);
/* Once a second: ends connections that have not sent a request in time. */
void join_server_tick(struct join_server *join_server);
void join_server_free(struct join_server *join_server); /* All its connections must have ended. */
