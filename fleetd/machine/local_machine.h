/* SPDX-License-Identifier: Apache-2.0 */
/* This host as a machine: who it is (identity.h), which cluster it is a member of (member_file.h), what
 * proves it (credentials.h), and what it tells the leader about itself. All parts of fleetd read that here.
 *
 * A function that changes the membership changes it in memory; local_machine_save() writes the member file.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "fleetd/config/config.h"
#include "fleetd/machine/credentials.h"
#include "fleetd/machine/identity.h"
#include "fleetd/machine/last_ip.h"
#include "fleetd/machine/member_file.h"
#include "protocol/fleet.pb-c.h"

struct local_machine;

/* 'config' must outlive it, and may change if local_machine_describe() is called then. 'identity' is taken
 * over (and emptied). -EADDRNOTAVAIL, with a text: this host has no address that other hosts could reach. */
int local_machine_new(const struct config *config, struct identity *identity, struct local_machine **ret,
                      struct err *err);
void local_machine_free(struct local_machine *machine);

/* Reads credentials and the member file. '*ret_member': whether this host belongs to a cluster. An error,
 * with a text: a file is damaged, is another machine's, or does not fit the option "insecure". */
int local_machine_load(struct local_machine *machine, bool *ret_member, struct err *err);

/* ---- what it is ---- */

const struct identity *local_machine_identity(const struct local_machine *machine);
/* For the other hosts: "host:port". Borrowed until local_machine_refresh(). */
const char *local_machine_address(const struct local_machine *machine);
const struct lost_ip *local_machine_lost_ip(const struct local_machine *machine);
const struct member *local_machine_member(const struct local_machine *machine);
/* Empty if "insecure = true" is set. */
struct credentials *local_machine_credentials(struct local_machine *machine);
/* Whether fleetd takes part in a cluster. Stays true for a machine that is removed while fleetd runs. */
bool local_machine_is_member(const struct local_machine *machine);

/* ---- what it tells the leader about itself (registration.c) ---- */

const Fleet__RegisterMachine *local_machine_registration(const struct local_machine *machine);
/* Makes the registration anew, from configuration, identity, membership and credentials. */
void local_machine_describe(struct local_machine *machine);
/* Takes over what the host is now (and empties it). Returns whether its host name or an address has
 * changed. The machine id stays what it was at the start: this host's membership depends on it. */
bool local_machine_refresh(struct local_machine *machine, struct identity *fresh);
/* Looks for Podman's Quadlet generator. Returns whether the registration has changed. */
bool local_machine_refresh_podman(struct local_machine *machine);

/* Replaces the metadata about devices: key, value, key, value... Returns whether it has changed. */
bool local_machine_set_device_labels(struct local_machine *machine, const struct strlist *labels);
/* On a member: saves the configured addresses that the host has, and finds one that it has lost. */
void local_machine_refresh_lost_ip(struct local_machine *machine);
/* "": there is no generator. The pointer stays valid, and shows later changes. */
const char *local_machine_podman_version(const struct local_machine *machine);

/* ---- credentials ---- */

/* Certificates in a message of the leader. The host's own certificate is the first of 'chain'. */
struct local_machine_certificates {
    const ProtobufCBinaryData *chain, *roots;
    size_t chain_count, root_count;
};

/* credentials_take() and credentials_trust(), with the certificates as a message has them. */
int local_machine_certify(struct local_machine *machine, const struct local_machine_certificates *issued,
                          const uint8_t cluster_id[CLUSTER_ID_SIZE], struct err *err);
int local_machine_trust(struct local_machine *machine, const ProtobufCBinaryData *roots, size_t count,
                        struct err *err);

/* ---- membership ---- */

int local_machine_save(const struct local_machine *machine, struct err *err);

/* This host founds a cluster: draws the ids of the cluster and of its own server. */
void local_machine_found(struct local_machine *machine);
/* The founding has failed: this host belongs to no cluster. */
void local_machine_reset(struct local_machine *machine);
/* The first command is applied. From now on the founder is a member like the others: if it loses its log, it
 * must not begin a second history under the same cluster id. */
void local_machine_end_founding(struct local_machine *machine);

/* This host asks to join. Its server id stays the same in all attempts of this process: the leader then
 * recognizes the request if its answer was lost. */
void local_machine_prepare_join(struct local_machine *machine);
/* This host was let in. 'peers': where the cluster's members are. Saves that. */
int local_machine_join(struct local_machine *machine, const uint8_t cluster_id[CLUSTER_ID_SIZE],
                       const struct cluster_history *history, const struct strlist *peers, struct err *err);

void local_machine_set_active(struct local_machine *machine); /* local_machine_is_member() from now on. */
void local_machine_set_removed(struct local_machine *machine);
void local_machine_set_has_log(struct local_machine *machine, bool has_log);
/* Saves the member file with the next server id and without a log. After a success fleetd must exit at once.
 */
int local_machine_save_next_server(const struct local_machine *machine, struct err *err);
void local_machine_set_history(struct local_machine *machine, const struct cluster_history *history);
/* This host keeps no copy of the cluster's data; the next local_machine_describe() says so. 'superseded': why
 * its own data must not be used (member_file.h); NULL: there is no room for a copy. */
void local_machine_set_no_store(struct local_machine *machine, const char *superseded);
bool local_machine_has_store(const struct local_machine *machine);
const char *local_machine_superseded(const struct local_machine *machine); /* NULL: its data may be used. */
