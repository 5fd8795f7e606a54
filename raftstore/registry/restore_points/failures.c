/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/restore_points/failures.h"

#include "raftstore/registry/timer_instances.h"
#include "units/name.h"

bool point_tries_job(const struct registry *registry, const struct registry_point *point,
                     const struct registry_unit *unit)
{
    const struct point_unit *entry = name_map_get(&point->units, unit->name);

    if (entry == NULL || entry->is_removed || (!entry->is_switched && !entry->is_changed))
        return false;
    return unit->requirements->job.run_once && unit->runs.launch >= point->id &&
           !unit_name_is_template(unit->name) && !registry_has_timer(registry, unit);
}

const struct registry_unit *point_failed_job(const struct registry *registry,
                                             const struct registry_point *point)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));

        if (unit != NULL && point_tries_job(registry, point, unit) && unit->runs.finished != RUN_NONE &&
            unit->runs.finished != RUN_SUCCEEDED)
            return unit;
    }
    return NULL;
}

/* A job comes first, because its failure also pauses the rollouts that need it. */
const struct registry_unit *point_failed_unit(const struct registry *registry,
                                              const struct registry_point *point)
{
    const struct registry_unit *failed = NULL;

    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));
        const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;

        if (newest == NULL || newest->number <= entry->revision)
            continue;
        if (revision_has_failed(newest) && (failed == NULL || newest->paused_for_needs == 0))
            failed = unit;
    }
    return point_failed_job(registry, point) ?: failed;
}

bool point_is_way_out(const struct registry *registry, const struct registry_point *point)
{
    return point->outcome == POINT_FAILED && point_failed_unit(registry, point) != NULL;
}
