/* SPDX-License-Identifier: Apache-2.0 */
/* One attempt at the tasks (protocol/move_task.h) that the two machines of a move or mirror have to do. Each
 * task is sent once. After a failure, no further one is sent. */
#pragma once

#include "fleetd/scheduler/scheduler.h"
#include "protocol/move_task.h"
#include "raftstore/registry/move/moves.h"

#define ATTEMPT_POLL_MS  500u
#define ATTEMPT_RETRY_MS 1000u /* After a failure, the other machine has this long to tell its reason. */

/* The numbers of a task's reply. */
struct move_progress {
    uint64_t pass, done_bytes, total_bytes;
    uint64_t pause_ms, has_copy, age_ms, copy_wall_ms, tag, empty, generation, condition, digest, damaged;
    uint64_t lacks_space;
};

struct attempt_task {
    enum { TASK_UNSENT, TASK_RUNNING, TASK_DONE, TASK_FAILED } state;
    uint64_t request;
    char machine_id[MACHINE_ID_SIZE];
    struct move_progress result;
};

/* {0} has not begun. */
struct attempt {
    struct attempt_task source, target;
    struct attempt_task listening; /* Its reply shows that the target expects the stream. */
    struct attempt_task poll;
    uint64_t begin_ms, polled_ms, failed_ms, copied_ms; /* 0: not yet. */
    uint64_t tag, generation;                           /* As in MoveTask. */
    bool needs_both_slots;                              /* The same. */
    struct move_progress progress;
};

struct attempt_step {
    struct scheduler *scheduler;
    const struct registry_move *move;
    struct attempt *attempt;
    struct effects *out;
};

/* These send what is due, and return whether it is done. A transfer needs the success of both machines. */
bool attempt_on_source(struct attempt_step step, enum move_task kind);
bool attempt_on_target(struct attempt_step step, enum move_task kind);
bool attempt_transfer(struct attempt_step step, enum move_task send, enum move_task receive);

/* Returns whether the reply has ended one of its tasks. 'error' is NULL after a success. 'reason' collects
 * the errors of the attempt. */
bool attempt_take_reply(const struct scheduler *scheduler, struct attempt *attempt, uint64_t request,
                        const char *error, struct move_progress progress, struct err *reason);

bool attempt_can_ask(const struct scheduler *scheduler, const char *machine_id);
bool attempt_machine_is_removed(const struct scheduler *scheduler, const char *machine_id);
/* The task by which the target deletes its copy. */
enum move_task attempt_discard_task(const struct registry *registry, const struct registry_move *move);
