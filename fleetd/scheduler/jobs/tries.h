/* SPDX-License-Identifier: Apache-2.0 */
/* Further tries of jobs. A job whose run has failed avoids its machine (failure_limit.h), and so moves if it
 * fits elsewhere. Otherwise it is started again where it is, after a pause that doubles with each failure. */
#pragma once

#include "fleetd/scheduler/state.h"

#define JOB_PAUSE_MS     10000u  /* Before the second try on the same machine. */
#define JOB_PAUSE_MAX_MS 300000u /* Before any later one. */
/* A job that is down and of which the machine reports no run, for that long, was not started. */
#define JOB_SILENT_MS       5000u
#define JOB_SILENT_AGAIN_MS 1000u /* It is checked once more so long after the first time. */

/* Finds jobs among the marked units that wait for another try, and forgets those that do not any more. */
void scheduler_review_tries(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_tries_deadline_ms(const struct scheduler *scheduler);       /* When to call it again. */
const struct name_set *scheduler_due_tries(const struct scheduler *scheduler); /* By job name. */

/* Whether the job's try is over on its machine, and its end is not on its way into the registry. */
bool scheduler_job_is_down(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether the job waits for another try on its machine, and how long; 0: it is due. */
bool scheduler_next_try(const struct scheduler *scheduler, const struct registry_unit *unit,
                        uint64_t *ret_in_ms);
/* Why the job is to be started again on its machine now; NULL: it is not. The caller owns the text. */
char *scheduler_try_reason(const struct scheduler *scheduler, const struct registry_unit *unit);
/* How the present try has ended, in words. The caller owns the text. */
char *scheduler_try_text(const struct scheduler *scheduler, const struct registry_unit *unit);
