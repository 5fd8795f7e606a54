/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's use of the cluster's authority, whose private key is in the registry: signs certificates,
 * collects the certificates that prove them, makes the next authority, and makes join tokens. It keeps no
 * state. */
#pragma once

#include "pki/pki.h"
#include "raftstore/registry/security.h"

#define AUTHORITY_LIFETIME_MS (10ull * 365 * 24 * 3600 * 1000)

/* All certificates expire with the CA, and then no leader can be elected to rotate it. So fleet warns from
 * this long before. */
#define AUTHORITY_WARNING_MS (365ull * 24 * 3600 * 1000)

/* When the CA that issues certificates expires, on the wall clock. 0: there is none. */
uint64_t authority_expires_ms(const struct registry *registry);

static inline bool authority_expires_soon(uint64_t expires_ms, uint64_t now_ms)
{
    return expires_ms <= now_ms + AUTHORITY_WARNING_MS;
}

/* Makes the authority of a new cluster. 'ret' is a self-signed certificate. */
int authority_found(const uint8_t cluster_id[CLUSTER_ID_SIZE], uint64_t now_ms, struct pki_key **ret_key,
                    struct pki_blob *ret, struct err *err);

/* Signs a certificate for 'machine' from its request (PKCS#10). Fails with -EINVAL and others, with a text.
 * 'now_ms': wall clock. */
int authority_certify(const struct registry *registry, const Fleet__RegisterMachine *machine,
                      const ProtobufCBinaryData *request, uint64_t now_ms, struct pki_blob *ret,
                      struct err *err);

/* The names and addresses by which clients of the remote API may reach a machine. Borrowed from the machine,
 * except the last one. */
#define AUTHORITY_HOSTS_MAX 3u
struct authority_hosts {
    const char *names[AUTHORITY_HOSTS_MAX];
    size_t count;
    char *address;
};

void authority_hosts(const Fleet__RegisterMachine *machine, struct authority_hosts *ret);
void authority_hosts_done(struct authority_hosts *hosts);

/* What a machine gets together with its certificate. Borrowed from the registry until its next command. */
struct authority_bundle {
    ProtobufCBinaryData chain[PKI_CHAIN_MAX]; /* The first place is for the machine's own certificate. */
    ProtobufCBinaryData roots[PKI_ROOTS_MAX]; /* The newest comes last. */
    size_t chain_count, root_count;
};

void authority_bundle(const struct registry *registry, struct authority_bundle *ret);

/* Makes the authority that will follow the present one, certified by both. authority_next_done() wipes and
 * frees the content of 'ret'. */
int authority_next(const struct registry *registry, uint64_t now_ms, Fleet__Authority *ret, struct err *err);
void authority_next_done(Fleet__Authority *authority);

/* Makes the join token for this request. A repeated request gets the same token, also from another leader, as
 * long as the authority is the same. Without the authority's key the token cannot be guessed. */
void authority_make_token(const struct registry *registry, const uint8_t request_id[REQUEST_ID_SIZE],
                          struct join_token *ret);
