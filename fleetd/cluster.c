/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/cluster.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/budget.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/fatal.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/leader_proof.h"
#include "fleetd/leader/sessions/invitations.h"
#include "fleetd/leader/sessions/sessions.h"
#include "fleetd/machine/interfaces.h"
#include "fleetd/membership/moved_address.h"
#include "fleetd/membership/renewal.h"
#include "fleetd/parts.h"
#include "fleetd/startup_timeout.h"
#include "fleetd/worker/shutdown/stand_in.h"
#include "fleetd/worker/streams/streams.h"
#include "protocol/limits.h"
#include "raftstore/registry/security.h"

/* After this time without a leader it is more than an election. */
#define LEADERLESS_MS 10000u
/* A leader that lasts this long has committed the removal of a server. A server that has only moved is added
 * again sooner. */
#define DISCARD_MS 20000u

static const struct budget_rate complaint_rate = {.burst = 1, .refill_ms = 60000};

struct cluster {
    const struct parts *parts;
    struct port *port;
    struct store *store;        /* NULL: this host keeps no copy of the cluster's data. */
    bool stopping;              /* fleetd stops. */
    void (*closed)(void *data); /* Of cluster_close_store(). */
    void *closed_data;
    bool is_led;              /* Whether Raft knew a leader when on_role() was called last. */
    uint64_t led_ms;          /* When Raft had a leader last; 0: never. */
    struct budget complaints; /* For errors that repeat. */
    struct cluster_history
        claimed; /* The latest history that a machine with a copy of the data has claimed. */
};

static struct port_identity port_identity(const struct cluster *cluster);

/* Tells the port what has changed. */
static void set_port_identity(struct cluster *cluster)
{
    struct port_identity identity = port_identity(cluster);

    port_set_identity(cluster->port, &identity);
}

static void note_log(struct cluster *cluster)
{
    struct err err = {0};
    int r;

    if (local_machine_member(cluster->parts->machine)->has_log || !store_has_log(cluster->store))
        return;
    local_machine_set_has_log(cluster->parts->machine, true);
    set_port_identity(cluster);
    r = local_machine_save(cluster->parts->machine, &err);
    if (r < 0) {
        /* The next change of the registry tries it again. */
        local_machine_set_has_log(cluster->parts->machine, false);
        log_warn("%s", err_text(&err, r));
    }
}

/* ---- store ---- */

static void on_change(void *data)
{
    struct cluster *cluster = data;

    if (leader_is_open(cluster->parts->leader)) /* Not yet while the store opens and loads its snapshot. */
        note_log(cluster);
    leader_registry_changed(cluster->parts->leader);
}

static void on_role(void *data)
{
    struct cluster *cluster = data;

    if (worker_uplink(cluster->parts->worker) == NULL) /* fleetd stops, or this host was removed. */
        return;
    /* Remembers when there was a leader last. */
    if (cluster->is_led || store_leader_id(cluster->store) != 0)
        cluster->led_ms = now_ms();
    cluster->is_led = store_leader_id(cluster->store) != 0;
    if (store_role(cluster->store) == STORE_LEADER)
        uplink_set_leader(worker_uplink(cluster->parts->worker),
                          local_machine_address(cluster->parts->machine), store_term(cluster->store));
    else
        uplink_set_leader(worker_uplink(cluster->parts->worker), store_leader_address(cluster->store),
                          store_term(cluster->store));
    status_update(cluster->parts->status);
}

static void on_lead(uint64_t term, void *data)
{
    struct cluster *cluster = data;

    file_store_lead(cluster->parts->file_store, cluster->store,
                    api_catalog(leader_api(cluster->parts->leader)));
    port_set_leads(cluster->port, true);
    leader_start(cluster->parts->leader, term);
    status_update(cluster->parts->status);
}

static void on_yield(void *data)
{
    struct cluster *cluster = data;

    port_set_leads(cluster->port, false);
    leader_stop(cluster->parts->leader);
    file_store_yield(cluster->parts->file_store);
    worker_report_all(cluster->parts->worker); /* The scheduler knows only this host's units from now on. */
}

static void on_fatal(const char *why, void *data)
{
    fatal(why);
}

/* ---- this host's address ---- */

/* No packet tells a connection that its own address has gone. 'data' collects the addresses that were found,
 * because connections share a few. */
static const char *why_stranded(const struct conn *conn, void *data)
{
    _cleanup_(freep) char *ip = conn_own_ip(conn);
    struct strlist *found = data;

    if (ip == NULL || strlist_has(found, ip))
        return NULL;
    if (!interfaces_have(ip))
        return "this host has lost its address";
    strlist_add(found, ip);
    return NULL;
}

void cluster_refresh_identity(struct cluster *cluster, struct identity *fresh)
{
    const struct parts *parts = cluster->parts;
    _cleanup_(freep) char *before = xstrdup(local_machine_address(parts->machine));
    _cleanup_(strlist_done) struct strlist found = {0};

    last_ip_restore(parts->config, fresh);
    if (local_machine_is_member(parts->machine))
        last_ip_save(parts->config, fresh);
    if (local_machine_refresh(parts->machine, fresh))
        worker_announce(parts->worker);
    port_end(cluster->port, why_stranded, &found);
    if (cluster->store == NULL || streq(before, local_machine_address(parts->machine)))
        return;
    store_set_address(cluster->store, local_machine_address(parts->machine));
    moved_address_start(parts->membership, cluster->store);
    on_role(cluster); /* A leader opens its own session at its address. */
}

/* ---- histories ---- */

bool cluster_follow_history(struct cluster *cluster, const struct cluster_history *history)
{
    const struct cluster_history *own = &local_machine_member(cluster->parts->machine)->history;
    struct err err = {0};
    int r;

    if (history_equal(history, own))
        return true;
    if (history->recoveries <= own->recoveries || local_machine_superseded(cluster->parts->machine) != NULL ||
        (cluster->store != NULL ? store_has_log(cluster->store)
                                : store_directory_has_log(cluster->parts->config->data_dir)))
        return false;
    log_notice("The cluster was recovered (number %llu) from one host's data. This machine has no copy of "
               "its own, and adopts the new epoch",
               (unsigned long long)history->recoveries);
    local_machine_set_history(cluster->parts->machine, history);
    set_port_identity(cluster);
    r = local_machine_save(cluster->parts->machine, &err);
    if (r < 0) /* After a restart the leader tells it again. */
        log_warn("%s", err_text(&err, r));
    return true;
}

void cluster_retire(struct cluster *cluster)
{
    if (cluster->store != NULL)
        store_retire(cluster->store);
}

/* Whether this machine keeps the cluster's data, as far as this host knows. Only such a machine can know of a
 * later history. The list is in the member file, since the registry may be empty without a leader. */
static bool keeps_data(const struct cluster *cluster, const char *machine_id)
{
    return local_machine_member(cluster->parts->machine)->keepers.count == 0 ||
           strlist_has(&local_machine_member(cluster->parts->machine)->keepers, machine_id);
}

static bool was_led_lately(const struct cluster *cluster)
{
    return cluster->is_led || store_leader_id(cluster->store) != 0 ||
           (cluster->led_ms != 0 && now_ms() - cluster->led_ms < LEADERLESS_MS);
}

static void complain(struct cluster *cluster, const struct history_claim *claim, const char *why)
{
    if (!budget_take(&cluster->complaints, complaint_rate, 1, now_ms()))
        return;
    log_error(
        "Machine %s has data from recovery %llu of the cluster, and this machine from recovery %llu, %s. "
        "They refuse each other: discard the data of one side (docs/guide/recovery.md)",
        claim->machine_id, (unsigned long long)claim->history.recoveries,
        (unsigned long long)local_machine_member(cluster->parts->machine)->history.recoveries, why);
}

_Noreturn static void step_aside(const struct cluster *cluster, const struct history_claim *claim)
{
    const char *directory = cluster->parts->config->data_dir;
    char *why =
        xasprintf("the cluster was recovered (recovery %llu, reported by machine %s), and this "
                  "machine's data is older. Move %s away and join again; or, if the recovery was a "
                  "mistake, remove %s/superseded and restart fleetd",
                  (unsigned long long)claim->history.recoveries, claim->machine_id, directory, directory);
    struct err err = {0};
    int r = member_supersede(directory, why, &err);

    if (r < 0)
        log_error("%s", err_text(&err, r));
    log_error("This host takes no part in consensus any more: %s. Its units keep running", why);
    free(why);
    _exit(EXIT_SUCCESS); /* Restart=always: it starts again, without its copy of the data. */
}

/* A host has data of a later history: the cluster was recovered while this host was away. This host must not
 * form a second cluster with others that were away, too. But if its own cluster has a leader, the other
 * cluster may be the mistake, and a person must decide.
 *
 * The claim must come from a machine that is known to keep the data, and needs a proof. That may come from
 * another machine: the leader of the recovered cluster may have joined later. */
static void on_later_history(const struct history_claim *claim, void *data)
{
    struct cluster *cluster = data;

    if (cluster->store == NULL || !store_has_log(cluster->store))
        return;
    if (was_led_lately(cluster)) {
        complain(cluster, claim, "and here there is a leader");
        return;
    }
    if (keeps_data(cluster, claim->machine_id))
        cluster->claimed = claim->history;
    if (!history_equal(&cluster->claimed, &claim->history)) {
        complain(cluster, claim, "and that machine kept no data before");
        return;
    }
    if (claim->proved)
        step_aside(cluster, claim);
    complain(cluster, claim, "but that machine has shown no proof");
    if (claim->ask != NULL)
        port_probe_history(cluster->port, claim->ask);
}

/* ---- connections from other hosts ---- */

/* The leader's address, by Raft. A host that takes no part in consensus has only the address of its own
 * session. */
static const char *leader_hint(const struct cluster *cluster)
{
    const char *address = store_leader_address(cluster->store);

    return address[0] == '\0' && worker_uplink(cluster->parts->worker) != NULL
               ? uplink_leader(worker_uplink(cluster->parts->worker))
               : address;
}

static int on_accept(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data)
{
    struct cluster *cluster = data;
    int r;

    if (hello->purpose == FLEET__PURPOSE__PURPOSE_STREAM)
        return streams_accept(worker_streams(cluster->parts->worker), conn, hello, ret, ret_data, err);
    if (cluster->store == NULL)
        return err_set(err, -EAGAIN, "this host %s",
                       local_machine_superseded(cluster->parts->machine) != NULL
                           ? "has data from before the cluster's recovery"
                       : !local_machine_has_store(cluster->parts->machine) ? "has no free disk space"
                                                                           : "belongs to no cluster yet");
    if (hello->purpose == FLEET__PURPOSE__PURPOSE_RAFT) {
        r = admission_check_peer(cluster->parts->leader, conn, hello, err);
        if (r >= 0)
            r = leader_proof_check_server(conn, hello->server_id, err, cluster->parts->leader);
        if (r < 0)
            return r;
        *ret = store_accept(cluster->store, hello, ret_data);
        return *ret != NULL ? 0 : err_set(err, -EACCES, "this server is not accepted");
    }
    if (cluster->stopping) /* Consensus goes on until leadership is handed over. */
        return err_set(err, -EAGAIN, "fleetd is stopping there");
    if (hello->purpose == FLEET__PURPOSE__PURPOSE_FILE_TRANSFER ||
        hello->purpose == FLEET__PURPOSE__PURPOSE_FILE_STORE) {
        r = admission_check_peer(cluster->parts->leader, conn, hello, err);
        if (r >= 0 && store_leader_silent_ms(cluster->store) < LEADERLESS_MS)
            r = admission_check_present_key(cluster->parts->leader, conn, hello->machine_id, err);
        return r < 0 ? r : file_store_accept(cluster->parts->file_store, conn, hello, ret, ret_data, err);
    }
    if (hello->purpose == FLEET__PURPOSE__PURPOSE_SESSION && conn_rank(conn) == CONN_RANK_SPARE)
        return invitations_accept(cluster->parts->leader, conn, hello, ret, ret_data, err);
    if (!store_leads(cluster->store)) {
        strncpy(leader_address, leader_hint(cluster), ADDRESS_MAX);
        return err_set(err, -EAGAIN, "this host does not lead");
    }
    if (hello->purpose == FLEET__PURPOSE__PURPOSE_SESSION)
        return leader_accept_session(cluster->parts->leader, conn, hello, ret, ret_data, err);
    if (hello->purpose == FLEET__PURPOSE__PURPOSE_JOIN) {
        return leader_accept_join(cluster->parts->leader, conn, ret, ret_data, err);
    }
    return err_set(err, -ENOTSUP, "this version does not know what the connection is for");
}

static bool prove(const void *text, size_t size, struct port_proof *ret, void *data)
{
    struct cluster *cluster = data;

    return leader_proof_sign(text, size, ret, cluster->parts->leader);
}

static int check_key(const struct conn *conn, uint64_t server_id, struct err *err, void *data)
{
    struct cluster *cluster = data;

    return admission_check_peer_key(conn, server_id, err, cluster->parts->leader);
}

static int check_server(const struct conn *conn, uint64_t server_id, struct err *err, void *data)
{
    struct cluster *cluster = data;

    return admission_check_dialled_server(conn, server_id, err, cluster->parts->leader);
}

static void on_moved(const char *machine_id, const uint8_t *boot_id, void *data)
{
    struct cluster *cluster = data;

    leader_hear_stand_in(cluster->parts->leader, machine_id, boot_id);
}

static struct port_identity port_identity(const struct cluster *cluster)
{
    struct port_identity identity = {
        .has_cluster = local_machine_is_member(cluster->parts->machine),
        .server_id = local_machine_member(cluster->parts->machine)->server_id,
        .history = local_machine_member(cluster->parts->machine)->history,
        .level = FEATURE_LEVEL,
        .has_log = local_machine_member(cluster->parts->machine)->has_log ||
                   (cluster->store == NULL && store_directory_has_log(cluster->parts->config->data_dir))};

    memcpy(identity.cluster_id, local_machine_member(cluster->parts->machine)->cluster_id,
           sizeof identity.cluster_id);
    memcpy(identity.machine_id, local_machine_identity(cluster->parts->machine)->machine_id,
           sizeof identity.machine_id);
    id_from_hex(local_machine_identity(cluster->parts->machine)->boot_id, identity.boot_id,
                sizeof identity.boot_id);
    return identity;
}

/* ---- a host without a copy of the data ---- */

/* fleetd does not end for want of room: restarted again and again, it would be taken for dead, and the leader
 * would start this host's units, which run on, a second time. */
static void go_without_store(struct cluster *cluster, const struct err *why)
{
    local_machine_set_no_store(cluster->parts->machine, NULL);
    local_machine_describe(cluster->parts->machine);
    log_error(
        "%s. Until then this host keeps no copy of the cluster's data; it still runs and manages its units",
        why->text);
}

/* Whether the cluster goes on with later data than this host's. fleetd runs all the same: the leader must see
 * that this host, and its units, are there. */
static bool is_superseded(struct cluster *cluster)
{
    _cleanup_(freep) char *why = NULL;

    if (!member_is_superseded(cluster->parts->config->data_dir, &why))
        return false;
    local_machine_set_no_store(cluster->parts->machine, why);
    local_machine_describe(cluster->parts->machine); /* Or the leader would choose it as a voter. */
    log_error("This host takes no part in its cluster: %s. Its units keep running", why);
    return true;
}

/* A server without its log could break promises that it has forgotten, so the log goes with the server id
 * (docs/design/consensus.md §5.1). libraft cannot be opened twice: the next fleetd removes the files. */
static void discard_log_if_asked(struct cluster *cluster)
{
    const struct uplink *uplink = worker_uplink(cluster->parts->worker);
    struct err err = {0};
    int r;

    if (uplink == NULL || uplink_discard_asked_ms(uplink) < DISCARD_MS ||
        !local_machine_member(cluster->parts->machine)->has_log ||
        local_machine_superseded(cluster->parts->machine) != NULL)
        return;
    /* Since its last answer, the leader may have added this server again, and may count on its log. */
    if (cluster->store != NULL && store_leader_silent_ms(cluster->store) < LEADERLESS_MS)
        return;
    r = local_machine_save_next_server(cluster->parts->machine, &err);
    if (r < 0) {
        if (budget_take(&cluster->complaints, complaint_rate, 1, now_ms()))
            log_error("Cannot discard the Raft log, which has credentials: %s", err_text(&err, r));
        return;
    }
    log_notice("This host is no longer a voter or standby: fleetd restarts, and discards its copy of the "
               "cluster's data. Its units keep running");
    _exit(EXIT_SUCCESS); /* Restart=always. */
}

void cluster_tick(struct cluster *cluster)
{
    const struct local_machine *machine = cluster->parts->machine;

    discard_log_if_asked(cluster);
    if (local_machine_has_store(machine) || local_machine_superseded(machine) != NULL ||
        store_check_room(cluster->parts->config->data_dir, NULL) < 0)
        return;
    log_notice("The disk has free space again: fleetd restarts, with its copy of the cluster's data");
    _exit(EXIT_SUCCESS); /* Restart=always. Nothing is half done: this host has only carried out its share. */
}

/* ---- life ---- */

static int open_store(struct cluster *cluster, struct err *err)
{
    static const struct store_callbacks callbacks = {.on_change = on_change,
                                                     .on_role = on_role,
                                                     .on_lead = on_lead,
                                                     .on_yield = on_yield,
                                                     .on_fatal = on_fatal};
    const struct config *own = cluster->parts->config;
    const struct member *member = local_machine_member(cluster->parts->machine);
    struct store_move moves[CONFIG_MOVED_MAX];
    struct store_config config = {
        .directory = own->data_dir,
        .server_id = member->server_id,
        .address = local_machine_address(cluster->parts->machine),
        .history = member->history,
        .has_log = member->has_log,
        .bootstrap = member->founder,
        .moves = moves,
    };
    struct startup_timeout *timeout;
    int r;

    memcpy(config.cluster_id, member->cluster_id, sizeof config.cluster_id);
    for (size_t i = 0; i < own->moved_from.count; i++)
        moves[config.move_count++] = (struct store_move){own->moved_from.items[i], own->moved_to.items[i]};
    timeout = startup_timeout_new("opening the log", STARTUP_TIMEOUT_STEP_MS);
    r = store_open(cluster->parts->loop, cluster->port, &config, &callbacks, cluster, &cluster->store, err);
    startup_timeout_free(timeout);
    return r;
}

int cluster_enter(struct cluster *cluster, struct err *err)
{
    const struct parts *parts = cluster->parts;
    int r = renewal_apply(parts->membership, err);

    if (r >= 0)
        r = store_remove_discarded_log(parts->config->data_dir,
                                       local_machine_member(parts->machine)->server_id, err);
    if (r < 0)
        return r;
    local_machine_set_active(parts->machine);
    set_port_identity(cluster);
    file_store_connect(parts->file_store, cluster->port);
    worker_connect(parts->worker, cluster->port);
    leader_prepare(parts->leader, cluster->port);
    if (is_superseded(cluster))
        return 0;
    if (store_check_room(parts->config->data_dir, err) < 0) {
        go_without_store(cluster, err);
        return 0;
    }
    r = open_store(cluster, err);
    if (r < 0)
        return r;
    moved_address_start(parts->membership, cluster->store);
    leader_open(parts->leader, cluster->store, membership_founding_voters(parts->membership));
    note_log(cluster);
    worker_report_all(parts->worker);
    return 0;
}

struct cluster *cluster_new(const struct parts *parts)
{
    struct cluster *cluster = NEW0(struct cluster);

    cluster->parts = parts;
    return cluster;
}

int cluster_listen(struct cluster *cluster, struct err *err)
{
    static const struct port_callbacks callbacks = {.on_accept = on_accept,
                                                    .on_later_history = on_later_history,
                                                    .prove = prove,
                                                    .check_key = check_key,
                                                    .check_server = check_server,
                                                    .on_moved = on_moved};
    const char *address = cluster->parts->config->cluster_listen;
    struct port_identity identity = port_identity(cluster);
    int r;

    cluster->port = port_new(cluster->parts->loop, &identity, &callbacks, cluster);
    r = port_listen(cluster->port, address, err);
    if (r == -EADDRINUSE) { /* The stand-in may have begun at this moment. */
        stand_in_dismiss();
        r = port_listen(cluster->port, address, err);
    }
    return r;
}

struct port *cluster_port(const struct cluster *cluster)
{
    return cluster->port;
}

void cluster_set_stopping(struct cluster *cluster)
{
    cluster->stopping = true;
}

static void on_store_closed(void *data)
{
    struct cluster *cluster = data;

    cluster->store = NULL;
    cluster->closed(cluster->closed_data);
}

void cluster_close_store(struct cluster *cluster, void (*done)(void *data), void *data)
{
    cluster->closed = done;
    cluster->closed_data = data;
    if (cluster->store != NULL)
        store_close(cluster->store, on_store_closed, cluster);
    else
        done(data);
}

void cluster_close_port(struct cluster *cluster, void (*done)(void *data), void *data)
{
    if (cluster->port != NULL)
        port_close(cluster->port, done, data);
    else
        done(data);
}

void cluster_free(struct cluster *cluster)
{
    free(cluster);
}
