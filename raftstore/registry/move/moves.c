/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/move/moves.h"

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "protocol/move_task.h"
#include "raftstore/registry/state.h"

#define RESTORED "the cluster was restored during the move"

const struct registry_move *registry_open_moves(const struct registry *registry)
{
    return registry->open_moves;
}

const struct registry_move *registry_past_moves(const struct registry *registry)
{
    return registry->past_moves;
}

const struct registry_move *registry_mirrors(const struct registry *registry)
{
    return registry->mirrors;
}

const struct registry_move *registry_move(const struct registry *registry, uint64_t id)
{
    const struct registry_move *move;

    LL_SEARCH_SCALAR(registry->open_moves, move, id, id);
    if (move == NULL)
        LL_SEARCH_SCALAR(registry->mirrors, move, id, id);
    if (move == NULL)
        LL_SEARCH_SCALAR(registry->past_moves, move, id, id);
    return move;
}

const struct registry_move *registry_move_of(const struct registry *registry, const char *unit)
{
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next)
        if (move_awaits_install(move) && strlist_has(&move->group.units, unit))
            return move;
    return NULL;
}

/* A unit that is not in the group may have been created since. */
const struct registry_move *registry_holding_move(const struct registry *registry,
                                                  const struct registry_unit *unit, const char *machine_id)
{
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next) {
        const bool is_closed = streq(machine_id, move->from)
                                   ? move->phase != MOVE_COPYING && move_is_under_way(move)
                                   : move->phase == MOVE_INSTALLING && streq(machine_id, move->to);

        if (is_closed && !unit->requirements->global &&
            (strlist_has(&move->group.units, unit->name) || move_group_is_used_by(&move->group, unit)))
            return move;
    }
    return NULL;
}

void registry_fill_move_query(const struct registry *registry, const struct registry_move *move,
                              Fleet__MoveTask *task, Fleet__HostRequest *query)
{
    const struct registry_move *kept = move->kind == MOVE_REVERT && task->kind == MOVE_TASK_LOOK
                                           ? registry_move(registry, move->mirror_id)
                                           : NULL;
    /* A mirror's copy is complete only as a whole, even if the units have fewer directories by now. */
    const struct move_group *data = kept != NULL && move_is_mirror(kept) ? &kept->group : &move->group;

    task->move_id = move_work_id(move);
    if (move_is_mirror(move))
        task->mirror_id = move->id;
    else if (move->kind != MOVE_PLAIN || move->phase == MOVE_STOPPING || move->phase == MOVE_INSTALLING ||
             task->kind == MOVE_TASK_RETIRE)
        task->mirror_id = move->mirror_id; /* In other phases, a round and the task would end each other. */
    /* A user may take over a copy from before the newest directory. */
    task->required_count = task->kind == MOVE_TASK_TAKE_OVER ? 0 : data->required_count;
    /* The exchange may have ended in the history that a restore of the cluster has lost. */
    if (task->kind == MOVE_TASK_EXCHANGE_POINT && move->is_restored)
        task->required_count = 0;
    task->refuses_setuid = !move->allows_setuid && !registry_trusts_machine(registry, move->from);
    query->question = FLEET__HOST_QUESTION__HOST_QUESTION_MOVE;
    query->move = task;
    query->units = move->group.units.items;
    query->n_units = move->group.units.count;
    query->state_directories = data->directories.items;
    query->n_state_directories = data->directories.count;
}

/* ---- changes ---- */

static struct registry_move **list_of(struct registry *registry, const struct registry_move *move)
{
    if (move_is_mirror(move))
        return &registry->mirrors;
    return move_is_open(move) ? &registry->open_moves : &registry->past_moves;
}

void registry_move_forget(struct registry *registry, struct registry_move *move)
{
    struct registry_move **list = list_of(registry, move);

    DL_DELETE(*list, move);
    for (size_t i = 0; i < move->group.units.count && registry->applying;
         i++) /* A warning may list its copy. */
        strlist_add(&registry->changes.units, move->group.units.items[i]);
    move_group_done(&move->group);
    strlist_done(&move->trial);
    free(move->reason);
    free(move->remark);
    free(move);
}

void registry_move_add(struct registry *registry, struct registry_move *move)
{
    struct registry_move **list = list_of(registry, move), *other;
    size_t count;

    DL_APPEND(*list, move);
    DL_COUNT(registry->past_moves, other, count);
    if (count > PAST_MOVES_MAX)
        registry_move_forget(registry, registry->past_moves);
}

static void report_users(struct registry *registry, const struct registry_move *move, const char *machine_id)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, machine_id)
        if (move_group_is_used_by(&move->group, unit))
            strlist_add(&registry->changes.units, unit->name);
}

void registry_move_set_phase(struct registry *registry, struct registry_move *move, enum move_phase phase,
                             const char *reason)
{
    assert(move_is_open(move) && phase >= move->phase && phase != MOVE_FORGOTTEN &&
           !move_phase_is_of_mirror(phase));
    /* The unit may have returned to the source since the backup, and then its data there is current. */
    if (phase == MOVE_RETIRING && move->is_restored) {
        phase = MOVE_DONE;
        reason = RESTORED;
    }
    move->phase = phase;
    if (move->reason[0] == '\0')
        registry_set_string(&move->reason, reason);
    for (size_t i = 0; i < move->group.units.count; i++)
        strlist_add(&registry->changes.units, move->group.units.items[i]);
    report_users(registry, move, move->from);
    report_users(registry, move, move->to);
    if (move_is_open(move))
        return;
    DL_DELETE(registry->open_moves, move);
    registry_move_add(registry, move);
}

void registry_moves_restored(struct registry *registry)
{
    struct registry_move *move, *next;

    DL_FOREACH (registry->past_moves, move)
        strlist_done(&move->trial);
    DL_FOREACH_SAFE (registry->open_moves, move, next) {
        strlist_done(&move->trial);
        move->is_restored = true;
        if (move_awaits_commit(move))
            registry_move_set_phase(registry, move, MOVE_DISCARDING, RESTORED);
        else if (move->phase == MOVE_RETIRING)
            registry_move_set_phase(registry, move, MOVE_DONE, RESTORED);
    }
    DL_FOREACH (registry->mirrors, move) /* The home that has made it obsolete may be gone. */
        if (move->phase == MOVE_OBSOLETE)
            move->phase = MOVE_KEPT;
}

void registry_moves_clear(struct registry *registry)
{
    while (registry->open_moves != NULL || registry->past_moves != NULL || registry->mirrors != NULL)
        registry_move_forget(registry, registry->open_moves ?: registry->past_moves ?: registry->mirrors);
}

/* ---- snapshots ---- */

static void write_list(struct registry_move *move, struct snapshot_writer *writer)
{
    for (; move != NULL; move = move->next) {
        Fleet__SnapshotMove message = FLEET__SNAPSHOT_MOVE__INIT;

        message.id = move->id;
        message.from = move->from;
        message.to = move->to;
        message.phase = move->phase;
        message.units = move->group.units.items;
        message.n_units = move->group.units.count;
        message.directories = move->group.directories.items;
        message.n_directories = move->group.directories.count;
        message.required_count = move->group.required_count;
        message.reason = move->reason;
        message.restored = move->is_restored;
        message.allows_setuid = move->allows_setuid;
        message.kind = move->kind;
        message.mirror_id = move->mirror_id;
        message.loss_ms = move->loss_ms;
        message.trial = move->trial.items;
        message.n_trial = move->trial.count;
        message.digest = move->digest;
        message.undoes = move->undoes;
        message.remark = move->remark;
        message.is_newer = move->is_newer;
        message.outage_tag = move->outage_tag;
        message.restore_id = move->restore_id;
        snapshot_write(writer, &message.base);
    }
}

void registry_write_moves(const struct registry *registry, struct snapshot_writer *writer)
{
    write_list(registry->open_moves, writer);
    write_list(registry->past_moves, writer);
    write_list(registry->mirrors, writer);
}

int registry_restore_move(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotMove *message = record->move;
    struct registry_move *move;

    if (registry_move(registry, message->id) != NULL || strlen(message->from) >= MACHINE_ID_SIZE ||
        strlen(message->to) >= MACHINE_ID_SIZE || message->phase >= MOVE_PHASE_COUNT ||
        message->phase == MOVE_FORGOTTEN || message->kind >= MOVE_KIND_COUNT || message->n_units == 0 ||
        ((message->kind == MOVE_RESTORE || message->kind == MOVE_POINT) &&
         (message->phase != MOVE_DONE || message->restore_id < RESTORE_ID_MIN)) ||
        (move_phase_is_of_mirror(message->phase) && message->required_count > message->n_directories))
        return err_set(err, -EBADMSG, "the snapshot has an invalid move of a unit");
    move = NEW0(struct registry_move);
    move->id = message->id;
    registry_copy_id(move->from, message->from);
    registry_copy_id(move->to, message->to);
    move->phase = (enum move_phase)message->phase;
    strlist_copy(&move->group.units, &(struct strlist){.items = message->units, .count = message->n_units});
    strlist_copy(&move->group.directories,
                 &(struct strlist){.items = message->directories, .count = message->n_directories});
    move->group.required_count = message->required_count;
    move->reason = xstrdup(message->reason);
    move->is_restored = message->restored;
    move->allows_setuid = message->allows_setuid;
    move->kind = (enum move_kind)message->kind;
    move->mirror_id = message->mirror_id;
    move->loss_ms = message->loss_ms;
    strlist_copy(&move->trial, &(struct strlist){.items = message->trial, .count = message->n_trial});
    move->digest = message->digest;
    move->undoes = message->undoes;
    move->remark = message->remark[0] != '\0' ? xstrdup(message->remark) : NULL;
    move->is_newer = message->is_newer;
    move->outage_tag = message->outage_tag;
    move->restore_id = message->restore_id;
    registry_move_add(registry, move);
    return 0;
}
