/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/leader/leader_proof.h"
#include "fleetd/leader/state.h"
#include "protocol/limits.h"
#include "raftstore/registry/peers.h"

/* Keeps the decoded key: decoding it for each connection would be most of the work. */
static const struct pki_key *authority_key(struct leader *leader, const struct registry_authority *authority)
{
    struct err err = {0};

    if (leader->proving_key != NULL &&
        memcmp(leader->proving_for, authority->fingerprint, FINGERPRINT_SIZE) == 0)
        return leader->proving_key;
    pki_key_free(TAKE_PTR(leader->proving_key));
    if (authority->private_key == NULL)
        return NULL;
    if (pki_key_decode(authority->private_key, authority->private_key_size, &leader->proving_key, &err) < 0) {
        log_error("Cannot read the CA key: %s", err.text);
        return NULL;
    }
    memcpy(leader->proving_for, authority->fingerprint, FINGERPRINT_SIZE);
    return leader->proving_key;
}

static void add_certificate(struct port_proof *proof, const uint8_t *certificate, size_t size)
{
    if (certificate != NULL)
        proof->authorities[proof->authority_count++] =
            (ProtobufCBinaryData){.len = size, .data = (uint8_t *)certificate};
}

bool leader_proof_sign(const void *text, size_t size, struct port_proof *ret, void *data)
{
    struct leader *leader = data;
    const struct registry_authorities *known;
    const struct pki_key *key;
    struct err err = {0};

    if (leader->store == NULL)
        return false;
    known = registry_authorities(store_registry(leader->store));
    key = authority_key(leader, &known->issuing);
    if (key == NULL)
        return false;
    if (pki_prove(key, text, size, &ret->signature, &err) < 0) {
        log_error("This host cannot prove that it holds the cluster's data: %s", err.text);
        return false;
    }
    /* Hosts that were away during a rotation know only an older authority, and hosts that join know only a
     * fingerprint. These certificates prove ours to both. */
    add_certificate(ret, known->issuing.certificate, known->issuing.certificate_size);
    add_certificate(ret, known->issuing.cross, known->issuing.cross_size);
    add_certificate(ret, known->old.certificate, known->old.certificate_size);
    return true;
}

static bool is_server(const struct leader *leader, uint64_t server_id)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);

    for (size_t i = 0; i < count; i++)
        if (servers[i].id == server_id)
            return true;
    return false;
}

/* Whether a server that has shown no proof is known to keep the data. A new standby has no proof, because it
 * has no data yet. Nor has any server after a power cut of all hosts: without a leader nobody knows which
 * entries are committed, so nobody has applied any. */
static bool is_known_keeper(const struct leader *leader, const struct pki_info *peer, uint64_t server_id)
{
    const struct registry_machine *machine =
        peers_machine_of_server(store_registry(leader->store), server_id);

    if (!is_server(leader, server_id))
        return false;
    /* The key must fit: both ids are public, and another host may have joined with the machine id by now. */
    if (known_members_is_keeper(leader->machine, peer->name.id, peer->key_id))
        return true;
    if (machine != NULL)
        return streq(machine->id, peer->name.id) &&
               registry_key_fits(machine, server_id, peer->key_id, sizeof peer->key_id);
    /* This host has no list yet if its power was cut in the first second of its log. */
    return local_machine_member(leader->machine)->keepers.count == 0;
}

int leader_proof_check_server(const struct conn *conn, uint64_t server_id, struct err *err, void *data)
{
    const struct leader *leader = data;
    const struct pki_info *peer = conn_peer_info(conn);

    if (peer == NULL || conn_peer_proved(conn)) /* Without TLS there are no proofs. */
        return 0;
    if (leader->store != NULL && is_known_keeper(leader, peer, server_id))
        return 0;
    return err_set(err, -EACCES,
                   "machine %s claims to be Raft server %016llx, but is not known as a voter or standby and "
                   "has sent no proof",
                   peer->name.id, (unsigned long long)server_id);
}
