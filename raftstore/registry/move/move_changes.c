/* SPDX-License-Identifier: Apache-2.0 */
/* The command ChangeMove: a user begins or cancels a move, or the leader takes it to its next phase
 * (moves.h). */
#include <config.h>

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/state.h"

static const bool allowed[MOVE_FORGOTTEN][MOVE_FORGOTTEN + 1] = {
    [MOVE_COPYING] = {[MOVE_STOPPING] = true, [MOVE_DISCARDING] = true},
    [MOVE_STOPPING] = {[MOVE_INSTALLING] = true, [MOVE_DISCARDING] = true},
    [MOVE_INSTALLING] = {[MOVE_RETIRING] = true},
    [MOVE_RETIRING] = {[MOVE_DONE] = true},
    [MOVE_DISCARDING] = {[MOVE_FAILED] = true},
    [MOVE_DONE] = {[MOVE_FORGOTTEN] = true},
};

static const char *source_of(const struct registry *registry, const struct move_group *group)
{
    return registry_recorded_home(registry, group->units.items[0])->machine_id;
}

/* A failover waits for no earlier move, which may wait for the lost home. Each one uses up a mirror, so their
 * number needs no limit of its own. */
static int check_begin(const struct registry *registry, const Fleet__ChangeMove *command,
                       struct move_group *group, struct err *err)
{
    const struct registry_move *mirror = registry_mirror_of(registry, command->unit),
                               *undone = registry_move(registry, command->undoes),
                               *kept = registry_move(registry, command->kept_id);

    if (move_group_find(registry, command->unit, group, err) < 0)
        return -EBUSY;
    if (command->undoes != 0 && (undone == NULL || undone->trial.count == 0))
        return err_set(err, -EBUSY, "the trial of %s has ended in the meantime", command->unit);
    if (registry_check_points(registry, group, (enum move_kind)command->kind, err) < 0)
        return -EBUSY;
    if (command->kind == MOVE_REVERT)
        return registry_check_revert(
            registry, group, kept != NULL && streq(move_keeper(kept), command->to) ? kept : NULL, err);
    if (command->kind == MOVE_PLAIN)
        return registry_check_new_move(registry, group, command->to, err);
    if (command->kind == MOVE_TO_MIRROR || command->kind >= MOVE_RESTORE || mirror == NULL ||
        !streq(mirror->to, command->to) ||
        !mirror_has_data(mirror, source_of(registry, group), &group->directories))
        return err_set(err, -EBUSY, "the mirror of %s has changed in the meantime", command->unit);
    return registry_check_target(registry, group, command->to, err);
}

static void find_mirror(const struct registry *registry, struct registry_move *move)
{
    for (const struct registry_move *mirror = registry->mirrors; mirror != NULL; mirror = mirror->next) {
        if (mirror->phase != MOVE_MIRRORING ||
            !mirror_has_data(mirror, move->from, &move->group.directories) ||
            !strlist_has(&mirror->group.units, move_unit(move)))
            continue;
        move->mirror_id = mirror->id;
        if (move->kind == MOVE_PLAIN && streq(mirror->to, move->to))
            move->kind = MOVE_TO_MIRROR;
    }
}

/* These have left no old copy. */
static bool is_outdated(const struct registry_move *move, const char *unit)
{
    return streq(move_unit(move), unit) &&
           (move->phase == MOVE_FAILED || (move_swaps_roles(move) && move->reason[0] == '\0'));
}

static void take_findings(struct registry_move *move, const Fleet__ChangeMove *command)
{
    if (command->n_trial > 0)
        strlist_copy(&move->trial, &(struct strlist){.items = command->trial, .count = command->n_trial});
    if (command->remark[0] != '\0')
        registry_set_string(&move->remark, command->remark);
    move->digest = command->digest ?: move->digest;
}

static int begin(struct registry *registry, const Fleet__ChangeMove *command)
{
    struct move_group group = {0};
    struct registry_move *move, *next;
    struct err err = {0};

    if (check_begin(registry, command, &group, &err) < 0) {
        move_group_done(&group);
        return registry_refuse(registry, -EBUSY, "%s", err.text);
    }
    DL_FOREACH_SAFE (registry->past_moves, move, next)
        if (move->id == command->undoes) /* So it returns only once. */
            strlist_done(&move->trial);
        else if (is_outdated(move, command->unit))
            registry_move_forget(registry, move);
    move = NEW0(struct registry_move);
    *move = (struct registry_move){.id = ++registry->version, .group = group, .reason = xstrdup("")};
    move->allows_setuid = command->allows_setuid;
    registry_copy_id(move->from, source_of(registry, &group));
    registry_copy_id(move->to, command->to);
    move->kind = (enum move_kind)command->kind;
    move->undoes = command->undoes;
    take_findings(move, command);
    if (move->kind == MOVE_REVERT)
        move->mirror_id = command->kept_id;
    else
        find_mirror(registry, move);
    registry_move_add(registry, move);
    registry_move_set_phase(registry, move,
                            move_sends_data(move) || move->undoes != 0 ? MOVE_COPYING : MOVE_STOPPING, "");
    if (move->undoes != 0)
        registry_note(registry, EVENT_MOVE_FAILED, command->unit, move->from,
                      "it returns to its previous home: %s", command->remark);
    if (!move_is_failover(move))
        registry_note(registry, EVENT_MOVE_STARTED, command->unit, move->to, "from %s%s",
                      registry_home_name(registry, registry_recorded_home(registry, command->unit)),
                      move->kind == MOVE_SWITCHOVER ? ", which is shutting down"
                      : move->allows_setuid         ? ", with --allow-setuid"
                                                    : "");
    return 0;
}

/* Units may have come or gone since the move began. Fails unless the data to move is still the same. */
static int update_group(struct registry *registry, struct registry_move *move, struct err *err)
{
    _cleanup_(move_group_done) struct move_group now = {0};
    const struct registry_move *mirror = registry_move(registry, move->mirror_id);
    bool is_same;

    if (move_group_find(registry, move_unit(move), &now, err) < 0 ||
        registry_check_machine(registry, &now, move->to, err) < 0)
        return -EBUSY;
    is_same = streq(source_of(registry, &now), move->from) &&
              now.directories.count == move->group.directories.count;
    for (size_t i = 0; i < now.directories.count; i++)
        is_same = is_same && strlist_has(&move->group.directories, now.directories.items[i]);
    if (!is_same || (move->kind == MOVE_SWITCHOVER && (mirror == NULL || mirror->phase != MOVE_MIRRORING ||
                                                       !mirror_has_directories(mirror, &now))))
        return err_set(err, -EBUSY, "its directories or volumes have changed during the move");
    for (size_t i = 0; i < move->group.units.count; i++) /* A unit that leaves the group is released. */
        strlist_add(&registry->changes.units, move->group.units.items[i]);
    strlist_copy(&move->group.units, &now.units);
    return 0;
}

/* Only a user gives no reason. */
static void abandon(struct registry *registry, struct registry_move *move, const char *reason)
{
    strlist_done(&move->trial);
    registry_move_set_phase(registry, move, move_sends_data(move) ? MOVE_DISCARDING : MOVE_FAILED,
                            reason[0] != '\0' ? reason : "it was cancelled");
    registry_note(registry, reason[0] != '\0' ? EVENT_MOVE_FAILED : EVENT_MOVE_CANCELLED, move_unit(move),
                  move->to, "%s", reason);
}

/* A revert has made the copy the unit's data. A mirror has further files. */
static void use_up(struct registry *registry, const struct registry_move *revert)
{
    struct registry_move *kept = (struct registry_move *)registry_move(registry, revert->mirror_id);

    if (kept != NULL && move_is_mirror(kept))
        registry_mirror_supersede(registry, kept, &revert->group);
    else if (kept != NULL)
        registry_move_forget(registry, kept);
}

/* The old home of a switchover has other data than it has sent. So that data is kept, and does not become the
 * mirror's copy. */
static int turn_into_failover(struct registry *registry, struct registry_move *move)
{
    struct registry_move *mirror = (struct registry_move *)registry_move(registry, move->mirror_id);

    registry->version++;
    move->kind = MOVE_FAILOVER;
    move->loss_ms = MOVE_LOSS_UNKNOWN;
    if (mirror != NULL && mirror_is_in_use(mirror))
        mirror->phase = MOVE_OBSOLETE;
    registry_move_set_phase(registry, move, MOVE_RETIRING, "");
    return 0;
}

static void advance(struct registry *registry, struct registry_move *move, const Fleet__ChangeMove *command)
{
    take_findings(move, command);
    if (command->phase == MOVE_RETIRING && move->kind == MOVE_REVERT)
        use_up(registry, move);
    registry_move_set_phase(registry, move, (enum move_phase)command->phase, command->reason);
    if (command->phase == MOVE_INSTALLING) {
        move->loss_ms = command->loss_ms;
        registry_homes_commit_move(registry, move);
        registry_mirrors_commit_move(registry, move);
    }
}

int registry_apply_change_move(struct registry *registry, const Fleet__ChangeMove *command)
{
    struct registry_move *move = (struct registry_move *)registry_move(registry, command->id);
    const enum move_phase phase = (enum move_phase)command->phase;
    struct err err = {0};

    if (move_phase_is_of_mirror(command->phase) || (move != NULL && move_is_mirror(move)))
        return registry_apply_change_mirror(registry, command);
    if (command->id == 0)
        return (command->kind == MOVE_RESTORE ? registry_apply_restore : begin)(registry, command);
    if (move != NULL && move->kind == MOVE_SWITCHOVER && move->phase == MOVE_RETIRING &&
        command->kind == MOVE_FAILOVER)
        return turn_into_failover(registry, move);
    if (move == NULL || (!command->ends_trial && !allowed[move->phase][phase]))
        return registry_refuse(registry, -ESTALE, "%s", "the move has gone on in the meantime");
    registry->version++;
    if (command->ends_trial) {
        strlist_done(&move->trial);
    } else if (phase == MOVE_FORGOTTEN) {
        registry_note(registry, EVENT_MOVE_CLEANED, move_unit(move), move->from, "%s",
                      command->remark[0] != '\0' ? command->remark : "its old copy was deleted");
        registry_move_forget(registry, move);
    } else if (phase == MOVE_DISCARDING) {
        abandon(registry, move, command->reason);
    } else if ((phase == MOVE_STOPPING || phase == MOVE_INSTALLING) &&
               update_group(registry, move, &err) < 0) {
        abandon(registry, move, err.text);
    } else {
        advance(registry, move, command);
    }
    return 0;
}
