/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/keeper.h"

#include <errno.h>
#include <fcntl.h>

#include "base/alloc.h"
#include "base/budget.h"
#include "base/log.h"
#include "base/name_map.h"
#include "base/times.h"
#include "fleetd/filestore/message.h"
#include "protocol/decode.h"

#define REDIAL_MS   1000u
#define FETCHES_MAX 256u /* Fetches outlive the leader that has ordered them. */

static const struct budget_rate failure_log_rate = {.burst = 5, .refill_ms = 300000};

struct fetch {
    struct keeper *keeper;
    struct file_id id;
    struct strlist sources;
    int fd;
    struct download *download;
};

struct keeper {
    struct local_store *store;
    struct downloads *downloads;
    const struct keeper_callbacks *callbacks;
    void *data;
    struct conn *conn;
    char *address; /* Of 'conn'. */
    bool open, stopped;
    uint64_t dial_ms;        /* The earliest time for the next attempt. */
    struct name_map fetches; /* By the name of the file. */
    struct budget failure_logs;
};

/* ---- reports ---- */

static void report(struct keeper *keeper, Fleet__StoreReportKind kind, const struct file_id *id,
                   const char *reason)
{
    Fleet__StoreReport message = FLEET__STORE_REPORT__INIT;

    message.kind = kind;
    message.file = id != NULL ? (char *)id->name : "";
    message.reason = (char *)reason;
    if (keeper->open)
        message_send(keeper->conn, &message);
}

void keeper_report(struct keeper *keeper, Fleet__StoreReportKind kind, const struct file_id *id)
{
    report(keeper, kind, id, "");
}

void keeper_report_space(struct keeper *keeper)
{
    const struct store_space space = local_store_space(keeper->store);
    Fleet__StoreReport message = FLEET__STORE_REPORT__INIT;

    message.kind = FLEET__STORE_REPORT_KIND__STORE_REPORT_SPACE;
    message.capacity = space.capacity;
    message.headroom = space.headroom;
    message.claimed = space.claimed;
    if (keeper->open)
        message_send(keeper->conn, &message);
}

static void report_copy(const struct file_id *id, void *data)
{
    keeper_report(data, FLEET__STORE_REPORT_KIND__STORE_REPORT_HAS, id);
}

/* ---- fetching ---- */

static void fetch_end(struct fetch *fetch, int r, const char *why)
{
    struct keeper *keeper = fetch->keeper;

    if (r < 0 && !keeper->stopped) {
        if (budget_take(&keeper->failure_logs, failure_log_rate, 1, now_ms()))
            log_warn("File store: cannot get a copy of %s: %s; retrying", fetch->id.name, why);
        report(keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_FAILED, &fetch->id, why);
    }
    if (fetch->fd >= 0)
        local_store_abort(keeper->store, &fetch->id, PARTIAL_FETCH, fetch->fd);
    strlist_done(&fetch->sources);
    name_map_remove(&keeper->fetches, fetch);
}

static void on_committed(int r, const struct err *err, void *data)
{
    fetch_end(data, r, err->text);
}

static void on_downloaded(int r, const char *why, void *data)
{
    struct fetch *fetch = data;

    fetch->download = NULL;
    if (r < 0)
        fetch_end(fetch, r, why);
    else
        local_store_commit(fetch->keeper->store, &fetch->id, PARTIAL_FETCH, TAKE_FD(fetch->fd), on_committed,
                           fetch);
}

static void on_begun(int fd, uint64_t size, const struct err *err, void *data)
{
    static const struct download_callbacks callbacks = {.on_done = on_downloaded};
    struct fetch *fetch = data;
    int copy;

    if (fd < 0) {
        fetch_end(fetch, fd, err->text);
        return;
    }
    fetch->fd = fd;
    if (fetch->keeper->stopped) {
        fetch_end(fetch, -ECANCELED, "");
        return;
    }
    copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (copy < 0)
        fetch_end(fetch, -EMFILE, strerror(errno));
    else
        fetch->download =
            download_begin(fetch->keeper->downloads, &fetch->id, copy, &fetch->sources, &callbacks, fetch);
}

static void begin_fetch(struct keeper *keeper, const struct file_id *id, const Fleet__StoreOrder *order)
{
    struct fetch *fetch = name_map_get(&keeper->fetches, id->name);

    if (local_store_has(keeper->store, id)) {
        report_copy(id, keeper);
    } else if (fetch == NULL && name_map_count(&keeper->fetches) >= FETCHES_MAX) {
        report(keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_FAILED, id, "it is fetching too many files");
    } else if (fetch == NULL) {
        fetch = NAME_MAP_ENSURE(&keeper->fetches, id->name, struct fetch);
        *fetch = (struct fetch){.keeper = keeper, .id = *id, .fd = -1};
        for (size_t i = 0; i < order->n_sources; i++)
            strlist_add(&fetch->sources, order->sources[i]);
        local_store_begin(keeper->store, id, PARTIAL_FETCH, on_begun, fetch);
    }
}

/* ---- the connection ---- */

static void carry_out(struct keeper *keeper, const Fleet__StoreOrder *order)
{
    struct file_id id;

    if (!file_id_parse(order->file, &id))
        return;
    switch (order->kind) {
    case FLEET__STORE_ORDER_KIND__STORE_ORDER_FETCH: begin_fetch(keeper, &id, order); break;
    case FLEET__STORE_ORDER_KIND__STORE_ORDER_REMOVE:
        local_store_remove(keeper->store, &id);
        /* An earlier report of this copy may have crossed the order. */
        keeper_report(keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_LOST, &id);
        break;
    case FLEET__STORE_ORDER_KIND__STORE_ORDER_ACCEPT:
    case FLEET__STORE_ORDER_KIND__STORE_ORDER_REFUSE:
        keeper->callbacks->on_verdict(&id, order->kind == FLEET__STORE_ORDER_KIND__STORE_ORDER_ACCEPT,
                                      keeper->data);
        break;
    default: break;
    }
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    Fleet__StoreOrder *order = decode(&fleet__store_order__descriptor, bytes, size);

    if (order == NULL)
        conn_close(conn, "the leader has sent an invalid message");
    else
        carry_out(data, order);
    decode_free(order);
}

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    struct keeper *keeper = data;

    if (conn_peer_name(conn) != NULL && !conn_peer_proved(conn)) {
        conn_close(conn, "the host has not proved that it may lead");
        return;
    }
    keeper->open = true;
    keeper_report_space(keeper);
    local_store_visit(keeper->store, report_copy, keeper);
    keeper_report(keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_LISTED, NULL);
    keeper->callbacks->on_open(keeper->data);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct keeper *keeper = data;

    log_debug("File store: the connection to the leader at %s has ended: %s", keeper->address, reason);
    keeper->conn = NULL;
    keeper->open = false;
    free(TAKE_PTR(keeper->address));
}

void keeper_follow(struct keeper *keeper, struct port *port, const char *address)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};

    if (keeper->conn != NULL && !streq(keeper->address, address)) {
        keeper->open = false;
        keeper->dial_ms = 0;
        conn_close(keeper->conn, "it is no longer needed");
    }
    if (keeper->conn != NULL || address[0] == '\0' || !local_store_is_loaded(keeper->store) ||
        now_ms() < keeper->dial_ms)
        return;
    keeper->dial_ms = now_ms() + REDIAL_MS;
    keeper->address = xstrdup(address);
    keeper->conn = port_dial(port, address, FLEET__PURPOSE__PURPOSE_FILE_STORE, 0, &callbacks, keeper);
}

/* ---- life ---- */

struct keeper *keeper_new(struct local_store *store, struct downloads *downloads,
                          const struct keeper_callbacks *callbacks, void *data)
{
    struct keeper *keeper = NEW0(struct keeper);

    *keeper = (struct keeper){.store = store, .downloads = downloads, .callbacks = callbacks, .data = data};
    return keeper;
}

void keeper_stop(struct keeper *keeper)
{
    keeper->stopped = true;
    keeper_follow(keeper, NULL, "");
    NAME_MAP_FOREACH (struct fetch, fetch, &keeper->fetches)
        if (fetch->download != NULL) { /* The others end with their jobs. */
            download_cancel(fetch->download);
            fetch_end(fetch, -ECANCELED, "");
        }
}

void keeper_free(struct keeper *keeper)
{
    free(keeper);
}
