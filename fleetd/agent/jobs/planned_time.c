/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/planned_time.h"

#include "base/str.h"

/* A unit that begins later was not started by the timer, but by a person, for example. */
#define STARTS_WITHIN_MS 10000u

/* The begin may be the time of a file (fleet-job-done). The clock of files is some milliseconds behind. */
#define FILE_CLOCK_MS 100u

static bool has_started(const struct agent_timer *trigger, uint64_t begin_wall_ms)
{
    return trigger->planned_ms != 0 && trigger->triggered_ms <= begin_wall_ms + FILE_CLOCK_MS &&
           begin_wall_ms < trigger->triggered_ms + STARTS_WITHIN_MS;
}

uint64_t agent_timer_planned_ms(const struct agent *agent, const char *unit, uint64_t begin_wall_ms)
{
    const struct agent_timer *newest = NULL;
    const struct local_unit *timer;

    DL_FOREACH2 (agent->timers, timer, timer.next) {
        /* After a restart of fleetd, only the cluster knows the timer's last run. */
        const struct agent_timer *const known[] = {&timer->timer.seen, &timer->timer.cluster};

        for (size_t i = 0; i < ARRAY_SIZE(known) && streq(timer->timer.starts, unit); i++)
            if (has_started(known[i], begin_wall_ms) &&
                (newest == NULL || known[i]->triggered_ms > newest->triggered_ms))
                newest = known[i];
    }
    return newest != NULL ? newest->planned_ms : 0;
}
