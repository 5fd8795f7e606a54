/* SPDX-License-Identifier: Apache-2.0 */
/* Checks what a unit loses by a user's rollback. For a new Compose file, fleetctl has these guards. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/successors.h"
#include "units/quadlet/compose_lines.h"
#include "units/quadlet/data_change.h"
#include "units/quadlet/rules.h"

/* The first of 'names' that has no part in 'others'; NULL: there is none. */
static const char *find_apart(const struct strlist *names, const struct strlist *others)
{
    for (size_t i = 0; i < names->count; i++)
        if (!state_overlaps(&(struct strlist){.items = &names->items[i], .count = 1}, others))
            return names->items[i];
    return NULL;
}

/* The caller owns these three texts. NULL: the unit keeps its data. */
static char *find_exchange(const struct state_rules *before, const struct state_rules *after)
{
    const char *left = find_apart(&before->written, &after->written),
               *taken = find_apart(&after->written, &before->written);
    _cleanup_(freep) char *old = NULL, *new = NULL;

    if (left == NULL || taken == NULL)
        return NULL;
    old = state_describe_data(left);
    new = state_describe_data(taken);
    return xasprintf("it uses %s instead of %s", new, old);
}

static char *find_compose_loss(const struct container_file *before, const struct container_file *after)
{
    char *loss = NULL;

    for (size_t i = 0; i < before->quadlet->mount_count && loss == NULL; i++) {
        const struct quadlet_mount *mount = &before->quadlet->mounts[i];

        if (quadlet_mount_has_state(mount))
            loss = data_change_unmounts(after, mount) ?: data_change_misleads(before, after, mount);
    }
    if (loss == NULL)
        loss = data_change_converts(before, after, true);
    return loss ?: data_change_renames_host(before, after);
}

static char *find_loss(struct unit_change *change, const struct registry_content *present)
{
    const struct requirements *before = registry_requirements(change->before, present),
                              *after = change->requirements;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    char *loss;

    if (before->state.written.count == 0 || before->state.sticky == STICKY_NO)
        return NULL;
    loss = find_exchange(&before->state, &after->state);
    if (loss != NULL || before->quadlet == NULL || after->quadlet == NULL)
        return loss;
    file = registry_content_parse(present);
    if (!unit_file_is_from_compose(file))
        return NULL;
    return find_compose_loss(&(struct container_file){file, before->quadlet},
                             &(struct container_file){change_file(change), after->quadlet});
}

/* An instance that the rollout has not reached has the earlier revision's data already. */
int check_other_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_content *checked = change->back_to->content;
    const struct registry_unit *instance;

    if (registry_level(changes->registry) < FEATURE_LEVEL_RELEASE_RECORD || changes->returns_data)
        return 0;
    for (size_t i = 0; (instance = registry_rollout_instance(changes->registry, change->before, i)) != NULL;
         i++) {
        _cleanup_(freep) char *loss = NULL;

        if (instance->content == checked || instance->content == change->back_to->content)
            continue;
        checked = instance->content;
        loss = find_loss(change, checked);
        if (loss != NULL)
            return err_set(err, -EBUSY, "revision %u would give it other data: %s", change->back_to->number,
                           loss);
    }
    return 0;
}

int check_other_form(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const enum misfit misfit =
        registry_find_misfit(changes->registry, change->before, change->back_to->content);

    if (misfit == MISFIT_NONE)
        return 0;
    return err_set(err, -EINVAL, "revision %u is %s: to go back, apply the earlier Compose file",
                   change->back_to->number, misfit_text(misfit));
}

/* The revisions that are undone have added these, so that needs no --force. */
int check_lost_additions(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *before = registry_wanted_requirements(change->before),
                              *after = change->requirements;
    const unsigned number = change->back_to->number;

    if (before->mirror.interval_ms > 0 && after->mirror.interval_ms == 0)
        change_warn(change, "revision %u has no MirrorIntervalSec=, so its data loses its mirror", number);
    else if (before->mirror.max_loss_ms > 0 && after->mirror.max_loss_ms == 0)
        change_warn(change, "revision %u has no FailoverMaxLossSec=, so it no longer fails over by itself",
                    number);
    for (size_t i = 0; i < before->credentials.count; i++)
        if (!credential_uses_have(&after->credentials, before->credentials.items[i].name))
            change_warn(change, "revision %u does not use the credential %s, which stays in the cluster",
                        number, before->credentials.items[i].name);
    return 0;
}
