/* SPDX-License-Identifier: Apache-2.0 */
/* The host's side of joining: asks one member after the other, follows their hints to the leader, and repeats
 * that until the leader admits this host. With a token, it first checks that the peer belongs to the token's
 * cluster, whose authority's fingerprint is in the token, and only then sends the token's secret. The
 * leader's side is fleetd/leader/joining/join_server.h. */
#pragma once

#include <uv.h>

#include "base/err.h"
#include "base/str.h"
#include "net/cluster_port.h"
#include "pki/pki.h"

struct join_client;

struct join_client_callbacks {
    /* This host's registration; borrowed until the next call. */
    const Fleet__RegisterMachine *(*machine)(void *data);
    /* Reads the token, before each attempt, since it may have changed. A negative errno with a text: there is
     * none yet. NULL: the cluster is insecure. */
    int (*token)(struct join_token *ret, struct err *err, void *data);
    /* The request for a certificate; borrowed until the next call. */
    const struct pki_blob *(*request)(void *data);
    /* This host was admitted. A negative errno with a text: the answer is of no use. May close the client. */
    int (*on_admitted)(const Fleet__JoinReply *reply, struct err *err, void *data);
    /* An attempt has failed, and the client goes on trying. 'final': it will fail again until a person
     * changes something. May close the client. */
    void (*on_trouble)(const char *why, bool final, void *data);
};

/* 'addresses' has at least one. 'callbacks' are copied. */
struct join_client *join_client_new(uv_loop_t *loop, struct port *port, const struct strlist *addresses,
                                    const struct join_client_callbacks *callbacks, void *data);
void join_client_close(struct join_client *join_client, void (*done)(void *data), void *data);
