/* SPDX-License-Identifier: Apache-2.0 */
/* When Podman's check of a container first runs, if the container does not listen before. Pure. */
#pragma once

#include <stdint.h>

struct check_times {
    uint64_t interval_ms; /* 0: the regular checks are off. */
    uint64_t start_period_ms;
    uint64_t limit_ms; /* The start waits for the check, and is late after this time; 0: it does not wait. */
};

/* Counts from the container's start. UINT64_MAX: never. */
uint64_t first_check_ms(const struct check_times *times);
