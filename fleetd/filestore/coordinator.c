/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/coordinator.h"

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/filestore/message.h"
#include "protocol/decode.h"

/* Each host gets an empty order this often, so that the connection to a dead one ends. */
#define PING_TICKS 30u

struct peer {
    struct coordinator *coordinator; /* NULL: the connection is closing. */
    struct conn *conn;
    uint64_t server_id;
    char machine_id[MACHINE_ID_SIZE];
    struct peer *prev, *next;
};

struct coordinator {
    struct store *store; /* NULL: this host does not lead. */
    struct catalog *catalog;
    struct peer *peers;
    struct store_server servers[RAFT_SERVERS_MAX];
    bool in_barrier;
    bool reviewing; /* The barrier belongs to the present leadership. */
    unsigned ticks;
};

static struct catalog_view view_of(struct coordinator *c)
{
    return (struct catalog_view){.registry = store_registry(c->store),
                                 .servers = c->servers,
                                 .server_count = store_servers(c->store, c->servers, RAFT_SERVERS_MAX),
                                 .now_ms = now_ms()};
}

static struct peer *find_peer(const struct coordinator *c, uint64_t server_id)
{
    struct peer *peer;

    DL_SEARCH_SCALAR(c->peers, peer, server_id, server_id);
    return peer;
}

static void detach(struct coordinator *c, struct peer *peer)
{
    catalog_remove_host(c->catalog, peer->server_id, now_ms());
    DL_DELETE(c->peers, peer);
    peer->coordinator = NULL;
}

static void drop(struct coordinator *c, struct peer *peer, const char *why)
{
    detach(c, peer);
    conn_close(peer->conn, why);
}

static const struct registry_machine *find_member(const struct coordinator *c, const char *machine_id,
                                                  uint64_t server_id)
{
    const struct registry_machine *machine = registry_machine(store_registry(c->store), machine_id);

    return machine != NULL && machine->registered && machine->server_id == server_id ? machine : NULL;
}

/* A removed machine is about to delete its copies. They do not count, even while its server still votes. */
static void drop_removed(struct coordinator *c)
{
    struct peer *peer, *next;

    DL_FOREACH_SAFE (c->peers, peer, next)
        if (find_member(c, peer->machine_id, peer->server_id) == NULL)
            drop(c, peer, "the machine was removed");
}

/* A host reports all its files when it connects again. */
static void drop_half_listed(struct coordinator *c)
{
    struct peer *peer, *next;

    DL_FOREACH_SAFE (c->peers, peer, next)
        if (catalog_host_must_relist(c->catalog, peer->server_id, now_ms()))
            drop(c, peer, "it is to report its files again");
}

/* ---- orders ---- */

static void send_order(const struct peer *peer, Fleet__StoreOrderKind kind, const struct file_id *id,
                       const struct strlist *sources)
{
    Fleet__StoreOrder order = FLEET__STORE_ORDER__INIT;

    order.kind = kind;
    order.file = id != NULL ? (char *)id->name : "";
    if (sources != NULL) {
        order.sources = sources->items;
        order.n_sources = sources->count;
    }
    message_send(peer->conn, &order);
}

static void order_fetch(uint64_t server_id, const struct file_id *id, const struct strlist *sources,
                        void *data)
{
    send_order(find_peer(data, server_id), FLEET__STORE_ORDER_KIND__STORE_ORDER_FETCH, id, sources);
}

static void order_removal(uint64_t server_id, const struct file_id *id, void *data)
{
    send_order(find_peer(data, server_id), FLEET__STORE_ORDER_KIND__STORE_ORDER_REMOVE, id, NULL);
}

static void on_barrier(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct coordinator *c = data;

    if (c->reviewing && outcome == STORE_APPLIED) {
        const struct catalog_view view = view_of(c);
        const size_t dropped =
            catalog_review_end(c->catalog, &view, &(struct catalog_orders){order_fetch, order_removal, c});

        if (dropped > 0)
            log_notice("File store: dropped %zu file%s of old revisions", dropped, dropped == 1 ? "" : "s");
    }
    c->in_barrier = c->reviewing = false;
}

static void step(struct coordinator *c)
{
    const struct catalog_view view = view_of(c);

    if (!catalog_step(c->catalog, &view, &(struct catalog_orders){order_fetch, order_removal, c}) ||
        c->in_barrier || store_has_queued(c->store))
        return;
    c->in_barrier = c->reviewing = true;
    catalog_review_begin(c->catalog, view.now_ms);
    store_barrier(c->store, on_barrier, c);
}

void coordinator_turn(struct coordinator *c)
{
    if (c->store == NULL)
        return;
    drop_removed(c);
    if (catalog_has_changed(c->catalog))
        step(c);
}

void coordinator_tick(struct coordinator *c)
{
    if (c->store == NULL)
        return;
    drop_half_listed(c);
    step(c);
    if (++c->ticks % PING_TICKS != 0)
        return;
    for (const struct peer *peer = c->peers; peer != NULL; peer = peer->next)
        send_order(peer, FLEET__STORE_ORDER_KIND__STORE_ORDER_UNKNOWN, NULL, NULL);
}

/* ---- reports ---- */

/* Returns false if the host is to lose its connection. */
static bool take_report(struct coordinator *c, const struct peer *peer, const Fleet__StoreReport *report)
{
    struct file_id id;

    if (report->kind == FLEET__STORE_REPORT_KIND__STORE_REPORT_LISTED)
        catalog_host_listed(c->catalog, peer->server_id);
    if (report->kind == FLEET__STORE_REPORT_KIND__STORE_REPORT_SPACE)
        catalog_host_measured(c->catalog, peer->server_id,
                              (struct store_space){report->capacity, report->headroom, report->claimed});
    if (!file_id_parse(report->file, &id))
        return true;
    switch (report->kind) {
    case FLEET__STORE_REPORT_KIND__STORE_REPORT_HAS:
        return catalog_host_has(c->catalog, peer->server_id, &id, now_ms());
    case FLEET__STORE_REPORT_KIND__STORE_REPORT_LOST:
        catalog_host_lost(c->catalog, peer->server_id, &id);
        break;
    case FLEET__STORE_REPORT_KIND__STORE_REPORT_FAILED:
        catalog_host_failed(c->catalog, peer->server_id, &id, report->reason, now_ms());
        break;
    case FLEET__STORE_REPORT_KIND__STORE_REPORT_OFFERED:
        send_order(peer,
                   catalog_is_reserved(c->catalog, &id, now_ms())
                       ? FLEET__STORE_ORDER_KIND__STORE_ORDER_ACCEPT
                       : FLEET__STORE_ORDER_KIND__STORE_ORDER_REFUSE,
                   &id, NULL);
        break;
    default: break;
    }
    return true;
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct peer *peer = data;
    Fleet__StoreReport *report = decode(&fleet__store_report__descriptor, bytes, size);

    if (report == NULL || !take_report(peer->coordinator, peer, report))
        drop(peer->coordinator, peer, "it has sent an invalid report, or has too many files");
    decode_free(report);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct peer *peer = data;

    if (peer->coordinator != NULL)
        detach(peer->coordinator, peer);
    free(peer);
}

int coordinator_accept(struct coordinator *c, struct conn *conn, const Fleet__Hello *hello,
                       const struct conn_callbacks **ret, void **ret_data, struct err *err)
{
    static const struct conn_callbacks callbacks = {.on_message = on_message, .on_close = on_close};
    const struct registry_machine *machine;
    struct catalog_view view;
    struct peer *peer;

    if (c->store == NULL)
        return err_set(err, -EAGAIN, "this host does not lead");
    view = view_of(c);
    machine = find_member(c, hello->machine_id, hello->server_id);
    if (machine == NULL)
        return err_set(err, -EACCES, "machine %s is not a member of the cluster", hello->machine_id);
    peer = find_peer(c, hello->server_id);
    if (peer != NULL)
        drop(c, peer, "the host has connected again");
    if (!catalog_add_host(c->catalog, &view, hello->server_id,
                          machine->hostname[0] != '\0' ? machine->hostname : machine->id,
                          machine->cluster_address))
        return err_set(err, -EAGAIN, "too many hosts are receiving uploads, or this one connects too often");
    peer = NEW0(struct peer);
    *peer = (struct peer){.coordinator = c, .conn = conn, .server_id = hello->server_id};
    memcpy(peer->machine_id, machine->id, sizeof peer->machine_id);
    DL_APPEND(c->peers, peer);
    *ret = &callbacks;
    *ret_data = peer;
    return 0;
}

/* ---- life ---- */

struct coordinator *coordinator_new(void)
{
    return NEW0(struct coordinator);
}

void coordinator_lead(struct coordinator *c, struct store *store, struct catalog *catalog)
{
    c->store = store;
    c->catalog = catalog;
}

void coordinator_yield(struct coordinator *c)
{
    if (c->store == NULL)
        return;
    while (c->peers != NULL)
        drop(c, c->peers, "this host is no longer the leader");
    catalog_reset(c->catalog);
    c->store = NULL;
    c->reviewing = false;
}

void coordinator_free(struct coordinator *c)
{
    free(c);
}
