/* SPDX-License-Identifier: Apache-2.0 */
/* The one way for fleetctl to try something again: after a failed request, or while it polls for a state.
 *
 *     struct retry retry = {.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = RETRY_PAUSE_MS};
 *
 *     do
 *         r = request();
 *     while (ctl_api_is_transient(r) && (r = retry_wait(&retry, r)) == 0);
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define RETRY_TIMEOUT_MS 30000 /* Long enough for an election, or an upgrade of fleetd. */
#define RETRY_PAUSE_MS   500

/* The caller sets the first three members, and may change them between attempts. */
struct retry {
    uint64_t limit_ms;  /* Counted from the first retry_wait(). */
    uint64_t pause_ms;  /* Between two attempts. */
    unsigned waits_max; /* The limit for 'waits'; 0: only the time is limited. */
    unsigned waits;     /* The calls of retry_wait() since the last retry_reset(). */
    uint64_t since_ms;
};

/* Waits for the next attempt, and returns 0. Returns 'error', which is negative, if a limit is
 * reached, or -EINTR after Ctrl-C (interrupt.h). */
int retry_wait(struct retry *retry, int error);

/* An attempt has succeeded: the next failure gets the whole limits again. */
void retry_reset(struct retry *retry);

/* The time since the first retry_wait(); 0 before it. */
uint64_t retry_elapsed_ms(const struct retry *retry);

/* The one way for fleetctl to sleep. Returns -EINTR after Ctrl-C, if interrupt_begin() keeps that from ending
 * the process. */
int pause_ms(uint64_t ms);
