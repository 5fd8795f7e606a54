/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/machine/local_machine.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/machine/last_ip.h"
#include "fleetd/machine/state.h"

/* ---- life ---- */

int local_machine_new(const struct config *config, struct identity *identity, struct local_machine **ret,
                      struct err *err)
{
    struct local_machine *machine = NEW0(struct local_machine);

    machine->config = config;
    machine->identity = *identity;
    *identity = (struct identity){0};
    machine->address = config_cluster_address(config, machine->identity.public_ip);
    if (machine->address[0] == '\0') {
        local_machine_free(machine);
        return err_set(err, -EADDRNOTAVAIL, NO_ADDRESS_TEXT);
    }
    local_machine_describe(machine);
    *ret = machine;
    return 0;
}

void local_machine_free(struct local_machine *machine)
{
    if (machine == NULL)
        return;
    for (size_t i = 0; i < machine->registration.n_metadata; i++)
        free(machine->registration.metadata[i]);
    free(machine->registration.metadata);
    free(machine->registration.roots);
    credentials_done(&machine->credentials);
    member_done(&machine->member);
    identity_done(&machine->identity);
    free(machine->address);
    free(machine->superseded);
    strlist_done(&machine->device_labels);
    free(machine);
}

/* A cluster is secure on all of its hosts, or on none: a secure host must not act on what an insecure one
 * sends in clear. */
static int check_mode(struct local_machine *machine, struct err *err)
{
    bool certified = credentials_complete(&machine->credentials), insecure = machine->config->insecure;
    const char *data_dir = machine->config->data_dir;

    if (insecure && certified)
        return err_set(
            err, -EPERM,
            "%s belongs to a secure cluster (it has a certificate), but \"insecure = true\" is set: "
            "remove that from the configuration of all hosts",
            data_dir);
    if (!insecure && !certified)
        return err_set(
            err, -EPERM,
            "%s belongs to a cluster that was created with \"insecure = true\", and has no certificate. "
            "To continue without TLS, set that again; to become secure, see \"FROM INSECURE TO SECURE\" in "
            "fleetd(8)",
            data_dir);
    return 0;
}

int local_machine_load(struct local_machine *machine, bool *ret_member, struct err *err)
{
    const char *data_dir = machine->config->data_dir;
    int r = credentials_load(data_dir, &machine->credentials, err);

    if (r < 0)
        return r;
    r = member_load(data_dir, &machine->member, err);
    if (r == -ENOENT) {
        *ret_member = false;
        return 0;
    }
    if (r < 0)
        return r;
    if (!streq(machine->member.machine_id, machine->identity.machine_id))
        return err_set(
            err, -EXDEV,
            "%s belongs to machine %s, but this one is %s: was the disk copied? Move the directory away "
            "and join this host again",
            data_dir, machine->member.machine_id, machine->identity.machine_id);
    *ret_member = true;
    return check_mode(machine, err);
}

/* ---- what it is ---- */

const struct identity *local_machine_identity(const struct local_machine *machine)
{
    return &machine->identity;
}

const char *local_machine_address(const struct local_machine *machine)
{
    return machine->address;
}

const struct lost_ip *local_machine_lost_ip(const struct local_machine *machine)
{
    return &machine->lost_ip;
}

const struct member *local_machine_member(const struct local_machine *machine)
{
    return &machine->member;
}

struct credentials *local_machine_credentials(struct local_machine *machine)
{
    return &machine->credentials;
}

bool local_machine_is_member(const struct local_machine *machine)
{
    return machine->active;
}

/* ---- credentials ---- */

static void borrow_blobs(const ProtobufCBinaryData *from, size_t count, struct pki_blob *to)
{
    for (size_t i = 0; i < count; i++)
        to[i] = (struct pki_blob){.data = from[i].data, .size = from[i].len};
}

int local_machine_certify(struct local_machine *machine, const struct local_machine_certificates *issued,
                          const uint8_t cluster_id[CLUSTER_ID_SIZE], struct err *err)
{
    struct pki_blob chain[PKI_CHAIN_MAX], roots[PKI_ROOTS_MAX];
    const struct credentials_issued credentials = {
        .chain = chain, .chain_count = issued->chain_count, .roots = roots, .root_count = issued->root_count};

    if (issued->chain_count > PKI_CHAIN_MAX || issued->root_count > PKI_ROOTS_MAX)
        return err_set(err, -EKEYREJECTED, "it has issued too many certificates");
    borrow_blobs(issued->chain, issued->chain_count, chain);
    borrow_blobs(issued->roots, issued->root_count, roots);
    return credentials_take(&machine->credentials, &credentials, cluster_id, machine->identity.machine_id,
                            wall_ms(), err);
}

int local_machine_trust(struct local_machine *machine, const ProtobufCBinaryData *roots, size_t count,
                        struct err *err)
{
    struct pki_blob blobs[PKI_ROOTS_MAX];

    if (count > PKI_ROOTS_MAX)
        return err_set(err, -EKEYREJECTED, "there are too many CAs");
    borrow_blobs(roots, count, blobs);
    return credentials_trust(&machine->credentials, blobs, count, err);
}

/* ---- membership ---- */

int local_machine_save(const struct local_machine *machine, struct err *err)
{
    return member_save(machine->config->data_dir, &machine->member, err);
}

void local_machine_found(struct local_machine *machine)
{
    member_clear_superseded(machine->config->data_dir);
    member_draw_cluster_id(&machine->member);
    member_draw_server_id(&machine->member);
    strcpy(machine->member.machine_id, machine->identity.machine_id);
    machine->member.founder = true;
    local_machine_describe(machine);
}

void local_machine_reset(struct local_machine *machine)
{
    member_done(&machine->member);
    machine->member = (struct member){0};
}

void local_machine_end_founding(struct local_machine *machine)
{
    struct err err = {0};
    int r;

    if (!machine->member.founder)
        return;
    credentials_forget_authority(&machine->credentials); /* The registry has the authority's key. */
    machine->member.founder = false;
    r = local_machine_save(machine, &err);
    if (r < 0) {
        machine->member.founder = true;
        log_warn("%s", err_text(&err, r));
    }
}

void local_machine_prepare_join(struct local_machine *machine)
{
    if (machine->member.server_id == 0)
        member_draw_server_id(&machine->member);
    strcpy(machine->member.machine_id, machine->identity.machine_id);
    local_machine_describe(machine);
}

int local_machine_join(struct local_machine *machine, const uint8_t cluster_id[CLUSTER_ID_SIZE],
                       const struct cluster_history *history, const struct strlist *peers, struct err *err)
{
    member_clear_superseded(machine->config->data_dir);
    memcpy(machine->member.cluster_id, cluster_id, CLUSTER_ID_SIZE);
    machine->member.history = *history;
    strlist_copy(&machine->member.peers, peers);
    return local_machine_save(machine, err);
}

void local_machine_set_active(struct local_machine *machine)
{
    machine->active = true;
    local_machine_describe(machine);
}

void local_machine_set_removed(struct local_machine *machine)
{
    machine->member.removed = true;
}

void local_machine_set_has_log(struct local_machine *machine, bool has_log)
{
    machine->member.has_log = has_log;
}

int local_machine_save_next_server(const struct local_machine *machine, struct err *err)
{
    struct member next = machine->member;

    next.server_id = server_id_next(next.server_id);
    next.has_log = next.founder = false;
    next.keepers = next.keeper_keys = (struct strlist){0};
    return member_save(machine->config->data_dir, &next, err);
}

void local_machine_set_history(struct local_machine *machine, const struct cluster_history *history)
{
    machine->member.history = *history;
}

void local_machine_set_no_store(struct local_machine *machine, const char *superseded)
{
    machine->no_store = true;
    machine->superseded = superseded != NULL ? xstrdup(superseded) : NULL;
}

bool local_machine_has_store(const struct local_machine *machine)
{
    return !machine->no_store;
}

const char *local_machine_superseded(const struct local_machine *machine)
{
    return machine->superseded;
}
