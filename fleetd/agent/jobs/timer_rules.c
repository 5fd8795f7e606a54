/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/timer_rules.h"

struct timer_start timer_start_from(const struct agent_timer *last, uint64_t now_ms)
{
    if (last->triggered_ms == 0)
        return (struct timer_start){0};
    /* All planned times until the trigger are done: a late run stands for all that were missed. */
    if (now_ms > last->triggered_ms)
        return (struct timer_start){.stamp_ms = last->triggered_ms};
    /* This host's clock is behind. The planned times until the trigger have not come here yet. */
    if (last->planned_ms == 0)
        return (struct timer_start){.stamp_ms = now_ms - 1};
    if (now_ms > last->planned_ms)
        return (struct timer_start){.stamp_ms = last->planned_ms};
    return (struct timer_start){.hold_ms = last->planned_ms};
}

uint64_t timer_stamp_for_calendar(uint64_t stamp_ms, uint64_t calendar_ms, uint64_t now_ms)
{
    const uint64_t since_ms = calendar_ms < now_ms ? calendar_ms : now_ms - 1;

    return stamp_ms != 0 && stamp_ms < since_ms ? since_ms : stamp_ms;
}

struct agent_timer timer_last_run(const struct agent_timer *cluster, uint64_t stamp_ms, uint64_t now_ms)
{
    if (stamp_ms <= cluster->triggered_ms || stamp_ms >= now_ms)
        return *cluster;
    return (struct agent_timer){.planned_ms = stamp_ms, .triggered_ms = stamp_ms};
}

bool timer_has_run(const struct agent_timer *last, uint64_t last_trigger_ms, uint64_t due_ms, uint64_t now_ms,
                   struct agent_timer *ret)
{
    /* After a start, systemd reports the time of the stamp file. After a jump of the clock, it may report the
     * time of the jump, or one in the future. */
    const uint64_t planned_ms = due_ms != 0 && due_ms <= last_trigger_ms ? due_ms : last_trigger_ms;

    if (last_trigger_ms == 0 || last_trigger_ms > now_ms || last_trigger_ms == last->triggered_ms ||
        planned_ms <= last->planned_ms)
        return false;
    *ret = (struct agent_timer){.planned_ms = planned_ms, .triggered_ms = last_trigger_ms};
    return true;
}
