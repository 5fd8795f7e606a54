/* SPDX-License-Identifier: Apache-2.0 */
/* Law 38: a move commits only a complete copy, nothing starts on the target before that is installed, and no
 * task takes away data that is needed. This file also takes the place of fleetd/worker/move/tasks.c. Its
 * tasks take time, fail at random, and may have their effect although their reply is lost. */
#include <config.h>

#include <inttypes.h>

#include "base/alloc.h"
#include "fleetd/worker/move/tasks.h"
#include "fleetd/worker/state.h"
#include "protocol/move_task.h"
#include "raftstore/registry/move/moves.h"
#include "tests/sim/swarm/swarm.h"
#include "units/name.h"

#define MOVES_MAX 64u
#define EXPECT_MS 30000u

struct task {
    struct worker *worker;
    struct sim_host *host;
    unsigned session;
    uint64_t request;
    enum move_task kind;
    struct copy *copy;
    unsigned stream;
};

/* What the two hosts have of a move. */
struct copy {
    uint64_t move_id;
    struct task receiver; /* Its 'worker' is NULL if there is none. */
    char stream_id[64];
    unsigned stream; /* Each new task of the target breaks the stream, and counts here. */
    bool is_current; /* The data was not in use since the last pass began. */
    bool is_complete, is_committed, is_installed;
};

static struct {
    struct copy copies[MOVES_MAX];
    size_t count;
    unsigned sessions[SIM_HOSTS_MAX];
} moves;

void swarm_moves_begin(void)
{
    memset(&moves, 0, sizeof moves);
}

static struct copy *copy_of(uint64_t move_id)
{
    for (size_t i = 0; i < moves.count; i++)
        if (moves.copies[i].move_id == move_id)
            return &moves.copies[i];
    assert(moves.count < MOVES_MAX);
    moves.copies[moves.count].move_id = move_id;
    return &moves.copies[moves.count++];
}

static bool writes(const char *unit, const struct registry_move *move)
{
    const struct app *app = swarm_app_of(unit);
    _cleanup_(freep) char *pattern = NULL, *name = NULL;

    if (app->data_owner != app)
        return false;
    pattern = swarm_data_name(app);
    name = unit_name_expand(unit, pattern);
    for (size_t i = 0; i < move->group.directories.count; i++)
        if (str_has_suffix(move->group.directories.items[i], name))
            return true;
    return false;
}

static bool is_written(const struct sim_host *host, const struct registry_move *move)
{
    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
        if (unit->running && writes(unit->name, move))
            return true;
    return false;
}

/* ---- the tasks ---- */

static bool is_alive(const struct task *task)
{
    return task->worker != NULL && task->session == moves.sessions[task->host->index];
}

static void reply(const struct task *task, const char *error)
{
    Fleet__HostReply message = FLEET__HOST_REPLY__INIT;

    message.id = task->request;
    message.error = (char *)error;
    message.json = (ProtobufCBinaryData){.len = 2, .data = (uint8_t *)"{}"};
    sim_note(task->host, "    task %d of move %" PRIu64 " ends %s", task->kind, task->copy->move_id, error);
    if (task->worker->uplink != NULL)
        uplink_send(task->worker->uplink, SESSION_UP(HOST_REPLY, .host_reply = &message));
}

static void on_received(void *data, bool lost)
{
    _cleanup_(freep) struct task *task = data;

    if (!lost && is_alive(task))
        reply(task, "");
}

static bool send_data(const struct task *task)
{
    struct copy *copy = task->copy;

    if (task->stream != copy->stream || !is_alive(&copy->receiver) || copy->receiver.host->disk_full)
        return false;
    copy->is_complete = task->kind == MOVE_TASK_SEND_REST;
    sim_after(sim_random(50), SIM_FLEETD, copy->receiver.host, on_received,
              xmemdup(&copy->receiver, sizeof copy->receiver));
    return true;
}

static bool carry_out(const struct task *task)
{
    const struct registry_move *move = registry_move(sim_truth(), task->copy->move_id);
    struct copy *copy = task->copy;

    switch (move != NULL ? task->kind : MOVE_TASK_PROGRESS) {
    case MOVE_TASK_SEND:
    case MOVE_TASK_SEND_REST: return send_data(task);
    case MOVE_TASK_RECEIVE: return false; /* The leader ignores this if the sender has come. */
    case MOVE_TASK_INSTALL:
        copy->is_installed = copy->is_installed || copy->is_complete;
        for (size_t i = 0; i < move->group.units.count && copy->is_installed; i++)
            swarm_data_create(task->host, move->group.units.items[i]);
        return copy->is_installed;
    case MOVE_TASK_RETIRE:
        if (!copy->is_installed || is_written(task->host, move))
            sim_fail("law 38: %s puts data of %s aside that is needed", task->host->name, move_unit(move));
        return true;
    case MOVE_TASK_DISCARD:
    case MOVE_TASK_UNDO:
        if (move->phase == MOVE_INSTALLING && !copy->is_installed)
            sim_fail("law 38: %s deletes the committed copy of %s", task->host->name, move_unit(move));
        copy->is_complete = false;
        return true;
    default: return true;
    }
}

static void on_task(void *data, bool lost)
{
    _cleanup_(freep) struct task *task = data;

    if (!lost && is_alive(task))
        reply(task, !sim_chance(20) && carry_out(task) && !sim_chance(20) ? "" : "with a failure");
}

void move_tasks_begin(struct worker *worker, const Fleet__HostRequest *request)
{
    const struct registry_move *move = registry_move(sim_truth(), request->move->move_id);
    struct copy *copy = copy_of(request->move->move_id);
    struct task task = {
        worker, sim.current, moves.sessions[sim.current->index], request->id, request->move->kind, copy, 0};
    uint64_t ms = sim_random(move_task_has_stream(task.kind) || task.kind == MOVE_TASK_INSTALL ? 2000 : 100);

    if (task.kind == MOVE_TASK_RECEIVE) {
        (void)snprintf(copy->stream_id, sizeof copy->stream_id, "%s", request->move->peer->id);
        copy->receiver = task;
        copy->stream++;
        ms = EXPECT_MS;
    } else if (move_task_has_stream(task.kind) && streq(copy->stream_id, request->move->peer->id) &&
               is_alive(&copy->receiver)) {
        task.stream = copy->stream;
        copy->is_complete = false;
        copy->is_current = move != NULL && !is_written(task.host, move);
    } else if (task.kind != MOVE_TASK_PROGRESS && task.host == copy->receiver.host) {
        copy->receiver.worker = NULL;
    }
    sim_after(ms, SIM_FLEETD, task.host, on_task, xmemdup(&task, sizeof task));
}

void move_tasks_cancel_all(struct worker *worker)
{
    moves.sessions[sim.current->index]++;
}

/* ---- the law ---- */

void swarm_moves_began(const struct sim_host *host, const struct sim_unit *unit)
{
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL;
         move = move->next) {
        struct copy *copy = copy_of(move->id);

        if (!writes(unit->name, move) || move->phase == MOVE_DISCARDING || move->is_restored)
            continue;
        if (streq(host->machine_id, move->from))
            copy->is_current = false;
        if (copy->is_committed && (streq(host->machine_id, move->from) ||
                                   (streq(host->machine_id, move->to) && !copy->is_installed)))
            sim_fail("law 38: %s starts on %s, which lacks its current data", unit->name, host->name);
    }
}

void swarm_moves_committed(void)
{
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL;
         move = move->next) {
        struct copy *copy = copy_of(move->id);

        if (move->phase != MOVE_STOPPING && move->phase != MOVE_INSTALLING)
            continue;
        for (size_t i = 0; i < move->group.units.count; i++) {
            swarm_app_of(move->group.units.items[i])->taken_version = sim_truth_version();
            swarm_app_of(move->group.units.items[i])->requests.count++;
            sim_assigned(sim_host_by_id(move->from), move->group.units.items[i])->unfit_version =
                sim_truth_version() + 1;
        }
        if (move->phase == MOVE_STOPPING || copy->is_committed)
            continue;
        if (!copy->is_complete || !copy->is_current)
            sim_fail("law 38: the move of %s commits an incomplete or outdated copy", move_unit(move));
        copy->is_committed = true;
    }
}

static bool is_up(const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), machine_id);

    for (unsigned i = 0; i < swarm.host_count; i++)
        if (streq(sim.hosts[i].machine_id, machine_id))
            return sim_fleetd_acts(&sim.hosts[i]) && machine != NULL && machine->registered;
    return false;
}

bool swarm_moves_go_on(void)
{
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (move->phase < MOVE_INSTALLING || (is_up(move->from) && is_up(move->to)))
            return true;
    return false;
}
