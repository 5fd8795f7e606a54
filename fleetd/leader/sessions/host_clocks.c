/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/host_clocks.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/scheduler/problems/problems.h"

/* Two heartbeats must agree this well: one that was delayed makes a clock seem to be behind. */
#define AGREE_MS 500

/* A host may report any time. Differences of times within this limit do not overflow. */
#define AHEAD_MS_MAX (INT64_MAX / 4)

struct host_clock {
    int64_t last_ms; /* By the latest heartbeat. */
    int64_t told_ms; /* What the journal says; 0: the clock is right. */
    bool is_known;   /* Two heartbeats have agreed. */
};

void host_clocks_clear(struct host_clocks *clocks)
{
    name_map_done(&clocks->items, NULL);
}

static void tell(const struct registry_machine *machine, int64_t ahead_ms)
{
    const uint64_t off_ms = (uint64_t)llabs(ahead_ms);
    _cleanup_(freep) char *field = xasprintf("FLEET_MACHINE=%s", machine->id);
    _cleanup_(freep) char *off = duration_format(off_ms - off_ms % 100);

    if (off_ms == 0)
        log_message(LOG_NOTICE, log_fields(field), "The clock of %s is correct again", machine->hostname);
    else
        log_message(LOG_WARNING, log_fields(field),
                    "The clock of %s is %s %s the leader's clock. Timers use the clock of their host: "
                    "synchronize both hosts with NTP",
                    machine->hostname, off, ahead_ms > 0 ? "ahead of" : "behind");
}

bool host_clocks_compare(struct host_clocks *clocks, const struct registry_machine *machine, int64_t ahead_ms)
{
    struct host_clock *clock = name_map_get(&clocks->items, machine->id);
    bool agrees;

    if (ahead_ms < -AHEAD_MS_MAX || ahead_ms > AHEAD_MS_MAX)
        ahead_ms = ahead_ms < 0 ? -AHEAD_MS_MAX : AHEAD_MS_MAX;
    if (clock == NULL) {
        clock = NAME_MAP_ENSURE(&clocks->items, machine->id, struct host_clock);
        clock->last_ms = INT64_MIN / 2;
    }
    agrees = llabs(ahead_ms - clock->last_ms) < AGREE_MS;
    clock->last_ms = ahead_ms;
    if (!agrees)
        return false;
    clocks->is_reported = clocks->is_reported && clock->is_known;
    clock->is_known = true;
    if (llabs(ahead_ms) <= (clock->told_ms == 0 ? HOST_CLOCK_MS : HOST_CLOCK_MS / 2))
        ahead_ms = 0;
    if (llabs(ahead_ms - clock->told_ms) <= (ahead_ms == 0 ? 0 : HOST_CLOCK_MS))
        return false;
    clocks->is_reported = false;
    clock->told_ms = ahead_ms;
    tell(machine, ahead_ms);
    return true;
}

static bool counts(const struct host_clock *clock, const struct scheduler *scheduler)
{
    return clock->is_known && scheduler_machine_state(scheduler, name_map_name(clock)) != MACHINE_LOST;
}

static bool is_near(const struct host_clock *clock, int64_t ahead_ms)
{
    return llabs(clock->told_ms - ahead_ms) <= HOST_CLOCK_MS;
}

/* How far the clocks of more than half of the machines are ahead of the leader's; 0 if they do not agree.
 * This is Boyer and Moore's majority vote. */
static int64_t majority_ahead_ms(const struct host_clocks *clocks, const struct scheduler *scheduler)
{
    int64_t ahead_ms = 0;
    int lead = 0;

    NAME_MAP_FOREACH (const struct host_clock, clock, &clocks->items) {
        if (!counts(clock, scheduler))
            continue;
        if (lead == 0)
            ahead_ms = clock->told_ms;
        lead += is_near(clock, ahead_ms) ? 1 : -1;
    }
    lead = 0;
    NAME_MAP_FOREACH (const struct host_clock, clock, &clocks->items)
        if (counts(clock, scheduler))
            lead += is_near(clock, ahead_ms) ? 1 : -1;
    return lead > 0 ? ahead_ms : 0;
}

void host_clocks_report(struct host_clocks *clocks, struct scheduler *scheduler)
{
    int64_t right_ms;

    if (clocks->is_reported)
        return;
    clocks->is_reported = true;
    right_ms = majority_ahead_ms(clocks, scheduler);
    NAME_MAP_FOREACH (const struct host_clock, clock, &clocks->items) {
        if (!clock->is_known)
            continue;
        clocks->is_reported = clocks->is_reported && clock->told_ms == 0;
        scheduler_set_clock(
            scheduler, name_map_name(clock),
            &(struct clock_error){.ahead_ms = is_near(clock, right_ms) ? 0 : clock->told_ms - right_ms,
                                  .of_majority = right_ms != 0});
    }
}
