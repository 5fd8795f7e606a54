/* SPDX-License-Identifier: Apache-2.0 */
/* The lease as the keeper's two threads share it. Once either has seen it expire, no renewal extends it. */
#pragma once

#include <errno.h>
#include <stdatomic.h>
#include <stdint.h>
#include <time.h>

#include "fleetd/agent/lease/page.h"

struct lease_term {
    struct lease_page *page;
    _Atomic uint64_t ended_ms; /* UINT64_MAX while the lease holds. */
};

/* When the lease ends, or has ended. */
static inline uint64_t lease_term_end_ms(struct lease_term *term, uint64_t now)
{
    const uint64_t until = lease_page_until_ms(term->page);
    uint64_t ended = UINT64_MAX;

    if (!atomic_compare_exchange_strong(&term->ended_ms, &ended, until <= now ? until : UINT64_MAX))
        return ended;
    return until;
}

static inline void sleep_until(uint64_t ms)
{
    const struct timespec at = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};

    while (clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &at, NULL) == EINTR)
        ;
}
