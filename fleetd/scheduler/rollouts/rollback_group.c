/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/rollback_group.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/rollouts/tied_updates.h"

/* The units of a pod that one request has changed go back together (docs/design/containers.md). If 'unit' is
 * a pod or one of its containers, appends the names of the pod's other units that got their newest revision
 * with it, and have an earlier one that was healthy. */
static void find_pod_units(const struct registry *registry, const struct registry_unit *unit,
                           struct strlist *ret)
{
    const struct registry_revision *own = registry_rollout(unit);

    if (registry_requirements(unit, own->content)->quadlet == NULL)
        return;
    for (const struct registry_unit *pod = registry_first_rollout(registry); pod != NULL;
         pod = registry_next_rollout(pod)) {
        _cleanup_(strlist_done) struct strlist names = {0};

        if (registry_rollout(pod)->since == own->since)
            pod_list_members(pod, registry_wanted_content(pod), &names);
        if (names.count > 0)
            strlist_add(&names, pod->name);
        for (size_t i = 0; i < names.count && strlist_has(&names, unit->name); i++) {
            const struct registry_unit *other = registry_unit(registry, names.items[i]);

            if (other != NULL && !strlist_has(ret, other->name) && registry_revision_before(other) != NULL &&
                registry_newest_revision(other)->since == own->since)
                strlist_add(ret, other->name);
        }
    }
}

size_t scheduler_rollback_group(const struct scheduler *scheduler, bool whole_pods, struct strlist *names)
{
    const size_t named = names->count;
    size_t required;

    for (size_t i = 0; i < named && whole_pods; i++)
        find_pod_units(scheduler->registry, registry_unit(scheduler->registry, names->items[i]), names);
    required = names->count;
    scheduler_tied_waiting(scheduler, names);
    return required;
}
