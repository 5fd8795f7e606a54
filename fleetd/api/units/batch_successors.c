/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a unit that the request destroys runs on until its successor is healthy
 * (raftstore/registry/successors.h). The checks judge the final state, which does not have it. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/successors.h"
#include "units/name.h"
#include "units/quadlet/compose_lines.h"
#include "units/quadlet/overlap.h"

const struct registry_unit *batch_stored_form(const struct batch *batch, const struct item *item)
{
    _cleanup_(freep) char *name = item->before == NULL ? successor_other_name(item->name) : NULL;
    const struct item *old = NULL;

    if (name != NULL)
        HASH_FIND_STR(batch->by_name, name, old);
    return old != NULL && old->destroy && old->may_hand_over ? old->before : item->before;
}

/* NULL: the request applies no other form of this Compose service. */
static struct item *find_successor(const struct batch *batch, const struct item *old)
{
    _cleanup_(freep) char *name = successor_other_name(old->name);
    const struct registry_content *content = old->before->content;
    struct item *new = NULL;

    if (name != NULL)
        HASH_FIND_STR(batch->by_name, name, new);
    if (new == NULL || !new->apply || new->set == 0 || new->set != old->before->set)
        return NULL;
    if (!unit_text_has_record(content->text, content->text_size, RECORD_CHECKSUM))
        return NULL;
    return unit_text_has_record(new->text.text, new->text.size, RECORD_CHECKSUM) ? new : NULL;
}

/* Whether the stored successor needs nothing more, so that no rollout would end its predecessor. */
static bool is_settled(const struct batch *batch, const struct item *old, const struct item *new)
{
    if (new->action != APPLY_NOTHING || registry_rollout(new->before) != NULL)
        return false;
    return new->failure == NULL &&new->waiting == NULL && !registry_is_followed(batch->registry, old->before);
}

static bool is_launched(const struct item *new)
{
    if (new->desired != FLEET__DESIRED_STATE__DESIRED_UNCHANGED)
        return new->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    return new->before != NULL &&registry_wanted_state(new->before) == UNIT_STATE_LAUNCHED;
}

static bool hands_over(const struct batch *batch, const struct item *old, struct item *new)
{
    const struct service_form before = {registry_wanted_requirements(old->before),
                                        unit_name_is_template(old->name) ? registry_replicas_goal(old->before)
                                                                         : 1};
    const struct service_form after = {
        new->requirements, unit_name_is_template(new->name) ? (unsigned)batch_replica_count(new) : 1};
    const char *obstacle;

    if (batch->at_once || !is_launched(new) || before.rules->job.ends || after.rules->job.ends)
        return false;
    /* The user returns to the predecessor, which still runs. */
    if (new->before != NULL && !registry_succeeds(batch->registry, new->before, old->before))
        return false;
    if (is_settled(batch, old, new))
        return false;
    obstacle = overlap_find_obstacle(&before, &after);
    if (obstacle != NULL && registry_wanted_state(old->before) == UNIT_STATE_LAUNCHED)
        strlist_take(&new->warnings, xasprintf("the service is interrupted: %s stops first, because %s",
                                               old->name, obstacle));
    return obstacle == NULL;
}

void batch_find_successors(struct batch *batch)
{
    if (registry_level(batch->registry) < FEATURE_LEVEL_SUCCESSORS)
        return;
    for (struct item *old = batch->items; old < batch->items + batch->count; old++) {
        struct item *new =
            old->destroy && old->may_hand_over && !batch->changes.items[old - batch->items].awaits_point
                ? find_successor(batch, old)
                : NULL;

        old->hands_over = new != NULL &&hands_over(batch, old, new);
    }
}
