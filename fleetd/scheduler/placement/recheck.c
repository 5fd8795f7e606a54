/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/recheck.h"

#include "fleetd/scheduler/rollouts/state.h"

/* The content that the instance had on its machine before its update; NULL: that is unknown. */
static const struct registry_content *content_before(const struct scheduler *scheduler,
                                                     const struct host *host,
                                                     const struct registry_unit *owner,
                                                     const struct registry_unit *instance)
{
    const struct scheduler_report *report = host_report(host, instance->name);

    if (report != NULL && report->hash[0] != '\0')
        return registry_find_content(scheduler->registry, instance, report->hash);
    /* A machine that has not reported yet may run the new content already. */
    return host->called && registry_revision_before(owner) != NULL ? registry_revision_before(owner)->content
                                                                   : NULL;
}

struct plan_recheck scheduler_recheck(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    const struct host *host = scheduler_watch_of(scheduler, instance->name) != NULL
                                  ? host_find(scheduler->hosts, instance->target)
                                  : NULL;
    const struct registry_unit *owner;
    const struct registry_revision *rollout;
    const struct registry_content *before;
    struct plan_recheck recheck;

    if (host == NULL || host_is_assigned(host, instance->name, instance->generation))
        return (struct plan_recheck){0};
    owner = registry_history_owner(scheduler->registry, instance);
    rollout = registry_rollout(owner);
    /* An instance that was placed after its update was checked then. */
    if (rollout == NULL || instance->content != rollout->content || instance->token == instance->generation)
        return (struct plan_recheck){0};
    before = content_before(scheduler, host, owner, instance);
    if (before == NULL)
        return (struct plan_recheck){0};
    recheck = plan_recheck_for(registry_requirements(instance, before), instance->requirements);
    return rollout->back || rollout->at_once ? plan_recheck_in_haste(recheck) : recheck;
}
