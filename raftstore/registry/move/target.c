/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a machine may get the data of a group, by a move or as its mirror (moves.h). */
#include <config.h>

#include <errno.h>

#include "raftstore/registry/state.h"

#define EARLIER_MOVE "an earlier move of %s has not ended on that machine: try again later"

int registry_check_machine(const struct registry *registry, const struct move_group *group, const char *to,
                           struct err *err)
{
    const struct registry_machine *machine = registry_machine(registry, to);
    const char *sharer;

    if (machine == NULL || !machine->registered)
        return err_set(err, -EBUSY, "machine %.64s does not exist", to);
    if (streq(registry_recorded_home(registry, group->units.items[0])->machine_id, to))
        return err_set(err, -EBUSY, "%s is its home already", machine->hostname);
    sharer = move_group_occupant(registry, group, to);
    return sharer != NULL
               ? err_set(err, -EBUSY, "%s uses state of the same name on %s: choose another machine", sharer,
                         machine->hostname)
               : 0;
}

int registry_check_target(const struct registry *registry, const struct move_group *group, const char *to,
                          struct err *err)
{
    for (size_t i = 0; i < group->units.count; i++)
        if (registry_move_of(registry, group->units.items[i]) != NULL)
            return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, group->units.items[i], group->units.items[i]);
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next)
        if (move->phase == MOVE_RETIRING && streq(to, move->from) &&
            state_overlaps(&move->group.directories, &group->directories))
            return err_set(err, -EBUSY, EARLIER_MOVE, move_unit(move));
    return registry_check_machine(registry, group, to, err);
}

/* Until the routes open, a mirror has the data from before the update. So it can stand in for a lost home in
 * a return. */
int registry_check_points(const struct registry *registry, const struct move_group *group,
                          enum move_kind kind, struct err *err)
{
    const struct registry_point *point = registry_point_over(registry, group);
    const char *name = point != NULL ? point_application_name(registry, point->set) : NULL;

    if (point == NULL || point->phase == POINT_RESTARTING)
        return 0;
    if (kind == MOVE_TAKEOVER && point->phase == POINT_EXCHANGING && !point->was_opened)
        return 0;
    if (point_is_returning(point))
        return err_set(err, -EBUSY, "%s/ is returning to its restore point: see fleetctl status %s/", name,
                       name);
    return err_set(err, -EBUSY, POINT_IS_BUSY, name, name);
}

int registry_check_new_move(const struct registry *registry, const struct move_group *group, const char *to,
                            struct err *err)
{
    size_t count = 0;

    if (registry_check_points(registry, group, MOVE_PLAIN, err) < 0 ||
        move_group_check_complete(registry, group, err) < 0 ||
        registry_check_target(registry, group, to, err) < 0)
        return -EBUSY;
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next, count++)
        if (move->phase != MOVE_RETIRING && streq(to, move->to) &&
            state_overlaps(&move->group.directories, &group->directories))
            return err_set(err, -EBUSY, EARLIER_MOVE, move_unit(move));
    return count >= OPEN_MOVES_MAX
               ? err_set(err, -EBUSY, "%u moves are in progress, which is the limit: try again later",
                         OPEN_MOVES_MAX)
               : 0;
}

int registry_check_revert(const struct registry *registry, const struct move_group *group,
                          const struct registry_move *kept, struct err *err)
{
    const char *unit = group->units.items[0];

    if (kept == NULL || !move_has_kept_copy(kept) ||
        !state_overlaps(&kept->group.directories, &group->directories) ||
        (!strlist_has(&group->units, move_unit(kept)) && registry_unit(registry, move_unit(kept)) != NULL))
        return err_set(err, -EBUSY, "%s has no kept copy with that id: fleetctl status lists the copies",
                       unit);
    if (kept->kind == MOVE_RESTORE)
        return err_set(err, -EBUSY,
                       "a restore has kept that copy, so run: fleetctl restore --undo=%" PRIu64 " %s",
                       kept->restore_id, unit);
    if (streq(registry_recorded_home(registry, unit)->machine_id, move_keeper(kept)))
        return err_set(err, -EBUSY,
                       "that copy is on its present home, so move the unit away first: fleetctl move %s",
                       unit);
    return registry_check_new_move(registry, group, move_keeper(kept), err);
}
