/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the machines prepare the revisions that an application gets after its stop. The requests last until
 * the point is no longer open, because they also keep the images of units that are on no machine meanwhile.
 */
#pragma once

#include "fleetd/scheduler/state.h"
#include "raftstore/registry/restore_points/points.h"

/* Returns 1 if all are prepared, 0 while one is not, and -EIO if one has failed. 'why' names that one. */
int point_prepare(struct scheduler *scheduler, const struct registry_point *point, struct err *why);
void point_end_preparations(struct scheduler *scheduler, uint64_t point_id);
