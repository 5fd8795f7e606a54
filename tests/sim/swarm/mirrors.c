/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the place of transfer/rounds/round.c and slots.c. A copy is only the moment of which it has the
 * data. law-moves.c gives the tasks their times and failures. */
#include <config.h>

#include "tests/sim/swarm/mirrors.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "tests/sim/sim-swarm.h"

#define SLOTS_MAX 1024u

static struct {
    struct {
        uint64_t mirror_id;
        const struct sim_host *host;
        struct slot slot;
    } items[SLOTS_MAX];
    size_t count;
} slots;

void swarm_slots_begin(void)
{
    memset(&slots, 0, sizeof slots);
}

struct slot *swarm_slot(uint64_t mirror_id, const char *machine_id)
{
    const struct sim_host *host = sim_host_by_id(machine_id);

    for (size_t i = 0; i < slots.count; i++)
        if (slots.items[i].mirror_id == mirror_id && slots.items[i].host == host)
            return &slots.items[i].slot;
    assert(slots.count < SLOTS_MAX);
    slots.items[slots.count].mirror_id = mirror_id;
    slots.items[slots.count].host = host;
    return &slots.items[slots.count++].slot;
}

bool swarm_slot_has_age(uint64_t mirror_id, const char *machine_id)
{
    const struct slot *slot = swarm_slot(mirror_id, machine_id);

    return slot->has_copy && slot->note_boot == sim_host_by_id(machine_id)->boots;
}

static bool finish_round(const struct mirror_task *task)
{
    struct slot *slot = swarm_slot(task->mirror_id, task->receiver->machine_id);

    if (!sim_reach(task->host, task->receiver))
        return false;
    swarm_points_round_ends(task->mirror_id);
    *slot = (struct slot){true,      task->began_ms, task->receiver->boots, task->receiver_clock_ms,
                          task->tag, task->stores};
    sim_mirror_counts.rounds++;
    return true;
}

static void delete_copy(const struct mirror_task *task, struct slot *slot)
{
    if (slot->has_copy)
        swarm_mirrors_deletes(task);
    slot->has_copy = false;
}

bool swarm_slots_carry_out(const struct mirror_task *task)
{
    struct slot *slot = swarm_slot(task->mirror_id, task->host->machine_id);
    const bool had_copy = slot->has_copy;

    switch (task->kind) {
    case MOVE_TASK_SEND_ROUND: /* A new home makes a slot its shadow. */
        delete_copy(task, slot);
        return finish_round(task);
    case MOVE_TASK_TAKE_OVER:
        swarm_slot(task->move_id, task->host->machine_id)->moment_ms = sim.now_ms;
        slot->has_copy = false;
        return had_copy;
    case MOVE_TASK_BECOME_MIRROR:
        *slot = (struct slot){.has_copy = true, .moment_ms = task->began_ms, .stores = task->stores};
        return true;
    case MOVE_TASK_RETIRE: /* A revert takes the old data as it would take a slot. */
        swarm_slot(task->move_id, task->host->machine_id)->has_copy = true;
        swarm_slot(task->move_id, task->host->machine_id)->stores = task->stores;
        delete_copy(task, slot);
        return true;
    case MOVE_TASK_DISCARD:
    case MOVE_TASK_UNDO:
    case MOVE_TASK_PURGE:
        if (task->move_id == task->mirror_id)
            delete_copy(task, slot);
        return true;
    default: return true;
    }
}

char *swarm_slots_reply(const struct mirror_task *task)
{
    const struct slot *slot =
        task->mirror_id != 0 ? swarm_slot(task->mirror_id, task->host->machine_id) : NULL;
    const struct registry_move *move = registry_move(sim_truth(), task->move_id);
    bool has_age;

    if (move != NULL && (task->kind == MOVE_TASK_TAKE_OVER || task->kind == MOVE_TASK_DIGEST))
        return xasprintf("{\"digest\":%" PRIu64 "}",
                         2 + (move->kind != MOVE_SWITCHOVER ? swarm_last_write_ms(task->host, move) : 0));
    if (slot == NULL || task->kind != MOVE_TASK_LOOK)
        return xstrdup("{}");
    has_age = swarm_slot_has_age(task->mirror_id, task->host->machine_id);
    return xasprintf("{\"hasCopy\":%d,\"ageMs\":%" PRIu64 ",\"tag\":%" PRIu64 "}", slot->has_copy,
                     has_age ? sim_clock_ms(task->host) - slot->note_clock_ms + 1 : 0,
                     has_age ? slot->note_tag : 0);
}
