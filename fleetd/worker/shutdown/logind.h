/* SPDX-License-Identifier: Apache-2.0 */
/* Watches systemd-logind for a shutdown of this host, and holds a lock that delays it: an inhibitor for
 * "shutdown" of the kind "delay" (systemd-inhibit(1), org.freedesktop.login1(5)). The lock is held from the
 * start, taken again after logind or the bus was away, and released when the host may go down. logind waits
 * for InhibitDelayMaxSec= at most (logind.conf(5)).
 *
 * Without logind there is no delay. That is logged once, at level info. fleetd never starts logind. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

struct logind;

struct logind_callbacks {
    /* 'begins': the host is being shut down. logind waits for at most 'wait_ms' until logind_let_go() is
     * called; 0: it does not wait. Not 'begins': the shutdown was cancelled. Called only when this
     * changes. */
    void (*on_shutdown)(bool begins, uint64_t wait_ms, void *data);
};

/* Never calls back inside this call. */
struct logind *logind_new(uv_loop_t *loop, const struct logind_callbacks *callbacks, void *data);

/* Lets this shutdown go on. Does nothing if there is none. */
void logind_let_go(struct logind *logind);

/* Releases the lock. 'done' (may be NULL) is called when 'logind' is freed; no other callback is called any
 * more. */
void logind_close(struct logind *logind, void (*done)(void *data), void *data);
