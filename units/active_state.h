/* SPDX-License-Identifier: Apache-2.0 */
/* systemd's words for the state of a unit and the result of a job. Parse a word once, where it arrives, and
 * keep it only for output. The parsers read NULL as "". */
#pragma once

#include <stdbool.h>

enum active_state {
    ACTIVE_STATE_NONE, /* No word: systemd has not been asked yet. */
    ACTIVE_STATE_INACTIVE,
    ACTIVE_STATE_ACTIVATING,
    ACTIVE_STATE_ACTIVE,
    ACTIVE_STATE_RELOADING, /* Also "refreshing": systemd 257 adds a mount to the running unit. */
    ACTIVE_STATE_DEACTIVATING,
    ACTIVE_STATE_FAILED,
    ACTIVE_STATE_OTHER, /* "maintenance", and the words of newer versions of systemd. */
    ACTIVE_STATE_COUNT,
};

enum active_state active_state_from_string(const char *word);

static inline bool active_state_is_active_or_reloading(enum active_state state)
{
    return state == ACTIVE_STATE_ACTIVE || state == ACTIVE_STATE_RELOADING;
}

static inline bool active_state_is_down(enum active_state state)
{
    return state == ACTIVE_STATE_INACTIVE || state == ACTIVE_STATE_FAILED;
}

/* The sub-states on which a decision depends. */
enum sub_state {
    SUB_STATE_OTHER,
    SUB_STATE_START,
    SUB_STATE_START_POST,
    SUB_STATE_STOP,
    SUB_STATE_EXITED,
    SUB_STATE_ELAPSED,
    SUB_STATE_FAILED,
    SUB_STATE_DEAD_BEFORE_AUTO_RESTART,
    SUB_STATE_FAILED_BEFORE_AUTO_RESTART,
    SUB_STATE_AUTO_RESTART,        /* systemd waits for RestartSec=. */
    SUB_STATE_AUTO_RESTART_QUEUED, /* RestartSec= has passed, and the start job waits. */
    SUB_STATE_COUNT,
};

enum sub_state sub_state_from_string(const char *word);

static inline bool sub_state_is_auto_restart(enum sub_state state)
{
    return state == SUB_STATE_AUTO_RESTART || state == SUB_STATE_AUTO_RESTART_QUEUED;
}

/* The result of systemd's job for a generation of a unit. */
enum job_result {
    JOB_RESULT_NONE,
    JOB_RESULT_DONE,
    JOB_RESULT_FAILED,
    JOB_RESULT_TIMEOUT,
    JOB_RESULT_CANCELED,
    JOB_RESULT_ERROR, /* fleet's own word: no job ran, because the host has refused the revision. */
    JOB_RESULT_OTHER, /* "dependency", "assert", ... */
    JOB_RESULT_COUNT,
};

enum job_result job_result_from_string(const char *word);
