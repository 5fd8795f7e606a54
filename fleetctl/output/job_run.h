/* SPDX-License-Identifier: Apache-2.0 */
/* Texts about one run of a job, an item of GET /runs. The caller owns them; "": it is unknown. */
#pragma once

#include <jansson.h>

/* How long the run has taken, or takes so far. */
char *job_run_duration(const json_t *run);

/* Why it has not succeeded, or what a waiting job waits for. */
char *job_run_reason(const json_t *run);
