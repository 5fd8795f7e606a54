/* SPDX-License-Identifier: Apache-2.0 */
/* Sends frames. All frames of one turn of the loop are sent together, through TLS if there is any. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "net/conn_state.h"
#include "net/pump.h"

#define BLOCK_SIZE       (16u * 1024) /* Small frames share a block. A full block fills a TLS record. */
#define FIRST_BLOCK_SIZE 960u         /* Mostly a turn sends no more. malloc() keeps such blocks at hand. */
#define BLOCKS_PER_WRITE 64u
#define SMALL_SIZE       1024u
#define TLS_FLUSH_SIZE   (256u * 1024)
#define TLS_PENDING_MAX  (64u * 1024)

/* A change of a global unit goes to all hosts, and each write takes some 20 microseconds. */
#define FLUSHES_IN_ONE_TURN 1000u

static bool is_writing(const struct conn *conn)
{
    return conn->writing != NULL || conn->writing_records != NULL;
}

size_t conn_queued(const struct conn *conn)
{
    return conn->queued +
           (is_writing(conn) ? uv_stream_get_write_queue_size((const uv_stream_t *)&conn->tcp) : 0);
}

static void on_shutdown(uv_shutdown_t *request, int status)
{
    struct conn *conn = request->data;

    if (status < 0)
        conn_shut(conn, "lingered");
}

/* The kernel has the last byte. Closing now could send a reset that overtakes it. So this only ends the
 * output, and waits for the peer to close. */
static void conn_end_output(struct conn *conn)
{
    if (conn->shut)
        return;
    conn->shut = true;
    conn->shutdown.data = conn;
    if (uv_shutdown(&conn->shutdown, (uv_stream_t *)&conn->tcp, on_shutdown) < 0)
        conn_shut(conn, "lingered");
}

static void conn_written(struct conn *conn)
{
    conn_free_blocks(conn->writing);
    conn->writing = NULL;
    free(conn->writing_records);
    conn->writing_records = NULL;
}

static void conn_flush(struct conn *conn);

static void on_written(uv_write_t *request, int status)
{
    struct conn *conn = request->data;

    conn_written(conn);
    if (conn->state == CONN_CLOSED)
        return;
    if (status < 0) {
        conn_shut(conn, uv_strerror(status));
        return;
    }
    conn_flush(conn);
    if (conn->state == CONN_OPEN && conn_queued(conn) == 0 && conn->callbacks->on_drain != NULL)
        conn->callbacks->on_drain(conn, conn->data);
}

/* Takes up to BLOCKS_PER_WRITE blocks from the queue. */
static unsigned take_blocks(struct conn *conn, uv_buf_t bufs[BLOCKS_PER_WRITE])
{
    struct block *block, *last = NULL;
    unsigned n = 0;

    conn->writing = conn->queue;
    for (block = conn->queue; block != NULL && n < BLOCKS_PER_WRITE; block = block->next) {
        bufs[n++] = uv_buf_init(block->bytes, block->size);
        conn->queued -= block->size;
        last = block;
    }
    last->next = NULL;
    conn->queue = block;
    if (block == NULL)
        conn->queue_last = NULL;
    return n;
}

/* Encrypts up to TLS_FLUSH_SIZE bytes of the queue. That is about what the kernel takes at once, and costs
 * the loop a fraction of a millisecond. */
static int take_records(struct conn *conn, uv_buf_t *buf, struct err *err)
{
    size_t left = conn->queued < TLS_FLUSH_SIZE ? conn->queued : TLS_FLUSH_SIZE, size;
    int r = 0;

    while (left > 0 && r == 0) {
        struct block *block = conn->queue;
        size_t n = block->size - block->sent < left ? block->size - block->sent : left;

        left -= n;
        r = tls_stream_write(conn->tls, block->bytes + block->sent, n, left, err);
        block->sent += n;
        conn->queued -= n;
        if (block->sent < block->size)
            continue;
        conn->queue = block->next;
        if (conn->queue == NULL)
            conn->queue_last = NULL;
        free(block);
    }
    if (conn->queue == NULL && conn->state == CONN_LINGERING && !conn->tls_ended) {
        conn->tls_ended = true;
        tls_stream_end(conn->tls);
    }
    conn->writing_records = tls_stream_take(conn->tls, &size);
    *buf = uv_buf_init((char *)conn->writing_records, size);
    return r;
}

static unsigned take_output(struct conn *conn, uv_buf_t bufs[BLOCKS_PER_WRITE], struct err *err)
{
    if (conn->tls != NULL && take_records(conn, &bufs[0], err) == 0)
        return conn->writing_records != NULL ? 1 : 0;
    return conn->tls == NULL && conn->queue != NULL ? take_blocks(conn, bufs) : 0;
}

/* uv_write() costs an epoll_ctl() and another turn of the loop, even if the kernel takes everything at once.
 * For a heartbeat that is a fifth of all work. Returns false if bytes remain in 'buf'; uv_write() finds any
 * error. */
static bool write_small(struct conn *conn, uv_buf_t *buf)
{
    const int written = uv_try_write((uv_stream_t *)&conn->tcp, buf, 1);

    if (written > 0)
        *buf = uv_buf_init(buf->base + written, (unsigned)(buf->len - (size_t)written));
    return buf->len == 0;
}

static void on_pump_end(const char *why, void *data)
{
    conn_shut(data, why);
}

static void start_pump(struct conn *conn)
{
    struct pump_ends ends = {.local = conn->spliced_fd, .tls = conn->tls, .dialled = conn->dialled};
    int r = uv_fileno((uv_handle_t *)&conn->tcp, &ends.network);

    if (r == 0)
        r = pump_start(conn->port->loop, &ends, on_pump_end, conn, &conn->pump);
    if (r < 0)
        conn_shut(conn, strerror(-r));
}

static void write_output(struct conn *conn)
{
    uv_buf_t bufs[BLOCKS_PER_WRITE];
    struct err err = {0};
    unsigned n;
    int r;

    if (is_writing(conn) || conn->state == CONN_CLOSED || conn->pump != NULL)
        return;
    n = take_output(conn, bufs, &err);
    if (err.text[0] != '\0') {
        conn_written(conn);
        conn_shut(conn, err.text);
        return;
    }
    if (n == 0) {
        if (conn->state == CONN_LINGERING)
            conn_end_output(conn);
        else if (conn->is_spliced)
            start_pump(conn);
        return;
    }
    if (conn->state == CONN_OPEN && !conn->is_spliced && conn->queue == NULL && n == 1 &&
        bufs[0].len <= SMALL_SIZE && write_small(conn, &bufs[0])) {
        conn_written(conn);
        if (conn->callbacks->on_drain != NULL)
            conn->callbacks->on_drain(conn, conn->data);
        return;
    }
    conn->write.data = conn;
    r = uv_write(&conn->write, (uv_stream_t *)&conn->tcp, bufs, n, on_written);
    if (r < 0) {
        conn_written(conn);
        conn_shut(conn, uv_strerror(r));
    }
}

void conn_resume_pulse(struct conn *conn)
{
    pulse_lend(conn->pulse,
               conn_queued(conn) == conn->queued && (conn->queue == NULL || conn->queue->sent == 0));
}

static void conn_flush(struct conn *conn)
{
    pulse_lend(conn->pulse, false);
    write_output(conn);
    conn_resume_pulse(conn);
}

static void on_awake(uv_idle_t *handle)
{
}

static void on_flush(uv_prepare_t *handle)
{
    struct port *port = handle->data;
    struct conn *conn;

    for (unsigned count = 0; (conn = port->dirty) != NULL; count++) {
        if (count == FLUSHES_IN_ONE_TURN)
            return;
        DL_DELETE2(port->dirty, conn, prev_dirty, next_dirty);
        conn->dirty = false;
        conn_flush(conn);
    }
    uv_prepare_stop(handle);
    uv_idle_stop(&port->awake);
}

static void port_mark_dirty(struct port *port, struct conn *conn)
{
    if (conn->dirty || port->closing)
        return;
    conn->dirty = true;
    if (conn->rank == CONN_RANK_CONSENSUS)
        DL_PREPEND2(port->dirty, conn, prev_dirty, next_dirty);
    else
        DL_APPEND2(port->dirty, conn, prev_dirty, next_dirty);
    uv_prepare_start(&port->flush, on_flush);
    /* If another prepare callback calls this, 'flush' may have run already in this turn. So the loop must not
     * sleep before the next turn. */
    uv_idle_start(&port->awake, on_awake);
}

/* Sends records that TLS itself has created while reading (KeyUpdate). GnuTLS lets a peer ask for a few per
 * second. A peer that does so and reads nothing must not fill the memory. */
void conn_send_pending(struct conn *conn)
{
    if (tls_stream_pending(conn->tls) > TLS_PENDING_MAX)
        conn_shut(conn, "the peer reads too slowly");
    else
        port_mark_dirty(conn->port, conn);
}

static struct block *block_new(size_t capacity)
{
    struct block *block = xmalloc(sizeof(*block) + capacity);

    block->next = NULL;
    block->size = block->sent = 0;
    block->capacity = capacity;
    return block;
}

/* Returns room for 'size' bytes at the end of the queue. */
static uint8_t *conn_queue_room(struct conn *conn, size_t size)
{
    struct block *block = conn->queue_last;
    uint8_t *room;

    if (block == NULL || block->capacity - block->size < size) {
        const size_t usual = block == NULL && size <= FIRST_BLOCK_SIZE ? FIRST_BLOCK_SIZE : BLOCK_SIZE;

        block = block_new(size > usual ? size : usual);
        if (conn->queue_last != NULL)
            conn->queue_last->next = block;
        else
            conn->queue = block;
        conn->queue_last = block;
    }
    room = (uint8_t *)block->bytes + block->size;
    block->size += size;
    conn->queued += size;
    port_mark_dirty(conn->port, conn);
    return room;
}

void conn_queue_frame(struct conn *conn, const void *bytes, size_t size)
{
    uint8_t *room = conn_queue_room(conn, FRAME_HEADER_SIZE + size);

    frame_header_put(room, size);
    if (size > 0)
        memcpy(room + FRAME_HEADER_SIZE, bytes, size);
}

void conn_queue_bytes(struct conn *conn, const void *bytes, size_t size)
{
    memcpy(conn_queue_room(conn, size), bytes, size);
}

int conn_send(struct conn *conn, const void *bytes, size_t size)
{
    if (conn->state != CONN_OPEN)
        return -ENOTCONN;
    if (size > FRAME_MAX)
        return -EMSGSIZE;
    if (conn_queued(conn) + FRAME_HEADER_SIZE + size > CONN_QUEUE_MAX) {
        conn_shut(conn, "the peer reads too slowly");
        return -ENOBUFS;
    }
    conn_queue_frame(conn, bytes, size);
    return 0;
}

void conn_set_pulse(struct conn *conn, const void *bytes, size_t size, uint64_t valid_ms)
{
    struct port *port = conn->port;
    int fd;

    if (conn->state != CONN_OPEN || uv_fileno((uv_handle_t *)&conn->tcp, &fd) < 0)
        return;
    port->pulser = port->pulser ?: pulser_new(port->loop);
    if (port->pulser == NULL)
        return;
    conn->pulse = conn->pulse ?: pulse_new(port->pulser, fd, conn->tls);
    pulse_set(conn->pulse, bytes, size, valid_ms);
}

void conn_set_stream_id(struct conn *conn, const char *id)
{
    conn->stream_id = id;
}

void conn_splice(struct conn *conn, int fd)
{
    conn->is_spliced = true;
    conn->spliced_fd = fd;
    uv_read_stop((uv_stream_t *)&conn->tcp);
    port_mark_dirty(conn->port, conn);
}

void conn_close(struct conn *conn, const char *reason)
{
    if (conn->state == CONN_LINGERING || conn->state == CONN_CLOSED)
        return;
    if (conn_queued(conn) == 0 ||
        (conn->state != CONN_OPEN && (conn->state != CONN_GREETING || conn->dialled))) {
        conn_shut(conn, reason);
        return;
    }
    conn->reason = xstrdup(reason);
    conn_move(conn, CONN_LINGERING);
    conn_start_timer(conn, PORT_LINGER_MS);
    port_mark_dirty(conn->port, conn);
}
