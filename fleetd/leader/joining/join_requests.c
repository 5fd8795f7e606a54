/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/joining/join_requests.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <nettle/memops.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/network.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/joining/early_lapse.h"
#include "fleetd/leader/joining/host_names.h"
#include "fleetd/leader/state.h"
#include "fleetd/security/authority.h"
#include "protocol/limits.h"
#include "raftstore/registry/peers.h"

/* ---- the token ---- */

/* An unknown token and a wrong secret have the same text, so that guessing teaches nothing. */
static int check_secret(const struct registry *registry, const Fleet__JoinRequest *request,
                        uint64_t now_wall_ms, char ret_id[JOIN_TOKEN_ID_SIZE], struct err *err)
{
    const struct registry_join_token *token;
    uint8_t digest[JOIN_TOKEN_DIGEST_SIZE];

    if (request->secret.len == 0)
        return err_set(err, -EACCES, "a join token is needed (fleetctl join-token, on a member)");
    if (request->secret.len != JOIN_TOKEN_SECRET_SIZE)
        return err_set(err, -EINVAL, "the join token has the wrong length");
    join_token_id(request->secret.data, ret_id);
    join_token_digest(request->secret.data, digest);
    token = registry_join_token(registry, ret_id);
    if (token == NULL || !memeql_sec(token->digest, digest, sizeof digest))
        return err_set(err, -EACCES, "the join token is not known here");
    return registry_check_join_token(registry, ret_id, request->machine->machine_id,
                                     request->machine->server_id, now_wall_ms, err);
}

/* ---- the machine ---- */

/* Checks a host with the machine id of a removed machine. The scheduler has one entry for both: letting the
 * new host in would hide the units that the removed machine may still be stopping. The removed host itself
 * may join again, since it can report them. */
static int check_not_awaited(const struct leader *leader, const Fleet__RegisterMachine *machine,
                             struct err *err)
{
    const struct registry_removed *removed =
        registry_removed(store_registry(leader->store), machine->machine_id);

    /* The scheduler starts in this turn of the loop, and has no machines yet. */
    if (!scheduler_leads(leader->scheduler))
        return err_set(err, -EAGAIN, "this host has just become the leader");
    /* A replaced host discards its data, and its vote may still be needed. */
    if (removed != NULL && !admission_is_out(leader, machine->machine_id))
        return err_set(err, -EAGAIN, "machine %s (%s) was removed, and is still a voter or standby",
                       machine->machine_id, removed->hostname);
    if (removed == NULL || !scheduler_remembers_removed(leader->scheduler, machine->machine_id) ||
        admission_is_same_boot(removed, machine))
        return 0;
    return err_set(err, -EEXIST,
                   "machine %s (%s) was removed, and may still be stopping units of the cluster: a host with "
                   "its machine id can join after it has stopped them, or after it has been silent for "
                   "agent_ttl and its leases have ended",
                   machine->machine_id, removed->hostname);
}

/* Server ids are never used twice. The Raft configuration may still contain the id of a machine that was
 * removed, or has joined anew. Another machine with this id would count as that server, and be trusted like
 * it (api_host_role()). A machine may join again with its own id: our answer was lost, or its certificate has
 * ended. */
static int check_server_id_is_new(const struct leader *leader, const Fleet__RegisterMachine *machine,
                                  struct err *err)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);
    struct err why = {0};
    const int r = peers_check_new_server(store_registry(leader->store), servers, count, machine->machine_id,
                                         machine->server_id, &why);

    return r < 0 ? err_set(err, r, "%s: restart fleetd on that host", why.text) : 0;
}

/* Other hosts could not reach a machine with the address of a service. */
static int check_network(const struct registry *registry, const Fleet__RegisterMachine *machine,
                         struct err *err)
{
    _cleanup_(freep) char *text = registry_setting_text(registry, SETTING_SERVICE_NETWORK), *own = NULL;
    struct network network;

    if (*text == '\0' || network_parse(text, &network, NULL) < 0)
        return 0;
    own = network_find(&network, machine->public_ip, machine->cluster_address);
    return own != NULL ? err_set(err, -EINVAL,
                                 "its address %s is in the cluster's service_network %s: change one of them",
                                 own, text)
                       : 0;
}

static int check_is_free(struct leader *leader, const Fleet__RegisterMachine *machine, struct err *err)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_machine *known = registry_machine(registry, machine->machine_id);
    size_t count;
    int r;

    registry_machines(registry, &count);
    if ((known == NULL || !known->registered) && count >= MACHINES_MAX)
        return err_set(err, -E2BIG, "the cluster has %zu machines, the limit is %u", count, MACHINES_MAX);
    r = known == NULL || !known->registered      ? check_not_awaited(leader, machine, err)
        : known->server_id != machine->server_id ? admission_check_alone(leader, known, err)
                                                 : 0;
    return r < 0 ? r : check_server_id_is_new(leader, machine, err);
}

/* Machine ids and server ids are no secrets: with a token, any host could claim to be an existing machine.
 * Only its key shows that it is, and a host with another key inherits nothing. */
static int check_key(struct leader *leader, const Fleet__RegisterMachine *machine,
                     const struct pki_blob *certificate, struct err *err)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_machine *known = registry_machine(registry, machine->machine_id);
    Fleet__RegisterMachine joining = *machine;
    struct pki_info info;
    const int r = pki_read(certificate->data, certificate->size, &info, err);

    if (r < 0)
        return r;
    if (known != NULL && known->server_id == machine->server_id &&
        !peers_is_member(registry, known->id, known->server_id, info.key_id))
        return err_set(
            err, -EACCES,
            "machine %s is a member with another key: if this is that host, move its data directory away "
            "and let it join as a new one",
            machine->machine_id);
    joining.joins = true;
    joining.key = (ProtobufCBinaryData){.len = sizeof info.key_id, .data = info.key_id};
    return early_lapse_check(leader, &joining, err);
}

/* The certificate has the name that the machine gets. */
static int certify(const struct registry *registry, const Fleet__JoinRequest *request, uint64_t now_wall_ms,
                   struct pki_blob *ret, struct err *err)
{
    Fleet__RegisterMachine named = *request->machine;
    const struct registry_machine *owner;
    _cleanup_(freep) char *name = host_name_grant(registry, request->machine, &owner);

    named.hostname = name;
    return authority_certify(registry, &named, &request->certificate_request, now_wall_ms, ret, err);
}

static int check(struct leader *leader, const Fleet__JoinRequest *request, struct join_server_pass *ret,
                 struct err *err)
{
    const struct registry *registry = store_registry(leader->store);
    uint64_t now = wall_ms();
    bool cleaned;
    int r;

    if (!store_leads(leader->store))
        return err_set(err, -EAGAIN, "this host is no longer the leader");
    /* This check comes first: a host without a token must learn nothing else. */
    if (registry_is_secure(registry)) {
        r = check_secret(registry, request, now, ret->token_id, err);
        if (r < 0)
            return r;
    }
    cleaned = admission_clean_machine(request->machine);
    r = admission_check_machine(leader, request->machine, err);
    if (r >= 0)
        r = check_network(registry, request->machine, err);
    if (r >= 0)
        r = check_is_free(leader, request->machine, err);
    if (r >= 0 && registry_is_secure(registry))
        r = certify(registry, request, now, &ret->certificate, err);
    if (r >= 0 && ret->certificate.size > 0)
        r = check_key(leader, request->machine, &ret->certificate, err);
    if (r < 0)
        pki_blob_done(&ret->certificate); /* The host will not get it. */
    else if (cleaned)
        admission_log_cleaned(leader, request->machine);
    return r;
}

static int join_server_check(const Fleet__JoinRequest *request, const char *peer,
                             struct join_server_pass *ret, struct err *err, void *data)
{
    struct leader *leader = data;
    int r = check(leader, request, ret, err);

    if (r < 0 && r != -EAGAIN)
        admission_log(leader, log_fields(MESSAGE_JOIN_REFUSED), "A host at %s may not join: %s", peer,
                      err_text(err, r));
    return r;
}

struct admission {
    struct leader *leader;
    char machine_id[MACHINE_ID_SIZE];
    void (*done)(bool admitted, bool again, const char *why, void *data);
    void *data;
};

static void on_admitted(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
    struct admission *admission = data;
    bool applied = outcome == STORE_APPLIED;

    if (applied &&
        result->status < 0) /* For example, several hosts have used a token for one host at the same time. */
        admission_log(admission->leader, log_fields(MESSAGE_JOIN_REFUSED), "Machine %s may not join: %s",
                      admission->machine_id, result->text);
    admission->done(applied && result->status == 0, !applied, applied ? result->text : reason,
                    admission->data);
    free(admission);
}

/* The credentials that the host gets with our answer. The registry notes them at once, so that a rotation of
 * the authority waits for this host, too. */
struct issued_credentials {
    ProtobufCBinaryData roots[ROOTS_MAX];
    struct pki_info info;
};

static void fill_credentials(struct leader *leader, const struct join_server_pass *pass,
                             Fleet__RegisterMachine *joining, struct issued_credentials *known)
{
    const struct registry_authorities *authorities = registry_authorities(store_registry(leader->store));
    const struct registry_authority *trusted[] = {authorities->old_trusted ? &authorities->old : NULL,
                                                  &authorities->issuing, &authorities->next};

    joining->n_roots = 0;
    joining->certified_by = joining->key = (ProtobufCBinaryData){0};
    if (pass->certificate.size == 0 ||
        pki_read(pass->certificate.data, pass->certificate.size, &known->info, NULL) < 0)
        return;
    joining->roots = known->roots;
    for (size_t i = 0; i < ARRAY_SIZE(trusted); i++)
        if (trusted[i] != NULL && trusted[i]->certificate != NULL)
            known->roots[joining->n_roots++] =
                (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)trusted[i]->fingerprint};
    joining->certified_by =
        (ProtobufCBinaryData){.len = sizeof known->info.issuer, .data = known->info.issuer};
    joining->key = (ProtobufCBinaryData){.len = sizeof known->info.key_id, .data = known->info.key_id};
}

static void join_server_admit(const Fleet__RegisterMachine *machine, const struct join_server_pass *pass,
                              void (*done)(bool admitted, bool again, const char *why, void *done_data),
                              void *done_data, void *data)
{
    struct leader *leader = data;
    struct admission *admission = NEW0(struct admission);
    Fleet__RegisterMachine joining = *machine;
    struct issued_credentials known;
    const struct registry_machine *owner;
    _cleanup_(freep) char *name = host_name_grant(store_registry(leader->store), machine, &owner);
    _cleanup_(freep) char *field = xasprintf("FLEET_MACHINE=%s", machine->machine_id);

    admission->leader = leader;
    snprintf(admission->machine_id, sizeof admission->machine_id, "%s", machine->machine_id);
    admission->done = done;
    admission->data = done_data;
    log_message(LOG_NOTICE, log_fields(MESSAGE_MACHINE_JOINS, field), "Machine %s (%s) joins from %s%s%s",
                machine->machine_id, name, machine->cluster_address,
                pass->token_id[0] != '\0' ? ", with token " : "", pass->token_id);
    joining.hostname = name;
    joining.joins = true;
    joining.join_token = (char *)pass->token_id;
    fill_credentials(leader, pass, &joining, &known);
    leader_register(leader, &joining, on_admitted, admission);
}

static void join_server_fill(Fleet__JoinReply *reply, void *data)
{
    static struct authority_bundle bundle; /* 'reply' borrows these until the next call. */
    static char *members[1];
    struct leader *leader = data;
    const struct member *member = local_machine_member(leader->machine);
    const struct registry *registry = store_registry(leader->store);
    size_t count;

    registry_machines(registry, &count);
    members[0] = (char *)local_machine_address(leader->machine);
    reply->cluster_id = (ProtobufCBinaryData){.len = CLUSTER_ID_SIZE, .data = (uint8_t *)member->cluster_id};
    reply->members = members;
    reply->n_members = 1;
    reply->machines = (uint32_t)count;
    reply->recoveries = member->history.recoveries;
    reply->history = history_id(&member->history);
    if (!registry_is_secure(registry))
        return;
    authority_bundle(registry, &bundle);
    reply->chain = bundle.chain;
    reply->n_chain = bundle.chain_count;
    reply->roots = bundle.roots;
    reply->n_roots = bundle.root_count;
}

struct join_server *leader_join_server_new(struct leader *leader)
{
    static const struct join_server_callbacks callbacks = {
        .check = join_server_check, .admit = join_server_admit, .fill = join_server_fill};

    return join_server_new(&callbacks, leader);
}
