/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/clock_watch.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/log.h"

struct clock_watch {
    uv_poll_t poll;
    int fd;
    void (*on_set)(void *data);
    void *data;
    void (*done)(void *data);
    void *done_data;
};

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct clock_watch *watch = poll->data;
    uint64_t expirations;

    if (read(watch->fd, &expirations, sizeof expirations) < 0 && errno == ECANCELED)
        watch->on_set(watch->data);
}

/* Sets a timer for 2038. The kernel cancels it when the clock is set; if it elapses, nothing happens. */
static int open_timer(void)
{
    const struct itimerspec never = {.it_value = {.tv_sec = INT_MAX}};
    int fd = timerfd_create(CLOCK_REALTIME, TFD_NONBLOCK | TFD_CLOEXEC), r;

    if (fd < 0 || timerfd_settime(fd, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, &never, NULL) >= 0)
        return fd >= 0 ? fd : -errno;
    r = -errno;
    close(fd);
    return r;
}

struct clock_watch *clock_watch_new(uv_loop_t *loop, void (*on_set)(void *data), void *data)
{
    struct clock_watch *watch = NEW0(struct clock_watch);
    int r;

    *watch = (struct clock_watch){.fd = open_timer(), .on_set = on_set, .data = data};
    r = watch->fd >= 0 ? uv_poll_init(loop, &watch->poll, watch->fd) : watch->fd;
    if (r < 0) {
        log_warn("timers do not notice when this host's clock is set: %s", strerror(-r));
        if (watch->fd >= 0)
            close(watch->fd);
        free(watch);
        return NULL;
    }
    watch->poll.data = watch;
    uv_poll_start(&watch->poll, UV_READABLE, on_readable);
    return watch;
}

static void on_closed(uv_handle_t *handle)
{
    struct clock_watch *watch = handle->data;
    void (*done)(void *data) = watch->done;
    void *data = watch->done_data;

    close(watch->fd);
    free(watch);
    done(data);
}

void clock_watch_close(struct clock_watch *watch, void (*done)(void *data), void *data)
{
    watch->done = done;
    watch->done_data = data;
    uv_close((uv_handle_t *)&watch->poll, on_closed);
}
