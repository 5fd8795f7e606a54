/* SPDX-License-Identifier: Apache-2.0 */
/* What a job waits for, in words. */
#pragma once

#include "fleetd/scheduler/state.h"

/* What a job waits for that is placed, and not finished; NULL: nothing that has to do with jobs. The caller
 * owns the text. */
char *scheduler_job_text(const struct scheduler *scheduler, const struct registry_unit *unit);
