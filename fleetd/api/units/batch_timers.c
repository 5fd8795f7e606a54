/* SPDX-License-Identifier: Apache-2.0 */
/* What "apply" does about the services that timers and other events start. */
#include <config.h>

#include "base/cleanup.h"
#include "fleetd/api/units/batch.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/timer_instances.h"
#include "units/name.h"
#include "units/quadlet/compose_lines.h"

/* Whether the service runs a command with an end, and no daemon that a user wants to keep running. */
static bool is_command(const struct batch *batch, const struct registry_unit *service)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_brief(batch->scheduler, service->name);

    return service->requirements->job.ends || scheduler_is_at_work(batch->scheduler, service) ||
           status->outcome == OUTCOME_FINISHED || status->outcome == OUTCOME_FAILED;
}

/* A timer's service that a user has started would run again with each move and each revision. So it becomes
 * loaded again. The leader does that for a job when it has finished. */
static void load_again(const struct batch *batch, struct item *service)
{
    if (!service->apply || service->before == NULL || service->requirements->job.run_once ||
        !streq(service->state, unit_state_to_string(UNIT_STATE_LOADED)) ||
        registry_wanted_state(service->before) != UNIT_STATE_LAUNCHED || !is_command(batch, service->before))
        return;
    service->desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    service->action = APPLY_CHANGE;
    free(TAKE_PTR(service->failure));
    free(TAKE_PTR(service->waiting));
    service->waits_for_needs = false;
}

/* The same holds for a command that another event starts, such as a failure handler. */
static bool is_inactive_oneshot(const struct batch *batch, const struct item *item)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;

    if (!item->apply || item->before == NULL || !item->before->requirements->job.ends)
        return false;
    status = scheduler_status_brief(batch->scheduler, item->name);
    return status->outcome != OUTCOME_ACTIVE;
}

/* Whether the item is a Compose service that gets or loses OnCalendar. */
static bool switches_schedule(const struct batch *batch, const struct item *item)
{
    const struct registry_content *before =
        item->apply && item->before != NULL ? item->before->content : NULL;

    if (before == NULL || registry_level(batch->registry) < FEATURE_LEVEL_SUCCESSORS)
        return false;
    if (!unit_text_has_record(item->text.text, item->text.size, RECORD_CHECKSUM))
        return false;
    return unit_text_has_record(item->text.text, item->text.size, RECORD_SCHEDULED) !=
           unit_text_has_record(before->text, before->text_size, RECORD_SCHEDULED);
}

/* The state that such a service has had was meant for another kind of unit, so it gets that of a new one. A
 * daemon stops, and a job finishes its run. */
static void take_new_state(struct item *item)
{
    if (streq(item->state, unit_state_to_string(UNIT_STATE_LAUNCHED)))
        item->desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    else
        item->desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    item->keep_run = item->before->requirements->job.ends;
}

void batch_load_timers(struct batch *batch)
{
    const bool keeps_runs = registry_level(batch->registry) >= FEATURE_LEVEL_KEEP_RUNS;

    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i], *service;

        item->keep_run = item->apply && keeps_runs;
        if (switches_schedule(batch, item))
            take_new_state(item);
        else if (keeps_runs && is_inactive_oneshot(batch, item))
            load_again(batch, item);
        if (!item->apply || item->requirements->timer_starts == NULL)
            continue;
        HASH_FIND_STR(batch->by_name, item->requirements->timer_starts, service);
        if (service != NULL && keeps_runs)
            load_again(batch, service);
    }
}

/* Whether an event starts the unit or its instances. A unit that is only stopped waits at its next start. */
static bool is_activated(const struct batch *batch, const struct item *item)
{
    const struct registry_unit *unit = item->before;
    const bool is_template = unit_name_is_template(unit->name);

    if (item->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED)
        return false;
    if (registry_wanted_state(unit) == UNIT_STATE_INACTIVE)
        return is_template && scheduler_template_is_needed(batch->scheduler, unit->name);
    if (registry_wanted_state(unit) == UNIT_STATE_LAUNCHED)
        return item->desired == FLEET__DESIRED_STATE__DESIRED_LOADED;
    /* A single file does not show what activates it. */
    return streq(item->state, unit_state_to_string(UNIT_STATE_LOADED)) ||
           (!is_template && unit->runs.launch == 0) || registry_has_timer(batch->registry, unit);
}

static bool needs_job(const struct batch *batch, const struct requirements *r)
{
    for (size_t i = 0; i < r->dependencies.required.count; i++) {
        const char *name = r->dependencies.required.items[i];
        const struct registry_unit *stored = registry_unit(batch->registry, name);
        const struct item *other;

        HASH_FIND_STR(batch->by_name, name, other);
        if (other != NULL && other->requirements != NULL
                ? other->requirements->job.run_once
                : stored != NULL && stored->requirements->job.run_once)
            return true;
    }
    return r->service.jobs.count > 0;
}

bool batch_defers(const struct batch *batch, const struct item *item)
{
    return registry_level(batch->registry) >= FEATURE_LEVEL_DEFERRED_REVISIONS && item->apply &&
           item->before != NULL && !streq(item->before->content->hash, item->text.hash) &&
           needs_job(batch, item->requirements) && is_activated(batch, item) &&
           !switches_schedule(batch, item);
}
