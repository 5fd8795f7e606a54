/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/pods.h"

#include "fleetd/scheduler/containers.h"
#include "raftstore/registry/contents.h"

void rollout_find_pod_units(const struct registry *registry, const struct registry_unit *unit,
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

            if (other != NULL && other != unit && registry_revision_before(other) != NULL &&
                registry_newest_revision(other)->since == own->since)
                strlist_add(ret, other->name);
        }
    }
}
