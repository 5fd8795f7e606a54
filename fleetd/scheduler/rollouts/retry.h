/* SPDX-License-Identifier: Apache-2.0 */
/* What a repeated "apply" may try again without harm (docs/design/rollouts.md). Asking changes nothing. */
#pragma once

#include "raftstore/registry/registry.h"

struct scheduler;

enum retry_verdict {
    RETRY_NO,
    RETRY_WITH_GROUP, /* The rollout has no fault of its own. The pause of a co-located unit may hold it. */
    RETRY_YES,
};

/* Whether the unit's rollout, which must be paused, may continue. */
enum retry_verdict scheduler_retry_verdict(const struct scheduler *scheduler,
                                           const struct registry_unit *unit);

/* Whether the instance has failed before any process of its present unit file has run. */
bool scheduler_failed_before_start(const struct scheduler *scheduler, const struct registry_unit *instance);
