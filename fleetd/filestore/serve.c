/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/serve.h"

#include <errno.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/heap.h"
#include "base/times.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/message.h"
#include "protocol/decode.h"

#define READERS_MAX  4096u
#define SENDING_MAX  16u    /* Pieces that are being read, or that the kernel has not taken yet. */
#define SENDING_MS   10000u /* A reader that takes no piece for this long loses its connection. */
#define IDLE_MS      60000u
#define REQUESTS_MAX (2 * TRANSFER_WINDOW)

/* IDLE -> WAITING for its turn -> READING from the disk -> SENDING -> IDLE or WAITING */
enum reader_state { READER_IDLE, READER_WAITING, READER_READING, READER_SENDING };

struct wanted_piece {
    struct file_id id;
    uint64_t offset;
};

struct reader {
    struct file_server *server;
    struct conn *conn; /* NULL: it has closed during READING. */
    enum reader_state state;
    uint64_t since_ms;
    struct wanted_piece requests[REQUESTS_MAX]; /* The oldest first. */
    unsigned request_count;
    struct reader *prev, *next, *prev_waiting, *next_waiting;
};

struct file_server {
    struct disk_queue *queue;
    struct local_store *store;
    struct reader *readers, *waiting;
    unsigned reader_count, sending;
};

struct read_job {
    struct disk_job job;
    struct reader *reader;
    struct wanted_piece piece;
    char *path; /* NULL: this host does not have the file. */
    size_t size;
    uint8_t bytes[];
};

static void set_state(struct reader *reader, enum reader_state state)
{
    struct file_server *server = reader->server;

    if (reader->state == READER_WAITING)
        DL_DELETE2(server->waiting, reader, prev_waiting, next_waiting);
    if (state == READER_WAITING)
        DL_APPEND2(server->waiting, reader, prev_waiting, next_waiting);
    server->sending -= reader->state >= READER_READING;
    server->sending += state >= READER_READING;
    reader->state = state;
    reader->since_ms = now_ms();
}

static void reader_free(struct reader *reader)
{
    set_state(reader, READER_IDLE);
    DL_DELETE(reader->server->readers, reader);
    reader->server->reader_count--;
    free(reader);
}

static void take_turns(struct file_server *server);

static int read_piece(struct disk_job *base)
{
    struct read_job *job = (struct read_job *)base;

    return job->path == NULL
               ? -ENOENT
               : disk_read_path(job->path, job->piece.offset, job->bytes, job->size, &base->err);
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
    if (base->r == -ENOENT)
        piece.absent = true;
    else if (base->r < 0)
        piece.error = base->err.text;
    else
        piece.data = (ProtobufCBinaryData){.len = job->size, .data = job->bytes};
    set_state(reader, READER_SENDING);
    message_send(reader->conn, &piece);
}

static void begin_reading(struct reader *reader)
{
    struct file_server *server = reader->server;
    const struct wanted_piece piece = reader->requests[0];
    const bool has = local_store_has(server->store, &piece.id);
    const size_t size = has ? file_piece_size(&piece.id, piece.offset) : 0;
    struct read_job *job = xmalloc(sizeof *job + size);

    *job = (struct read_job){.job = {.work = read_piece, .done = on_read},
                             .reader = reader,
                             .piece = piece,
                             .path = has ? local_store_path(server->store, &piece.id) : NULL,
                             .size = size};
    memmove(reader->requests, reader->requests + 1, --reader->request_count * sizeof piece);
    set_state(reader, READER_READING);
    if (size == FILE_PIECE_SIZE)
        heap_keep_blocks();
    disk_queue_add(server->queue, &job->job);
}

static void take_turns(struct file_server *server)
{
    while (server->waiting != NULL && server->sending < SENDING_MAX)
        begin_reading(server->waiting);
}

static bool take_request(struct reader *reader, const Fleet__PieceRequest *request)
{
    struct file_id id;

    if (request == NULL || !file_id_parse(request->file, &id) || request->offset > id.size ||
        reader->request_count == REQUESTS_MAX)
        return false;
    if (request->damaged) {
        local_store_suspect(reader->server->store, &id);
        return true;
    }
    reader->requests[reader->request_count++] = (struct wanted_piece){id, request->offset};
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

int file_server_accept(struct file_server *server, struct conn *conn, const struct conn_callbacks **ret,
                       void **ret_data, struct err *err)
{
    static const struct conn_callbacks callbacks = {
        .on_message = on_message, .on_drain = on_drain, .on_close = on_close};
    struct reader *reader;

    if (!local_store_is_loaded(server->store))
        return err_set(err, -EAGAIN, "fleetd is starting there");
    if (server->reader_count >= READERS_MAX)
        return err_set(err, -EAGAIN, "%u hosts are fetching files there, which is the limit", READERS_MAX);
    reader = NEW0(struct reader);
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
