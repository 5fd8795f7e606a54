/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/need_cause.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/job_state.h"

/* How many units one search looks at. Further ones count as coming. */
#define VISITS_MAX 128u

static void replace(struct need_cause *cause, struct need_cause *other)
{
    free(cause->text);
    *cause = *other;
    other->text = NULL;
}

/* Orders causes of the same state by how much they decide. */
static int weight(const struct need_cause *cause)
{
    return cause->is_running ? 2 : cause->is_doubtful && cause->state == NEED_COMING;
}

static void keep_worse(struct need_cause *cause, struct need_cause *other)
{
    if (other->state > cause->state || (other->state == cause->state && weight(other) > weight(cause)))
        replace(cause, other);
}

static void add_needs(const struct scheduler *scheduler, const struct strlist *needs, unsigned *visits,
                      struct need_cause *cause);

static const struct registry_revision *rollout_of(const struct scheduler *scheduler,
                                                  const struct registry_unit *unit)
{
    return registry_rollout(registry_history_owner(scheduler->registry, unit));
}

static bool is_about_to_be_updated(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = rollout_of(scheduler, unit);

    return rollout != NULL && rollout->state == ROLLOUT_RUNNING && registry_is_outdated(rollout, unit);
}

/* A unit that systemd restarts again and again never lies failed, but its rollout gives up on it. */
static bool has_failed(const struct scheduler *scheduler, const struct registry_unit *unit,
                       const struct scheduler_status *status)
{
    const struct registry_revision *rollout = rollout_of(scheduler, unit);

    /* The failure is older than the resume, and the rollout is about to try the unit again. */
    if (rollout != NULL && rollout->state == ROLLOUT_RUNNING && rollout_has_begun_again(rollout) &&
        unit->generation < rollout->since)
        return false;
    if (status->outcome == OUTCOME_FAILED || status->outcome == OUTCOME_FINISHED)
        return true;
    return rollout != NULL && rollout->state == ROLLOUT_PAUSED && rollout->failed.count > 0 &&
           status->awaits_restart;
}

/* A report with an error is of a preparation that has failed, or that waits without a time limit. */
static bool is_job_under_way(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    return scheduler_is_job_running(scheduler, unit) ||
           (scheduler_is_job(unit) && report != NULL && report->details->preparing[0] != '\0' &&
            report->error[0] == '\0');
}

/* Such a service seems to be coming between any two failures. */
static bool is_doubtful(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = rollout_of(scheduler, unit);

    return !scheduler_is_job(unit) && (rollout == NULL || rollout->state != ROLLOUT_RUNNING) &&
           (unit->requirements->global || scheduler_failures(scheduler, unit->name) != NULL ||
            copy_had_process(scheduler_report(scheduler, unit->target, unit->name), unit));
}

/* The cause has a text only if the trouble lies with this unit's own needs, or with its machine. */
static struct need_cause examine_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                      unsigned *visits)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
    _cleanup_(strlist_done) struct strlist needs = {0};
    struct need_cause cause = {0};

    if (unit->desired != UNIT_STATE_LAUNCHED)
        return (struct need_cause){.state = NEED_ABSENT, .unit = unit->name};
    if (++*visits > VISITS_MAX || is_about_to_be_updated(scheduler, unit))
        return (struct need_cause){.state = NEED_COMING, .unit = unit->name};
    scheduler_add_blocking_needs(scheduler, unit, &needs);
    add_needs(scheduler, &needs, visits, &cause);
    if (cause.state != NEED_MET) {
        _cleanup_(freep) char *own = cause.text;

        cause.text = xasprintf("%s is %s", unit->name, own);
        return cause;
    }
    status = scheduler_status_brief(scheduler, unit->name);
    cause = (struct need_cause){.state = NEED_COMING,
                                .unit = unit->name,
                                .is_running = is_job_under_way(scheduler, unit),
                                .is_doubtful = is_doubtful(scheduler, unit)};
    if (status->outcome == OUTCOME_UNPLACED)
        cause.text = xasprintf("%s fits on no machine", unit->name);
    else if (!scheduler_is_job(unit) && has_failed(scheduler, unit, status))
        cause.text =
            xasprintf("%s has %s", unit->name, status->outcome == OUTCOME_FINISHED ? "exited" : "failed");
    if (cause.text != NULL)
        cause.state = NEED_FAILED;
    return cause;
}

/* One instance is enough for a service, so the best one counts. */
static struct need_cause examine_service(const struct scheduler *scheduler, const char *name,
                                         unsigned *visits)
{
    const struct service *service = service_find(scheduler, name);
    struct need_cause best = {.state = NEED_ABSENT};

    for (const struct service_link *link = service != NULL ? service->announcers : NULL;
         link != NULL && best.state != NEED_COMING; link = link->next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, link->unit->name);
        _cleanup_(need_cause_done) struct need_cause own = {0};

        /* A socket or another unit may start one that is only loaded. */
        if (unit == NULL || unit->desired != UNIT_STATE_LAUNCHED)
            continue;
        own = examine_unit(scheduler, unit, visits);
        if (best.unit == NULL || own.state < best.state)
            replace(&best, &own);
    }
    return best;
}

static struct need_cause examine_job(const struct scheduler *scheduler, const char *name, unsigned *visits)
{
    const struct registry_unit *job = registry_unit(scheduler->registry, name), *instance;
    const enum job_state state = registry_job_state(scheduler->registry, name);
    struct need_cause cause = {0};

    if (state == JOB_FAILED)
        return (struct need_cause){.state = NEED_FAILED, .unit = job->name};
    if (state != JOB_PENDING)
        return (struct need_cause){.state = NEED_ABSENT};
    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, job, i)) != NULL; i++) {
        _cleanup_(need_cause_done) struct need_cause own = {0};

        if (instance->desired == UNIT_STATE_LAUNCHED)
            own = examine_unit(scheduler, instance, visits);
        keep_worse(&cause, &own);
    }
    return cause;
}

static void add_needs(const struct scheduler *scheduler, const struct strlist *needs, unsigned *visits,
                      struct need_cause *cause)
{
    for (size_t i = 0; i < needs->count; i++) {
        const char *need = needs->items[i];
        _cleanup_(need_cause_done) struct need_cause own = service_need_is_job(need)
                                                               ? examine_job(scheduler, need, visits)
                                                               : examine_service(scheduler, need, visits);
        _cleanup_(freep) char *detail = own.text, *text = scheduler_need_text(scheduler, need);

        if (detail == NULL)
            own.text = TAKE_PTR(text);
        else
            own.text = xasprintf("waiting for %s %s: %s", service_need_is_job(need) ? "job" : "service", need,
                                 detail);
        keep_worse(cause, &own);
    }
}

void need_cause_add(const struct scheduler *scheduler, const struct strlist *needs, struct need_cause *cause)
{
    unsigned visits = 0;

    add_needs(scheduler, needs, &visits, cause);
}

void need_cause_add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct need_cause *cause)
{
    _cleanup_(strlist_done) struct strlist needs = {0};

    scheduler_add_blocking_needs(scheduler, unit, &needs);
    need_cause_add(scheduler, &needs, cause);
}
