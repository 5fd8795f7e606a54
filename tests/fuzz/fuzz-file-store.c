/* SPDX-License-Identifier: Apache-2.0 */
/* Everything that the file store reads from other hosts and from clients. An input is a list of messages,
 * each after a byte for its receiver and a byte for its size. The store has a real directory, and pretended
 * connections. No file gets its name without the right hash. */
#include <config.h>

#include <assert.h>
#include <fcntl.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "fleetd/filestore/coordinator.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/serve.h"
#include "fleetd/filestore/uploads.h"
#include "tests/fuzz/fuzz.h"

#define MACHINE   "0123456789abcdef0123456789abcdef"
#define CONNS_MAX 64u

enum receiver { TO_SERVER, TO_COORDINATOR, TO_KEEPER, TO_DOWNLOAD, TO_UPLOADS, RECEIVER_COUNT };

struct conn {
    const struct conn_callbacks *callbacks; /* NULL: the place is free. */
    void *data;
    bool open, closed;
};

static struct conn conns[CONNS_MAX]; /* The first ones belong to the receivers. */
static uv_loop_t loop;
static struct registry *registry;
static struct local_store *store;
static struct uploads *uploads;

/* ---- the port, the HTTP server and the store ---- */

struct conn *port_dial(struct port *port, const char *address, Fleet__Purpose purpose, uint64_t to_server_id,
                       const struct conn_callbacks *callbacks, void *data)
{
    struct conn *conn = &conns[purpose == FLEET__PURPOSE__PURPOSE_FILE_STORE ? TO_KEEPER : TO_DOWNLOAD];

    while (conn->callbacks != NULL)
        conn++;
    assert(conn < conns + CONNS_MAX);
    *conn = (struct conn){.callbacks = callbacks, .data = data, .closed = conn > &conns[TO_DOWNLOAD]};
    return conn;
}

int conn_send(struct conn *conn, const void *bytes, size_t size)
{
    return 0;
}

void conn_close(struct conn *conn, const char *reason)
{
    conn->closed = true;
}

const struct pki_name *conn_peer_name(const struct conn *conn)
{
    return NULL;
}

uint64_t conn_peer_server_id(const struct conn *conn)
{
    return 1;
}

bool conn_peer_proved(const struct conn *conn)
{
    return false;
}

void http_reply(struct http_request *request, unsigned status, const char *content_type, const void *body,
                size_t size)
{
    assert(request->owner == NULL);
    request->owner = request;
}

const struct registry *store_registry(const struct store *raft_store)
{
    return registry;
}

size_t store_servers(const struct store *raft_store, struct store_server *servers, size_t max)
{
    servers[0] = (struct store_server){.id = 1, .role = SERVER_VOTER};
    return 1;
}

bool store_has_queued(const struct store *raft_store)
{
    return false;
}

void store_barrier(struct store *raft_store, store_done *done, void *data)
{
    done(STORE_APPLIED, NULL, "", data);
}

/* An input must not take gigabytes of the disk. */
int __wrap_fallocate(int fd, int mode, off_t offset, off_t size); /* NOLINT(bugprone-reserved-identifier) */

int __wrap_fallocate(int fd, int mode, off_t offset, off_t size) /* NOLINT(bugprone-reserved-identifier) */
{
    return 0;
}

/* ---- the target ---- */

static void on_added(const struct file_id *id, void *data)
{
    _cleanup_(freep) char *path = local_store_path(store, id), *bytes = xmalloc(id->size + 1);
    char hash[FILE_HASH_SIZE];
    const int r = disk_read_path(path, 0, bytes, id->size, NULL);

    assert(r == 0);
    file_hash(bytes, id->size, hash);
    assert(str_has_prefix(id->name, hash));
}

static void on_lost(const struct file_id *id, void *data)
{
}

static void on_keeper_open(void *data)
{
}

static void on_verdict(const struct file_id *id, bool accepted, void *data)
{
    uploads_verdict(uploads, id, accepted);
}

static void settle(bool close_all)
{
    for (bool again = true; again;) {
        uv_run(&loop, UV_RUN_DEFAULT);
        again = false;
        for (struct conn *conn = conns; conn < conns + CONNS_MAX; conn++) {
            const struct conn before = *conn;

            if (before.callbacks == NULL || (before.open && !before.closed && !close_all))
                continue;
            again = conn->open = true;
            if (before.closed || close_all) {
                conn->callbacks = NULL;
                before.callbacks->on_close(conn, "closed", NULL, before.data);
            } else if (before.callbacks->on_open != NULL) {
                before.callbacks->on_open(conn, NULL, before.data);
            }
        }
    }
}

static void deliver(enum receiver to, const uint8_t *bytes, size_t size)
{
    struct http_request request = {.method = "POST", .body = bytes, .body_size = size};
    struct conn *conn = &conns[to];

    if (to == TO_UPLOADS)
        uploads_request(uploads, &request);
    else if (conn->callbacks != NULL)
        conn->callbacks->on_message(conn, bytes, size, conn->data);
    settle(false);
    uploads_client_gone(uploads, &request);
    if (to == TO_SERVER && conn->callbacks != NULL)
        conn->callbacks->on_drain(conn, conn->data);
}

static void register_machine(void)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    machine.machine_id = MACHINE;
    machine.server_id = 1;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &machine;
    command_encode(&command, &bytes, &size);
    registry_apply(registry, bytes, size);
}

static void remove_directory(const char *directory)
{
    _cleanup_(freep) char *path = xasprintf("%s/" LOCAL_STORE_DIRECTORY, directory);
    _cleanup_(closedirp) DIR *dir = opendir(path);

    for (const struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;)
        (void)unlinkat(dirfd(dir), entry->d_name, 0);
    (void)rmdir(path);
    if (rmdir(directory) < 0)
        abort();
}

static void run(const uint8_t *data, size_t size, struct disk_queue *queue)
{
    static const struct keeper_callbacks callbacks = {on_keeper_open, on_verdict};
    const Fleet__Hello hello = {.machine_id = MACHINE, .server_id = 1};
    struct file_server *server = file_server_new(queue, store);
    struct downloads *downloads = downloads_new(queue, store);
    struct keeper *keeper = keeper_new(store, downloads, &callbacks, NULL);
    struct coordinator *coordinator = coordinator_new();
    struct catalog *catalog = catalog_new();
    struct conn *reader = &conns[TO_SERVER], *peer = &conns[TO_COORDINATOR];

    uploads = uploads_new(queue, store, keeper);
    downloads_set_port(downloads, (struct port *)conns);
    coordinator_lead(coordinator, (struct store *)conns, catalog);
    settle(false);
    if (file_server_accept(server, reader, &reader->callbacks, &reader->data, NULL) < 0 ||
        coordinator_accept(coordinator, peer, &hello, &peer->callbacks, &peer->data, NULL) < 0)
        abort();
    keeper_follow(keeper, NULL, "leader");
    settle(false);
    for (size_t at = 0; at + 2 <= size; at += 2 + data[at + 1]) {
        deliver(data[at] % RECEIVER_COUNT, data + at + 2, MIN(data[at + 1], size - at - 2));
        coordinator_turn(coordinator);
    }
    downloads_set_port(downloads, NULL);
    coordinator_yield(coordinator);
    uploads_stop(uploads);
    keeper_stop(keeper);
    local_store_stop(store);
    settle(true);
    catalog_free(catalog);
    coordinator_free(coordinator);
    uploads_free(uploads);
    keeper_free(keeper);
    downloads_free(downloads);
    file_server_free(server);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct local_store_callbacks callbacks = {.on_added = on_added, .on_lost = on_lost};
    char directory[] = "/tmp/fleet-fuzz-file-store.XXXXXX";
    struct disk_queue *queue;

    if (mkdtemp(directory) == NULL || uv_loop_init(&loop) < 0)
        abort();
    memset(conns, 0, sizeof conns);
    registry = registry_new();
    register_machine();
    queue = disk_queue_new(&loop);
    store = local_store_new(queue, directory, &callbacks, NULL);
    run(data, size, queue);
    local_store_free(store);
    disk_queue_free(queue);
    registry_free(registry);
    remove_directory(directory);
    return uv_loop_close(&loop);
}
