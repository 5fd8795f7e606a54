/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the proxies have closed an application's routes. A proxy confirms that by starting with a route
 * table that has them closed (docs/guide/own-proxy.md). Pure. */
#pragma once

#include "fleetd/scheduler/state.h"
#include "raftstore/registry/restore_points/points.h"

enum closure {
    CLOSURE_CONFIRMED,
    CLOSURE_DOUBTFUL, /* A proxy cannot confirm it, so a wait does not help. */
    CLOSURE_PENDING,
};

/* 'why' names a proxy, unless the result is CLOSURE_CONFIRMED. */
enum closure closure_judge(const struct scheduler *scheduler, const struct registry_point *point,
                           struct err *why);
