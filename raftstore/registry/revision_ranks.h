/* SPDX-License-Identifier: Apache-2.0 */
/* Which revisions of a unit keep their large files and images on a low disk (docs/design/disks.md). The file
 * store and the hosts' Podman follow this one ranking. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* A lower rank yields first. */
enum revision_rank {
    RANK_UNUSED, /* For a file or an image that no revision has. */
    RANK_HISTORY,
    RANK_WAY_BACK, /* The unit's or its application's rollback returns to it. Only file_store_size drops it.
                    */
    RANK_NEEDED,   /* The newest and the last healthy revision, and the one to which a rollout or a restore
                      point may return. */
};

enum revision_rank revision_rank(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *revision);

static inline bool rank_yields_to_disk(enum revision_rank rank)
{
    return rank == RANK_UNUSED || rank == RANK_HISTORY;
}
