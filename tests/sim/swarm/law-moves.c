/* SPDX-License-Identifier: Apache-2.0 */
/* Law 38: a move commits only a complete copy, nothing starts on the target before that is installed, and no
 * task takes away data that is needed. This file also takes the place of fleetd/worker/move/tasks.c. Its
 * tasks take time, fail at random, and may have their effect although their reply is lost. */
#include <config.h>

#include <inttypes.h>

#include "base/alloc.h"
#include "fleetd/scheduler/state.h"
#include "fleetd/worker/move/query.h"
#include "fleetd/worker/move/tasks.h"
#include "fleetd/worker/state.h"
#include "tests/sim/swarm/mirrors.h"
#include "units/name.h"

#define MOVES_MAX 256u
#define EXPECT_MS 30000u

struct task {
    struct worker *worker;
    struct sim_host *host;
    unsigned session;
    uint64_t request;
    enum move_task kind;
    struct copy *copy, *queue; /* The tasks of a move that uses a mirror join the mirror's. */
    unsigned stream;
    struct mirror_task slots;
    struct point_task point;
};

/* What the two hosts have of a move. */
struct copy {
    uint64_t move_id;
    struct task receiver; /* Its 'worker' is NULL if there is none. */
    const struct sim_host *sender;
    char stream_id[64];
    unsigned stream; /* Each new task of either host breaks the stream, and counts here. */
    bool is_current; /* The data was not in use since the last pass began. */
    bool is_complete, is_committed, is_installed;
    struct stores stores; /* Of the complete copy. */
};

static struct {
    struct copy copies[MOVES_MAX];
    size_t count;
    unsigned sessions[SIM_HOSTS_MAX];
    uint64_t locked_until_ms[SIM_HOSTS_MAX]; /* By the tasks of restore points, which wait for each other. */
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

bool swarm_writes(const char *unit, const struct registry_move *move)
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
        if (unit->running && swarm_writes(unit->name, move))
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
    _cleanup_(freep) char *json = swarm_slots_reply(&task->slots);

    message.id = task->request;
    message.error = (char *)error;
    message.json = (ProtobufCBinaryData){.len = strlen(json), .data = (uint8_t *)json};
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
    const struct task *receiver = &task->queue->receiver;

    if (task->stream != task->queue->stream || !is_alive(receiver) || receiver->host->disk_full ||
        (task->kind == MOVE_TASK_SEND_ROUND && !swarm_slots_carry_out(&task->slots)))
        return false;
    task->copy->is_complete = task->kind == MOVE_TASK_SEND_REST;
    task->copy->stores = task->slots.stores;
    sim_after(sim_random(50), SIM_FLEETD, receiver->host, on_received, xmemdup(receiver, sizeof *receiver));
    return true;
}

static bool carry_out(const struct task *task)
{
    const struct registry_move *move = registry_move(sim_truth(), task->copy->move_id);
    struct copy *copy = task->copy;

    if (task->point.copies != 0)
        return swarm_point_carry_out(&task->point);
    if (task->slots.mirror_id != 0 && !move_task_has_stream(task->kind) &&
        swarm_slots_carry_out(&task->slots) && task->kind == MOVE_TASK_TAKE_OVER) {
        copy->is_complete = true;
        copy->stores = swarm_slot(task->slots.mirror_id, task->host->machine_id)->stores;
    }
    switch (move != NULL ? task->kind : MOVE_TASK_PROGRESS) {
    case MOVE_TASK_SEND:
    case MOVE_TASK_SEND_ROUND:
    case MOVE_TASK_SEND_REST: return send_data(task);
    case MOVE_TASK_RECEIVE:
    case MOVE_TASK_RECEIVE_ROUND: return false; /* The leader ignores this if the sender has come. */
    case MOVE_TASK_INSTALL:
    case MOVE_TASK_TAKE_OVER:
        if (copy->is_complete && !copy->is_installed)
            swarm_stores_install(task->host, &move->group.directories, &copy->stores);
        copy->is_installed = copy->is_installed || copy->is_complete;
        for (size_t i = 0; i < move->group.units.count && copy->is_installed; i++)
            swarm_data_create(task->host, move->group.units.items[i]);
        return copy->is_installed;
    case MOVE_TASK_RETIRE:
    case MOVE_TASK_BECOME_MIRROR:
        /* Law 43 says when a writer may outlast a failover. */
        if (!copy->is_installed || (is_written(task->host, move) && !move_is_failover(move)))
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

static void connect_stream(struct task *task)
{
    const struct registry_move *move = registry_move(sim_truth(), task->copy->move_id);
    const struct task *receiver = &task->queue->receiver;

    task->stream = task->queue->stream;
    task->queue->sender = task->host;
    task->copy->is_complete = false;
    task->copy->is_current = move != NULL && !is_written(task->host, move);
    if (task->kind != MOVE_TASK_SEND_ROUND)
        return;
    task->slots.tag = receiver->slots.tag;
    task->slots.receiver = receiver->host;
    task->slots.receiver_clock_ms = sim_clock_ms(receiver->host);
    swarm_mirrors_round_begins(&task->slots);
}

void move_tasks_begin(struct worker *worker, const Fleet__HostRequest *request)
{
    const Fleet__MoveTask *wanted = request->move;
    struct copy *queue = copy_of(move_query_queue(wanted));
    struct task task = {worker,
                        sim.current,
                        moves.sessions[sim.current->index],
                        request->id,
                        wanted->kind,
                        copy_of(wanted->move_id),
                        queue,
                        .slots = {wanted->kind, wanted->move_id, wanted->mirror_id, wanted->tag,
                                  .host = sim.current, .began_ms = sim.now_ms,
                                  .stores = *swarm_stores_on(sim.current)}};
    uint64_t ms = sim_random(move_task_has_stream(task.kind) || task.kind == MOVE_TASK_INSTALL ||
                                     task.kind == MOVE_TASK_TAKE_OVER || task.kind == MOVE_TASK_COPY_POINT
                                 ? 2000
                                 : 100);

    if (move_task_is_of_point(task.kind) ||
        (task.kind == MOVE_TASK_PURGE && wanted->move_id >= RESTORE_ID_MIN)) {
        task.point = (struct point_task){
            task.kind, task.host, wanted->move_id,
            swarm_point_directories(request->state_directories, request->n_state_directories),
            swarm_point_directories(request->state_directories, wanted->required_count)};
        ms += later_ms(moves.locked_until_ms[task.host->index], sim.now_ms) - sim.now_ms;
        moves.locked_until_ms[task.host->index] = sim.now_ms + ms;
    }
    if (move_task_receives(task.kind)) {
        (void)snprintf(queue->stream_id, sizeof queue->stream_id, "%s", wanted->peer->id);
        queue->receiver = task;
        queue->sender = NULL;
        queue->stream++;
        ms = EXPECT_MS;
    } else if (move_task_has_stream(task.kind) && streq(queue->stream_id, wanted->peer->id) &&
               is_alive(&queue->receiver)) {
        connect_stream(&task);
    } else if (task.kind != MOVE_TASK_PROGRESS &&
               (task.host == queue->receiver.host || task.host == queue->sender)) {
        queue->receiver.worker = NULL;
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

        if (!swarm_writes(unit->name, move) || move->phase == MOVE_DISCARDING || move->is_restored)
            continue;
        if (streq(host->machine_id, move->from))
            copy->is_current = false;
        if (copy->is_committed && (streq(host->machine_id, move->from) ||
                                   (streq(host->machine_id, move->to) && !copy->is_installed)))
            sim_fail("law 38: %s starts on %s, which lacks its current data", unit->name, host->name);
    }
}

static void note_stop(const struct registry_move *move, const char *unit)
{
    swarm_app_of(unit)->taken_version = sim_truth_version();
    swarm_app_of(unit)->requests.count++;
    sim_assigned(sim_host_by_id(move->from), unit)->unfit_version = sim_truth_version() + 1;
}

void swarm_moves_committed(void)
{
    const struct registry_unit *unit;

    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL;
         move = move->next) {
        struct copy *copy = copy_of(move->id);

        if (move->phase != MOVE_STOPPING && move->phase != MOVE_INSTALLING)
            continue;
        for (size_t i = 0; i < move->group.units.count; i++)
            note_stop(move, move->group.units.items[i]);
        /* A writer that cannot follow the data stops for the last copy, too. */
        REGISTRY_FOREACH (unit, sim_truth(), INDEX_ON_MACHINE, move->from)
            if (!strlist_has(&move->group.units, unit->name) && swarm_writes(unit->name, move))
                note_stop(move, unit->name);
        if (move->phase == MOVE_STOPPING || copy->is_committed)
            continue;
        if (move_sends_data(move) && (!copy->is_complete || !copy->is_current))
            sim_fail("law 38: the move of %s commits an incomplete or outdated copy", move_unit(move));
        copy->is_committed = true;
    }
}

bool swarm_is_up(const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), machine_id);

    for (unsigned i = 0; i < swarm.host_count; i++)
        if (streq(sim.hosts[i].machine_id, machine_id))
            return sim_fleetd_acts(&sim.hosts[i]) && machine != NULL && machine->registered;
    return false;
}

/* The copy was discarded after the backup, and another machine has used the data. A user must choose. */
static bool awaits_choice(const struct registry_move *move)
{
    const struct registry_home *home = registry_recorded_home(sim_truth(), move_unit(move));

    return move->is_restored && move->phase == MOVE_INSTALLING && !move_is_failover(move) &&
           !copy_of(move->id)->is_complete && !copy_of(move->id)->is_installed && home != NULL &&
           home->rival_id[0] != '\0';
}

bool swarm_moves_go_on(void)
{
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (move_awaits_commit(move) ||
            (swarm_is_up(move->from) && swarm_is_up(move->to) && !awaits_choice(move)))
            return true;
    return false;
}
