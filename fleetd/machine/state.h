/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of struct local_machine, for fleetd/machine/ and for tests. */
#pragma once

#include "fleetd/machine/local_machine.h"
#include "fleetd/machine/podman_version.h"
#include "protocol/limits.h"

struct local_machine {
    const struct config *config;
    struct identity identity;
    struct podman_version podman;
    struct strlist device_labels; /* Key, value, key, value... */
    char *address;
    struct lost_ip lost_ip;
    struct member member;
    struct credentials credentials;
    bool active;      /* This host's part in the cluster has begun. */
    bool no_store;    /* This host keeps no copy of the cluster's data. */
    char *superseded; /* Why its own data must not be used; NULL: they may. */

    Fleet__RegisterMachine registration;     /* Borrows from the fields above and from the configuration. */
    char other_machine_id[IDENTITY_ID_SIZE]; /* New content of /etc/machine-id; "": it has not changed. */

    /* The servers that known_members_learn() has saved last, and the version of the registry then. */
    struct learnt_servers {
        uint64_t version;
        uint64_t ids[RAFT_SERVERS_MAX];
        size_t count;
    } learnt;
};
