/* SPDX-License-Identifier: Apache-2.0 */
/* Before its first step, a rollout finds out which of its sites are served (docs/design/rollouts.md). The
 * machines request the URLs from the running copies again, which usually takes some milliseconds. */
#pragma once

#include "fleetd/scheduler/rollouts/instances.h"

#define URLS_BEFORE_MAX_MS   10000u /* A page that used to be quick, and takes this long, is not served. */
#define URLS_BEFORE_RETRY_MS 1000u  /* How long a new failure must last. */
#define URLS_BEFORE_SLOW_MS  1500u  /* After this time, a slow page counts as it has responded last. */

bool urls_before_is_due(const struct review *r);

/* Asks the machines. Returns true once the result is known; otherwise it notes when to ask again. */
bool urls_before_is_known(const struct review *r, struct effects *out);

/* Adds the result to the step. Returns by how many bytes the step has grown. */
size_t urls_before_fill(const struct review *r, Fleet__RolloutChange *step);
