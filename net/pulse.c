/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/pulse.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "net/frame.h"

#define INTERVAL_NS UINT64_C(100000000)
/* A loop that gets less of a processor is no better than a blocked one. */
#define BUSY_NS_MIN (INTERVAL_NS / 10)

struct pulse {
    struct pulse *prev, *next;
    struct pulser *pulser;
    int fd;
    struct tls_stream *tls;
    uint8_t *frame;
    size_t size, capacity;
    uint64_t until_ms;
    bool lent;
};

struct pulser {
    pthread_t thread;
    uv_prepare_t turn;
    atomic_uint turns;
    clockid_t loop_clock; /* The processor time of the loop's thread. */

    uv_mutex_t lock; /* For the fields below, and for each pulse. */
    uv_cond_t wakeup;
    struct pulse *pulses;
    bool closing;
};

/* ---- on the thread ---- */

static bool write_frame(const struct pulse *pulse)
{
    _cleanup_(freep) uint8_t *records = NULL;
    size_t size = pulse->size;

    if (pulse->tls != NULL) {
        if (tls_stream_write(pulse->tls, pulse->frame, size, 0, NULL) < 0)
            return false;
        records = tls_stream_take(pulse->tls, &size);
    }
    return send(pulse->fd, records ?: pulse->frame, size, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)size;
}

static void send_pulses(const struct pulser *pulser)
{
    const struct pulse *pulse;

    DL_FOREACH (pulser->pulses, pulse) {
        struct pollfd room = {.fd = pulse->fd, .events = POLLOUT};

        if (pulse->lent && now_ms() < pulse->until_ms && poll(&room, 1, 0) > 0 && !write_frame(pulse))
            shutdown(pulse->fd, SHUT_RDWR); /* Nothing may follow a part of a frame. */
    }
}

static uint64_t loop_used_ns(const struct pulser *pulser)
{
    struct timespec used = {0};

    clock_gettime(pulser->loop_clock, &used);
    return (uint64_t)used.tv_sec * 1000000000 + (uint64_t)used.tv_nsec;
}

static void *run(void *data)
{
    struct pulser *pulser = data;

    uv_mutex_lock(&pulser->lock);
    while (!pulser->closing) {
        const unsigned turns = pulser->turns;
        const uint64_t used_ns = loop_used_ns(pulser);

        uv_cond_timedwait(&pulser->wakeup, &pulser->lock, INTERVAL_NS);
        if (pulser->turns == turns && loop_used_ns(pulser) - used_ns >= BUSY_NS_MIN)
            send_pulses(pulser);
    }
    uv_mutex_unlock(&pulser->lock);
    return NULL;
}

/* ---- on the loop ---- */

static void on_turn(uv_prepare_t *handle)
{
    struct pulser *pulser = handle->data;

    pulser->turns++;
}

static void on_closed(uv_handle_t *handle)
{
    struct pulser *pulser = handle->data;

    uv_cond_destroy(&pulser->wakeup);
    uv_mutex_destroy(&pulser->lock);
    free(pulser);
}

struct pulser *pulser_new(uv_loop_t *loop)
{
    struct pulser *pulser = NEW0(struct pulser);

    if (uv_mutex_init(&pulser->lock) < 0 || uv_cond_init(&pulser->wakeup) < 0 ||
        pthread_getcpuclockid(pthread_self(), &pulser->loop_clock) != 0)
        abort(); /* None of them fails on Linux. */
    uv_prepare_init(loop, &pulser->turn);
    pulser->turn.data = pulser;
    uv_prepare_start(&pulser->turn, on_turn);
    if (pthread_create(&pulser->thread, NULL, run, pulser) == 0)
        return pulser;
    uv_close((uv_handle_t *)&pulser->turn, on_closed);
    return NULL;
}

void pulser_close(struct pulser *pulser)
{
    if (pulser == NULL)
        return;
    uv_mutex_lock(&pulser->lock);
    pulser->closing = true;
    uv_cond_signal(&pulser->wakeup);
    uv_mutex_unlock(&pulser->lock);
    pthread_join(pulser->thread, NULL);
    uv_close((uv_handle_t *)&pulser->turn, on_closed);
}

struct pulse *pulse_new(struct pulser *pulser, int fd, struct tls_stream *tls)
{
    struct pulse *pulse = NEW0(struct pulse);

    *pulse = (struct pulse){.pulser = pulser, .fd = fd, .tls = tls};
    uv_mutex_lock(&pulser->lock);
    DL_APPEND(pulser->pulses, pulse);
    uv_mutex_unlock(&pulser->lock);
    return pulse;
}

void pulse_set(struct pulse *pulse, const void *bytes, size_t size, uint64_t valid_ms)
{
    uv_mutex_lock(&pulse->pulser->lock);
    pulse->size = FRAME_HEADER_SIZE + size;
    GROW(pulse->frame, pulse->capacity, pulse->size);
    frame_header_put(pulse->frame, size);
    memcpy(pulse->frame + FRAME_HEADER_SIZE, bytes, size);
    pulse->until_ms = now_ms() + valid_ms;
    uv_mutex_unlock(&pulse->pulser->lock);
}

void pulse_lend(struct pulse *pulse, bool lent)
{
    if (pulse == NULL)
        return;
    uv_mutex_lock(&pulse->pulser->lock);
    pulse->lent = lent;
    uv_mutex_unlock(&pulse->pulser->lock);
}

void pulse_free(struct pulse *pulse)
{
    if (pulse == NULL)
        return;
    uv_mutex_lock(&pulse->pulser->lock);
    DL_DELETE(pulse->pulser->pulses, pulse);
    uv_mutex_unlock(&pulse->pulser->lock);
    free(pulse->frame);
    free(pulse);
}
