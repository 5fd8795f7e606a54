/* SPDX-License-Identifier: Apache-2.0 */
/* The leader handles all replicas that a command changes in one turn of its loop. A request is one
 * transaction, so only its client may divide it. The client is asked to do so only if the request would
 * otherwise be refused. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/replicas.h"

bool batch_rolls(const struct batch *batch, const struct item *item)
{
    return (item->apply && !item->requirements->job.run_once) || batch_restarts_in_steps(batch, item);
}

bool batch_restarts_in_steps(const struct batch *batch, const struct item *item)
{
    const struct requirements *requirements = item->restart ? batch_requirements(item) : NULL;

    return requirements != NULL && requirements->update.is_set && !requirements->job.run_once &&
           !batch->at_once && registry_level(batch->registry) >= FEATURE_LEVEL_ROLLOUTS;
}

static bool changes_kept_replicas(const struct batch *batch, const struct item *item)
{
    if (item->desired != FLEET__DESIRED_STATE__DESIRED_UNCHANGED)
        return true;
    return item->text.text != NULL && (!batch_rolls(batch, item) || batch->at_once ||
                                       item->before->replicas.desired != UNIT_STATE_LAUNCHED);
}

/* Whether the registry adds the new replicas later, in slices. It decides that in add_missing_or_defer(). */
static bool adds_in_slices(const struct batch *batch, const struct item *item)
{
    return registry_level(batch->registry) >= FEATURE_LEVEL_LARGE &&
           (item->before == NULL || registry_rollout(item->before) == NULL || item->action == APPLY_CHANGE ||
            registry_replicas_missing(item->before) > 0);
}

size_t batch_load_of(const struct batch *batch, const struct item *item)
{
    const size_t have = item->before != NULL ? item->before->replicas.number_count : 0;
    const size_t wanted = batch_replicas_wanted(item), kept = have < wanted ? have : wanted;

    if (item->apply && item->action == APPLY_NOTHING)
        return 0;
    return (have - kept) + (kept > 0 && changes_kept_replicas(batch, item) ? kept : 0) +
           (adds_in_slices(batch, item) ? 0 : wanted - kept);
}

/* Whether the item could have another effect without the others: they identify its application, its rollout
 * goes back with theirs, or it starts after one of them. */
static bool needs_whole_request(const struct batch *batch, const struct item *item)
{
    const struct requirements *r = batch_requirements(item);

    if (item->set != 0 && (item->before == NULL || item->before->set != item->set))
        return true;
    if (item->destroy || r == NULL || (item->apply && item->action == APPLY_NOTHING))
        return false;
    if (batch_rolls(batch, item) && !batch->at_once)
        return true;
    if (item->text.text == NULL && !item->restart && item->desired != FLEET__DESIRED_STATE__DESIRED_LAUNCHED)
        return false;
    return r->service.known.count + r->service.jobs.count + r->machine_of.count > 0 ||
           r->timer_starts != NULL;
}

int batch_check_load(const struct batch *batch, struct err *err)
{
    bool is_divisible = batch->is_divisible && !batch->prune;
    size_t load = 0;

    for (const struct item *item = batch->items; item < batch->items + batch->count; item++) {
        is_divisible = is_divisible && !needs_whole_request(batch, item);
        load += batch_load_of(batch, item);
    }
    for (size_t i = 0; i < batch->pruned.count; i++)
        load += registry_unit(batch->registry, batch->pruned.items[i])->replicas.number_count;
    if (is_divisible)
        return api_check_load(batch->registry, batch->scheduler, load, NULL) < 0;
    return api_check_load(batch->registry, batch->scheduler, load, err);
}
