/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/pump.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "net/loop_wakeup.h"

#define CHUNK_SIZE (256 * 1024)
#define SILENT_MS  20000u
#define CHECK_MS   2000
#define PUMP_NICE  5 /* Heartbeats come first. */

struct direction {
    int from, to;
    const uint8_t *unsent;
    size_t unsent_size;
    bool is_drained; /* Nothing follows 'unsent'. */
    bool has_ended;
};

struct pump {
    struct pump_ends ends;
    struct direction out, in;
    bool is_released; /* The side that has dialled is pumping. */
    struct err err;
    pthread_t thread;
    struct loop_wakeup wakeup;
    void (*on_end)(const char *why, void *data);
    void *data;
    uint8_t local_bytes[CHUNK_SIZE], network_bytes[CHUNK_SIZE];
    uint8_t decrypted[CHUNK_SIZE + 2 * TLS_RECORD_MAX]; /* A chunk can complete an earlier record. */
};

/* ---- in the thread ---- */

static int queue_out(struct pump *pump, size_t size)
{
    int r;

    pump->out.unsent = pump->local_bytes;
    pump->out.unsent_size = size;
    if (pump->ends.tls == NULL)
        return 0;
    r = tls_stream_write(pump->ends.tls, pump->local_bytes, size, 0, &pump->err);
    pump->out.unsent = tls_stream_lend(pump->ends.tls, &pump->out.unsent_size);
    return r;
}

static int read_local(struct pump *pump)
{
    const ssize_t n = recv(pump->out.from, pump->local_bytes, sizeof pump->local_bytes, MSG_DONTWAIT);

    pump->out.is_drained = n == 0 || (n < 0 && errno != EAGAIN);
    return n > 0 ? queue_out(pump, (size_t)n) : 0;
}

static int decrypt(struct pump *pump)
{
    struct direction *in = &pump->in;
    int r;

    tls_stream_feed(pump->ends.tls, in->unsent, in->unsent_size);
    in->unsent = pump->decrypted;
    in->unsent_size = 0;
    while ((r = tls_stream_read(pump->ends.tls, pump->decrypted + in->unsent_size,
                                sizeof pump->decrypted - in->unsent_size, &pump->err)) > 0)
        in->unsent_size += (size_t)r;
    in->is_drained = r == 0;
    return r == -EAGAIN ? 0 : r;
}

static int read_network(struct pump *pump)
{
    struct direction *in = &pump->in;
    const ssize_t n = recv(in->from, pump->network_bytes, sizeof pump->network_bytes, MSG_DONTWAIT);
    int r;

    if (n < 0)
        return errno == EAGAIN ? 0 : -errno;
    in->unsent = pump->network_bytes;
    in->unsent_size = (size_t)n;
    in->is_drained = n == 0;
    r = n > 0 && pump->ends.tls != NULL ? decrypt(pump) : 0;
    if (!pump->is_released && in->unsent_size > 0) {
        pump->is_released = true;
        in->unsent++;
        in->unsent_size--;
    }
    return in->is_drained && !pump->is_released ? -ECONNRESET : r;
}

/* If the reader is gone, only this direction ends: its last bytes may still be on their way. */
static void flush(struct direction *direction)
{
    if (direction->unsent_size > 0) {
        const ssize_t n =
            send(direction->to, direction->unsent, direction->unsent_size, MSG_DONTWAIT | MSG_NOSIGNAL);

        if (n >= 0) {
            direction->unsent += n;
            direction->unsent_size -= (size_t)n;
        } else if (errno != EAGAIN) {
            direction->unsent_size = 0;
            direction->is_drained = true;
            shutdown(direction->from, SHUT_RD);
        }
    }
    if (direction->unsent_size == 0 && direction->is_drained && !direction->has_ended) {
        direction->has_ended = true;
        shutdown(direction->to, SHUT_WR);
    }
}

/* Replaces TCP_USER_TIMEOUT, which also ends a connection whose reader merely pauses. */
static bool is_silent(int fd)
{
    struct tcp_info info;

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
           (info.tcpi_retransmits > 1 || info.tcpi_probes > 1) && info.tcpi_last_ack_recv > SILENT_MS;
}

static struct pollfd wait_if(bool is_wanted, int fd, short events)
{
    return (struct pollfd){.fd = is_wanted ? fd : -1, .events = events};
}

static int turn(struct pump *pump)
{
    struct direction *out = &pump->out, *in = &pump->in;
    struct pollfd fds[] = {
        wait_if(out->unsent_size == 0 && !out->is_drained && pump->is_released, out->from, POLLIN),
        wait_if(in->unsent_size == 0 && !in->is_drained, in->from, POLLIN),
        wait_if(out->has_ended, in->to, 0), /* For a hang-up. */
        wait_if(out->unsent_size > 0, out->to, POLLOUT),
        wait_if(in->unsent_size > 0, in->to, POLLOUT),
    };
    int r = 0;

    if (poll(fds, ARRAY_SIZE(fds), CHECK_MS) == 0 && is_silent(in->from))
        return -ETIMEDOUT;
    if (fds[0].revents != 0)
        r = read_local(pump);
    if (fds[1].revents != 0 && r == 0)
        r = read_network(pump);
    if (fds[2].revents != 0)
        in->is_drained = true;
    flush(out);
    flush(in);
    return r;
}

static void *run(void *data)
{
    struct pump *pump = data;
    int r = pump->ends.dialled ? queue_out(pump, 1) : 0;

    setpriority(PRIO_PROCESS, (id_t)gettid(), PUMP_NICE);
    while (r == 0 && !(pump->out.has_ended && pump->in.has_ended))
        r = turn(pump);
    if (pump->err.text[0] == '\0')
        err_set(&pump->err, -EPIPE, "%s", r < 0 ? strerror(-r) : "the stream has ended");
    loop_wakeup_ring(&pump->wakeup);
    return NULL;
}

/* ---- on the loop ---- */

static void on_ring(void *data)
{
    struct pump *pump = data;

    pump->on_end(pump->err.text, pump->data);
}

int pump_start(uv_loop_t *loop, const struct pump_ends *ends, void (*on_end)(const char *why, void *data),
               void *data, struct pump **ret)
{
    struct pump *pump = NEW0(struct pump);
    int r = loop_wakeup_init(&pump->wakeup, loop, on_ring, pump);

    if (r < 0) {
        free(pump);
        return r;
    }
    pump->ends = *ends;
    pump->out = (struct direction){.from = ends->local, .to = ends->network};
    pump->in = (struct direction){.from = ends->network, .to = ends->local};
    pump->is_released = ends->dialled;
    pump->on_end = on_end;
    pump->data = data;
    setsockopt(ends->network, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){0}, sizeof(int));
    setsockopt(ends->local, SOL_SOCKET, SO_SNDBUF, &(int){2 * CHUNK_SIZE}, sizeof(int));
    r = -pthread_create(&pump->thread, NULL, run, pump);
    if (r < 0)
        loop_wakeup_close(&pump->wakeup, free);
    else
        *ret = pump;
    return r;
}

void pump_stop(struct pump *pump)
{
    if (pump == NULL)
        return;
    shutdown(pump->ends.local, SHUT_RDWR);
    shutdown(pump->ends.network, SHUT_RDWR);
    pthread_join(pump->thread, NULL);
    loop_wakeup_close(&pump->wakeup, free);
}
