/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/instances.h"

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/liveness/unreachable.h"
#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/urls/responses.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/failures.h"

#define JOB_MAX_MS (60 * 60000u) /* Beyond its own TimeoutStartSec=, if it has one. */

/* ---- the stop ---- */

const char *point_running_job(const struct scheduler *scheduler, const struct registry_point *point)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    point_add_instances(scheduler->registry, point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names.items[i]);

        if (scheduler_is_at_work(scheduler, unit) || scheduler_has_open_run(scheduler, unit->name))
            return unit->name;
    }
    return NULL;
}

static bool may_have(const struct scheduler *scheduler, const struct host *host,
                     const struct registry_unit *unit)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    if (host->state == MACHINE_LOST && scheduler_needs_lease(unit))
        return scheduler_lease_end_ms(scheduler, host, unit) != 0;
    if (host->state == MACHINE_LOST)
        return unit->requirements->service.known.count > 0 && machine != NULL && machine->registered &&
               !machine->lost_confirmed;
    return host_is_unknown(host) || host_may_have(host, unit->name);
}

/* The registry has forgotten the Needs= of a destroyed unit, so each one counts as a client. The caller owns
 * the name. */
static char *find_destroyed(const struct scheduler *scheduler, const struct registry_point *point,
                            const struct host **ret_host)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    point_add_destroyed(scheduler->registry, point, &names);
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        _cleanup_(host_list_done) struct host_list hosts = scheduler_hosts_of(scheduler, name);

        HOST_FOREACH (host, &hosts) {
            *ret_host = host;
            if (host->state == MACHINE_READY ? host_may_have(host, name)
                                             : scheduler_may_run_unheard(scheduler, host, name))
                return xstrdup(name);
        }
    }
    return NULL;
}

/* Also a unit of another application, and a destroyed one. */
static const char *find_writer(const struct scheduler *scheduler, const struct registry_move *part,
                               const struct host *host)
{
    for (const struct assignment *entry = host->assignments; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit != NULL ? registry_holding_point(scheduler->registry, unit, host->id) != NULL &&
                               move_group_is_used_by(&part->group, unit)
                         : entry->requirements != NULL &&
                               state_overlaps(&entry->requirements->state.written, &part->group.directories))
            return entry->unit;
    }
    return NULL;
}

char *point_running_unit(const struct scheduler *scheduler, const struct registry_point *point,
                         const struct host **ret_host)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    point_add_instances(scheduler->registry, point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names.items[i]);
        _cleanup_(host_list_done) struct host_list hosts = scheduler_hosts_of(scheduler, unit->name);

        HOST_FOREACH (host, &hosts) {
            *ret_host = host;
            if (may_have(scheduler, host, unit) || scheduler_has_open_run(scheduler, unit->name))
                return xstrdup(unit->name);
        }
    }
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = point_part(scheduler->registry, point, i);
        const char *writer;

        *ret_host = part != NULL ? host_find(scheduler->hosts, part->from) : NULL;
        writer = *ret_host != NULL && (*ret_host)->state != MACHINE_LOST
                     ? find_writer(scheduler, part, *ret_host)
                     : NULL;
        if (writer != NULL)
            return xstrdup(writer);
    }
    return find_destroyed(scheduler, point, ret_host);
}

/* ---- before and after it ---- */

static bool serves_urls(const struct scheduler *scheduler, const struct host *host,
                        const struct registry_unit *instance)
{
    const struct publish_rules *rules = urls_on(scheduler, host, instance);
    struct url_response response;

    for (size_t i = 0; rules != NULL && i < publish_own_count(rules); i++)
        if (urls_response(scheduler, host, instance, &rules->urls[i], &response) &&
            response.status != URL_STATUS_NONE && !url_status_is_served(response.status))
            return false;
    return true;
}

static bool is_lasting(const struct registry_unit *unit)
{
    return unit != NULL && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
           !unit->requirements->job.ends && str_has_suffix(unit->name, ".service");
}

/* One copy is enough: a rollout that finds another one broken has a reason to fail. */
static bool is_healthy(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name))
            if (host->state != MACHINE_LOST && copy_is_ready(host_report(host, instance->name), instance) &&
                serves_urls(scheduler, host, instance))
                return true;
    return false;
}

void point_add_healthy(const struct scheduler *scheduler, const struct registry_point *point,
                       struct strlist *names)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(entry));

        if (is_lasting(unit) && is_healthy(scheduler, unit))
            strlist_add(names, unit->name);
    }
}

/* Whether a copy is as healthy as before the stop, or has failed, so that waiting does not help. */
static bool has_come_up(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
            const struct scheduler_report *report = host_report(host, instance->name);

            if (!copy_is_current(report, instance, scheduler_generation_on(host, instance)))
                continue;
            if (copy_is_failing(report))
                return true;
            if (copy_is_ready(report, instance) && !copy_awaits_probe(report) &&
                serves_urls(scheduler, host, instance))
                return true;
        }
    return false;
}

const char *point_starting_unit(const struct scheduler *scheduler, const struct registry_point *point)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(entry));

        if (entry->was_healthy && is_lasting(unit) && !has_come_up(scheduler, unit))
            return unit->name;
    }
    return NULL;
}

/* ---- the trial ---- */

static enum trial_verdict explain_failed_job(const struct registry_unit *job, struct err *why)
{
    const struct registry_run *run = registry_last_run(job);

    (void)err_set(why, -EIO, "the job %s has failed: %s", job->name,
                  run != NULL && run->reason[0] != '\0' ? run->reason
                                                        : run_result_to_string(job->runs.finished));
    return TRIAL_FAILED;
}

/* For a job that has not failed. */
static enum trial_verdict await_job(const struct registry_unit *job, uint64_t age_ms, struct err *why)
{
    const struct time_to_serve *time = &job->requirements->time_to_serve;
    _cleanup_(freep) char *age = duration_format(age_ms / 1000 * 1000);

    if (job->runs.finished == RUN_SUCCEEDED)
        return TRIAL_PASSED;
    if (job->desired != UNIT_STATE_LAUNCHED) {
        (void)err_set(why, -EIO, "the job %s was stopped", job->name);
        return TRIAL_FAILED;
    }
    if (age_ms >= JOB_MAX_MS + (time->is_unlimited ? 0 : time->ms)) {
        (void)err_set(why, -EIO, "the job %s has not ended within %s (TimeoutStartSec= allows more)",
                      job->name, age);
        return TRIAL_FAILED;
    }
    (void)err_set(why, -EAGAIN, "waiting for the job %s", job->name);
    return TRIAL_OPEN;
}

static bool is_waiting(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
            const struct scheduler_report *report = host_report(host, instance->name);

            if (report == NULL || copy_is_launched(report) || report->details->preparing[0] != '\0')
                return false;
        }
    return true;
}

/* A unit may fail after its own watch, while the routes are still closed for another one. */
static enum trial_verdict judge_copies(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       struct err *why)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
            const struct scheduler_report *report = host_report(host, instance->name);

            if (!is_lasting(instance) || host->state != MACHINE_READY ||
                !copy_is_current(report, instance, scheduler_generation_on(host, instance)) ||
                !copy_is_failing(report))
                continue;
            (void)err_set(why, -EIO, "%s has failed on %s after its watch", instance->name,
                          scheduler_hostname(scheduler, host->id));
            return TRIAL_FAILED;
        }
    return TRIAL_PASSED;
}

static enum trial_verdict judge_rollout(const struct scheduler *scheduler, const struct registry_unit *unit,
                                        struct err *why)
{
    const struct registry_revision *newest = registry_newest_revision(unit);
    struct scheduler_progress progress = {.waits_for = ""};
    const bool names_unit = str_has_prefix(newest->reason, unit->name);

    if (revision_has_failed(newest)) {
        (void)err_set(why, -EIO, "%s%s%s", names_unit ? "" : unit->name, names_unit ? "" : ": ",
                      newest->reason[0] != '\0' ? newest->reason : "it has not become healthy");
        return TRIAL_FAILED;
    }
    if (registry_rollout(unit) == NULL)
        return judge_copies(scheduler, unit, why);
    (void)scheduler_rollout_progress(scheduler, unit->name, &progress);
    if (newest->state == ROLLOUT_PAUSED)
        (void)err_set(why, -EAGAIN, "the rollout of %s is paused (fleetctl resume %s)", unit->name,
                      unit->name);
    else if (progress.waits_for[0] != '\0')
        (void)err_set(why, -EAGAIN, "%s", progress.waits_for);
    else
        (void)err_set(why, -EAGAIN, "starting %s", unit->name);
    return is_waiting(scheduler, unit) ? TRIAL_WAITING : TRIAL_OPEN;
}

/* A unit that was broken before, and that the release has left alone, decides nothing. */
static enum trial_verdict judge_unit(const struct scheduler *scheduler, const struct registry_point *point,
                                     const struct point_unit *entry, uint64_t age_ms, struct err *why)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(entry));
    const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;

    if (unit == NULL || entry->is_removed)
        return TRIAL_PASSED;
    if (point_tries_job(scheduler->registry, point, unit))
        return await_job(unit, age_ms, why);
    if (newest == NULL || newest->number <= entry->revision)
        return TRIAL_PASSED;
    return judge_rollout(scheduler, unit, why);
}

/* A job comes first, because it also holds up the rollouts that need it. */
enum trial_verdict point_judge_trial(const struct scheduler *scheduler, const struct registry_point *point,
                                     uint64_t age_ms, struct err *why)
{
    const struct registry_unit *failed = point_failed_job(scheduler->registry, point);
    enum trial_verdict worst = TRIAL_PASSED;

    if (failed != NULL)
        return explain_failed_job(failed, why);
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(entry));
        struct err own = {0};
        const enum trial_verdict verdict = judge_unit(scheduler, point, entry, age_ms, &own);

        if (verdict > worst ||
            (verdict == worst && verdict != TRIAL_PASSED && unit->requirements->job.run_once)) {
            worst = verdict;
            *why = own;
        }
    }
    return worst;
}
