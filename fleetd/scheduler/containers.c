/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/containers.h"

#include "base/alloc.h"
#include "fleetd/scheduler/discovery/host_names.h"
#include "fleetd/scheduler/images/registry_auth.h"
#include "raftstore/registry/images/digests.h"
#include "raftstore/registry/peers.h"
#include "raftstore/registry/revision_ranks.h"

void pod_list_members(const struct registry_unit *pod, const struct registry_content *content,
                      struct strlist *ret)
{
    const struct quadlet *quadlet = registry_requirements(pod, content)->quadlet;

    for (size_t i = 0; quadlet != NULL && i < quadlet->members.count; i++)
        strlist_add(ret, quadlet->members.items[i]);
}

void pod_list_units(const struct registry *registry, const struct registry_unit *unit, struct strlist *ret)
{
    const struct registry_unit *pod = registry_pod_of(registry, unit);

    if (pod == NULL)
        return;
    pod_list_members(pod, pod->content, ret);
    strlist_add(ret, pod->name);
}

/* A rollback to any revision of the history finds its image on the machine, unless the disk was low. An image
 * without a digest is named by the hash of its unit file, and is kept only if its revision does not yield. */
static void add_kept_images(const struct registry *registry, const struct registry_unit *owner,
                            const char *machine_id, struct share_container *lists)
{
    _cleanup_(strlist_done) struct strlist firm = {0};
    struct strlist *kept = &lists->kept_images;

    for (size_t i = 0; i < owner->revision_count; i++) {
        const struct registry_content *content = owner->revisions[i].content;
        const struct requirements *r = registry_requirements(owner, content);
        const char *digest = r->quadlet != NULL && r->quadlet->image_kind == QUADLET_IMAGE_DIGEST
                                 ? strchr(r->quadlet->image, '@') + 1
                                 : registry_digest_on(content, r, machine_id);
        const bool is_firm = !rank_yields_to_disk(revision_rank(registry, owner, &owner->revisions[i]));

        if (is_firm && r->quadlet != NULL && quadlet_lacks_digest(r->quadlet))
            digest = content->hash;
        if (digest[0] != '\0' && !strlist_has(kept, digest))
            strlist_add(kept, digest);
        if (is_firm)
            strlist_add(&firm, digest);
    }
    for (size_t i = 0; i < kept->count; i++)
        if (!strlist_has(&firm, kept->items[i]))
            strlist_add(&lists->old_images, kept->items[i]);
}

void share_container_fill(const struct registry *registry, const char *machine_id,
                          const struct registry_unit *unit, const struct registry_content *content,
                          struct share_container *lists, Fleet__ShareUnit *ret)
{
    const struct requirements *requirements = content != NULL ? registry_requirements(unit, content) : NULL;

    if (requirements == NULL || requirements->quadlet == NULL)
        return;
    ret->image_digest = (char *)registry_digest_on(content, requirements, machine_id);
    if (quadlet_pulls(requirements->quadlet))
        lists->registry_auth = registry_auth_for(registry, machine_id, requirements->quadlet->image);
    if (lists->registry_auth != NULL)
        ret->registry_auth =
            (ProtobufCBinaryData){strlen(lists->registry_auth), (uint8_t *)lists->registry_auth};
    host_names_list(registry, unit, content, &lists->needed_hosts);
    ret->needed_hosts = lists->needed_hosts.items;
    ret->n_needed_hosts = lists->needed_hosts.count;
    add_kept_images(registry, registry_history_owner(registry, unit), machine_id, lists);
    ret->kept_images = lists->kept_images.items;
    ret->n_kept_images = lists->kept_images.count;
    ret->old_images = lists->old_images.items;
    ret->n_old_images = lists->old_images.count;
}

void share_container_done(struct share_container *lists)
{
    free(lists->registry_auth);
    strlist_done(&lists->kept_images);
    strlist_done(&lists->old_images);
    strlist_done(&lists->needed_hosts);
}

const char *unit_exit_advice(const struct registry_unit *unit)
{
    if (unit->requirements->quadlet == NULL)
        return "set Type=oneshot";
    return "set Type=oneshot, or in a Compose file x-fleet: {RunOnce: yes}";
}
