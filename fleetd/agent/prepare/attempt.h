/* SPDX-License-Identifier: Apache-2.0 */
/* The life of one preparation: its copy of the assignment, and its attempts to run all steps.
 *
 *      WAITING --all steps are done--> DONE
 *       |  ^
 *       |  '--retry pause--.
 *       '--a step fails, or PrepareTimeoutSec= ends--> FAILED */
#pragma once

#include "fleetd/agent/prepare/step.h"

#define PREPARE_RETRY_MIN_MS 5000u
#define PREPARE_RETRY_MAX_MS 300000u

/* Whether a step applies to the assignment. 'file' has the options of its text, or is NULL. */
bool preparation_is_needed(const Fleet__ShareUnit *wanted, const struct unit_file *file);

/* Returns NULL if the unit file cannot be parsed: systemd reports what is wrong with it. */
struct preparation *preparation_new(struct agent *agent, const Fleet__ShareUnit *wanted);
void preparation_free(struct preparation *p);

/* The leader has sent the same revision again: runs the steps again, also after a failure. 'is_new': it is
 * a new request, so that failure does not count any more. */
void preparation_renew(struct preparation *p, const Fleet__ShareUnit *wanted, bool is_new);

/* Runs the steps again if the result of one is outdated, and returns whether it is. All must be done. */
bool preparation_redo_outdated(struct preparation *p);

/* Does what is due. Returns when more is due at the latest; UINT64_MAX: never. */
uint64_t preparation_advance(struct preparation *p);
