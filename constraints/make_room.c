/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/make_room.h"

#include "constraints/placing.h"
#include "constraints/room.h"

#define CANDIDATES_MAX 32

/* Whether the unit would fit on the machine if 'other' were not there. */
static bool fits_without(struct planner *p, uint32_t id, uint32_t machine, uint32_t other)
{
    bool fits;

    room_reserve(p, other, machine, -1);
    fits = room_fit(p, id, machine) == FIT_YES;
    room_reserve(p, other, machine, 1);
    return fits;
}

/* Finds units that stand in the way on machines where nothing else does. */
static size_t find_candidates(struct planner *p, uint32_t id, struct room_maker candidates[CANDIDATES_MAX])
{
    size_t count = 0;

    planner_mark(p, id);
    for (size_t rank = 0; rank < p->cluster.machine_count && count < CANDIDATES_MAX; rank++) {
        const uint32_t m = p->cluster.by_id.items[rank];
        const struct id_list *units = &p->rooms[m].units;
        const enum fit fit = planner_fit(p, id, m);

        for (size_t i = 0;
             (fit == FIT_MEMORY || fit == FIT_CPU) && i < units->count && count < CANDIDATES_MAX; i++)
            if (planner_moves_alone(p, units->items[i]) && fits_without(p, id, m, units->items[i]))
                candidates[count++] = (struct room_maker){units->items[i], m, NONE};
    }
    return count;
}

bool make_room_find(struct planner *p, uint32_t id, struct room_maker *ret)
{
    struct room_maker candidates[CANDIDATES_MAX];
    const size_t count = find_candidates(p, id, candidates);

    for (size_t i = 0; i < count; i++) {
        planner_mark(p, candidates[i].unit);
        for (size_t rank = 0; rank < p->cluster.machine_count; rank++) {
            const uint32_t m = p->cluster.by_id.items[rank];

            if (m != candidates[i].from && planner_fit(p, candidates[i].unit, m) == FIT_YES) {
                *ret = candidates[i];
                ret->to = m;
                return true;
            }
        }
    }
    return false;
}
