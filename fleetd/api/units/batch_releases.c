/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the release that a new unit of an application begins with. */
#include <config.h>

#include "fleetd/api/releases/scope.h"
#include "fleetd/api/units/batch.h"

/* Replaces *best if 'unit' is a better model for a unit with the requirements 'own'. */
static void consider(const struct requirements *own, const struct registry_unit *unit,
                     const struct registry_unit **best)
{
    const struct requirements *other = api_wanted_requirements(unit);

    if (!quadlet_has_tag(other->quadlet) || other->quadlet->release[0] == '\0' ||
        !streq(other->quadlet->image, own->quadlet->image) ||
        !strlist_has_all(&other->released_by, &own->released_by) ||
        !strlist_has_all(&own->released_by, &other->released_by) || registry_newest_revision(unit) == NULL)
        return;
    if (own->released_by.count == 0 && !api_is_marked(unit))
        return;
    /* A job keeps a release that has failed, while the services were rolled back. */
    if (*best != NULL && (*best)->requirements->job.ends != other->job.ends) {
        *best = other->job.ends ? *best : unit;
        return;
    }
    if (*best == NULL || registry_newest_revision(unit)->since > registry_newest_revision(*best)->since)
        *best = unit;
}

const struct registry_unit *batch_find_released(const struct batch *batch, const struct item *item)
{
    const struct registry_unit *unit, *best = NULL;
    char id[REGISTRY_SET_KEY_SIZE];

    if (!item->created || item->set == 0 || item->requirements == NULL ||
        !quadlet_has_tag(item->requirements->quadlet))
        return NULL;
    registry_set_key(item->set, id);
    REGISTRY_FOREACH (unit, batch->registry, INDEX_SET, id)
        consider(item->requirements, unit, &best);
    /* The application gets another ID with this request if its directory has a new path. */
    for (const struct item *other = batch->items; other < batch->items + batch->count; other++)
        if (other->set == item->set && other->is_from_copy)
            consider(item->requirements, other->before, &best);
    return best;
}
