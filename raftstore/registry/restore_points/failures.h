/* SPDX-License-Identifier: Apache-2.0 */
/* Which unit of a release behind a restore point has failed, as far as the registry tells. Pure. */
#pragma once

#include "raftstore/registry/restore_points/points.h"

/* Whether the release has started the unit as a job, so that its run judges it, and no rollout. */
bool point_tries_job(const struct registry *registry, const struct registry_point *point,
                     const struct registry_unit *unit);
/* Such a job that has ended without a success; NULL: there is none. */
const struct registry_unit *point_failed_job(const struct registry *registry,
                                             const struct registry_point *point);
/* That job, or else a unit whose revision from the release or a later one has failed; NULL: there is none. */
const struct registry_unit *point_failed_unit(const struct registry *registry,
                                              const struct registry_point *point);
/* Whether its release has failed, and a unit has not been healthy since. */
bool point_is_way_out(const struct registry *registry, const struct registry_point *point);
