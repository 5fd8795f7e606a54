/* SPDX-License-Identifier: Apache-2.0 */
/* The restores among the moves (moves.h). A restore's record lasts while its source keeps the replaced data.
 */
#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/move_task.h"
#include "raftstore/registry/state.h"

const struct registry_move *registry_restore_of(const struct registry *registry, const char *unit,
                                                uint64_t restore_id)
{
    for (const struct registry_move *move = registry->past_moves; move != NULL; move = move->next)
        if (move->kind == MOVE_RESTORE && move->restore_id == restore_id &&
            strlist_has(&move->group.units, unit))
            return move;
    return NULL;
}

/* A restore on another machine may have replaced data there, too. So it has a record for each keeper. */
static struct registry_move *find_record(struct registry *registry, const char *unit, uint64_t restore_id,
                                         const char *keeper_id)
{
    struct registry_move *move;

    DL_FOREACH (registry->past_moves, move)
        if (move->kind == MOVE_RESTORE && move->restore_id == restore_id && streq(move->from, keeper_id) &&
            strlist_has(&move->group.units, unit))
            return move;
    return NULL;
}

static int check_restore(const struct registry *registry, const Fleet__ChangeMove *command,
                         struct move_group *group, struct err *err)
{
    const struct registry_unit *unit = registry_unit(registry, command->unit);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;
    const struct registry_machine *target = registry_machine(registry, command->to);

    if (command->restore_id < RESTORE_ID_MIN || command->restore_id == command->kept_id)
        return err_set(err, -EINVAL, "a restore needs an id of its own, with at least 13 digits");
    if (home == NULL)
        return err_set(err, -EBUSY, "%.256s is no sticky unit with a home", command->unit);
    if (target == NULL || !target->registered)
        return err_set(err, -ENOENT, "machine %.64s does not exist", command->to);
    if (registry_move_of(registry, unit->name) != NULL)
        return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, unit->name, unit->name);
    move_group_find_writers(registry, home, group);
    for (size_t i = 0; i < command->n_directories; i++)
        if (!strlist_has(&group->directories, command->directories[i]))
            return err_set(err, -EBUSY, "the group of %s has no state directory or volume \"%.200s\"",
                           unit->name, command->directories[i]);
    return 0;
}

/* The copy of such a mirror has the replaced data until its next round. */
static void outdate_mirrors(struct registry *registry, const char *home_id, const struct move_group *group,
                            uint64_t restore_id)
{
    struct registry_move *mirror;

    DL_FOREACH (registry->mirrors, mirror)
        if (mirror_is_in_use(mirror) && mirror_has_data(mirror, home_id, &group->directories))
            mirror->restore_id = restore_id;
}

static void add_record(struct registry *registry, const Fleet__ChangeMove *command, const char *keeper_id,
                       const struct move_group *group)
{
    const struct strlist kept = {.items = command->directories, .count = command->n_directories};
    struct registry_move *restore = NEW0(struct registry_move);

    *restore = (struct registry_move){.id = registry->version,
                                      .phase = MOVE_DONE,
                                      .kind = MOVE_RESTORE,
                                      .reason = xstrdup(""),
                                      .restore_id = command->restore_id};
    registry_copy_id(restore->from, keeper_id);
    registry_copy_id(restore->to, command->to);
    strlist_add(&restore->group.units, command->unit);
    for (size_t i = 0; i < group->units.count; i++)
        if (!streq(group->units.items[i], command->unit))
            strlist_add(&restore->group.units, group->units.items[i]);
    for (size_t i = 0; i < group->directories.count; i++)
        if (strlist_has(&kept, group->directories.items[i]))
            strlist_add(&restore->group.directories, group->directories.items[i]);
    restore->group.required_count = restore->group.directories.count;
    registry_move_add(registry, restore);
}

/* The source no longer keeps the replaced data of these directories. */
static void shrink(struct registry *registry, struct registry_move *restore, const struct strlist *gone)
{
    for (size_t i = 0; i < gone->count; i++)
        strlist_remove(&restore->group.directories, gone->items[i]);
    restore->group.required_count = restore->group.directories.count;
    if (restore->group.directories.count == 0)
        registry_move_forget(registry, restore);
}

static void note_installation(struct registry *registry, const Fleet__ChangeMove *command,
                              const char *home_id, const struct move_group *group)
{
    struct registry_move *undone = find_record(registry, command->unit, command->kept_id, command->to);

    if (command->kept_id != 0)
        registry_note(registry, EVENT_DATA_RESTORED, command->unit, command->to,
                      "the restore %" PRIu64 " has undone the restore %" PRIu64, command->restore_id,
                      command->kept_id);
    else
        registry_note(registry, EVENT_DATA_RESTORED, command->unit, command->to, "by the restore %" PRIu64,
                      command->restore_id);
    if (undone != NULL)
        shrink(registry, undone, &group->directories);
    outdate_mirrors(registry, home_id, group, command->restore_id);
}

int registry_apply_restore(struct registry *registry, const Fleet__ChangeMove *command)
{
    _cleanup_(move_group_done) struct move_group group = {0};
    struct err err = {0};
    const int r = check_restore(registry, command, &group, &err);
    const char *keeper_id;

    if (r < 0)
        return registry_refuse(registry, r, "%s", err.text);
    registry->version++;
    keeper_id =
        command->kept_on_target ? command->to : registry_recorded_home(registry, command->unit)->machine_id;
    if (find_record(registry, command->unit, command->restore_id, keeper_id) != NULL)
        return 0;
    registry_points_note_restore(registry, command->unit);
    if (!command->kept_on_target)
        note_installation(registry, command, keeper_id, &group);
    if (command->n_directories > 0)
        add_record(registry, command, keeper_id, &group);
    for (size_t i = 0; i < group.units.count; i++)
        strlist_add(&registry->changes.units, group.units.items[i]);
    return 0;
}

void registry_restores_sweep(struct registry *registry, const char *machine_id,
                             const struct strlist *directories)
{
    struct registry_move *move, *next;

    DL_FOREACH_SAFE (registry->past_moves, move, next)
        if (move->kind == MOVE_RESTORE && streq(move->from, machine_id))
            shrink(registry, move, directories);
}
