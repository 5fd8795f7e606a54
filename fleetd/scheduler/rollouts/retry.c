/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/retry.h"

#include <string.h>

#include "base/alloc.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/rollouts/agenda.h"
#include "fleetd/scheduler/rollouts/deadline.h"
#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/replicas.h"

/* ---- instances ---- */

/* Whether systemd has started none of the job's attempts since its launch. Such an attempt is recorded as a
 * failed run without an invocation. */
static bool has_only_unstarted_runs(const struct registry_unit *job)
{
    static const uint8_t no_invocation[INVOCATION_SIZE];
    unsigned count = 0;

    for (size_t i = 0; i < job->runs.count; i++) {
        const struct registry_run *run = &job->runs.items[i];

        if (run->generation < job->runs.launch)
            continue;
        if (run->result != RUN_FAILED || memcmp(run->invocation, no_invocation, INVOCATION_SIZE) != 0)
            return false;
        count++;
    }
    return count >= job->runs.failures; /* Otherwise the registry has dropped some of the runs. */
}

bool scheduler_failed_before_start(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    const bool is_job = scheduler_is_job(instance) && instance->desired != UNIT_STATE_LOADED;
    const struct scheduler_report *report;

    if (is_job && (!instance->requirements->prepare.needed || !has_only_unstarted_runs(instance)))
        return false;
    if (instance->desired == UNIT_STATE_INACTIVE)
        return is_job && instance->runs.finished == RUN_FAILED;
    report = scheduler_report(scheduler, instance->target, instance->name);
    return copy_has_reached(report, instance->generation) && !streq(report->hash, instance->content->hash) &&
           copy_result(report) == (is_job ? JOB_RESULT_FAILED : JOB_RESULT_ERROR);
}

/* ---- rollouts ---- */

/* An instance of a paused rollout, or a global unit on one machine. */
struct paused_instance {
    const struct instance_watch *watch;
    const struct registry_unit *unit;
    const char *machine_id;
    const struct scheduler_report *report;
    bool has_revision; /* Its machine has prepared the new revision, and has given it to systemd. */
    bool is_blamed;    /* The pause names it as failed. */
};

static struct paused_instance read_instance(const struct scheduler *scheduler,
                                            const struct registry_unit *owner,
                                            const struct instance_watch *watch)
{
    const struct registry_revision *rollout = registry_rollout(owner);
    const char *space = strchr(watch->key, ' ');
    struct paused_instance instance = {
        .watch = watch, .unit = space != NULL ? owner : registry_unit(scheduler->registry, watch->key)};

    if (instance.unit == NULL)
        return instance;
    instance.machine_id = space != NULL ? space + 1 : instance.unit->target;
    instance.report = scheduler_report(scheduler, instance.machine_id, instance.unit->name);
    instance.has_revision =
        !watch->outdated && instance.report != NULL && streq(instance.report->hash, rollout->content->hash);
    instance.is_blamed = strlist_has(&rollout->failed, space != NULL ? instance.machine_id : watch->key);
    return instance;
}

/* Whether another attempt would end as the last one did, or wait as long for nothing. */
static bool cause_lasts(const struct registry_revision *rollout, const struct paused_instance *instance)
{
    const struct instance_watch *watch = instance->watch;
    const bool has_stalled = rollout->failed.count == 0 && rollout->stalled_ms >= ROLLOUT_STALL_MS;

    switch (watch->state) {
    case INSTANCE_GOOD:
    case INSTANCE_UNHEARD: return false;
    case INSTANCE_AWAY: return has_stalled;
    case INSTANCE_UNPLACED: return true;
    case INSTANCE_STARTING:
        return has_stalled && watch->up_ms == 0 &&
               (watch->outdated || rollout->stalled_ms >= ROLLOUT_STALL_START_MS);
    default:
        return !watch->outdated && (watch->lacks_port || instance->machine_id[0] == '\0' ||
                                    (instance->has_revision && (!copy_is_up(instance->report) ||
                                                                copy_awaits_restart(instance->report))));
    }
}

enum retry_verdict scheduler_retry_verdict(const struct scheduler *scheduler,
                                           const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct rollout_view *view = agenda_find_view(scheduler, unit->name);
    bool replaces_running = false, is_suspect = rollout->restart > 0; /* "apply" asks for no restart. */
    size_t blamed = 0;

    if (!rollout_is_paused_by_fault(rollout) || rollout->paused_for_needs != 0 || view == NULL ||
        !view->counted || view->since != rollout->since || registry_wanted_state(unit) != UNIT_STATE_LAUNCHED)
        return RETRY_NO;
    for (const struct instance_watch *watch = view->watches; watch != NULL; watch = watch->next) {
        const struct paused_instance instance = read_instance(scheduler, unit, watch);

        if (instance.unit == NULL)
            continue;
        /* A stop during a rollout is a user's way to pause it. */
        if (instance.unit->runs.stop > rollout->since || cause_lasts(rollout, &instance))
            return RETRY_NO;
        blamed += instance.is_blamed;
        replaces_running = replaces_running || (watch->outdated && watch->state != INSTANCE_FAILED);
        is_suspect = is_suspect || (instance.is_blamed && instance.has_revision);
    }
    /* Only a user may spread a revision that has failed after its start, or accept the failure of an instance
     * that is gone. */
    if ((replaces_running && is_suspect) || blamed < rollout->failed.count)
        return RETRY_NO;
    return rollout->failed.count > 0 || rollout->stalled_ms >= ROLLOUT_STALL_MS ? RETRY_YES
                                                                                : RETRY_WITH_GROUP;
}
