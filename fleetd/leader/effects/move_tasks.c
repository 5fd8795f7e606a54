/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/move_tasks.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "fleetd/http/json.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/mirrors/mirrors.h"
#include "fleetd/scheduler/mirrors/switchover.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/move/start_needs.h"
#include "fleetd/scheduler/restore_points/driver.h"
#include "fleetd/scheduler/state.h"
#include "protocol/move_task.h"
#include "raftstore/registry/homes/sharers.h"
#include "raftstore/registry/restore_points/points.h"

#define PROGRESS_MS       10000u
#define TASK_MS           (10 * 60000u)
#define TRANSFER_MS       (7 * 24 * 3600000u)
#define AGE_MAX_MS        (UINT64_C(1) << 46)
#define PROGRESS_SIZE_MAX 256u

struct asked {
    struct leader *leader;
    uint64_t request;
};

static uint64_t count_of(const json_t *json, const char *key)
{
    uint64_t count;

    return http_json_is_count(json_object_get(json, key), &count) ? count : 0;
}

/* A machine's numbers must not overflow the leader's times. */
static struct move_progress progress_of(const json_t *json)
{
    return (struct move_progress){count_of(json, "pass"),
                                  count_of(json, "doneBytes"),
                                  count_of(json, "totalBytes"),
                                  earlier_ms(count_of(json, "pauseMs"), AGE_MAX_MS),
                                  count_of(json, "hasCopy"),
                                  earlier_ms(count_of(json, "ageMs"), AGE_MAX_MS),
                                  earlier_ms(count_of(json, "copyWallMs"), AGE_MAX_MS),
                                  count_of(json, "tag"),
                                  count_of(json, "empty"),
                                  count_of(json, "generation"),
                                  count_of(json, "condition"),
                                  count_of(json, "digest"),
                                  count_of(json, "damaged"),
                                  count_of(json, "lacksSpace")};
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    _cleanup_(freep) struct asked *asked = data;
    _cleanup_(http_json_decrefp) json_t *json = NULL;

    if (reply != NULL && reply->json.len <= PROGRESS_SIZE_MAX)
        (void)http_json_parse_object(reply->json.data, reply->json.len, &json, NULL);
    mover_take_reply(asked->leader->scheduler, asked->request, reply != NULL ? NULL : why, progress_of(json));
    points_take_reply(asked->leader->scheduler, asked->request, reply != NULL ? NULL : why);
    mirrors_take_reply(asked->leader->scheduler, asked->request, reply != NULL ? NULL : why,
                       progress_of(json));
}

static bool is_before_opening(const struct registry *registry, const struct registry_move *part)
{
    const struct registry_point *point = registry_point_over(registry, &part->group);

    return point != NULL && !point->was_opened;
}

/* MoveTask.forces. For the sender of a round, it allows both hosts to give up a spare copy. For the receiver,
 * it demands a search for damage, because a switchover installs the copy (transfer/rounds/round.h).
 * For a look, it allows the previous copy in place of a damaged one. A kept copy is never exchanged.
 * For an exchange, it says that no mirror has newer data than the restore point (transfer/point.h). */
static bool forces(const struct leader *leader, const struct registry_move *move, enum move_task task)
{
    const struct registry *registry = store_registry(leader->store);

    if (task == MOVE_TASK_SEND_ROUND)
        return switchover_round_is_ordinary(leader->scheduler, move);
    if (task == MOVE_TASK_EXCHANGE_POINT)
        return is_before_opening(registry, move);
    if (task == MOVE_TASK_LOOK)
        return move->phase == MOVE_MIRRORING;
    if (task != MOVE_TASK_RECEIVE_ROUND)
        return task == MOVE_TASK_CHECK_TARGET && start_prepares_data(registry, &move->group);
    for (const struct registry_move *other = registry_open_moves(registry); other != NULL;
         other = other->next)
        if (other->kind == MOVE_SWITCHOVER && other->mirror_id == move->id && move_awaits_commit(other))
            return true;
    return false;
}

/* A round freezes further units. The first pass of a restore point accepts each writer that the stop ends. */
static void list_units(const struct registry *registry, const struct registry_move *move, enum move_task task,
                       struct strlist *ret)
{
    const struct registry_point *point =
        task == MOVE_TASK_COPY_POINT ? registry_point_over(registry, &move->group) : NULL;

    if (point != NULL)
        point_add_instances(registry, point->set, ret);
    else
        strlist_copy(ret, &move->group.units);
    if (task == MOVE_TASK_SEND_ROUND)
        sharers_add_frozen(registry, move->from, &move->group.directories, ret);
}

static int ask(struct asked *asked, const struct effect *effect, struct err *err)
{
    static const uint8_t no_key[FINGERPRINT_SIZE];
    const struct registry *registry = store_registry(asked->leader->store);
    const struct registry_move *move = registry_move(registry, effect->move_id);
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;
    Fleet__StreamPeer peer = FLEET__STREAM_PEER__INIT;
    uint64_t timeout_ms = effect->move_task == MOVE_TASK_PROGRESS ? PROGRESS_MS : TASK_MS;
    char key[2 * FINGERPRINT_SIZE + 1] = "";
    _cleanup_(strlist_done) struct strlist needs = {0}, units = {0};

    if (move == NULL)
        return err_set(err, -ENOENT, "the move has ended");
    task.kind = effect->move_task;
    registry_fill_move_query(registry, move, &task, &query);
    task.tag = effect->move_tag;
    task.generation = effect->move_generation;
    task.needs_both_slots = effect->move_needs_both_slots;
    task.forces = forces(asked->leader, move, effect->move_task);
    if (effect->move_task == MOVE_TASK_CHECK_TARGET ||
        (effect->move_task == MOVE_TASK_RECEIVE && move->phase == MOVE_COPYING))
        start_needs_find(registry, &move->group, true, &needs);
    task.needs = needs.items;
    task.n_needs = needs.count;
    if (effect->move_task == MOVE_TASK_COPY_POINT)
        timeout_ms = TRANSFER_MS;
    list_units(registry, move, effect->move_task, &units);
    query.units = units.items;
    query.n_units = units.count;
    if (move_task_has_stream(effect->move_task)) {
        const struct registry_machine *other =
            registry_machine(registry, move_task_receives(effect->move_task) ? move->from : move->to);

        if (other == NULL || !other->registered)
            return err_set(err, -ENOENT, "the other machine was removed");
        if (memcmp(other->key, no_key, sizeof no_key) != 0)
            id_to_hex(other->key, sizeof other->key, key);
        peer.id = effect->text;
        peer.machine_id = (char *)other->id;
        peer.key = key;
        peer.address = other->cluster_address;
        task.peer = &peer;
        timeout_ms = TRANSFER_MS;
    }
    return downlink_ask(asked->leader->downlink, effect->machine_id, &query, timeout_ms, on_reply, asked,
                        err) != 0
               ? 0
               : -EIO;
}

void leader_send_move_task(struct leader *leader, const struct effect *effect)
{
    struct asked *asked = NEW0(struct asked);
    struct err err = {0};

    *asked = (struct asked){leader, effect->request};
    if (ask(asked, effect, &err) < 0)
        on_reply(NULL, err.text, asked);
}
