/* SPDX-License-Identifier: Apache-2.0 */
/* Another attempt for instances and rollouts that have failed (docs/design/rollouts.md). */
#include <config.h>

#include "raftstore/registry/replicas.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

/* After a resume or a retry, all instances must prove the revision, also those that had it before the
 * rollout. These are not to blame for having no machine. */
void registry_excuse_untouched(struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (!rollout_has_begun_again(registry_rollout(unit)) &&
            instance->generation < registry_rollout(unit)->since)
            registry_unit_excuse(registry, (struct registry_unit *)instance);
}

static void retry_rollout(struct registry *registry, struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    struct registry_revision *newest;

    /* A user may have paused or replaced the rollout since the leader's decision. */
    if (rollout == NULL || !rollout_is_paused_by_fault(rollout) || rollout->paused_for_needs != 0)
        return;
    registry_excuse_untouched(registry, unit);
    newest = &unit->revisions[unit->revision_count - 1];
    newest->since = registry->version;
    newest->retried = true;
    newest->stalled_ms = newest->good = 0;
    registry_rollout_set_state(registry, unit, ROLLOUT_RUNNING, "tried again by a repeated apply");
}

/* A job that has succeeded since the leader's decision, and a unit that was unloaded, stay as they are. */
static void retry_instance(struct registry *registry, struct registry_unit *instance)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = instance->name;
    change.desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    change.again = true;
    if (instance->desired == UNIT_STATE_LOADED)
        registry_unit_touch(registry, instance);
    else if (instance->desired == UNIT_STATE_LAUNCHED || instance->runs.finished == RUN_FAILED)
        registry_unit_change(registry, &change);
}

void registry_retry(struct registry *registry, const Fleet__UnitChange *change)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, change->name);

    if (unit != NULL && change->retries_rollout)
        retry_rollout(registry, unit);
    for (size_t i = 0; unit != NULL && i < change->n_retried; i++) {
        struct registry_unit *instance = (struct registry_unit *)registry_unit(registry, change->retried[i]);

        if (instance != NULL && !unit_name_is_template(instance->name) &&
            (instance == unit || registry_replica_template(registry, instance->name) == unit))
            retry_instance(registry, instance);
    }
}
