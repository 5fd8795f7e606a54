/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/active_state.h"

#include "base/str.h"

enum active_state active_state_from_string(const char *word)
{
    static const char *const words[] = {
        [ACTIVE_STATE_NONE] = "",
        [ACTIVE_STATE_INACTIVE] = "inactive",
        [ACTIVE_STATE_ACTIVATING] = "activating",
        [ACTIVE_STATE_ACTIVE] = "active",
        [ACTIVE_STATE_RELOADING] = "reloading",
        [ACTIVE_STATE_DEACTIVATING] = "deactivating",
        [ACTIVE_STATE_FAILED] = "failed",
    };
    const int i = STR_INDEX(words, word != NULL ? word : "");

    if (i >= 0)
        return (enum active_state)i;
    return word != NULL && streq(word, "refreshing") ? ACTIVE_STATE_RELOADING : ACTIVE_STATE_OTHER;
}

enum sub_state sub_state_from_string(const char *word)
{
    static const char *const words[] = {
        [SUB_STATE_START] = "start",
        [SUB_STATE_START_POST] = "start-post",
        [SUB_STATE_STOP] = "stop",
        [SUB_STATE_EXITED] = "exited",
        [SUB_STATE_ELAPSED] = "elapsed",
        [SUB_STATE_FAILED] = "failed",
        [SUB_STATE_DEAD_BEFORE_AUTO_RESTART] = "dead-before-auto-restart",
        [SUB_STATE_FAILED_BEFORE_AUTO_RESTART] = "failed-before-auto-restart",
        [SUB_STATE_AUTO_RESTART] = "auto-restart",
        [SUB_STATE_AUTO_RESTART_QUEUED] = "auto-restart-queued",
    };
    const int i = STR_INDEX(words, word != NULL ? word : "");

    return i >= 0 ? (enum sub_state)i : SUB_STATE_OTHER;
}

enum job_result job_result_from_string(const char *word)
{
    static const char *const words[] = {
        [JOB_RESULT_NONE] = "",           [JOB_RESULT_DONE] = "done",         [JOB_RESULT_FAILED] = "failed",
        [JOB_RESULT_TIMEOUT] = "timeout", [JOB_RESULT_CANCELED] = "canceled", [JOB_RESULT_ERROR] = "error",
    };
    const int i = STR_INDEX(words, word != NULL ? word : "");

    return i >= 0 ? (enum job_result)i : JOB_RESULT_OTHER;
}
