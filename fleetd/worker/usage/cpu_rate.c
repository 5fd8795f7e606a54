/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/usage/cpu_rate.h"

/* All that the host's CPUs could do between the measurements. */
static uint64_t most_usec(const struct measurement *before, const struct measurement *now)
{
    return (now->taken_ms - before->taken_ms) * 10 * now->cpu;
}

static unsigned rate(const struct measurement *before, const struct measurement *now, uint64_t usec)
{
    const uint64_t elapsed_usec = (now->taken_ms - before->taken_ms) * 1000;

    return elapsed_usec > 0 ? (unsigned)((usec * 100 + elapsed_usec / 2) / elapsed_usec) : 0;
}

/* A unit that was started meanwhile began at 0. One that ran before without belonging to fleet has used more
 * than is possible: nothing is known of it yet. */
static uint64_t unit_usec(const struct measurement *before, const struct measurement *now,
                          const struct unit_use *unit)
{
    const struct unit_use *earlier = measurement_unit(before, unit->name);

    if (earlier != NULL && earlier->cpu_usec <= unit->cpu_usec)
        return unit->cpu_usec - earlier->cpu_usec;
    return unit->cpu_usec <= most_usec(before, now) ? unit->cpu_usec : 0;
}

unsigned cpu_rate_unit(const struct measurement *before, const struct measurement *now,
                       const struct unit_use *unit)
{
    return rate(before, now, unit_usec(before, now, unit));
}

unsigned cpu_rate_others(const struct measurement *before, const struct measurement *now)
{
    uint64_t all = now->all_cpu_usec > before->all_cpu_usec ? now->all_cpu_usec - before->all_cpu_usec : 0;

    for (size_t i = 0; i < now->count; i++) {
        const uint64_t usec = unit_usec(before, now, &now->units[i]);

        all -= usec < all ? usec : all;
    }
    return rate(before, now, all);
}
