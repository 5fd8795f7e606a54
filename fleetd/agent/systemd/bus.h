/* SPDX-License-Identifier: Apache-2.0 */
/* A connection to systemd, or to the system bus, on a libuv loop. A lost connection is made again, after a
 * growing pause.
 *
 * As root the connection leads to systemd's private socket, like systemctl's. It needs no message bus,
 * which may be restarted or missing, has no limit on unanswered calls (the bus allows 128), and saves each
 * message a hop. If the private socket does not answer, or fleetd is not root, the system's or the user's
 * bus is used. */
#pragma once

#include <stdbool.h>

#include <systemd/sd-bus.h>
#include <uv.h>

#include "base/err.h"

#define BUS_RETRY_MIN_MS 100
#define BUS_RETRY_MAX_MS 10000

struct bus;

enum bus_kind {
    BUS_SYSTEMD,      /* The system's service manager. */
    BUS_SYSTEMD_USER, /* The user's service manager. */
    BUS_SYSTEM,       /* The system bus, for other services. */
};

struct bus_callbacks {
    /* A connection is open: calls may be queued on it. 'direct': it leads to the service manager, not to a
     * message bus. */
    void (*on_open)(sd_bus *sd, bool direct, void *data);
    /* The connection is lost, or cannot be made; another attempt will follow. 'sd' must not be used any
     * more. Called once for each loss. */
    void (*on_lost)(const char *why, void *data);
};

/* Calls no callback itself: the loop makes the first attempt. */
struct bus *bus_new(uv_loop_t *loop, enum bus_kind kind, const struct bus_callbacks *callbacks, void *data);

/* Opens a blocking connection, for a thread other than the loop's. The caller owns *ret. */
int bus_open(bool user, sd_bus **ret);

/* The service has answered: the pause after the next loss is a short one again. */
void bus_proved(struct bus *bus);

/* Closes the connection as if it were lost. May be called from any callback; the loop closes it later. */
void bus_fail(struct bus *bus, const char *why);

/* The loop calls 'done' when all handles are closed and 'bus' is freed. No other callback is called any
 * more. */
void bus_close(struct bus *bus, void (*done)(void *data), void *data);
