/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/serve.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/heap.h"
#include "base/name_map.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/message.h"
#include "protocol/decode.h"

#define READERS_MAX  4096u
#define SENDING_MAX  16u    /* Pieces that are being read, or that the kernel has not taken yet. */
#define SENDING_MS   10000u /* A reader that takes no piece for this long loses its connection. */
#define IDLE_MS      60000u
#define REQUESTS_MAX (2 * TRANSFER_WINDOW)

/* Of one machine. fleetd has six readers at most, besides those that a reboot has left behind. */
#define MACHINE_READERS_MAX 16u
#define MACHINE_SENDING_MAX 3u

/* IDLE -> WAITING for its turn -> READING from the disk -> SENDING -> IDLE or WAITING */
enum reader_state { READER_IDLE, READER_WAITING, READER_READING, READER_SENDING };

struct wanted_piece {
    struct file_id id;
    uint64_t offset;
    size_t size_max;
    bool is_list;
};

/* A machine with at least one reader. */
struct client {
    struct reader *waiting;
    unsigned reader_count, sending;
    bool is_due; /* A reader waits, and the machine may have another piece. */
    struct client *prev, *next;
};

struct reader {
    struct file_server *server;
    struct client *client;
    struct conn *conn; /* NULL: it has closed during READING. */
    enum reader_state state;
    uint64_t since_ms;
    struct wanted_piece requests[REQUESTS_MAX]; /* The oldest first. */
    unsigned request_count;
    struct wanted_piece sent; /* It was sent all of this file before this offset. */
    struct reader *prev, *next, *prev_waiting, *next_waiting;
};

struct file_server {
    struct disk_queue *queue;
    struct local_store *store;
    struct reader *readers;
    struct name_map clients;
    struct client *due; /* In the order of their turns. */
    unsigned reader_count, sending;
};

struct read_job {
    struct disk_job job;
    struct reader *reader;
    struct wanted_piece piece;
    char *path; /* NULL: this host does not have the file. */
    struct chunk_list list;
    size_t size;
    uint8_t bytes[];
};

static void set_due(struct file_server *server, struct client *client, bool is_due)
{
    if (client->is_due && !is_due)
        DL_DELETE(server->due, client);
    if (!client->is_due && is_due)
        DL_APPEND(server->due, client);
    client->is_due = is_due;
}

static void set_state(struct reader *reader, enum reader_state state)
{
    struct file_server *server = reader->server;
    struct client *client = reader->client;

    if (reader->state == READER_WAITING)
        DL_DELETE2(client->waiting, reader, prev_waiting, next_waiting);
    if (state == READER_WAITING)
        DL_APPEND2(client->waiting, reader, prev_waiting, next_waiting);
    server->sending -= client->sending;
    client->sending -= reader->state >= READER_READING;
    client->sending += state >= READER_READING;
    server->sending += client->sending;
    set_due(server, client, client->waiting != NULL && client->sending < MACHINE_SENDING_MAX);
    reader->state = state;
    reader->since_ms = now_ms();
}

static void reader_free(struct reader *reader)
{
    struct file_server *server = reader->server;
    struct client *client = reader->client;

    set_state(reader, READER_IDLE);
    DL_DELETE(server->readers, reader);
    server->reader_count--;
    free(reader);
    if (--client->reader_count == 0)
        name_map_remove(&server->clients, client);
}

static void take_turns(struct file_server *server);

static int read_piece(struct disk_job *base)
{
    struct read_job *job = (struct read_job *)base;
    _cleanup_(closep) int fd = job->path != NULL ? open(job->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW) : -1;

    if (fd < 0)
        return job->path == NULL ? -ENOENT : err_set(&base->err, -errno, "cannot open the file: %m");
    return job->piece.is_list
               ? disk_read_chunks(fd, job->piece.offset, job->piece.id.size, &job->list, &base->err)
               : disk_read(fd, job->piece.offset, job->bytes, job->size, &base->err);
}

static bool was_sent_until(const struct reader *reader, const struct file_id *id, uint64_t offset)
{
    return reader->sent.offset == offset && streq(reader->sent.id.name, id->name);
}

static void note_sent(struct reader *reader, const struct wanted_piece *piece, size_t size)
{
    if (piece->offset == 0 || was_sent_until(reader, &piece->id, piece->offset))
        reader->sent = (struct wanted_piece){.id = piece->id, .offset = piece->offset + size};
}

static void on_read(struct disk_job *base)
{
    struct read_job *job = (struct read_job *)base;
    struct reader *reader = job->reader;
    struct file_server *server = reader->server;
    Fleet__Piece piece = FLEET__PIECE__INIT;

    free(job->path);
    if (base->r < 0)
        local_store_suspect(server->store, &job->piece.id);
    if (reader->conn == NULL) {
        reader_free(reader);
        take_turns(server);
        return;
    }
    if (base->r == -ENOENT) {
        piece.absent = true;
    } else if (base->r < 0) {
        piece.error = base->err.text;
    } else if (job->piece.is_list) {
        piece.chunks =
            (ProtobufCBinaryData){job->list.count * sizeof(struct chunk), (uint8_t *)job->list.items};
    } else {
        piece.data = (ProtobufCBinaryData){.len = job->size, .data = job->bytes};
        note_sent(reader, &job->piece, job->size);
    }
    set_state(reader, READER_SENDING);
    message_send(reader->conn, &piece);
}

static void begin_reading(struct reader *reader)
{
    struct file_server *server = reader->server;
    const struct wanted_piece piece = reader->requests[0];
    const bool has = local_store_has(server->store, &piece.id);
    const size_t size =
        has && !piece.is_list ? MIN(piece.size_max, file_piece_size(&piece.id, piece.offset)) : 0;
    struct read_job *job = xmalloc(sizeof *job + size);

    *job = (struct read_job){.job = {.work = read_piece, .done = on_read},
                             .reader = reader,
                             .piece = piece,
                             .path = has ? local_store_path(server->store, &piece.id) : NULL,
                             .size = size};
    memmove(reader->requests, reader->requests + 1, --reader->request_count * sizeof piece);
    set_state(reader, READER_READING);
    if (size == FILE_PIECE_SIZE || piece.is_list)
        heap_keep_blocks();
    disk_queue_add(server->queue, &job->job);
}

static void take_turns(struct file_server *server)
{
    while (server->due != NULL && server->sending < SENDING_MAX) {
        struct client *client = server->due;

        set_due(server, client, false); /* Its next turn comes after those of all other machines. */
        begin_reading(client->waiting);
    }
}

static bool take_request(struct reader *reader, const Fleet__PieceRequest *request)
{
    struct file_id id;

    if (request == NULL || !file_id_parse(request->file, &id) || request->offset > id.size ||
        reader->request_count == REQUESTS_MAX)
        return false;
    if (request->damaged) {
        /* Only a reader of the whole file can know, and it has paid for one verification. */
        if (was_sent_until(reader, &id, id.size))
            local_store_suspect(reader->server->store, &id);
        reader->sent = (struct wanted_piece){0};
        return true;
    }
    reader->requests[reader->request_count++] =
        (struct wanted_piece){id, request->offset, request->size ?: FILE_PIECE_SIZE, request->list};
    if (reader->state == READER_IDLE)
        set_state(reader, READER_WAITING);
    take_turns(reader->server);
    return true;
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    Fleet__PieceRequest *request = decode(&fleet__piece_request__descriptor, bytes, size);

    if (!take_request(data, request))
        conn_close(conn, "invalid request for a piece of a file");
    decode_free(request);
}

static void on_drain(struct conn *conn, void *data)
{
    struct reader *reader = data;

    if (reader->state != READER_SENDING)
        return;
    set_state(reader, reader->request_count > 0 ? READER_WAITING : READER_IDLE);
    take_turns(reader->server);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct reader *reader = data;
    struct file_server *server = reader->server;

    reader->conn = NULL;
    if (reader->state == READER_READING)
        return;
    reader_free(reader);
    take_turns(server);
}

/* A peer chooses the server id in its greeting, so that counts only in an insecure cluster. */
static struct client *get_client(struct file_server *server, const struct conn *conn)
{
    const struct pki_name *certified = conn_peer_name(conn);
    _cleanup_(freep) char *name =
        certified != NULL ? xstrdup(certified->id) : xasprintf("%" PRIx64, conn_peer_server_id(conn));

    return NAME_MAP_ENSURE(&server->clients, name, struct client);
}

int file_server_accept(struct file_server *server, struct conn *conn, const struct conn_callbacks **ret,
                       void **ret_data, struct err *err)
{
    static const struct conn_callbacks callbacks = {
        .on_message = on_message, .on_drain = on_drain, .on_close = on_close};
    struct client *client;
    struct reader *reader;

    if (!local_store_is_loaded(server->store))
        return err_set(err, -EAGAIN, "fleetd is starting there");
    if (server->reader_count >= READERS_MAX)
        return err_set(err, -EAGAIN, "%u hosts are fetching files there, which is the limit", READERS_MAX);
    client = get_client(server, conn);
    if (client->reader_count >= MACHINE_READERS_MAX)
        return err_set(err, -EAGAIN, "this machine has %u connections for files there, which is the limit",
                       MACHINE_READERS_MAX);
    client->reader_count++;
    reader = NEW0(struct reader);
    reader->client = client;
    reader->server = server;
    reader->conn = conn;
    reader->since_ms = now_ms();
    DL_APPEND(server->readers, reader);
    server->reader_count++;
    *ret = &callbacks;
    *ret_data = reader;
    return 0;
}

void file_server_tick(struct file_server *server)
{
    const uint64_t now = now_ms();

    for (const struct reader *reader = server->readers; reader != NULL; reader = reader->next) {
        if (reader->state == READER_SENDING && now - reader->since_ms > SENDING_MS)
            conn_close(reader->conn, "the peer reads too slowly");
        else if (reader->state == READER_IDLE && now - reader->since_ms > IDLE_MS)
            conn_close(reader->conn, "the connection is idle");
    }
}

struct file_server *file_server_new(struct disk_queue *queue, struct local_store *store)
{
    struct file_server *server = NEW0(struct file_server);

    server->queue = queue;
    server->store = store;
    return server;
}

void file_server_free(struct file_server *server)
{
    free(server);
}
