/* SPDX-License-Identifier: Apache-2.0 */
/* The condition of a unit: its status and its open problems in one word, for lists that show the worst
 * first. */
#pragma once

struct registry_unit;
struct scheduler;

/* The worst first. A unit with an open problem has one of the first four. */
enum condition {
    CONDITION_FAILED,
    CONDITION_FLAPPING,
    CONDITION_UNPLACED,
    CONDITION_STUCK,   /* It has waited for too long, or its rollout is stuck. */
    CONDITION_UNKNOWN, /* Its machine does not answer. */
    CONDITION_WAITING,
    CONDITION_RUNNING, /* The command of a job or of a timer's service runs. */
    CONDITION_ACTIVE,
    CONDITION_FINISHED,
    CONDITION_LOADED,
    CONDITION_INACTIVE,
    CONDITION_COUNT,
};

/* 'machine_id' is one of the machines of a global unit; "" means the unit as a whole. The caller owns
 * *ret_reason, which is NULL if the condition needs no explanation. */
enum condition scheduler_condition(const struct scheduler *scheduler, const struct registry_unit *unit,
                                   const char *machine_id, char **ret_reason);
