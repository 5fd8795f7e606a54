/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/recheck.h"

#include <string.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/contents.h"

void scheduler_note_update(struct scheduler *scheduler, const struct registry_unit *instance,
                           const struct registry_revision *rollout)
{
    const struct registry_content *content = rollout->content;
    struct instance_watch *watch = scheduler_watch_of(scheduler, instance->name);
    _cleanup_(requirements_freep) struct requirements *after = NULL;

    if (watch == NULL)
        return;
    after = registry_content_requirements(content, instance->name);
    watch->recheck =
        rollout->back ? (struct plan_recheck){0} : plan_recheck_for(instance->requirements, after);
    memcpy(watch->recheck_hash, content->hash, sizeof watch->recheck_hash);
}

struct plan_recheck scheduler_recheck(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    const struct instance_watch *watch = scheduler_watch_of(scheduler, instance->name);
    const struct host *host;

    if (watch == NULL || watch->placed || !streq(watch->recheck_hash, instance->content->hash))
        return (struct plan_recheck){0};
    host = host_find(scheduler->hosts, instance->target);
    if (host == NULL || host_is_assigned(host, instance->name, instance->generation))
        return (struct plan_recheck){0};
    return watch->recheck;
}

void scheduler_mark_rechecked(struct scheduler *scheduler)
{
    for (const struct instance_watch *watch = scheduler->rollouts->watches; watch != NULL;
         watch = watch->hh.next)
        if (plan_rechecks(watch->recheck) && !watch->placed)
            scheduler_mark(scheduler, watch->key);
}
