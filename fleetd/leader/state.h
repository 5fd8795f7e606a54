/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of struct leader, for fleetd/leader/ and for tests. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "base/str.h"
#include "fleetd/api/api.h"
#include "fleetd/api/metrics.h"
#include "fleetd/config/config.h"
#include "fleetd/leader/effects/removals.h"
#include "fleetd/leader/joining/certificates.h"
#include "fleetd/leader/joining/join_server.h"
#include "fleetd/leader/joining/registrations.h"
#include "fleetd/leader/leader.h"
#include "fleetd/leader/sessions/downlink.h"
#include "fleetd/leader/sessions/host_clocks.h"
#include "fleetd/leader/sessions/invitations.h"
#include "fleetd/leader/sessions/lease_grants.h"
#include "fleetd/leader/sessions/machine_list.h"
#include "fleetd/leader/sessions/prober.h"
#include "fleetd/leader/sessions/reconnects.h"
#include "fleetd/leader/sessions/throttle.h"
#include "fleetd/leader/voting.h"
#include "fleetd/machine/known_members.h"
#include "fleetd/machine/local_machine.h"
#include "fleetd/scheduler/scheduler.h"
#include "fleetd/security/audit.h"
#include "net/cluster_port.h"
#include "raftstore/registry/security.h"
#include "raftstore/store.h"

/* A host sends this many heartbeats in a ttl: a lost packet or a short stall must not matter. */
#define HEARTBEATS_PER_TTL 5u

struct leader {
    uv_loop_t *loop;
    const struct config *config;
    struct local_machine *machine;
    const struct leader_callbacks *callbacks;
    void *data;
    bool stopping; /* fleetd stops. */

    /* Made by leader_prepare(). */
    struct port *port;
    struct downlink *downlink;
    struct throttle throttle;
    struct join_server *join_server;
    struct lease_grants *lease_grants;
    struct certifier *certifier;
    struct voting *voting;
    struct prober *prober;
    struct machine_list *machine_list;

    /* Made by leader_open(); NULL: this host keeps no copy of the cluster's data. */
    struct store *store;
    struct scheduler *scheduler;
    struct api *api;
    struct removals *removals;

    unsigned founding_voters;  /* For the cluster that this host founds; 0: as the configuration says. */
    bool registry_changed;     /* The registry has changed since leader_apply_changes() was called last. */
    bool level_busy;           /* A command that raises the feature level is under way. */
    unsigned lapses_in_flight; /* Commands of early_lapse_check() without an outcome. */
    uint64_t port_check_turn;  /* Chooses the machine that tries this host's cluster port next. */
    struct reconnects reconnects;
    struct invitations invitations;
    struct name_map spare_counts; /* Of succession.c, by machine id. */
    struct host_clocks host_clocks;
    struct registration *registrations;
    struct strlist announced; /* Members' addresses that all hosts with a session know from this leader. */
    struct metrics_engine engine;
    /* When the CA expires, as read at this version of the registry: reading it takes a fraction of a
     * millisecond. */
    uint64_t authority_end_ms, authority_end_version;

    struct audit_budget hosts_refused;
    uint64_t clone_ms;           /* When a second host with the same machine id was last logged. */
    char clone[MACHINE_ID_SIZE]; /* The machine id of that host. */

    /* leader_proof.c: the authority's private key, as decoded from the registry; NULL: not needed so far. */
    struct pki_key *proving_key;
    uint8_t proving_for[FINGERPRINT_SIZE]; /* The fingerprint of that authority. */
};
