/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/revision_ranks.h"

#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/revisions.h"

enum revision_rank revision_rank(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *revision)
{
    if (revision == registry_newest_revision(unit) || revision == registry_last_healthy(unit) ||
        registry_point_needs(registry, unit, revision))
        return RANK_NEEDED;
    if (revision == registry_revision_before(unit))
        return registry_rollout(unit) != NULL ? RANK_NEEDED : RANK_WAY_BACK;
    return revision == undo_way_back(registry, unit) ? RANK_WAY_BACK : RANK_HISTORY;
}
