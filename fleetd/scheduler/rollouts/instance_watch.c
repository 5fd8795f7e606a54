/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/instance_watch.h"

#include <stdlib.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/mirrors/outlook.h"
#include "fleetd/scheduler/prepare/successor.h"
#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/rollouts/state.h"

/* For this long after an update, an error in a report about the earlier generation is taken for that
 * generation's. Later it may be the reason why the machine cannot carry out the update. */
#define EARLIER_ERROR_MS 5000u

struct instance_watch *instance_watch_get(struct scheduler *scheduler, const char *unit,
                                          const char *machine_id)
{
    struct instance_watch *watch = instance_watch_find(scheduler, unit, machine_id);
    _cleanup_(freep) char *key = watch == NULL ? copy_key(unit, machine_id) : NULL;

    if (watch != NULL)
        return watch;
    watch = NAME_MAP_ENSURE(&scheduler->rollouts->watches, key, struct instance_watch);
    watch->key = name_map_name(watch);
    watch->why = xstrdup("");
    watch->state = INSTANCE_AWAY; /* Nothing is known of it yet. */
    watch->stale = true;
    scheduler_outdate(scheduler, unit);
    return watch;
}

void instance_watch_set_unproven(struct scheduler *scheduler, struct instance_watch *watch, bool unproven)
{
    if (watch->unproven == unproven)
        return;
    watch->unproven = unproven;
    scheduler_outdate(scheduler, watch->key);
    if (!unproven)
        timetable_add(&scheduler->moves.handovers, watch->key, scheduler->now_ms);
}

/* A drain may wait for the instance (drains/budget.h), and no report tells of the end of UpdateWatchSec=. */
static void wake_drains(struct scheduler *scheduler)
{
    scheduler->budget.due_ms = scheduler->now_ms;
}

void instance_watch_remove(struct scheduler *scheduler, struct instance_watch *watch)
{
    struct prepare_request *request = prepare_request_find(scheduler, watch->key, ""); /* It has that key. */

    if (request != NULL && request->since != 0)
        prepare_request_end(scheduler, request);
    if (watch->state == INSTANCE_STARTING)
        wake_drains(scheduler);
    instance_watch_set_unproven(scheduler, watch, false);
    scheduler_outdate(scheduler, watch->key);
    DL_DELETE(watch->view->watches, watch);
    free(watch->why);
    free((char *)watch->reviewed.name);
    name_map_remove(&scheduler->rollouts->watches, watch);
}

static void set_state(struct instance_watch *watch, enum instance_state state, char *why)
{
    watch->state = state;
    free(watch->why);
    watch->why = why;
}

bool instance_runs(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host_list *holders = host_index_holders(&scheduler->index, unit->name);

    HOST_FOREACH (host, holders)
        if (host->state == MACHINE_READY && copy_serves(host_report(host, unit->name)))
            return true;
    return false;
}

/* The outcome on the instance's machine; OUTCOME_WAITING if that has not carried out the latest change. A
 * machine that is held back has nothing to carry out. */
static enum unit_outcome outcome_of(const struct instance *instance)
{
    const struct registry_unit *unit = instance->unit;
    const struct scheduler_report *report = host_report(instance->host, unit->name);
    const bool held = unit->requirements->global && instance->outdated;

    if (unit->desired == UNIT_STATE_INACTIVE) /* A job is inactive after a failure, too. */
        return unit->runs.finished == RUN_NONE || unit->runs.finished == RUN_SUCCEEDED ? OUTCOME_INACTIVE
                                                                                       : OUTCOME_FAILED;
    if (!copy_has_reached(report, held ? 1 : instance->generation) ||
        (!held && !copy_was_started_for(report, unit->restart)))
        return OUTCOME_WAITING;
    return copy_outcome(report, unit);
}

/* Whether the instance has ended by itself or was skipped, and so is not available. A global unit may have a
 * condition to choose its machines: that counts only where the unit was active before. */
static bool has_ended(const struct instance *instance, const struct instance_watch *watch)
{
    const struct scheduler_report *report = host_report(instance->host, instance->unit->name);

    return copy_has_ended(report, instance->unit) &&
           (report->skipped[0] == '\0' || !instance->unit->requirements->global || watch->was_active);
}

static char *ended_text(const struct scheduler *scheduler, const struct instance *instance)
{
    const char *host = scheduler_hostname(scheduler, instance->host->id),
               *condition = host_report(instance->host, instance->unit->name)->skipped;

    if (condition[0] != '\0')
        return xasprintf("systemd did not start it on %s: %s is not met", host, condition);
    return xasprintf("exited on %s; if the service is meant to exit, %s", host,
                     unit_exit_advice(instance->unit));
}

static bool is_as_wanted(const struct instance *instance, const struct instance_watch *watch)
{
    const enum unit_outcome outcome = outcome_of(instance);

    return outcome == OUTCOME_ACTIVE || (outcome == OUTCOME_FINISHED && !has_ended(instance, watch)) ||
           outcome == OUTCOME_LOADED || outcome == OUTCOME_INACTIVE;
}

/* The reason, with the machine. A unit that waits has a reason that says for which machine, if that matters.
 */
static char *with_machine(const struct scheduler *scheduler, const struct scheduler_status *status)
{
    if (status->machine_id[0] == '\0' || status->outcome == OUTCOME_WAITING || status->names_machine)
        return xstrdup(status->reason);
    if (status->outcome == OUTCOME_FAILED)
        return xasprintf("failed on %s (%s)", scheduler_hostname(scheduler, status->machine_id),
                         status->reason);
    return xasprintf("on %s: %s", scheduler_hostname(scheduler, status->machine_id), status->reason);
}

/* What became of the instance, and why. *ret_retries: it waits, and the reason is its machine's error. */
static enum unit_outcome find_trouble(const struct scheduler *scheduler, const struct instance *instance,
                                      char **ret_why, bool *ret_retries)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;

    if (instance->unit->requirements->global)
        return scheduler_outcome_on(scheduler, instance->unit, instance->host, ret_why, ret_retries);
    status = scheduler_status_brief(scheduler, instance->unit->name);
    *ret_why = with_machine(scheduler, status);
    *ret_retries = status->outcome == OUTCOME_WAITING && status->includes_error;
    return status->outcome;
}

/* An instance that fitted on a machine with the new content, or on none with the old one, says nothing of the
 * new one if it fits on none now. Below FEATURE_LEVEL_COPIES the registry does not record that. Then a leader
 * blames only what it has seen itself. */
static bool is_excused(const struct scheduler *scheduler, const struct instance *instance,
                       const struct instance_watch *watch)
{
    const struct registry_unit *unit = instance->unit;

    if (instance->outdated || instance->had_it)
        return true;
    if (registry_level(scheduler->registry) >= FEATURE_LEVEL_COPIES)
        return unit->excused;
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (scheduler_machine_state(scheduler, copy->machine_id) == MACHINE_LOST)
            return true;
    return watch->placed || watch->state == INSTANCE_UNPLACED || unit->generation <= scheduler->first_version;
}

static void fail_by_attempts(struct instance_watch *watch, const char *why)
{
    set_state(watch, INSTANCE_FAILED,
              xasprintf("it was started %u times since its update%s%s", watch->attempts + 1,
                        why[0] != '\0' ? "; " : "", why));
}

/* Whether the error that the instance's machine reports is that of the copy which the update replaces. */
static bool has_earlier_error(const struct scheduler *scheduler, const struct instance *instance,
                              const struct instance_watch *watch)
{
    const struct scheduler_report *report = host_report(instance->host, instance->unit->name);

    return !instance->outdated && copy_is_behind(report, instance->generation) &&
           scheduler->now_ms < watch->updated_ms + EARLIER_ERROR_MS && report->error[0] != '\0';
}

static void observe_trouble(const struct scheduler *scheduler, const struct instance *instance,
                            struct instance_watch *watch)
{
    _cleanup_(freep) char *why = NULL;
    bool retries;
    const enum unit_outcome outcome = find_trouble(scheduler, instance, &why, &retries);
    const bool ended = outcome == OUTCOME_FINISHED && has_ended(instance, watch),
               failed = outcome == OUTCOME_FAILED || outcome == OUTCOME_UNPLACED || ended;

    watch->up_ms = 0;
    if (retries && has_earlier_error(scheduler, instance, watch)) {
        free(why);
        why = xasprintf("waiting for %s to replace the failed copy",
                        scheduler_hostname(scheduler, instance->host->id));
        watch->due_ms = watch->updated_ms + EARLIER_ERROR_MS;
    }
    if (ended) {
        free(why);
        why = ended_text(scheduler, instance);
    }
    if (outcome != OUTCOME_UNPLACED && failed && !instance->outdated && instance->host != NULL &&
        !scheduler_successor_has_failed(scheduler, instance->unit) &&
        scheduler_unit_fate(scheduler, instance->host, instance->unit, instance->generation,
                            &watch->due_ms) == FATE_OPEN &&
        watch->attempts < INSTANCE_ATTEMPTS_MAX) {
        /* systemd may start it again. If that is decided in a moment, the cause is told then, and once. */
        set_state(watch, INSTANCE_STARTING,
                  outcome == OUTCOME_FAILED && watch->due_ms != UINT64_MAX
                      ? xstrdup("it has failed; checking whether systemd restarts it")
                      : TAKE_PTR(why));
        return;
    }
    if (outcome == OUTCOME_UNPLACED && is_excused(scheduler, instance, watch))
        set_state(watch, INSTANCE_UNPLACED, TAKE_PTR(why));
    else if ((!failed || ended) && watch->attempts >= INSTANCE_ATTEMPTS_MAX)
        fail_by_attempts(watch, why);
    else
        set_state(watch, failed ? INSTANCE_FAILED : INSTANCE_STARTING, TAKE_PTR(why));
}

/* Notes another start or another machine. */
static void count_attempts(const struct instance *instance, struct instance_watch *watch)
{
    const struct registry_unit *unit = instance->unit;
    const struct scheduler_report *report = host_report(instance->host, unit->name);
    /* The start before the update does not count. */
    const bool is_new = copy_has_reached(report, instance->generation) && report->run != 0;
    const uint64_t run = is_new ? report->run : watch->run;
    const bool again = watch->generation != 0 &&
                       (watch->generation != instance->generation || (watch->run != 0 && watch->run != run));

    if (watch->state == INSTANCE_GOOD)
        watch->attempts = 0;
    if (again) {
        watch->attempts++;
        watch->up_ms = 0;
    }
    watch->run = watch->generation == instance->generation || watch->generation == 0 ? run : 0;
    watch->generation = instance->generation;
}

static void observe_up(const struct scheduler *scheduler, uint64_t watch_ms, const struct host *host,
                       struct instance_watch *watch)
{
    _cleanup_(freep) char *time = NULL;

    if (watch->up_ms == 0)
        watch->up_ms = scheduler->now_ms;
    if (scheduler->now_ms - watch->up_ms >= watch_ms && scheduler_host_is_late(scheduler, host)) {
        watch->due_ms = scheduler->now_ms + scheduler->ttl_ms / 8;
        set_state(watch, INSTANCE_STARTING,
                  xasprintf("%s does not respond", scheduler_hostname(scheduler, host->id)));
        return;
    }
    if (scheduler->now_ms - watch->up_ms >= watch_ms) {
        set_state(watch, INSTANCE_GOOD, xstrdup(""));
        return;
    }
    time = duration_format(watch_ms);
    watch->due_ms = watch->up_ms + watch_ms;
    set_state(watch, INSTANCE_STARTING, xasprintf("it must run for %s to count as healthy", time));
}

static void set_not_serving(const struct scheduler *scheduler, const struct instance *instance,
                            struct instance_watch *watch, enum unit_fate fate, const char *why)
{
    watch->lacks_port = true;
    set_state(watch, fate == FATE_DOWN ? INSTANCE_FAILED : INSTANCE_STARTING,
              xasprintf("not serving on %s %s: %s", scheduler_hostname(scheduler, instance->host->id),
                        fate == FATE_DOWN ? "after its TimeoutStartSec=" : "yet", why));
}

/* Returns whether the instance, or its surge copy, lacks a port. */
static bool observe_ports(const struct scheduler *scheduler, const struct instance *instance,
                          struct instance_watch *watch)
{
    const struct scheduler_report *report = host_report(instance->host, instance->unit->name);
    _cleanup_(freep) char *why = NULL;
    enum unit_fate fate = FATE_DOWN;

    if (!instance->outdated && copy_has_late_surge(report, instance->generation))
        why = xstrdup(report->details->preparing);
    else if (outcome_of(instance) == OUTCOME_ACTIVE &&
             (fate = scheduler_port_fate(scheduler, instance->host, instance->unit, &watch->due_ms)) !=
                 FATE_GOOD)
        why = scheduler_port_text(scheduler, instance->host, instance->unit);
    else
        return false;
    watch->up_ms = 0;
    if (watch->attempts >= INSTANCE_ATTEMPTS_MAX) {
        fail_by_attempts(watch, why);
        return true;
    }
    set_not_serving(scheduler, instance, watch, fate, why);
    return true;
}

/* Returns whether the instance's container is late. As after a late port, the rollout continues by itself. */
static bool observe_late_start(const struct scheduler *scheduler, const struct instance *instance,
                               struct instance_watch *watch)
{
    const struct scheduler_report *report = host_report(instance->host, instance->unit->name);

    if (outcome_of(instance) != OUTCOME_FAILED || !copy_is_late(report, instance->unit))
        return false;
    watch->up_ms = 0;
    watch->lacks_port = true;
    watch->is_writing = registry_is_sticky(scheduler->registry, instance->unit->requirements);
    set_state(watch, INSTANCE_FAILED,
              xasprintf("on %s, %s", scheduler_hostname(scheduler, instance->host->id),
                        report->error[0] != '\0' ? report->error : "it is not healthy yet"));
    return true;
}

/* The URLs are requested during UpdateWatchSec=, so the watch goes on. */
static void observe_urls(const struct scheduler *scheduler, const struct instance *instance,
                         struct instance_watch *watch)
{
    _cleanup_(freep) char *why = NULL;
    uint64_t due_ms;
    const enum unit_fate fate = scheduler_url_fate(scheduler, instance->host, instance->unit, &due_ms);

    if (fate == FATE_GOOD || outcome_of(instance) != OUTCOME_ACTIVE)
        return;
    why = scheduler_port_text(scheduler, instance->host, instance->unit);
    watch->due_ms = earlier_ms(watch->due_ms, due_ms);
    set_not_serving(scheduler, instance, watch, fate, why);
}

/* Otherwise a failover just after the rollout could not use the mirror. */
static void await_mirror(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct instance_watch *watch)
{
    const char *mirrored = mirror_awaited_by(scheduler, unit->name);

    if (mirrored == NULL)
        return;
    watch->due_ms = scheduler->now_ms + ATTEMPT_POLL_MS;
    set_state(watch, INSTANCE_STARTING, xasprintf("waiting for a round of the mirror of %s", mirrored));
}

static void observe_updated(const struct scheduler *scheduler, uint64_t watch_ms,
                            const struct instance *instance, struct instance_watch *watch)
{
    const struct registry_unit *unit = instance->unit;
    const enum unit_outcome outcome = outcome_of(instance);
    const bool was_good = watch->state == INSTANCE_GOOD && watch->generation == instance->generation;

    watch->placed = watch->placed || (instance->host != NULL && outcome != OUTCOME_WAITING);
    if (watch->generation != instance->generation)
        watch->updated_ms = scheduler->now_ms;
    /* An instance without a machine is about to get another one, and a new generation. */
    if (unit->target[0] != '\0' || unit->requirements->global)
        count_attempts(instance, watch);
    if (observe_ports(scheduler, instance, watch) || observe_late_start(scheduler, instance, watch))
        return;
    if (!is_as_wanted(instance, watch)) {
        observe_trouble(scheduler, instance, watch);
        return;
    }
    observe_up(scheduler, unit->desired == UNIT_STATE_LAUNCHED && !instance->had_it ? watch_ms : 0,
               instance->host, watch);
    if (!instance->had_it)
        observe_urls(scheduler, instance, watch);
    watch->has_passed_urls = !instance->had_it && !watch->lacks_port && outcome == OUTCOME_ACTIVE;
    if (watch->state == INSTANCE_GOOD && !was_good)
        await_mirror(scheduler, unit, watch);
    /* The watch goes on: the instance is healthy once a start lasts, as it would be for a new leader. */
    if (watch->state != INSTANCE_GOOD && watch->attempts >= INSTANCE_ATTEMPTS_MAX)
        fail_by_attempts(watch, "");
}

/* What is observed of an instance that the rollout has not updated yet: only whether it runs. */
static void observe_outdated(const struct scheduler *scheduler, const struct instance *instance,
                             struct instance_watch *watch)
{
    const struct registry_unit *unit = instance->unit;
    /* During a handover, another machine than its own runs the instance. */
    const bool moves = !unit->requirements->global && (registry_in_handover(unit) || unit->target[0] == '\0');

    watch->generation = watch->run = watch->up_ms = 0;
    watch->attempts = 0;
    watch->placed = false;
    watch->was_active = outcome_of(instance) == OUTCOME_ACTIVE;
    if (!moves && observe_ports(scheduler, instance, watch))
        return;
    if (is_as_wanted(instance, watch) || (moves && instance_runs(scheduler, unit)))
        set_state(watch, INSTANCE_GOOD, xstrdup(""));
    else
        observe_trouble(scheduler, instance, watch);
    if (!moves && watch->state == INSTANCE_GOOD)
        observe_urls(scheduler, instance, watch);
}

/* Whether the instance runs on, as far as is known, if the fleetd of its machine does not answer. */
static bool is_steady(const struct instance *instance, const struct instance_watch *watch)
{
    if (!instance->outdated)
        return watch->state == INSTANCE_GOOD || watch->state == INSTANCE_UNHEARD;
    return host_report(instance->host, instance->unit->name) == NULL || is_as_wanted(instance, watch);
}

void instance_watch_update(struct scheduler *scheduler, const struct registry_revision *rollout,
                           uint64_t watch_ms, const struct instance *instance, struct instance_watch *watch)
{
    const struct host *host = instance->host;
    const bool steady = host != NULL && is_steady(instance, watch);
    const bool was_starting = watch->state == INSTANCE_STARTING;

    if (watch->since != rollout->since) {
        watch->since = rollout->since;
        watch->attempts = 0;
        watch->was_active = false; /* A user who resumes the rollout accepts the condition. */
        /* What was healthy with the new content when the rollout was resumed need not show that again. */
        if (!rollout_has_begun_again(rollout) || watch->outdated || watch->state != INSTANCE_GOOD)
            watch->generation = watch->run = watch->up_ms = 0;
    }
    watch->stale = watch->lacks_port = watch->is_writing = watch->has_passed_urls = false;
    watch->outdated = instance->outdated;
    watch->due_ms = UINT64_MAX;
    if (steady && host->state == MACHINE_HUNG && !scheduler_lease_runs_out(host, instance->unit))
        set_state(watch, INSTANCE_UNHEARD,
                  xasprintf("fleetd does not respond on %s", scheduler_hostname(scheduler, host->id)));
    else if (host != NULL && host->state != MACHINE_READY && host->state != MACHINE_LOST)
        set_state(watch, INSTANCE_AWAY,
                  xasprintf("%s does not respond", scheduler_hostname(scheduler, host->id)));
    else if (instance->outdated)
        observe_outdated(scheduler, instance, watch);
    else
        observe_updated(scheduler, watch_ms, instance, watch);
    if (was_starting && watch->state != INSTANCE_STARTING)
        wake_drains(scheduler);
}
