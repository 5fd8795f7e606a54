/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "old-data-kept": copies that may have writes which the home lacks, so that only a user deletes
 * them. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "raftstore/registry/move/moves.h"

struct scheduler;

/* Whether the copy is of a release that has returned before any client could write. */
static inline bool kept_is_of_failed_release(const struct registry_move *move)
{
    return move->kind == MOVE_RESTORE && move->remark != NULL && !move->is_newer;
}

/* Returns whether the unit has it. 'out' may be NULL. */
bool kept_find_problem(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct findings *out);
