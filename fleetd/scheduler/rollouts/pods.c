/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/pods.h"

#include "base/alloc.h"
#include "raftstore/registry/contents.h"
#include "units/name.h"

/* Appends the pod and its containers; nothing if the unit is no pod. */
static void list_units(const struct registry_unit *pod, struct strlist *ret)
{
    const struct registry_content *content = registry_wanted_content(pod);
    const struct quadlet *quadlet = registry_requirements(pod, content)->quadlet;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(strlist_done) struct strlist members = {0};
    _cleanup_(freep) char *instance = NULL;

    if (quadlet == NULL || quadlet->kind != QUADLET_POD)
        return;
    file = registry_content_parse(content);
    instance = unit_name_instance_of(pod->name);
    quadlet_list(file, QUADLET_SECTION, QUADLET_MEMBER_OPTION, &members);
    strlist_add(ret, pod->name);
    for (size_t i = 0; i < members.count; i++)
        strlist_take(ret, unit_name_instance(members.items[i], instance));
}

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
            list_units(pod, &names);
        for (size_t i = 0; i < names.count && strlist_has(&names, unit->name); i++) {
            const struct registry_unit *other = registry_unit(registry, names.items[i]);

            if (other != NULL && other != unit && registry_revision_before(other) != NULL &&
                registry_newest_revision(other)->since == own->since)
                strlist_add(ret, other->name);
        }
    }
}
