/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/apply.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/scheduler/urls/verdict.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/served_ports.h"

const char *apply_action_word(enum apply_action action)
{
    static const char *const words[APPLY_ACTION_COUNT] = {
        [APPLY_NOTHING] = "unchanged",
        [APPLY_CREATE] = "created",
        [APPLY_START] = "started",
        [APPLY_CHANGE] = "changed",
    };

    return words[action];
}

enum apply_action apply_compare(const struct registry_unit *before, const char *text, size_t size,
                                const char *hash, bool job, Fleet__DesiredState *desired)
{
    const bool same = before != NULL && streq(registry_wanted_content(before)->hash, hash),
               runs_again =
                   before != NULL && !same &&
                   !(job && registry_content_runs_alike(registry_wanted_content(before), text, size));
    const enum unit_state state = before != NULL ? registry_wanted_state(before) : UNIT_STATE_INACTIVE;

    if (before == NULL)
        return APPLY_CREATE;
    /* With new content a job runs again, also the replicas that have finished. */
    if ((state != UNIT_STATE_INACTIVE && (same || !job || state != UNIT_STATE_LAUNCHED)) ||
        (!runs_again && before->runs.finished != RUN_NONE))
        *desired = FLEET__DESIRED_STATE__DESIRED_UNCHANGED;
    if (!same)
        return APPLY_CHANGE;
    return state == UNIT_STATE_INACTIVE && *desired > FLEET__DESIRED_STATE__DESIRED_INACTIVE ? APPLY_START
                                                                                             : APPLY_NOTHING;
}

/* Whether systemd has skipped an instance that is to run on. A global unit may choose its machines so. */
static bool is_skipped(const struct registry_unit *instance, const struct scheduler_status *status)
{
    return status->skipped.count > 0 && !instance->requirements->global && !instance->requirements->job.ends;
}

/* Whether a unit that is to stay active is inactive without a failure. */
static bool has_ended(const struct registry_unit *instance, const struct scheduler_status *status)
{
    const struct requirements *r = instance->requirements;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    const char *remains;

    if (status->outcome != OUTCOME_FINISHED || status->skipped.count > 0 || r->job.run_once ||
        (r->job.ends && !r->job.remains))
        return false;
    if (str_has_suffix(instance->name, ".service") && !r->job.ends)
        return true;
    file = registry_content_parse(instance->content);
    remains = unit_file_last(file, "Timer", "RemainAfterElapse");
    return (remains[0] == '\0' || !xfleet_is_false(remains)) &&
           unit_file_get(file, "Service", "ExecCondition") == NULL &&
           !xfleet_is_true(unit_file_last(file, "Unit", "StopWhenUnneeded"));
}

bool apply_is_healthy(const struct registry *registry, const struct scheduler *scheduler,
                      const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        _cleanup_(scheduler_status_freep) struct scheduler_status *status =
            scheduler_status_brief(scheduler, instance->name);
        const struct registry_unit *owner = registry_port_owner(registry, instance);

        if ((status->outcome != OUTCOME_ACTIVE && status->outcome != OUTCOME_FINISHED) ||
            is_skipped(instance, status) ||
            copy_lacks_port(scheduler_report(scheduler, instance->target, owner->name), owner))
            return false;
    }
    return registry_rollout_instance(registry, unit, 0) != NULL &&
           urls_health(scheduler, unit) == URLS_HEALTHY;
}

/* Whether a rollout has passed over the replica's failure, and the replica has fallen back since. */
static bool has_fallen_back(const struct registry_unit *unit, const struct registry_unit *instance)
{
    const struct registry_revision *newest = registry_newest_revision(unit);

    return newest != NULL && registry_rollout(unit) == NULL && newest->failed.count > 0 &&
           instance->desired == UNIT_STATE_LAUNCHED && instance->content != unit->content;
}

char *apply_failure(const struct registry *registry, const struct scheduler *scheduler,
                    const struct registry_unit *unit, char **waiting)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        _cleanup_(scheduler_status_freep) struct scheduler_status *status =
            scheduler_status_brief(scheduler, instance->name);

        if (instance->desired == UNIT_STATE_LOADED)
            continue;
        if (has_fallen_back(unit, instance))
            return xasprintf(
                "%s runs an earlier revision, because the new one has failed (to retry: fleetctl restart %s)",
                instance->name, unit->name);
        if (status->outcome == OUTCOME_FAILED)
            return xasprintf("%s has failed: %s", instance->name, status->reason);
        if (status->outcome == OUTCOME_UNPLACED && !instance->requirements->global)
            return xasprintf("%s has no machine: %s", instance->name, status->reason);
        if (status->outcome == OUTCOME_WAITING && *waiting == NULL)
            *waiting = xasprintf("%s has not settled: %s", instance->name, status->reason);
        if (is_skipped(instance, status))
            return xasprintf("%s does not run: %s", instance->name, status->reason);
        if (has_ended(instance, status))
            return xasprintf("%s does not run: it has exited or was stopped on its host", instance->name);
    }
    return NULL;
}

int apply_check_version(const struct registry_unit *unit, uint64_t version, struct err *err)
{
    const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;

    if (newest == NULL || newest->since <= version)
        return 0;
    return err_set(err, -ESTALE,
                   "%s%sit has changed in the meantime (revision %u); compare with \"fleetctl diff\", then "
                   "repeat --dry-run",
                   newest->user, newest->user[0] != '\0' ? ": " : "", newest->number);
}
