/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/planned_time.h"

#include "base/str.h"

/* A unit that begins later was not started by the timer, but by a person, for example. */
#define STARTS_WITHIN_MS 10000u

/* The begin may be the time of a file (fleet-job-done). The clock of files is some milliseconds behind. */
#define FILE_CLOCK_MS 100u

uint64_t agent_timer_planned_ms(const struct agent *agent, const char *unit, uint64_t begin_wall_ms)
{
    const struct agent_timer *newest = NULL;
    const struct local_unit *timer;

    DL_FOREACH2 (agent->timers, timer, timer.next) {
        const struct agent_timer *seen = &timer->timer.seen;

        if (streq(timer->timer.starts, unit) && seen->planned_ms != 0 &&
            seen->triggered_ms <= begin_wall_ms + FILE_CLOCK_MS &&
            begin_wall_ms < seen->triggered_ms + STARTS_WITHIN_MS &&
            (newest == NULL || seen->triggered_ms > newest->triggered_ms))
            newest = seen;
    }
    return newest != NULL ? newest->planned_ms : 0;
}
