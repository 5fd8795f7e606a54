/* SPDX-License-Identifier: Apache-2.0 */
/* The revisions that a history must keep for a restore point (points.h). */
#include <config.h>

#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/state.h"

static bool is_newest_with_content(const struct registry_unit *unit, const struct registry_revision *revision)
{
    for (const struct registry_revision *later = revision + 1; later < unit->revisions + unit->revision_count;
         later++)
        if (later->content == revision->content)
            return false;
    return true;
}

bool registry_point_needs(const struct registry *registry, const struct registry_unit *unit,
                          const struct registry_revision *revision)
{
    for (const struct registry_point *point = registry->points; point != NULL; point = point->next) {
        const struct point_unit *entry =
            point->phase != POINT_ENDED ? name_map_get(&point->units, unit->name) : NULL;

        if (entry != NULL && streq(entry->hash, revision->content->hash))
            return is_newest_with_content(unit, revision);
    }
    return false;
}
