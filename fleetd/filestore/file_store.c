/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/file_store.h"

#include <assert.h>
#include <fcntl.h>

#include "base/alloc.h"
#include "base/size.h"
#include "base/times.h"
#include "fleetd/filestore/coordinator.h"
#include "fleetd/filestore/serve.h"
#include "fleetd/filestore/uploads.h"

struct file_store {
    const struct local_machine *machine;
    struct port *port; /* NULL: this host is no member, or fleetd stops. */
    struct disk_queue *queue;
    struct local_store *local;
    struct file_server *server;
    struct downloads *downloads;
    struct keeper *keeper;
    struct uploads *uploads;
    struct coordinator *coordinator;
};

/* ---- what the parts tell each other ---- */

static void on_added(const struct file_id *id, void *data)
{
    struct file_store *files = data;

    keeper_report(files->keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_HAS, id);
}

static void on_lost(const struct file_id *id, void *data)
{
    struct file_store *files = data;

    keeper_report(files->keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_LOST, id);
}

static void on_measured(void *data)
{
    struct file_store *files = data;

    keeper_report_space(files->keeper);
}

static void on_keeper_open(void *data)
{
    struct file_store *files = data;

    uploads_offer_all(files->uploads);
}

static void on_verdict(const struct file_id *id, bool accepted, void *data)
{
    struct file_store *files = data;

    uploads_verdict(files->uploads, id, accepted);
}

/* ---- the loop ---- */

/* Most machines of a large cluster have nothing to do with the leader's catalog. */
static bool takes_part(const struct file_store *files, const struct store *store)
{
    if (local_store_count(files->local) > 0 || uploads_count(files->uploads) > 0)
        return true;
    return store != NULL && store_role(store) != STORE_IDLE &&
           registry_level(store_registry(store)) >= FEATURE_LEVEL_APPLICATIONS;
}

void file_store_turn(struct file_store *files, const char *leader, const struct store *store)
{
    if (files->port == NULL)
        return;
    keeper_follow(files->keeper, files->port, takes_part(files, store) ? leader : "");
    coordinator_turn(files->coordinator);
}

void file_store_tick(struct file_store *files)
{
    local_store_tick(files->local, now_ms());
    file_server_tick(files->server);
    downloads_tick(files->downloads);
    uploads_tick(files->uploads);
    coordinator_tick(files->coordinator);
}

void file_store_lead(struct file_store *files, struct store *store, struct catalog *catalog)
{
    if (files->port != NULL)
        coordinator_lead(files->coordinator, store, catalog);
}

void file_store_yield(struct file_store *files)
{
    coordinator_yield(files->coordinator);
}

/* ---- other hosts, and clients ---- */

int file_store_accept(struct file_store *files, struct conn *conn, const Fleet__Hello *hello,
                      const struct conn_callbacks **ret, void **ret_data, struct err *err)
{
    if (hello->purpose == FLEET__PURPOSE__PURPOSE_FILE_STORE)
        return coordinator_accept(files->coordinator, conn, hello, ret, ret_data, err);
    return file_server_accept(files->server, conn, ret, ret_data, err);
}

void file_store_upload(struct file_store *files, struct http_request *request)
{
    uploads_request(files->uploads, request);
}

void file_store_client_gone(struct file_store *files, const struct http_request *request)
{
    uploads_client_gone(files->uploads, request);
}

/* ---- the agent ---- */

struct file_fetch {
    struct download *download;
    uint64_t size;
    void (*progress)(const char *text, void *data);
    void (*done)(int r, const char *why, void *data);
    void *data;
};

static void on_progress(uint64_t bytes, void *data)
{
    const struct file_fetch *fetch = data;
    _cleanup_(freep) char *part = size_format(bytes), *all = size_format(fetch->size);
    _cleanup_(freep) char *text = xasprintf("%s of %s", part, all);

    fetch->progress(text, fetch->data);
}

static void on_fetched(int r, const char *why, void *data)
{
    _cleanup_(freep) struct file_fetch *fetch = data;

    fetch->done(r, why, fetch->data);
}

struct file_fetch *file_store_fetch(struct file_store *files, const char *hash, uint64_t size, int fd,
                                    void (*progress)(const char *text, void *data),
                                    void (*done)(int r, const char *why, void *data), void *data)
{
    static const struct download_callbacks callbacks = {.on_progress = on_progress, .on_done = on_fetched};
    const struct member *member = local_machine_member(files->machine);
    _cleanup_(strlist_done) struct strlist sources = {0};
    struct file_fetch *fetch = NEW0(struct file_fetch);
    struct file_id id;
    const bool is_valid = file_id_make(hash, size, &id);

    assert(is_valid); /* manifest_parse() has checked both. */
    /* Server ids are random, so the machines spread over the voters and standbys. */
    for (size_t i = 0; i < member->peers.count; i++) {
        const size_t index = (member->server_id % member->peers.count + i) % member->peers.count;

        if (!streq(member->peers.items[index], local_machine_address(files->machine)))
            strlist_add(&sources, member->peers.items[index]);
    }
    *fetch = (struct file_fetch){.size = size, .progress = progress, .done = done, .data = data};
    /* Without a duplicate, the download fails at its first write. */
    fetch->download =
        download_begin(files->downloads, &id, fcntl(fd, F_DUPFD_CLOEXEC, 0), &sources, &callbacks, fetch);
    return fetch;
}

void file_store_cancel(struct file_fetch *fetch)
{
    download_cancel(fetch->download);
    free(fetch);
}

/* ---- life ---- */

struct file_store *file_store_new(uv_loop_t *loop, const char *data_dir, const char *seed_dir,
                                  const struct local_machine *machine)
{
    static const struct local_store_callbacks local_callbacks = {
        .on_added = on_added, .on_lost = on_lost, .on_measured = on_measured};
    static const struct keeper_callbacks keeper_callbacks = {.on_open = on_keeper_open,
                                                             .on_verdict = on_verdict};
    struct file_store *files = NEW0(struct file_store);

    files->machine = machine;
    files->queue = disk_queue_new(loop);
    files->local = local_store_new(files->queue, data_dir, &local_callbacks, files);
    strlist_add(local_store_seed_directories(files->local), seed_dir);
    files->server = file_server_new(files->queue, files->local);
    files->downloads = downloads_new(files->queue, files->local);
    files->keeper = keeper_new(files->local, files->downloads, &keeper_callbacks, files);
    files->uploads = uploads_new(files->queue, files->local, files->keeper);
    files->coordinator = coordinator_new();
    return files;
}

void file_store_connect(struct file_store *files, struct port *port)
{
    files->port = port;
    downloads_set_port(files->downloads, port);
}

void file_store_stop(struct file_store *files)
{
    file_store_connect(files, NULL);
    coordinator_yield(files->coordinator);
    uploads_stop(files->uploads);
    keeper_stop(files->keeper);
    local_store_stop(files->local);
}

void file_store_free(struct file_store *files)
{
    coordinator_free(files->coordinator);
    uploads_free(files->uploads);
    keeper_free(files->keeper);
    downloads_free(files->downloads);
    file_server_free(files->server);
    local_store_free(files->local);
    disk_queue_free(files->queue);
    free(files);
}
