/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/redial.h"

#define PATIENCE_DOUBLINGS_MAX 2u

static uint64_t between(uint64_t least_ms, uint64_t most_ms, uint32_t random)
{
    return least_ms + random % (most_ms - least_ms + 1);
}

static uint64_t back_off(struct redial *redial, uint32_t random)
{
    const uint64_t spread_ms = redial->urgent ? 0 : redial->spread_ms;
    const uint64_t limit_ms = spread_ms > REDIAL_MS_MAX ? spread_ms : REDIAL_MS_MAX;

    redial->backoff_ms = redial->backoff_ms == 0 ? REDIAL_MS_MIN : 2 * redial->backoff_ms;
    if (redial->backoff_ms > limit_ms)
        redial->backoff_ms = limit_ms;
    if (redial->must_spread && spread_ms > redial->backoff_ms) {
        redial->must_spread = false;
        redial->backoff_ms = spread_ms / 4 > REDIAL_MS_MIN ? spread_ms / 4 : REDIAL_MS_MIN;
        return between(REDIAL_MS_MIN / 2, spread_ms, random);
    }
    redial->must_spread = false;
    return between(redial->backoff_ms / 2, redial->backoff_ms, random);
}

uint64_t redial_pause_ms(struct redial *redial, enum redial_cause cause, uint64_t busy_ms, uint32_t random)
{
    if (busy_ms > 0) {
        redial->must_spread = false;
        return between(busy_ms / 4, busy_ms, random);
    }
    if (cause == REDIAL_TIMED_OUT && redial->timeouts < PATIENCE_DOUBLINGS_MAX)
        redial->timeouts++;
    if (cause == REDIAL_CLOSED)
        redial->must_spread = true;
    else if (cause == REDIAL_FAILED || cause == REDIAL_TIMED_OUT || redial->must_spread)
        return back_off(redial, random);
    /* A redirection does not reset the backoff: members name a dead leader until they have elected one. */
    return between(REDIAL_MS_MIN / 2, REDIAL_MS_MIN, random);
}

uint64_t redial_patience_ms(const struct redial *redial, uint64_t usual_ms)
{
    return usual_ms << redial->timeouts;
}

void redial_set_spread(struct redial *redial, uint64_t spread_ms)
{
    redial->spread_ms = spread_ms < REDIAL_SPREAD_MS_MAX ? spread_ms : REDIAL_SPREAD_MS_MAX;
}

void redial_succeeded(struct redial *redial)
{
    *redial = (struct redial){.spread_ms = redial->spread_ms};
}
