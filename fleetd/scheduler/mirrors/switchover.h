/* SPDX-License-Identifier: Apache-2.0 */
/* A home that shuts down stops its mirrored units, and sends a last round. Then the units start on the
 * mirror, and the two machines swap their roles. move/mover.h carries that out. If there is no switchover,
 * the units await their home (failover.h). */
#pragma once

#include "fleetd/scheduler/mirrors/state.h"

/* Whether one can begin now. It is tried once during logind's delay, and once afterwards. */
bool switchover_is_due(const struct scheduler *scheduler, const struct registry_move *mirror);

/* Whether the host's shutdown must wait: for a switchover, or until the next leader would know of the
 * shutdown. */
bool switchovers_delay(const struct scheduler *scheduler, const struct host *host);

/* The move's units have stopped. Orders the last round, and returns whether it has ended. -EIO: it fails. */
int switchover_last_round(struct scheduler *scheduler, const struct registry_move *move, struct err *err);
/* Orders the last round for units that do not switch over. */
void switchover_review(struct scheduler *scheduler, const struct registry_move *mirror,
                       struct mirror_run *run);

/* Whether no shutdown and no move waits for the mirror's next round. Only then may that round wait for space,
 * or give up a spare copy. */
bool switchover_round_is_ordinary(const struct scheduler *scheduler, const struct registry_move *mirror);
