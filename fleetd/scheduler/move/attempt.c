/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/move/attempt.h"

#include <inttypes.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"

static bool run_task(struct attempt_step s, struct attempt_task *task, const char *machine_id,
                     enum move_task kind)
{
    struct effect *effect;

    if (task->state != TASK_UNSENT || s.attempt->failed_ms != 0)
        return task->state == TASK_DONE;
    if (s.attempt->begin_ms == 0)
        s.attempt->begin_ms = s.attempt->polled_ms = s.scheduler->now_ms;
    *task = (struct attempt_task){.state = TASK_RUNNING, .request = ++s.scheduler->request_count};
    memcpy(task->machine_id, machine_id, sizeof task->machine_id);
    effect = effects_add(s.out, EFFECT_MOVE_TASK);
    memcpy(effect->machine_id, machine_id, sizeof effect->machine_id);
    effect->request = task->request;
    effect->move_id = s.move->id;
    effect->move_task = kind;
    effect->move_tag = s.attempt->tag;
    effect->move_generation = s.attempt->generation;
    effect->move_needs_both_slots = s.attempt->needs_both_slots;
    effect->text = xasprintf("move-%" PRIu64 "-%" PRIu64, s.scheduler->term, s.attempt->target.request);
    return false;
}

bool attempt_on_source(struct attempt_step step, enum move_task kind)
{
    return run_task(step, &step.attempt->source, step.move->from, kind);
}

bool attempt_on_target(struct attempt_step step, enum move_task kind)
{
    return run_task(step, &step.attempt->target, step.move->to, kind);
}

bool attempt_transfer(struct attempt_step step, enum move_task send, enum move_task receive)
{
    struct attempt *attempt = step.attempt;
    const bool has_received = attempt_on_target(step, receive);

    if (!run_task(step, &attempt->listening, step.move->to, MOVE_TASK_PROGRESS))
        return false;
    if (attempt_on_source(step, send))
        return has_received;
    if (step.scheduler->now_ms >= attempt->polled_ms + ATTEMPT_POLL_MS)
        run_task(step, &attempt->poll, step.move->from, MOVE_TASK_PROGRESS);
    return false;
}

static void end_task(const struct scheduler *scheduler, struct attempt *attempt, struct attempt_task *task,
                     const char *error, struct err *reason)
{
    const struct err first = *reason;
    const char *name = scheduler_hostname(scheduler, task->machine_id);

    task->state = error == NULL ? TASK_DONE : TASK_FAILED;
    if (error == NULL)
        return;
    if (attempt->failed_ms != 0) {
        (void)err_set(reason, -EIO, "%s; %s: %.400s", first.text, name, error);
        return;
    }
    (void)err_set(reason, -EIO, "%s: %.400s", name, error);
    attempt->failed_ms = later_ms(scheduler->now_ms, 1);
}

bool attempt_take_reply(const struct scheduler *scheduler, struct attempt *attempt, uint64_t request,
                        const char *error, struct move_progress progress, struct err *reason)
{
    struct attempt_task *const tasks[] = {&attempt->source, &attempt->target, &attempt->listening};

    for (size_t i = 0; i < ARRAY_SIZE(tasks); i++)
        if (tasks[i]->request == request) {
            tasks[i]->result = progress;
            end_task(scheduler, attempt, tasks[i], error, reason);
            return true;
        }
    if (attempt->poll.request == request) {
        attempt->poll.state = TASK_UNSENT;
        attempt->polled_ms = scheduler->now_ms;
        attempt->progress = progress;
    }
    return false;
}

bool attempt_can_ask(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->state == MACHINE_READY && host->session_id != 0 && !host->share_held;
}

bool attempt_machine_is_removed(const struct scheduler *scheduler, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);

    return machine == NULL || !machine->registered;
}

/* A user may have brought a unit to the target since, with "move --empty". */
enum move_task attempt_discard_task(const struct registry *registry, const struct registry_move *move)
{
    const struct move_group data = {.directories = move->group.directories};

    return move->is_restored || move_group_sharer(registry, &data, move->to) != NULL ? MOVE_TASK_DISCARD
                                                                                     : MOVE_TASK_UNDO;
}
