/* SPDX-License-Identifier: Apache-2.0 */
/* How long an active copy may take to serve its ports and URLs (fleet.unit(5), Announce=). Plain data. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define TIME_TO_SERVE_DEFAULT_MS 90000u /* DefaultTimeoutStartSec= in systemd-system.conf(5). */
#define TIME_TO_SERVE_MAX_MS     (24u * 3600 * 1000)

struct time_to_serve {
    uint64_t ms;
    bool is_unlimited; /* The unit's start has no timeout, so 'ms' is the maximum. */
};

/* How long the copy may respond with this HTTP status. 0 stands for no response. */
uint64_t time_to_serve_with_status(struct time_to_serve time, unsigned status);
