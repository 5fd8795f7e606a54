/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/host_clocks.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <syslog.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hash_free.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/scheduler/problems/problems.h"

/* Two heartbeats must agree this well: one that was delayed makes a clock seem to be behind. */
#define AGREE_MS 500

/* A host may report any time. Differences of times within this limit do not overflow. */
#define AHEAD_MS_MAX (INT64_MAX / 4)

struct host_clock {
    char machine_id[MACHINE_ID_SIZE];
    int64_t last_ms; /* By the latest heartbeat. */
    int64_t told_ms; /* What the journal says; 0: the clock is right. */
    bool is_known;   /* Two heartbeats have agreed. */
    UT_hash_handle hh;
};

struct host_clocks {
    struct host_clock *items;
    bool is_reported; /* The scheduler knows that all of these clocks are right. */
};

struct host_clocks *host_clocks_new(void)
{
    return NEW0(struct host_clocks);
}

void host_clocks_clear(struct host_clocks *clocks)
{
    HASH_FREE_ALL(clocks->items, free);
}

void host_clocks_free(struct host_clocks *clocks)
{
    if (clocks == NULL)
        return;
    host_clocks_clear(clocks);
    free(clocks);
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
    struct host_clock *clock;
    bool agrees;

    if (ahead_ms < -AHEAD_MS_MAX || ahead_ms > AHEAD_MS_MAX)
        ahead_ms = ahead_ms < 0 ? -AHEAD_MS_MAX : AHEAD_MS_MAX;
    HASH_FIND_STR(clocks->items, machine->id, clock);
    if (clock == NULL) {
        clock = NEW0(struct host_clock);
        snprintf(clock->machine_id, sizeof clock->machine_id, "%s", machine->id);
        clock->last_ms = INT64_MIN / 2;
        HASH_ADD_STR(clocks->items, machine_id, clock);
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
    return clock->is_known && scheduler_machine_state(scheduler, clock->machine_id) != MACHINE_LOST;
}

static bool is_near(const struct host_clock *clock, int64_t ahead_ms)
{
    return llabs(clock->told_ms - ahead_ms) <= HOST_CLOCK_MS;
}

/* How far the clocks of more than half of the machines are ahead of the leader's; 0 if they do not agree.
 * This is Boyer and Moore's majority vote. */
static int64_t majority_ahead_ms(const struct host_clocks *clocks, const struct scheduler *scheduler)
{
    const struct host_clock *clock;
    int64_t ahead_ms = 0;
    int lead = 0;

    for (clock = clocks->items; clock != NULL; clock = clock->hh.next) {
        if (!counts(clock, scheduler))
            continue;
        if (lead == 0)
            ahead_ms = clock->told_ms;
        lead += is_near(clock, ahead_ms) ? 1 : -1;
    }
    lead = 0;
    for (clock = clocks->items; clock != NULL; clock = clock->hh.next)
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
    for (const struct host_clock *clock = clocks->items; clock != NULL; clock = clock->hh.next) {
        if (!clock->is_known)
            continue;
        clocks->is_reported = clocks->is_reported && clock->told_ms == 0;
        scheduler_set_clock(
            scheduler, clock->machine_id,
            &(struct clock_error){.ahead_ms = is_near(clock, right_ms) ? 0 : clock->told_ms - right_ms,
                                  .of_majority = right_ms != 0});
    }
}
