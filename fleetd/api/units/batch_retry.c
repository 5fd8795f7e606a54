/* SPDX-License-Identifier: Apache-2.0 */
/* What "apply" and "scale" try again for units whose files have not changed (docs/design/rollouts.md). */
#include <config.h>

#include "base/cleanup.h"
#include "fleetd/api/units/batch.h"
#include "fleetd/api/units/rollout_group.h"
#include "fleetd/scheduler/rollouts/retry.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"

/* The instances that one command names. Further ones are left to their rollouts and their machines. */
#define RETRIED_MAX 1000u

static bool is_unchanged(const struct item *item)
{
    return item != NULL && item->apply && item->action == APPLY_NOTHING;
}

static bool is_paused(const struct item *item)
{
    const struct registry_revision *rollout = is_unchanged(item) ? registry_rollout(item->before) : NULL;

    return rollout != NULL && rollout->state == ROLLOUT_PAUSED && rollout->paused_for_needs == 0;
}

/* During a rollout, the rollout decides about the replicas. */
static bool is_only_scaled(const struct item *item)
{
    return item->replicas != UINT64_MAX && !item->apply && !item->destroy && item->text.text == NULL &&
           item->desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED && item->before != NULL &&
           registry_rollout(item->before) == NULL;
}

/* Co-located units are updated together, so either all their paused rollouts continue, or none. Adds the
 * item's group to 'decided'. */
static void retry_group(struct batch *batch, const struct item *first, struct name_set *decided)
{
    _cleanup_(name_set_done) struct name_set group = {0};
    bool has_fault = false, is_held = false;
    struct item *item;

    rollout_group_find(batch->registry, first->before, &group);
    NAME_SET_FOREACH (entry, &group) {
        const struct registry_revision *rollout =
            registry_rollout(registry_unit(batch->registry, entry->name));
        enum retry_verdict verdict;

        name_set_add(decided, entry->name);
        HASH_FIND_STR(batch->by_name, entry->name, item);
        if (rollout == NULL || rollout->state != ROLLOUT_PAUSED || rollout->paused_for_needs != 0)
            continue;
        verdict = is_unchanged(item) ? scheduler_retry_verdict(batch->scheduler, item->before) : RETRY_NO;
        has_fault = has_fault || verdict == RETRY_YES;
        is_held = is_held || verdict == RETRY_NO;
    }
    NAME_SET_FOREACH (entry, &group) {
        HASH_FIND_STR(batch->by_name, entry->name, item);
        if (has_fault && !is_held && is_paused(item))
            item->retries_rollout = true;
    }
}

/* A releaser cannot start a job. So a repeated release also runs one again that has failed after its start.
 */
static bool runs_again(const struct batch *batch, const struct item *item,
                       const struct registry_unit *instance)
{
    return batch->is_release && streq(item->state, unit_state_to_string(UNIT_STATE_LAUNCHED)) &&
           instance->runs.finished == RUN_FAILED;
}

static void retry_instances(const struct batch *batch, struct item *item, size_t *left)
{
    const struct registry_unit *instance;

    for (size_t i = 0;
         *left > 0 && (instance = registry_rollout_instance(batch->registry, item->before, i)) != NULL; i++)
        if (scheduler_failed_before_start(batch->scheduler, instance) || runs_again(batch, item, instance)) {
            strlist_add(&item->retried, instance->name);
            (*left)--;
        }
}

void batch_find_retries(struct batch *batch)
{
    _cleanup_(name_set_done) struct name_set decided = {0};
    const bool may_retry = registry_level(batch->registry) >= FEATURE_LEVEL_RETRIES;
    size_t left = RETRIED_MAX;

    for (struct item *item = batch->items; item < batch->items + batch->count; item++) {
        const struct registry_point *point =
            is_unchanged(item) ? registry_open_point_of(batch->registry, item->name) : NULL;

        /* The response names no point now, so its diagnosis must say whether the unit runs. */
        if (point != NULL && point_has_old_files(point))
            continue;
        /* The trial of an update in one stop has one attempt, and its verdict is the unit's result. */
        if (point != NULL) {
            free(TAKE_PTR(item->failure));
            free(TAKE_PTR(item->waiting));
            item->is_undiagnosed = false;
            continue;
        }
        if (may_retry && is_paused(item) && !name_set_has(&decided, item->name))
            retry_group(batch, item, &decided);
        item->stays_paused = is_paused(item) && !item->retries_rollout;
        if (!may_retry || !(is_unchanged(item) || is_only_scaled(item)) || item->is_undiagnosed ||
            item->stays_paused)
            continue;
        retry_instances(batch, item, &left);
        if (!batch_retries(item))
            continue;
        free(TAKE_PTR(item->failure)); /* It is that of the last attempt. */
        free(TAKE_PTR(item->waiting));
    }
}

bool batch_retries(const struct item *item)
{
    return item->retries_rollout || item->retried.count > 0;
}
