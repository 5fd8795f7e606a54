/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/index/prospect.h"

#include "constraints/room.h"

static enum prospect_level level_on(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct plan_machine *facts = p->cluster.machines[machine];

    if (!facts->available || facts->lost ||
        !fit_has_metadata(facts, p->cluster.units[id].facts->requirements))
        return PROSPECT_NONE;
    if (room_fit(p, id, machine) == FIT_YES)
        return PROSPECT_ROOM;
    return room_fits_without_jobs(p, id, machine) ? PROSPECT_FULL : PROSPECT_TOO_SMALL;
}

static enum prospect_level better(enum prospect_level a, enum prospect_level b)
{
    return a < b ? a : b;
}

struct prospect prospect_measure(struct planner *p, uint32_t id)
{
    enum prospect_level level = PROSPECT_NONE;

    for (uint32_t m = 0; m < p->cluster.machine_count && level != PROSPECT_ROOM; m++)
        level = better(level, level_on(p, id, m));
    p->work += p->cluster.machine_count / 4;
    return (struct prospect){level, p->touched_count};
}

enum prospect_level prospect_update(struct planner *p, uint32_t id, struct prospect *prospect)
{
    const uint64_t behind = p->touched_count - prospect->seen;

    if (prospect->level == PROSPECT_ROOM)
        return PROSPECT_ROOM;
    if (behind > TOUCHED_MAX || behind > p->cluster.machine_count) {
        *prospect = prospect_measure(p, id);
        return prospect->level;
    }
    for (uint64_t i = prospect->seen; i < p->touched_count; i++)
        if (p->touched[i % TOUCHED_MAX] < p->cluster.machine_count) /* Otherwise it was removed. */
            prospect->level = better(prospect->level, level_on(p, id, p->touched[i % TOUCHED_MAX]));
    p->work += behind / 4;
    prospect->seen = p->touched_count;
    return prospect->level;
}
