/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/units.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/homes/reasons.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/images/disputes.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/need_cause.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/problems/legacy.h"
#include "fleetd/scheduler/problems/overdue_runs.h"
#include "fleetd/scheduler/problems/restarts.h"
#include "fleetd/scheduler/reboots/instances.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/urls/served_sites.h"
#include "fleetd/scheduler/urls/verdict.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/replicas.h"

/* ---- what the registry knows ---- */

static const struct registry_revision *stuck_rollout(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return rollout != NULL && rollout_is_paused_by_fault(rollout) ? rollout : NULL;
}

static void find_stuck_rollout(const struct scheduler *scheduler, const struct registry_unit *unit,
                               struct findings *out)
{
    const struct registry_revision *rollout = stuck_rollout(unit);
    const struct registry_point *point = registry_open_point_of(scheduler->registry, unit->name);
    _cleanup_(freep) char *reason = NULL, *argument = NULL, *way_back = NULL;
    struct finding *finding;

    if (rollout == NULL)
        return;
    argument = release_rollback_argument(scheduler->registry, unit);
    way_back = release_way_back_for_data(scheduler->registry, unit);
    reason = scheduler_pause_text(scheduler, unit->name, rollout->reason);
    finding = findings_add(out, PROBLEM_ROLLOUT_STUCK, "",
                           xasprintf("revision %u is paused: %s", rollout->number, reason));
    finding->since_wall_ms = rollout->changed_wall_ms;
    if (point != NULL) /* It refuses the other remedies. */
        finding->advice =
            xasprintf("fleetctl status %s/", point_application_name(scheduler->registry, point->set));
    else if (scheduler_pause_outlook(scheduler, unit->name) == PAUSE_CAUSE_GONE)
        finding->advice = problem_advice("fleetctl resume %s", unit->name);
    else if (way_back != NULL)
        finding->advice = TAKE_PTR(way_back);
    else if (registry_revision_before(unit) == NULL) /* There is nothing to roll back to. */
        finding->advice = problem_kind_advice(PROBLEM_UNIT_FAILED, unit->name);
    else
        finding->advice = problem_kind_advice(PROBLEM_ROLLOUT_STUCK, argument);
}

/* A URL that did not serve before pauses no rollout, but it fails the trial of a restore point. If the data
 * cannot return by itself, the update awaits a person all the same. */
static void find_failed_update(const struct scheduler *scheduler, const struct registry_unit *unit,
                               struct findings *out)
{
    const struct registry_revision *newest = registry_newest_revision(unit);
    const struct registry_point *point;

    if (newest == NULL || newest->state != ROLLOUT_DONE || !revision_has_failed(newest) ||
        registry_wanted_state(unit) != UNIT_STATE_LAUNCHED)
        return;
    point = registry_kept_point(scheduler->registry, unit->set, 0);
    if (point == NULL || point->outcome != POINT_FAILED)
        return;
    out->depends_on_time = true; /* The URL may begin to serve. */
    if (urls_health(scheduler, unit) == URLS_HEALTHY)
        return;
    findings_add(out, PROBLEM_ROLLOUT_STUCK, "",
                 xasprintf("revision %u does not serve its URL, so release %u has failed", newest->number,
                           point->release))
        ->advice = release_way_back_for_data(scheduler->registry, unit);
}

/* Whether a user has stopped the loaded unit, and so accepts its failure. "fleetctl stop" launches and loads
 * a unit in one command. */
static bool was_stopped(const struct registry_unit *unit)
{
    return unit->runs.launch != 0 && unit->runs.stop >= unit->runs.launch;
}

/* The run that has ended a job, or the latest one that a timer has started; NULL: it has not failed. It
 * counts until a later run succeeds, or a user starts the unit. An interrupted run has no result. */
static const struct registry_run *failed_run(const struct registry_unit *unit)
{
    const bool is_finished = unit->runs.finished == RUN_FAILED || unit->runs.finished == RUN_EXPIRED;

    if (!is_finished && unit->desired != UNIT_STATE_LOADED)
        return NULL;
    for (size_t i = unit->runs.count; i-- > 0;) {
        const struct registry_run *run = &unit->runs.items[i];

        if (is_finished && run->result == unit->runs.finished)
            return run;
        if (!scheduler_is_job(unit) && was_stopped(unit) && run->generation < unit->runs.stop)
            return NULL;
        if (!is_finished && run->result != RUN_INTERRUPTED)
            return run->result != RUN_SUCCEEDED ? run : NULL;
    }
    return NULL;
}

/* The failure of "run --pipe" is its client's, which gets the status or causes the failure by its own end.
 * Such a job cannot run again, so nothing would end a problem. */
static bool is_clients_alone(const struct registry_unit *unit)
{
    return unit->requirements->job.is_removed && registry_job_has_pipe(unit);
}

/* The problem has no machine: it is the same one if the next run fails elsewhere. */
static void find_failed_run(const struct scheduler *scheduler, const struct registry_unit *unit,
                            struct findings *out)
{
    const struct registry_run *run = failed_run(unit);

    if (run != NULL && !is_clients_alone(unit))
        findings_add(out, PROBLEM_RUN_FAILED, "",
                     xasprintf("run %" PRIu32 " on %s: %s", run->number,
                               scheduler_hostname(scheduler, run->machine_id), run->reason))
            ->since_wall_ms = unit->runs.finished != RUN_NONE ? unit->runs.finished_wall_ms : 0;
}

/* ---- a unit on one machine ---- */

/* What has become of the unit there. */
struct copy_status {
    const struct host *host; /* NULL: it has no machine. */
    enum unit_outcome outcome;
    const char *reason;
    const char *advice; /* NULL: the usual one. */
    bool blocked;
    struct unit_file **file; /* For option_of(). All copies of a global unit share it. */
};

/* The value that systemd uses; "": there is none. Parses the unit file at the first call, which a healthy
 * unit never makes. */
static const char *option_of(const struct registry_unit *unit, const struct copy_status *copy,
                             const char *section, const char *name)
{
    if (*copy->file == NULL)
        *copy->file = registry_content_parse(unit->content);
    return unit_file_last(*copy->file, section, name);
}

/* The finding of the unit's last examination; NULL: there was none. */
static const struct tracked *found_before(const struct scheduler *scheduler, const struct registry_unit *unit,
                                          enum problem_kind kind, const struct host *host)
{
    const struct subject *subject = subject_find(scheduler->problems, SUBJECT_UNIT, unit->name);

    return subject != NULL ? tracked_find(subject, kind, host->id) : NULL;
}

/* The failure of a oneshot is one problem, whether its timer or a user has started the last run. */
static enum problem_kind failure_kind(const struct scheduler *scheduler, const struct registry_unit *unit,
                                      const struct host *host, enum problem_kind usual)
{
    const enum problem_kind other = usual == PROBLEM_RUN_FAILED ? PROBLEM_UNIT_FAILED : PROBLEM_RUN_FAILED;

    return host != NULL && unit->requirements->job.ends && found_before(scheduler, unit, other, host) != NULL
               ? other
               : usual;
}

static struct finding *add_for_copy(struct findings *out, enum problem_kind kind,
                                    const struct copy_status *copy, char *reason)
{
    struct finding *finding = findings_add(out, kind, copy->host != NULL ? copy->host->id : "", reason);

    finding->advice = xstrdup(copy->advice);
    return finding;
}

/* The machine cannot tell how the unit is. */
static void add_unknown(const struct host *host, struct findings *out)
{
    static const enum problem_kind kinds[] = {
        PROBLEM_UNIT_FAILED,      PROBLEM_UNIT_FLAPPING, PROBLEM_UNIT_WAITING, PROBLEM_UNIT_UNHEALTHY,
        PROBLEM_UNIT_NOT_SERVING, PROBLEM_RUN_FAILED,    PROBLEM_RUN_OVERDUE};

    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
        findings_add_unknown(out, kinds[i], host->id);
    if (host_is_unknown(host))
        findings_add_unknown(out, PROBLEM_CREDENTIAL_MISSING, "");
}

static bool systemd_restarts(const struct registry_unit *unit, const struct copy_status *copy)
{
    const char *restart = option_of(unit, copy, "Service", "Restart");

    return restart[0] != '\0' && !streq(restart, "no");
}

/* Before systemd restarts a unit, the unit is "failed" or "inactive" for a moment. */
static uint64_t restart_grace_ms(const struct registry_unit *unit, const struct copy_status *copy)
{
    return systemd_restarts(unit, copy) ? FAILED_FOR_GOOD_MS : 0;
}

/* Returns whether the unit is flapping. Then each single crash and restart is a part of that problem. */
static bool find_flapping(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct host *host, struct findings *out)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const unsigned count = restarts_recent(scheduler, unit->name, host->id);
    const bool is_new_leader = scheduler->now_ms < scheduler->problems->lead_ms + FLAPPING_MS;

    if (report == NULL || count < FLAPPING_RESTARTS ||
        (copy_is_down(report) &&
         scheduler->now_ms >= host_report_since_ms(host, unit->name) + FAILED_FOR_GOOD_MS))
        return false;
    if (copy_is_down(report) && unit->desired == UNIT_STATE_LOADED && was_stopped(unit))
        return false;           /* systemd keeps the count until the next start. */
    if (copy_is_down(report)) { /* systemd may have given up. */
        findings_add_unknown(out, PROBLEM_UNIT_FLAPPING, host->id);
        return false;
    }
    findings_add(out, PROBLEM_UNIT_FLAPPING, host->id,
                 xasprintf("systemd has restarted it %s%u times in the last 10 minutes%s%s",
                           is_new_leader && count < report->restarts ? "at least " : "", count,
                           report->details->last_exit[0] != '\0' ? "; it last ended with " : "",
                           report->details->last_exit));
    return true;
}

/* A loaded unit is started by a socket, a timer or another unit. */
static bool has_failed_while_loaded(const struct registry_unit *unit, const struct scheduler_report *report)
{
    return copy_phase(report) == PHASE_FAILED && !was_stopped(unit) && unit->runs.count == 0;
}

static void find_in_loaded(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const struct copy_status *copy, struct findings *out)
{
    const struct scheduler_report *report = host_report(copy->host, unit->name);
    const enum problem_kind kind = unit->requirements->job.ends ? PROBLEM_RUN_FAILED : PROBLEM_UNIT_FAILED;

    if (has_failed_while_loaded(unit, report) && (kind == PROBLEM_UNIT_FAILED || unit->requirements->global))
        add_for_copy(out, failure_kind(scheduler, unit, copy->host, kind), copy,
                     scheduler_failure_text(scheduler, copy->host->id, unit, report))
            ->grace_ms = restart_grace_ms(unit, copy);
}

/* Whether the unit waits for something or provides something, and so is inactive only after a stop. */
static bool stays_active(const struct registry_unit *unit, const struct copy_status *copy)
{
    static const char *const types[] = {".socket", ".path", ".mount", ".automount", ".swap"};
    const char *type = strrchr(unit->name, '.');

    if (streq(type, ".timer")) {
        const char *remains = option_of(unit, copy, "Timer", "RemainAfterElapse");

        return remains[0] == '\0' || !xfleet_is_false(remains);
    }
    return STR_INDEX(types, type) >= 0;
}

/* A service that systemd restarts is not meant to exit. */
static char *ended_text(const struct registry_unit *unit, const struct copy_status *copy,
                        const struct scheduler_report *report)
{
    static const char what[] = "it has exited or was stopped on its host";

    if (streq(option_of(unit, copy, "Container", "HealthOnFailure"), "stop"))
        return xasprintf("%s, perhaps because its HealthCmd= has failed; after HealthOnFailure=stop, only "
                         "Restart=always is sure to restart it",
                         what);
    if (!systemd_restarts(unit, copy))
        return xasprintf("%s; if it is meant to exit, %s", what, unit_exit_advice(unit));
    return report->details->last_exit[0] != '\0'
               ? xasprintf("%s; it last ended with %s", what, report->details->last_exit)
               : xstrdup(what);
}

/* A global unit may choose its machines by a condition. */
static void find_in_finished(const struct registry_unit *unit, const struct copy_status *copy,
                             struct findings *out)
{
    const struct scheduler_report *report = host_report(copy->host, unit->name);

    if (!copy_has_ended(report, unit)) {
        if (stays_active(unit, copy))
            add_for_copy(out, PROBLEM_UNIT_FAILED, copy, xstrdup("it was stopped on its host"));
        return;
    }
    if (report->skipped[0] == '\0')
        add_for_copy(out, PROBLEM_UNIT_FAILED, copy, ended_text(unit, copy, report))->grace_ms =
            restart_grace_ms(unit, copy);
    else if (!unit->requirements->global)
        add_for_copy(out, PROBLEM_UNIT_FAILED, copy,
                     xasprintf("systemd did not start it: %s is not met", report->skipped));
}

static bool runs_newest(const struct registry_unit *unit, const struct scheduler_report *report)
{
    return copy_has_reached(report, unit->generation) && copy_was_started_for(report, unit->restart) &&
           report->error[0] == '\0' && copy_outcome(report, unit) == OUTCOME_ACTIVE;
}

/* Whether the unit is a job that gets a machine as soon as other jobs have ended. */
static bool waits_for_its_turn(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct plan_pending *pending = scheduler_is_job(unit) && unit->target[0] == '\0'
                                             ? scheduler_queued_job(scheduler, unit->name)
                                             : NULL;

    return pending != NULL && pending->comes;
}

/* Whether the machine retries after an error, or its preparation waits for something that the cluster lacks.
 * The error of a job is that of its last attempt. */
static bool is_retrying(const struct registry_unit *unit, const struct scheduler_report *report)
{
    if (report->details->preparing[0] != '\0')
        return streq(report->error, report->details->preparing);
    return report->error[0] != '\0' && !copy_is_up(report) && !scheduler_is_job(unit);
}

static void find_in_waiting(const struct scheduler *scheduler, const struct registry_unit *unit,
                            const struct copy_status *copy, struct findings *out)
{
    const struct scheduler_report *report = host_report(copy->host, unit->name);
    const bool is_restarting = report != NULL && report->restarts > 0;
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    struct finding *finding;

    /* A unit that only waits to move is as wanted, and a run may take any time. */
    if (!copy->blocked && report != NULL &&
        (runs_newest(unit, report) || scheduler_is_at_work(scheduler, unit) ||
         (unit->requirements->job.ends && copy_phase(report) == PHASE_STARTING && !is_restarting)))
        return;
    if (unit->desired == UNIT_STATE_LAUNCHED && !copy_is_up(report))
        need_cause_add_unit(scheduler, unit, &cause);
    if (!copy->blocked && cause.state == NEED_MET && waits_for_its_turn(scheduler, unit))
        return;
    finding = add_for_copy(out, PROBLEM_UNIT_WAITING, copy,
                           xstrdup(cause.state != NEED_MET && !copy->blocked ? cause.text : copy->reason));
    if (cause.unit != NULL && finding->advice == NULL)
        finding->advice = problem_kind_advice(PROBLEM_UNIT_WAITING, cause.unit);
    if (copy->blocked || cause.state >= NEED_ABSENT)
        finding->grace_ms = 0;
    else if (report != NULL && is_retrying(unit, report))
        finding->grace_ms = RETRYING_MS;
    else
        finding->grace_ms = WAITING_MS;
}

/* Whether the service has gone down without an order of fleet, and systemd is still stopping or restarting
 * it. All these states are one finding, so its time counts from when the service was last active. */
static bool is_recovering(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct copy_status *copy)
{
    const struct scheduler_report *report = host_report(copy->host, unit->name);
    const enum copy_phase phase = copy_phase(report);

    if (copy->blocked || scheduler_is_job(unit))
        return false;
    if (copy->outcome == OUTCOME_LOADED) /* A socket or another unit has started it. */
        return !unit->requirements->job.ends && unit->runs.count == 0 && phase == PHASE_STARTING &&
               (report->restarts > 0 || copy_awaits_restart(report));
    if (copy->outcome != OUTCOME_WAITING || copy_awaits_restart(report))
        return copy->outcome == OUTCOME_WAITING;
    if (phase == PHASE_STARTING && report->restarts == 0 &&
        found_before(scheduler, unit, PROBLEM_UNIT_FAILED, copy->host) == NULL)
        return false; /* This may be its first start. */
    return !unit->requirements->job.ends && (phase == PHASE_STARTING || phase == PHASE_STOPPING) &&
           copy->host->shutdown == SHUTDOWN_NONE && copy_is_launched(report) &&
           copy_result(report) == JOB_RESULT_DONE &&
           copy_is_at(report, host_assigned_generation(copy->host, unit->name));
}

static char *recovering_text(const struct scheduler_report *report)
{
    const char *cause = report->details->last_exit[0] != '\0' ? report->details->last_exit : "it has exited";

    if (copy_phase(report) == PHASE_STOPPING)
        return xasprintf("it is no longer active, and systemd is still stopping it (%s)", report->sub_state);
    return xasprintf("%s; %s", cause,
                     copy_awaits_restart(report) ? "systemd restarts it after RestartSec="
                                                 : "it is starting again, but has not become active");
}

static void find_serving_fault(const struct registry_unit *unit, const struct host *host,
                               struct findings *out)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const char *fault = copy_serving_fault(report);

    if (copy_awaits_probe(report)) {
        findings_add_unknown(out, PROBLEM_UNIT_UNHEALTHY, host->id);
        findings_add_unknown(out, PROBLEM_UNIT_NOT_SERVING, host->id);
    } else if (fault != NULL) {
        const bool is_error = copy_has_stopped_serving(report);

        findings_add(out, is_error ? PROBLEM_UNIT_UNHEALTHY : PROBLEM_UNIT_NOT_SERVING, host->id,
                     xstrdup(fault));
    }
}

/* A unit that a user has stopped runs from no file. A timer's service runs again. */
static bool is_shadowed(const struct registry_unit *unit, const struct scheduler_report *report)
{
    return report != NULL && report->details->host_file[0] != '\0' &&
           (unit->desired == UNIT_STATE_LAUNCHED || unit->timer != NULL || copy_is_up(report));
}

static void find_host_file(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const struct host *host, struct findings *out)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    if (is_shadowed(unit, report))
        findings_add(out, PROBLEM_UNIT_SHADOWED, host->id,
                     xasprintf("systemd runs %s instead of the cluster's file: remove that file on %s, and "
                               "run fleetctl restart %s",
                               report->details->host_file, scheduler_hostname(scheduler, host->id),
                               unit->name));
}

/* Of the revision that the host is to get. It keeps an older one until that is prepared. */
static const struct requirements *wanted_requirements(const struct scheduler *scheduler,
                                                      const struct host *host,
                                                      const struct registry_unit *unit)
{
    struct scheduler_part part;

    scheduler_wanted_part(scheduler, host->id, unit, &part);
    return part.requirements;
}

static bool any_has_prepare_command(const struct scheduler *scheduler, const struct host *host,
                                    const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names->items[i]);

        if (unit != NULL && wanted_requirements(scheduler, host, unit)->prepare.commands.count > 0 &&
            !copy_is_up(host_report(host, unit->name)))
            return true;
    }
    return false;
}

/* A unit also waits for the preparation of the units that it names (fleetd/agent/prepare/ties.h). */
static bool needs_prepare_command(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit)
{
    const struct requirements *own = wanted_requirements(scheduler, host, unit);

    return own->prepare.commands.count > 0 || any_has_prepare_command(scheduler, host, &own->machine_of) ||
           any_has_prepare_command(scheduler, host, &own->dependencies.required);
}

/* Whether the unit waits for ExecPrepare=, and no user has changed or started it since its last examination.
 * A machine forgets a failed preparation when its fleetd restarts, or when a new leader assigns the unit
 * late. That ends no problem: the next attempt has no result yet. */
static bool prepares_again(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const struct copy_status *copy)
{
    const struct subject *subject = subject_find(scheduler->problems, SUBJECT_UNIT, unit->name);

    return copy->host != NULL && copy->outcome == OUTCOME_WAITING &&
           needs_prepare_command(scheduler, copy->host, unit) && subject != NULL &&
           subject->generation == unit->generation &&
           !copy_has_reached(host_report(copy->host, unit->name), scheduler_generation_on(copy->host, unit));
}

/* A planned move ends no problem before it is made: a new leader may find that it is held back. */
static bool has_failed_and_may_move(const struct scheduler *scheduler, const struct registry_unit *unit,
                                    const struct copy_status *copy)
{
    return copy->outcome == OUTCOME_WAITING &&
           copy_outcome_for(host_report(copy->host, unit->name), unit, unit->generation) == OUTCOME_FAILED &&
           scheduler_may_leave(scheduler, unit);
}

/* The systemd of a machine that is shutting down stops all units while fleetd still reports them. */
static bool has_ended_with_shutdown(const struct copy_status *copy)
{
    return copy->host != NULL && copy->host->shutdown != SHUTDOWN_NONE && !copy->blocked &&
           (copy->outcome == OUTCOME_FINISHED || copy->outcome == OUTCOME_FAILED);
}

/* Whether the next run of a oneshot has no result yet. A job's failure is in the registry instead. */
static bool runs_again(const struct registry_unit *unit, const struct copy_status *copy)
{
    const struct scheduler_report *report = host_report(copy->host, unit->name);

    return unit->requirements->job.ends && !scheduler_is_job(unit) &&
           (copy->outcome == OUTCOME_WAITING || copy_phase(report) == PHASE_STARTING ||
            copy_phase(report) == PHASE_STOPPING);
}

/* All attempts are one problem, which ends when the service runs steadily. */
static void find_in_relaunched(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const struct copy_status *copy, struct findings *out)
{
    const struct scheduler_report *report = host_report(copy->host, unit->name);
    _cleanup_(freep) char *failure = NULL;

    if (copy->outcome == OUTCOME_FAILED)
        failure = xstrdup(copy->reason);
    else if (copy_has_failed(report))
        failure = scheduler_failure_text(scheduler, copy->host->id, unit, report);
    else if (copy_is_up(report) && report->details->last_exit[0] != '\0')
        failure = xasprintf("it last ended with %s", report->details->last_exit);
    add_for_copy(out, PROBLEM_UNIT_FAILED, copy,
                 failure != NULL
                     ? xasprintf("%.*s; %s", (int)(strlen(failure) - str_has_suffix(failure, ".")), failure,
                                 report->details->relaunch)
                     : xstrdup(report->details->relaunch));
}

static void find_in_copy(const struct scheduler *scheduler, const struct registry_unit *unit,
                         const struct copy_status *copy, struct findings *out)
{
    const bool has_report = copy->host != NULL && host_report(copy->host, unit->name) != NULL;

    if (has_ended_with_shutdown(copy)) {
        add_unknown(copy->host, out);
        return;
    }
    if (has_report && !copy->blocked && unit->desired == UNIT_STATE_LAUNCHED &&
        copy_is_relaunched(host_report(copy->host, unit->name))) {
        find_in_relaunched(scheduler, unit, copy, out);
        return;
    }
    if (prepares_again(scheduler, unit, copy) ||
        (has_report && has_failed_and_may_move(scheduler, unit, copy)))
        findings_add_unknown(out, PROBLEM_UNIT_FAILED, copy->host->id);
    if (has_report && runs_again(unit, copy)) {
        findings_add_unknown(out, PROBLEM_UNIT_FAILED, copy->host->id);
        findings_add_unknown(out, PROBLEM_RUN_FAILED, copy->host->id);
    }
    if (has_report)
        problems_find_overdue_run(scheduler, unit, copy->host, out);
    if (has_report)
        find_host_file(scheduler, unit, copy->host, out);
    if (has_report && find_flapping(scheduler, unit, copy->host, out) && !copy->blocked)
        return;
    if (has_report)
        find_serving_fault(unit, copy->host, out);
    if (has_report && is_recovering(scheduler, unit, copy))
        add_for_copy(out, PROBLEM_UNIT_FAILED, copy, recovering_text(host_report(copy->host, unit->name)))
            ->grace_ms = RESTARTING_MS;
    else if (copy->outcome == OUTCOME_WAITING)
        find_in_waiting(scheduler, unit, copy, out);
    else if (copy->outcome == OUTCOME_FAILED)
        add_for_copy(out, failure_kind(scheduler, unit, copy->host, PROBLEM_UNIT_FAILED), copy,
                     xstrdup(copy->reason))
            ->grace_ms = restart_grace_ms(unit, copy);
    else if (copy->outcome == OUTCOME_LOADED && has_report)
        find_in_loaded(scheduler, unit, copy, out);
    else if (copy->outcome == OUTCOME_FINISHED && has_report)
        find_in_finished(unit, copy, out);
}

/* ---- units without a machine ---- */

/* A new leader waits again for a machine that an earlier one has found lost. */
static bool is_lost(const struct scheduler *scheduler, const struct registry_machine *machine)
{
    const enum machine_state state = scheduler_machine_state(scheduler, machine->id);

    return state == MACHINE_LOST || (state == MACHINE_EXPECTED && machine->lost);
}

/* The lost machine where the unit was, and where it could be again; NULL: none. */
static const char *lost_machine_of(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct registry_machine *machine = registry_machine(scheduler->registry, copy->machine_id);

        if (machine != NULL && machine->registered && is_lost(scheduler, machine) &&
            plan_allows(scheduler_plan(scheduler), unit->name, machine->id))
            return machine->id;
    }
    return NULL;
}

static bool is_open(const struct scheduler *scheduler, const struct registry_unit *unit,
                    enum problem_kind kind)
{
    const struct subject *subject = subject_find(scheduler->problems, SUBJECT_UNIT, unit->name);
    const struct tracked *tracked = subject != NULL ? tracked_find(subject, kind, "") : NULL;

    return tracked != NULL && tracked->is_open;
}

/* The problem of the lost machine stands for this one, unless this one has begun before. */
static void find_unplaced(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct scheduler_status *status, struct findings *out)
{
    out->absent_machine = status->blocked ? NULL : lost_machine_of(scheduler, unit);
    if (out->absent_machine == NULL || is_open(scheduler, unit, PROBLEM_UNIT_UNPLACED))
        findings_add(out, PROBLEM_UNIT_UNPLACED, "", xstrdup(status->reason))->advice =
            xstrdup(status->advice);
}

/* ---- units ---- */

/* A look at one copy of a global unit takes as long as that many looks at a machine: it reads a report. */
#define COPY_COST 7u

static struct scheduler_status *examine(const struct scheduler *scheduler, const char *name,
                                        struct findings *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const bool is_placed = unit != NULL && unit->target[0] != '\0';

    out->machines_examined += is_placed ? 1 + scheduler->index.silent.count : scheduler->index.by_id.count;
    return scheduler_status_brief(scheduler, name);
}

/* Its systemd stops all units while fleetd still reports them. */
static bool is_going_down(const struct scheduler *scheduler, const struct host *host)
{
    return host->is_stopping || (registry_reboots_active(scheduler->registry) > 0 &&
                                 machine_is_down_as_planned(registry_machine(scheduler->registry, host->id)));
}

static void find_in_global(const struct scheduler *scheduler, const struct registry_unit *unit,
                           struct findings *out)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = examine(scheduler, unit->name, out);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    bool is_everywhere_known = true;

    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        struct copy_status copy = {
            .host = host, .advice = status->advice, .blocked = status->blocked, .file = &file};
        _cleanup_(freep) char *why = NULL;

        out->machines_examined += COPY_COST;
        if (host->state != MACHINE_LOST && (host->state != MACHINE_READY || is_going_down(scheduler, host))) {
            add_unknown(host, out);
            is_everywhere_known = false;
        } else if (host->state == MACHINE_READY && scheduler_machine_wants(scheduler, host->id, unit)) {
            copy.outcome = scheduler_outcome_on(scheduler, unit, host, &why, NULL);
            copy.reason = why;
            find_in_copy(scheduler, unit, &copy, out);
        }
    }
    if (!is_everywhere_known)
        findings_add_unknown(out, PROBLEM_UNIT_UNPLACED, "");
    else if (status->outcome == OUTCOME_UNPLACED)
        find_unplaced(scheduler, unit, status, out);
}

static bool is_absent(const struct host *host)
{
    return !host->removed &&
           (host->state == MACHINE_HUNG || host->state == MACHINE_MISSING || host->state == MACHINE_LOST);
}

static void add_silent(const struct host *host, struct findings *out)
{
    if (host->state != MACHINE_LOST)
        add_unknown(host, out);
    if (host->state == MACHINE_EXPECTED) /* It may turn out to be a lost home. */
        findings_add_unknown(out, PROBLEM_UNIT_UNPLACED, "");
    if (is_absent(host))
        out->absent_machine = host->id;
}

/* A unit that stops with a planned reboot has a problem only if it is really down: the machine counts as
 * lost, and no other instance is active. Returns false if the unit is no such unit. */
static bool find_in_rebooted(const struct scheduler *scheduler, const struct registry_unit *unit,
                             struct findings *out)
{
    const struct registry_machine *machine = reboot_that_stops(scheduler, unit);
    const struct host *host = machine != NULL ? host_find(scheduler->hosts, machine->id) : NULL;

    if (host == NULL)
        return false;
    add_unknown(host, out);
    if (host->state == MACHINE_EXPECTED)
        findings_add_unknown(out, PROBLEM_UNIT_UNPLACED, "");
    else if (host->state == MACHINE_LOST && unit->desired == UNIT_STATE_LAUNCHED &&
             !unit->requirements->job.ends &&
             !reboot_has_other_instance(scheduler, unit, host->id, HORIZON_REBOOTING))
        findings_add(out, PROBLEM_UNIT_UNPLACED, "",
                     xasprintf("it waits for %s, which is rebooting", machine->hostname))
            ->advice = xstrdup("fleetctl list-reboots");
    return true;
}

static void find_in_wanted(const struct scheduler *scheduler, const struct registry_unit *unit,
                           struct findings *out)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (host != NULL && (host->state != MACHINE_READY || host->is_stopping) && host->state != MACHINE_LOST) {
        add_silent(host, out);
        if (scheduler_home_is_gone(scheduler, unit))
            findings_add_unknown(out, PROBLEM_UNIT_UNPLACED, "");
        return;
    }
    status = examine(scheduler, unit->name, out);
    if (status->outcome == OUTCOME_UNPLACED) {
        find_unplaced(scheduler, unit, status, out);
        return;
    }
    if (host != NULL && is_absent(host) && !status->blocked) {
        add_silent(host, out);
        return;
    }
    find_in_copy(
        scheduler, unit,
        &(struct copy_status){host, status->outcome, status->reason, status->advice, status->blocked, &file},
        out);
    /* A machine that does not answer at the moment may or may not take the unit. One that has not called
     * this leader yet may run what a queued job needs. */
    if (host == NULL && (scheduler->index.expected_count > 0 || !waits_for_its_turn(scheduler, unit)))
        findings_add_unknown(out, PROBLEM_UNIT_UNPLACED, "");
}

/* The unit is to be on no machine. */
static void find_in_unwanted(const struct scheduler *scheduler, const char *name, struct findings *out)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = examine(scheduler, name, out);
    const struct host *host = host_find(scheduler->hosts, status->machine_id);

    if (status->outcome != OUTCOME_WAITING || host == NULL)
        return;
    if (host->state == MACHINE_READY)
        findings_add(out, PROBLEM_UNIT_WAITING, host->id, xstrdup(status->reason))->grace_ms = WAITING_MS;
    else
        findings_add_unknown(out, PROBLEM_UNIT_WAITING, host->id);
}

/* Returns whether the unit's next start would lack a value. 'out' may be NULL. */
static bool find_missing_value(const struct scheduler *scheduler, const struct registry_unit *unit,
                               struct findings *out)
{
    _cleanup_(freep) char *why = NULL;

    if (unit->desired == UNIT_STATE_INACTIVE || unit->requirements->credentials.count == 0)
        return false;
    why = credentials_missing_for(scheduler->registry, unit->requirements);
    HOST_FOREACH (host, host_index_holders(&scheduler->index, unit->name))
        if (why == NULL && report_has_lost_value(scheduler->registry, unit, host_report(host, unit->name)))
            why = xstrdup(LOST_VALUE_TEXT);
    if (why != NULL && out != NULL)
        findings_add(out, PROBLEM_CREDENTIAL_MISSING, "", xstrdup(why));
    return why != NULL;
}

void problems_find_in_unit(const struct scheduler *scheduler, const char *name, struct findings *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    if (unit != NULL && point_find_problems(scheduler, unit, out))
        return;
    if (unit != NULL) {
        find_stuck_rollout(scheduler, unit, out);
        find_failed_update(scheduler, unit, out);
        find_failed_run(scheduler, unit, out);
        scheduler_find_dispute(scheduler, unit, out);
        find_missing_value(scheduler, unit, out);
        problems_find_legacy(scheduler->registry, unit, out);
        mirror_find_problems(scheduler, unit, out);
        sites_find_lost_page(scheduler, unit, out);
    }
    if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE)
        find_in_unwanted(scheduler, name, out);
    else if (unit->requirements->global)
        find_in_global(scheduler, unit, out);
    else if (!find_in_rebooted(scheduler, unit, out))
        find_in_wanted(scheduler, unit, out);
}

bool problems_unit_is_plainly_well(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct host *host = unit != NULL ? host_find(scheduler->hosts, unit->target) : NULL;
    const struct registry_home *home = registry_recorded_home(scheduler->registry, name);

    if (unit == NULL || stuck_rollout(unit) != NULL || failed_run(unit) != NULL ||
        scheduler_find_dispute(scheduler, unit, NULL) || find_missing_value(scheduler, unit, NULL) ||
        problems_find_legacy(scheduler->registry, unit, NULL) || mirror_find_problems(scheduler, unit, NULL))
        return false;
    if (sites_find_lost_page(scheduler, unit, NULL) || point_find_problems(scheduler, unit, NULL))
        return false;
    if (unit->desired == UNIT_STATE_INACTIVE)
        return registry_first_copy(unit) == NULL && !unit->was_global && !unit->requirements->global;
    if (host == NULL || is_absent(host) || copy_serving_fault(host_report(host, name)) != NULL ||
        copy_has_run(host_report(host, name)) || is_shadowed(unit, host_report(host, name)) ||
        copy_is_relaunched(host_report(host, name)) ||
        (home != NULL && scheduler_rival(scheduler, home) != RIVAL_NONE))
        return false;
    return host->state != MACHINE_READY || runs_newest(unit, host_report(host, name));
}
