/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/health/first_check.h"

#include <sys/param.h>

/* Docker's defaults (the Dockerfile reference, HEALTHCHECK). */
#define INTERVAL_MS       30000u
#define START_INTERVAL_MS 5000u

/* Docker waits for the interval. In a start period, versions from 25 on wait for the start interval instead.
 * The later of the two is too early for no version. */
uint64_t first_check_ms(const struct check_times *times)
{
    uint64_t ms = times->interval_ms ?: INTERVAL_MS;

    if (times->start_period_ms > 0)
        ms = MAX(ms, START_INTERVAL_MS);
    if (times->limit_ms > 0) /* Otherwise a long interval alone would make the start late. */
        return MIN(ms, times->limit_ms / 2);
    return times->interval_ms > 0 ? ms : UINT64_MAX;
}
