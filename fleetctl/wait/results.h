/* SPDX-License-Identifier: Apache-2.0 */
/* What a command has found out about each unit that it waits for, for its report in JSON. Nothing is recorded
 * unless the verb has created ctl->results. */
#pragma once

#include "fleetctl/ctl.h"

/* Of two results, the higher one is the worse. */
enum unit_result {
    RESULT_OK,
    RESULT_PENDING, /* The command has not waited, or has stopped waiting. */
    RESULT_UNKNOWN, /* A machine does not respond. */
    RESULT_FAILED,
    RESULT_ROLLED_BACK,
};

const char *result_to_string(enum unit_result result);
enum unit_result result_of_exit(enum ctl_exit code);

/* Replaces the unit's result. 'reason' may be "". A unit that was rolled back stays so, because the success
 * of the rollback is not the command's. */
void results_note(const struct ctl *ctl, const char *name, enum unit_result result, const char *reason);
void results_note_pending(const struct ctl *ctl, const struct strlist *names);

/* Gives each template the worst result of its instances, unless these are in 'named' (name -> anything). */
void results_sum_up(const struct ctl *ctl, const json_t *named);

/* RESULT_OK if nothing is recorded. *ret_reason is borrowed. */
enum unit_result results_get(const struct ctl *ctl, const char *name, const char **ret_reason);
