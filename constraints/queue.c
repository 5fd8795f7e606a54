/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/queue.h"

#include "constraints/placing.h"
#include "constraints/room.h"
#include "constraints/spread.h"

void queue_begin(struct planner *p)
{
    p->queue.first = p->queue.kept = NONE;
    p->waiting.events |= WAKE_QUEUE;
}

/* Whether the job fits on the machine as soon as other jobs there have ended. */
static bool lacks_room(struct planner *p, uint32_t id, uint32_t machine)
{
    const enum fit fit = planner_fit(p, id, machine);

    return (fit == FIT_MEMORY || fit == FIT_CPU) && room_fits_without_jobs(p, id, machine);
}

/* Keeps the machine where the job lacks least, if there is any that it needs only wait for. */
static void keep_machine(struct planner *p, uint32_t id)
{
    double least = 0;

    for (size_t i = 0; i < p->cluster.machine_count; i++) {
        const uint32_t m = p->cluster.by_id.items[i];
        double missing;

        if (!lacks_room(p, id, m))
            continue;
        missing = room_missing(p, id, m);
        if (p->queue.kept != NONE && missing >= least)
            continue;
        p->queue.first = id;
        p->queue.kept = m;
        least = missing;
    }
}

void queue_add_waiting(struct planner *p, uint32_t id, struct prospect *prospect)
{
    if (p->queue.kept != NONE || !p->cluster.units[id].reserves)
        return;
    /* The job's own machine counts even if it takes no new units. */
    if (p->places[id].origin == NONE && prospect_update(p, id, prospect) >= PROSPECT_TOO_SMALL)
        return;
    keep_machine(p, id);
    if (p->queue.kept == NONE)
        *prospect = prospect_measure(p, id);
}

bool queue_keeps_in_vain(struct planner *p)
{
    if (p->queue.kept == NONE)
        return false;
    planner_mark(p, p->queue.first);
    return !lacks_room(p, p->queue.first, p->queue.kept);
}

bool queue_room_comes(struct planner *p, uint32_t id)
{
    planner_mark(p, id);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++) {
        switch (planner_fit(p, id, m)) {
        case FIT_YES:
        case FIT_JOBS:
        case FIT_KEPT: return true;
        case FIT_MEMORY:
        case FIT_CPU:
            if (room_fits_without_jobs(p, id, m))
                return true;
            break;
        case FIT_CONFLICTS:
            if (p->cluster.units[planner_rival(p, id, m).unit].job)
                return true;
            break;
        case FIT_MAX_PER:
            if (spread_may_fit(p, m))
                return true;
            break;
        default: break;
        }
    }
    return false;
}
