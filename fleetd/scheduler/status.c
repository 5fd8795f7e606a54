/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/status.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/assignments.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/drains/budget.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/homes/reasons.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/text.h"
#include "fleetd/scheduler/jobs/timers.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/liveness/unreachable.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/prepare/successor.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "fleetd/scheduler/separated_units.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/reboots/reboots.h"
#include "units/credentials/missing.h"

static void set_outcome(struct scheduler_status *status, enum unit_outcome outcome, char *reason)
{
    status->outcome = outcome;
    free(status->reason);
    status->reason = reason;
}

static void set_report(struct scheduler_status *status, const struct scheduler_report *report)
{
    free(status->active_state);
    free(status->sub_state);
    status->active_state = xstrdup(report != NULL ? report->active_state : "");
    status->sub_state = xstrdup(report != NULL ? report->sub_state : "");
    status->serves = copy_serves(report);
    status->awaits_restart = copy_awaits_restart(report);
}

/* ---- waits ---- */

/* For a lost machine that may run an older copy, with OnDisconnect=keep, of a unit that has OnDisconnect=stop
 * now. */
static char *unchanged_copy_text(const struct scheduler *scheduler, const struct host *host)
{
    const char *name = scheduler_hostname(scheduler, host->id);

    return xasprintf(
        "%s was lost before OnDisconnect=stop took effect there, and may still run an older copy; the unit "
        "waits until that machine is back (if it is off: fleetctl confirm-lost %s)",
        name, registry_machine_argument(scheduler->registry, host->id));
}

static char *holder_text(const struct scheduler *scheduler, const struct host *holder,
                         const struct registry_unit *unit)
{
    const char *name = scheduler_hostname(scheduler, holder->id);
    const uint64_t lease_end_ms = scheduler_lease_end_ms(scheduler, holder, unit);

    if (lease_end_ms != 0 && !host_may_have(holder, unit->name))
        return xasprintf("%s %s, and may keep running the unit for another %" PRIu64 " s", name,
                         holder->state == MACHINE_LOST ? "is lost" : "has not connected to the leader yet",
                         (lease_end_ms - scheduler->now_ms + 999) / 1000);
    if (holder->state == MACHINE_LOST)
        return unchanged_copy_text(scheduler, holder);
    if (holder->removed)
        return xasprintf("waiting for the removed machine %s to stop the unit", name);
    if (scheduler_finishes_run(scheduler, holder, unit))
        return xasprintf("waiting for its last run on %s to end", name);
    return xasprintf("waiting for %s to stop the unit", name);
}

static char *wait_text(const struct scheduler *scheduler, const struct host *host,
                       const struct wait_reason *wait)
{
    const char *name = scheduler_hostname(scheduler, host->id);
    const struct registry_unit *unit =
        wait->unit != NULL ? registry_unit(scheduler->registry, wait->unit) : NULL;

    switch (wait->kind) {
    case WAIT_NONE: break;
    case WAIT_MOVE: return xasprintf("about to leave %s, so the change is not applied there", name);
    case WAIT_RUN: return xstrdup("the run has ended; recording its result");
    case WAIT_DATA:
        if (scheduler_home_is_gone(scheduler, unit))
            return scheduler_home_gone_text(scheduler, unit);
        return xasprintf("its data on %s may have moved before the restore or recovery, so it waits until "
                         "all machines have joined or are lost (fleetctl confirm-lost)",
                         name);
    case WAIT_HOLDER:
        if (wait->holder == host)
            return xasprintf("waiting for the old copy on %s to stop", name);
        return holder_text(scheduler, wait->holder, unit);
    case WAIT_PEER:
        return xasprintf("waiting for %s to be loaded on %s first (MachineOf=)", wait->unit, name);
    case WAIT_SERVICE:
        return xasprintf("waiting for %s, which it starts (fleetctl explain %s)", wait->unit, wait->unit);
    case WAIT_COLOCATED:
        return xasprintf("waiting for %s to stop the co-located unit %s (MachineOf=)",
                         scheduler_hostname(scheduler, wait->holder->id), wait->unit);
    case WAIT_CONFLICT: return xasprintf("waiting for %s to stop the conflicting unit %s", name, wait->unit);
    case WAIT_NEED: return scheduler_need_text(scheduler, wait->need);
    case WAIT_CLIENT:
        return xasprintf("waiting for %s to stop first, because it needs this unit (Needs=)", wait->unit);
    case WAIT_WITHDRAWAL:
        return xasprintf("waiting for its clients to move from %s to other instances", name);
    }
    return NULL;
}

/* ---- unwanted units ---- */

/* A machine that has the unit, or may have it because it has not called this leader yet; NULL: none. */
static const struct host *find_holder(const struct scheduler *scheduler, const char *unit)
{

    const struct registry_unit *known = registry_unit(scheduler->registry, unit);
    const struct host_list *holders = host_index_holders(&scheduler->index, unit);
    const struct host *unknown = NULL;

    HOST_FOREACH (host, holders) {
        if (host_may_have(host, unit))
            return host;
    }
    HOST_FOREACH (host, &scheduler->index.silent) {
        if ((host->state == MACHINE_EXPECTED &&
             (!host->removed || registry_may_have_had(scheduler->registry, unit, host->id))) ||
            (host_is_unknown(host) && known != NULL && scheduler_is_previous(known, host)))
            unknown = host;
    }
    return unknown;
}

static void status_unwanted(struct scheduler_status *status, const struct scheduler *scheduler,
                            const char *unit, enum unit_outcome goal)
{
    const struct host *host = find_holder(scheduler, unit);
    const struct scheduler_report *report;
    struct wait_reason wait;

    if (host == NULL) {
        set_outcome(status, goal, xstrdup(""));
        return;
    }
    wait = scheduler_wait_to_stop(scheduler, host, unit);
    report = host_report(host, unit);
    set_report(status, report);
    memcpy(status->machine_id, host->id, sizeof status->machine_id);
    if (host->state != MACHINE_READY && host->state != MACHINE_EXPECTED)
        set_outcome(status, OUTCOME_WAITING, scheduler_unreachable_text(scheduler, host, unit));
    else if (report == NULL)
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("waiting for %s to report whether it still has the unit",
                              scheduler_hostname(scheduler, host->id)));
    else if (wait.kind != WAIT_NONE)
        set_outcome(status, OUTCOME_WAITING, wait_text(scheduler, host, &wait));
    else {
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("stopping on %s (%s/%s)%s%s", scheduler_hostname(scheduler, host->id),
                              report->active_state, report->sub_state, report->error[0] != '\0' ? ": " : "",
                              report->error));
        status->includes_error = true;
    }
}

/* ---- finished jobs ---- */

static const struct host *find_runner(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host_list *holders = host_index_holders(&scheduler->index, unit->name);

    HOST_FOREACH (host, holders)
        if (host->state == MACHINE_READY && copy_may_run(host_report(host, unit->name)) &&
            !scheduler_finishes_run(scheduler, host, unit))
            return host;
    return NULL;
}

/* The newest run with the result that has finished the job. A later one may be that of a second copy. */
static const struct registry_run *find_last_run(const struct registry_unit *unit)
{
    for (size_t i = unit->runs.count; i-- > 0;)
        if (unit->runs.items[i].result == unit->runs.finished)
            return &unit->runs.items[i];
    return NULL;
}

/* The job is settled, even if its file is still on a machine. But a second copy must be stopped before. */
static void status_finished(struct scheduler_status *status, const struct scheduler *scheduler,
                            const struct registry_unit *unit)
{
    const struct registry_run *run = find_last_run(unit);

    if (find_runner(scheduler, unit) != NULL || run == NULL) {
        status_unwanted(status, scheduler, unit->name, OUTCOME_INACTIVE);
        return;
    }
    status->result = run_result_to_string(unit->runs.finished);
    status->exit_status = run->exit_status;
    snprintf(status->machine_id, sizeof status->machine_id, "%s", run->machine_id);
    if (unit->runs.finished == RUN_SUCCEEDED)
        set_outcome(status, OUTCOME_FINISHED,
                    xasprintf("succeeded on %s", scheduler_hostname(scheduler, run->machine_id)));
    else if (unit->runs.failures > 1)
        set_outcome(status, OUTCOME_FAILED,
                    xasprintf("%s, in the last of %u attempts", run->reason, unit->runs.failures));
    else
        set_outcome(status, OUTCOME_FAILED, xstrdup(run->reason));
}

/* ---- the reasons ---- */

char *scheduler_failure_text(const struct scheduler *scheduler, const char *machine_id,
                             const struct registry_unit *unit, const struct scheduler_report *report)
{
    _cleanup_(freep) char *apart = scheduler_separated_text(scheduler, unit, machine_id, report->error);
    const size_t size = strlen(report->error);
    char *port =
        size == 0 ? scheduler_port_text(scheduler, host_find(scheduler->hosts, machine_id), unit) : NULL;

    if (port != NULL)
        return port;
    if (copy_has_ended(report, unit))
        return report->skipped[0] != '\0' ? xasprintf("%s is not met", report->skipped)
                                          : xstrdup("it exited immediately");
    if (apart != NULL)
        return xasprintf("%.*s; %s", (int)(size - str_has_suffix(report->error, ".")), report->error, apart);
    if (size > 0)
        return xstrdup(report->error);
    if (copy_result(report) == JOB_RESULT_DONE)
        return xstrdup("it failed after it had started");
    return xasprintf("%s/%s, start result \"%s\"", report->active_state, report->sub_state, report->result);
}

/* Why the unit waits for its machine to be heard; NULL: it does not. */
static char *silence_text(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct host *host)
{
    const char *name = scheduler_hostname(scheduler, host->id);

    if (host->state != MACHINE_READY &&
        machine_is_down_as_planned(registry_machine(scheduler->registry, host->id)))
        return xasprintf("%s is rebooting", name);
    if (host->state == MACHINE_EXPECTED)
        return xasprintf("%s has not connected to the leader yet", name);
    if (host->state == MACHINE_SUSPECTED)
        return xasprintf("%s does not respond at the moment", name);
    if (scheduler_lease_runs_out(host, unit))
        return xasprintf("fleetd does not respond on %s, and its lease is expiring: the unit %s", name,
                         registry_binding(scheduler->registry, unit) == NULL ? "will be rescheduled"
                         : registry_mirror_of(scheduler->registry, unit->name) != NULL
                             ? "stops, and needs its home or its mirror"
                             : "stops, and waits for its home");
    if (scheduler_daemon_was_stopped(scheduler, host))
        return xasprintf("fleetd was stopped on %s: its units keep running, and changes wait until fleetd is "
                         "started there",
                         name);
    if (host->state == MACHINE_HUNG)
        return xasprintf("fleetd does not respond on %s, but the machine is up: its units keep running and "
                         "are not moved (to move them, stop them there and run: fleetctl confirm-lost %s)",
                         name, registry_machine_argument(scheduler->registry, host->id));
    if (host->state == MACHINE_MISSING && scheduler_is_unjoined(scheduler, host))
        return xasprintf("%s is in the backup but has not joined the restored cluster: its units are not "
                         "moved unless it is confirmed lost",
                         name);
    if (host->state == MACHINE_MISSING)
        return xasprintf(
            "%s is missing, together with others: its units are not moved unless it is confirmed lost", name);
    return NULL;
}

/* *ret_includes_error is set if the text has the report's error. */
static char *waiting_text(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct host *host, const struct scheduler_report *report,
                          bool *ret_includes_error)
{
    const char *name = scheduler_hostname(scheduler, host->id);
    _cleanup_(wait_reason_done) struct wait_reason wait = {0};
    char *silence = silence_text(scheduler, unit, host), *job;

    if (silence != NULL)
        return silence;
    wait = scheduler_wait_to_assign(scheduler, host, unit);
    if (wait.kind != WAIT_NONE)
        return wait_text(scheduler, host, &wait);
    if (report == NULL)
        return xasprintf("assigned to %s; waiting for its first report", name);
    if (report->details->preparing[0] != '\0')
        return xasprintf("preparing: %s", report->details->preparing);
    if (copy_lacks_restart(report, unit))
        return xasprintf(
            "fleetd on %s is too old to restart units: the unit restarts after fleetd is upgraded there",
            name);
    if (report->details->timer_held_wall_ms != 0)
        return scheduler_timer_text(name, report);
    if (report->error[0] != '\0') {
        *ret_includes_error = true;
        return xasprintf("retrying on %s: %s", name, report->error);
    }
    job = scheduler_is_at_work(scheduler, unit) ? scheduler_job_text(scheduler, unit) : NULL;
    if (job != NULL)
        return job;
    if (copy_phase(report) == PHASE_FAILED && unit->desired == UNIT_STATE_LAUNCHED &&
        copy_is_behind(report, host_assigned_generation(host, unit->name)))
        return xasprintf("about to start again on %s after a failure", name);
    if (copy_phase(report) == PHASE_STOPPING)
        return xasprintf("stopping on %s", name);
    if (copy_phase(report) != PHASE_STARTING)
        return xasprintf("waiting for %s to carry out the change", name);
    if (copy_awaits_restart(report))
        return xasprintf("about to start again on %s after its exit", name);
    return xasprintf("starting on %s%s", name,
                     health_is_checked(&unit->requirements->health) ? ": its health check has yet to pass"
                                                                    : "");
}

/* ---- placed units ---- */

/* The previous machine that still runs or stops the unit in a handover; NULL: none. A machine that need not
 * delay its shutdown any longer does not count: it stops everything, and its reports may not arrive any more.
 */
static const struct host *previous_host(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = scheduler_keeper(scheduler, unit);

    if (keeper != NULL && keeper->shutdown != SHUTDOWN_READY)
        return keeper;
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct host *host = host_find(scheduler->hosts, copy->machine_id);

        /* A stop ends the handover before the old copy has ended. */
        if (host != NULL && host->state != MACHINE_LOST && host->shutdown != SHUTDOWN_READY &&
            (registry_in_handover(unit) ||
             (unit->desired == UNIT_STATE_LOADED && host->state == MACHINE_READY)) &&
            host_may_have(host, unit->name))
            return host;
    }
    return NULL;
}

/* Another scheduler must move the unit. */
static void status_to_be_moved(struct scheduler_status *status, const struct scheduler *scheduler,
                               const struct registry_unit *unit, enum unit_outcome outcome)
{
    status->awaited = unit->requirements->placement.scheduler;
    set_outcome(
        status, outcome,
        xasprintf("%s %s, and its scheduler, %s, has not moved it",
                  scheduler_hostname(scheduler, unit->target),
                  scheduler_drain_cause(scheduler, registry_machine(scheduler->registry, unit->target)),
                  status->awaited));
}

/* Which run of a job keeps a drained unit on its machine: its own, or for a timer that of its service. NULL:
 * none. */
static char *kept_by_job_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *service = scheduler_service_of(scheduler, unit);
    const struct registry_unit *job = service != NULL ? service : unit;

    if (!scheduler_is_drained(scheduler, unit) || !scheduler_keeps_job(scheduler, job))
        return NULL;
    if (scheduler_has_open_run(scheduler, job->name))
        return xasprintf("the run of %s has ended; recording its result", job->name);
    return service != NULL ? xasprintf("it will leave %s together with %s, which is still running",
                                       scheduler_hostname(scheduler, unit->target), service->name)
                           : scheduler_job_text(scheduler, unit);
}

/* The unit is in the wanted state on its machine. It may have to leave that machine, though. */
static void status_settled(struct scheduler_status *status, const struct scheduler *scheduler,
                           const struct registry_unit *unit, enum unit_outcome outcome)
{
    const struct plan_change *move =
        scheduler_is_drained(scheduler, unit) ? scheduler_drain_move(scheduler, unit->name) : NULL;
    const struct host *old = previous_host(scheduler, unit);
    const struct host *lost = scheduler_lost_holder(scheduler, unit, NULL);
    _cleanup_(freep) char *kept = kept_by_job_text(scheduler, unit);
    const struct move_wait *wait = move != NULL ? scheduler_move_wait(scheduler, unit->name) : NULL;
    const struct prepare_request *ahead = prepare_request_find(scheduler, unit->name, "");
    const struct registry_move *with_state = registry_move_of(scheduler->registry, unit->name);

    if (with_state != NULL)
        set_outcome(status, outcome, mover_describe(scheduler, with_state));
    else if (wait != NULL && wait->stuck)
        set_outcome(status, outcome,
                    xasprintf("%s; it leaves %s when that is fixed, or at the drain's deadline", wait->reason,
                              scheduler_hostname(scheduler, unit->target)));
    else if (wait != NULL)
        set_outcome(
            status, OUTCOME_WAITING,
            xasprintf("waiting to leave %s: %s", scheduler_hostname(scheduler, unit->target), wait->reason));
    else if (move != NULL)
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("about to move from %s to %s", scheduler_hostname(scheduler, unit->target),
                              scheduler_hostname(scheduler, move->to)));
    else if (registry_denied_credential(scheduler->registry, &unit->requirements->credentials, unit->target,
                                        true) != NULL)
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("about to leave %s, which may not get its credentials",
                              scheduler_hostname(scheduler, unit->target)));
    else if (old != NULL)
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf(scheduler_is_unproven(scheduler, unit->name)
                                  ? "the old copy keeps running on %s until the new one counts as healthy"
                                  : "waiting for the old copy on %s to stop",
                              scheduler_hostname(scheduler, old->id)));
    else if (scheduler_is_drained(scheduler, unit) && unit->requirements->placement.scheduler != NULL)
        status_to_be_moved(status, scheduler, unit, outcome);
    else if (scheduler_is_drained(scheduler, unit) && registry_binding(scheduler->registry, unit) != NULL)
        set_outcome(status, outcome, scheduler_home_stays_text(scheduler, unit));
    else if (kept != NULL)
        set_outcome(status, OUTCOME_WAITING, TAKE_PTR(kept));
    else if (scheduler_is_drained(scheduler, unit) && scheduler_may_leave(scheduler, unit))
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("waiting to leave %s: other units are placed first",
                              scheduler_hostname(scheduler, unit->target)));
    else if (scheduler_is_drained(scheduler, unit))
        set_outcome(
            status, outcome,
            xasprintf("%s %s, but the unit fits on no other machine (fleetctl explain %s)",
                      scheduler_hostname(scheduler, unit->target),
                      scheduler_drain_cause(scheduler, registry_machine(scheduler->registry, unit->target)),
                      unit->name));
    else if (lost != NULL)
        set_outcome(status, outcome,
                    xasprintf("%s; but %s was lost before OnDisconnect=stop took effect there, and may still "
                              "run an older copy (if it is off: fleetctl confirm-lost %s)",
                              unit->reason, scheduler_hostname(scheduler, lost->id),
                              registry_machine_argument(scheduler->registry, lost->id)));
    else if (ahead != NULL && ahead->state == REQUEST_RUNNING)
        set_outcome(status, outcome, prepare_request_progress(scheduler, unit->target, ahead));
    else
        set_outcome(status, outcome, xstrdup(unit->reason));
}

static const char *old_copy_text(const struct host *keeper, const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(keeper, unit->name);

    if (keeper->state != MACHINE_READY)
        return "was last seen";
    if (copy_is_up(report))
        return "still runs";
    return copy_has_reached(report, 1) ? "is down" : "is about to start again";
}

static char *placed_failure_text(struct scheduler_status *status, const struct scheduler *scheduler,
                                 const struct registry_unit *unit, const struct host *host,
                                 const struct scheduler_report *report)
{
    _cleanup_(freep) char *text = scheduler_failure_text(scheduler, host->id, unit, report);
    const struct host *old = scheduler_keeper(scheduler, unit);

    status->names_machine = old != NULL;
    status->includes_error = !copy_has_ended(report, unit);
    if (old != NULL)
        return xasprintf("failed on %s (%s); the old copy %s on %s", scheduler_hostname(scheduler, host->id),
                         text, old_copy_text(old, unit), scheduler_hostname(scheduler, old->id));
    if (scheduler_avoids(scheduler, unit, host->id) != NULL)
        return xasprintf("%s; there is no other suitable machine where it has not failed recently", text);
    return TAKE_PTR(text);
}

/* Whether the unit has ended, or was skipped, on a machine that was to take it over. A unit that can go back
 * has not failed before it avoids that machine: it may be tried on another one. */
static bool has_not_taken_over(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const struct scheduler_report *report)
{
    return copy_has_ended(report, unit) && scheduler_is_handed_over(scheduler, unit) &&
           (scheduler_home(scheduler, unit) == NULL ||
            scheduler_avoids(scheduler, unit, unit->target) != NULL);
}

/* Whether a planned move takes the unit elsewhere, and no failed replica holds that move back. */
static bool moves_soon(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct move_wait *wait = scheduler_move_wait(scheduler, unit->name);

    return scheduler_may_leave(scheduler, unit) && (wait == NULL || !wait->stuck);
}

/* Sets the status of a unit whose old copy runs on until the new machine is prepared. Returns false if it is
 * no such unit. */
static bool status_unprepared(struct scheduler_status *status, const struct scheduler *scheduler,
                              const struct registry_unit *unit)
{
    const struct host *old;
    const struct registry_unit *awaited = scheduler_awaited_by_old_copy(scheduler, unit, &old);
    const struct prepare_request *request =
        awaited != NULL ? scheduler_successor_request(scheduler, awaited) : NULL;
    _cleanup_(freep) char *text = NULL;
    bool failed;

    if (request == NULL)
        return false;
    failed = request->state == REQUEST_FAILED;
    text = failed
               ? xasprintf("failed on %s (%s)", scheduler_hostname(scheduler, awaited->target), request->text)
               : prepare_request_progress(scheduler, awaited->target, request);
    status->names_machine = true;
    set_outcome(status, failed && !moves_soon(scheduler, unit) ? OUTCOME_FAILED : OUTCOME_WAITING,
                xasprintf("%s%s%s; the old copy still runs on %s", awaited != unit ? awaited->name : "",
                          awaited != unit ? ", which moves with it: " : "", text,
                          scheduler_hostname(scheduler, old->id)));
    return true;
}

/* Returns whether a move or a restore point keeps the unit off its machine. */
static bool status_held(struct scheduler_status *status, const struct scheduler *scheduler,
                        const struct host *host, const struct registry_unit *unit)
{
    const struct registry_move *move = mover_hold(scheduler, host, unit);
    const struct registry_point *point = registry_holding_point(scheduler->registry, unit, host->id);

    if (move == NULL && point == NULL)
        return false;
    set_outcome(status, OUTCOME_WAITING,
                move != NULL ? mover_describe(scheduler, move) : point_describe(scheduler, point));
    return true;
}

static void status_placed(struct scheduler_status *status, const struct scheduler *scheduler,
                          const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report = host_report(host, unit->name);
    enum unit_outcome outcome;
    char *job;

    memcpy(status->machine_id, unit->target, sizeof status->machine_id);
    status->wanted_count = 1;
    set_report(status, report);
    if (scheduler_stays_lost(scheduler, unit)) {
        set_outcome(status, OUTCOME_WAITING, unchanged_copy_text(scheduler, host));
        return;
    }
    if (host == NULL || host->state == MACHINE_LOST) {
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("%s is lost; %s", scheduler_hostname(scheduler, unit->target),
                              scheduler->placing.off
                                  ? "scheduling is disabled: the leader has disable_engine set"
                                  : "rescheduling the unit"));
        return;
    }
    if (status_held(status, scheduler, host, unit))
        return;
    if (host->state == MACHINE_READY && status_unprepared(status, scheduler, unit))
        return;
    if (host->state == MACHINE_MISSING || host->state == MACHINE_HUNG ||
        !copy_is_current(report, unit, unit->generation)) {
        set_outcome(status, OUTCOME_WAITING,
                    waiting_text(scheduler, unit, host, report, &status->includes_error));
        return;
    }
    job = scheduler_job_text(scheduler, unit);
    if (job != NULL) {
        set_outcome(status, OUTCOME_WAITING, job);
        return;
    }
    outcome = copy_outcome(report, unit);
    if (has_not_taken_over(scheduler, unit, report))
        outcome = OUTCOME_FAILED;
    if (outcome == OUTCOME_FAILED && scheduler_may_restart(scheduler, unit))
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("failed on %s; waiting to see whether systemd restarts it",
                              scheduler_hostname(scheduler, host->id)));
    else if (outcome == OUTCOME_FAILED && moves_soon(scheduler, unit))
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("failed on %s; about to move to another machine",
                              scheduler_hostname(scheduler, host->id)));
    else if (outcome == OUTCOME_FAILED)
        set_outcome(status, outcome, placed_failure_text(status, scheduler, unit, host, report));
    /* A unit that is to leave waits until its machine answers. */
    else if (outcome == OUTCOME_WAITING ||
             (host->state != MACHINE_READY && scheduler_is_drained(scheduler, unit)))
        set_outcome(status, OUTCOME_WAITING,
                    waiting_text(scheduler, unit, host, report, &status->includes_error));
    else
        status_settled(status, scheduler, unit, outcome);
    if (status->outcome == OUTCOME_FINISHED && report->skipped[0] != '\0') {
        machine_reasons_add(&status->skipped, scheduler, host->id, report->skipped);
        if (!scheduler_is_drained(scheduler, unit) ||
            status->reason[0] == '\0') /* Or it says why it stays. */
            set_outcome(status, OUTCOME_FINISHED,
                        xasprintf("systemd did not start it: %s is not met", report->skipped));
    }
    status->done_count = status->outcome != OUTCOME_WAITING && status->outcome != OUTCOME_FAILED;
}

/* ---- unplaced units ---- */

/* Another scheduler must place the unit. Only that one knows when it gives up. */
static void status_to_be_placed(struct scheduler_status *status, const struct scheduler *scheduler,
                                const struct registry_unit *unit)
{
    status->wanted_count = 1;
    status->awaited = unit->requirements->placement.scheduler;
    set_outcome(status, OUTCOME_WAITING,
                xstrdup(scheduler_pending_reason(scheduler_plan(scheduler), unit->name)));
}

/* Why the unit waits; of a job with its place in the queue. */
static char *pending_text(const struct plan *plan, const char *unit)
{
    const struct plan_pending *pending = plan_find_pending(plan, unit);

    if (pending == NULL || pending->place == 0)
        return xstrdup(pending != NULL ? pending->reason : "");
    return xasprintf("position %zu of %zu in the queue: %s", pending->place, plan->queue_count,
                     pending->reason);
}

/* A machine that may take the unit as soon as it answers again, or calls this leader; NULL: none. A machine
 * that stays silent is lost soon, and then does not count. */
static const struct host *find_silent(const struct scheduler *scheduler, const char *unit)
{
    HOST_FOREACH (host, &scheduler->index.silent) {
        const struct registry_machine *machine =
            host->state == MACHINE_EXPECTED || host->state == MACHINE_SUSPECTED
                ? registry_machine(scheduler->registry, host->id)
                : NULL;

        if (machine != NULL && machine->registered && !machine->lost &&
            machine_availability_in_effect(machine) == MACHINE_ACTIVE &&
            plan_allows(scheduler_plan(scheduler), unit, host->id))
            return host;
    }
    return NULL;
}

static void status_unplaced(struct scheduler_status *status, const struct scheduler *scheduler,
                            const struct registry_unit *unit, size_t machines_max)
{
    const struct plan *plan = scheduler_plan(scheduler);
    const struct plan_pending *pending = plan_find_pending(plan, unit->name);
    const struct host *keeper = scheduler_keeper(scheduler, unit), *silent;
    const struct registry_machine *kept_on =
        keeper != NULL ? registry_machine(scheduler->registry, keeper->id) : NULL;
    size_t count;
    char *at_home;

    status->wanted_count = 1;
    if (scheduler->leads && scheduler->placing.off) {
        set_outcome(status, OUTCOME_WAITING,
                    xstrdup("scheduling is disabled: the leader has disable_engine set, and no other machine "
                            "can become the leader"));
        return;
    }
    if (pending != NULL && pending->comes) {
        set_outcome(status, OUTCOME_WAITING, pending_text(plan, unit->name));
        return;
    }
    if (scheduler_queued_peer(scheduler, unit) != NULL) {
        set_outcome(status, OUTCOME_WAITING,
                    scheduler_awaited_job_text(scheduler, scheduler_queued_peer(scheduler, unit)));
        return;
    }
    registry_machines(scheduler->registry, &count);
    if (pending == NULL || (scheduler->placing.wanted && count == 0)) {
        set_outcome(status, OUTCOME_WAITING, xstrdup("about to be placed"));
        return;
    }
    silent = scheduler->leads ? find_silent(scheduler, unit->name) : NULL;
    if (silent != NULL) {

        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("it fits on no reachable machine, and %s %s",
                              scheduler_hostname(scheduler, silent->id),
                              scheduler_silence_text(scheduler, silent)));
        return;
    }
    status->machines.items = scheduler_explain_first(scheduler, unit, machines_max, &status->machines.count);
    status->machines_left_out = count - status->machines.count;
    at_home = scheduler_home_unfit_text(scheduler, unit);
    set_outcome(status, OUTCOME_UNPLACED, at_home != NULL ? at_home : pending_text(plan, unit->name));
    /* A drain has not succeeded while the old copy stays on its machine. */
    if (kept_on != NULL && scheduler_drain_cause(scheduler, kept_on) != NULL)
        memcpy(status->machine_id, kept_on->id, sizeof status->machine_id);
}

/* ---- sticky units ---- */

/* The unit may still be placed on the home that it waits for. */
static void status_homeless(struct scheduler_status *status, const struct scheduler *scheduler,
                            const struct registry_unit *unit)
{
    set_outcome(status, OUTCOME_UNPLACED, scheduler_home_gone_text(scheduler, unit));
    memcpy(status->machine_id, unit->target, sizeof status->machine_id);
    status->wanted_count = 1;
    status->blocked = true;
    status->advice = scheduler_home_advice(scheduler, unit);
}

/* Returns the unit if its home is gone, or else such a unit that must come to its machine first; or NULL. */
static const struct registry_unit *find_homeless(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const char *awaited;

    if (scheduler_home_is_gone(scheduler, unit))
        return unit;
    awaited = host != NULL && !host_may_have(host, unit->name) ? scheduler_awaited_tie(scheduler, host, unit)
                                                               : NULL;
    unit = awaited != NULL ? registry_unit(scheduler->registry, awaited) : NULL;
    return unit != NULL && scheduler_home_is_gone(scheduler, unit) ? unit : NULL;
}

/* ---- global units ---- */

enum unit_outcome scheduler_outcome_on(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const struct host *host, char **ret_why, bool *ret_retries)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    enum unit_outcome outcome = OUTCOME_WAITING;
    bool retries = false;

    if (copy_is_current(report, unit, scheduler_generation_on(host, unit)))
        outcome = copy_outcome(report, unit);
    *ret_why = outcome == OUTCOME_WAITING  ? waiting_text(scheduler, unit, host, report, &retries)
               : outcome == OUTCOME_FAILED ? scheduler_failure_text(scheduler, host->id, unit, report)
                                           : xstrdup("");
    if (ret_retries != NULL)
        *ret_retries = retries;
    return outcome;
}

/* Adds the state of a global unit on one machine. Returns whether the machine is still working on it. */
static bool add_global(struct scheduler_status *status, const struct scheduler *scheduler,
                       const struct registry_unit *unit, const struct host *host)
{
    _cleanup_(freep) char *why = NULL;
    const enum unit_outcome outcome = scheduler_outcome_on(scheduler, unit, host, &why, NULL);
    const struct scheduler_report *report = host_report(host, unit->name);

    status->wanted_count++;
    if (outcome == OUTCOME_FAILED)
        machine_reasons_add(&status->machines, scheduler, host->id, why);
    else if (outcome == OUTCOME_FINISHED && report->skipped[0] != '\0')
        machine_reasons_add(&status->skipped, scheduler, host->id, report->skipped);
    else if (outcome != OUTCOME_WAITING)
        status->done_count++;
    else
        set_outcome(status, OUTCOME_WAITING, TAKE_PTR(why));
    return outcome == OUTCOME_WAITING;
}

bool scheduler_global_waits(const struct scheduler *scheduler, const struct registry_unit *unit,
                            char machine_id[MACHINE_ID_SIZE])
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    if (!unit->requirements->global || unit->desired == UNIT_STATE_INACTIVE)
        return false;
    for (host = host != NULL ? host : scheduler->hosts; host != NULL; host = host->hh.next) {
        _cleanup_(freep) char *why = NULL;

        if (host->state != MACHINE_LOST && scheduler_machine_wants(scheduler, host->id, unit) &&
            scheduler_outcome_on(scheduler, unit, host, &why, NULL) == OUTCOME_WAITING) {
            memcpy(machine_id, host->id, MACHINE_ID_SIZE);
            return true;
        }
    }
    machine_id[0] = '\0';
    return false;
}

/* Adds the machines to which a global unit does not apply. */
static void find_unfit(struct scheduler_status *status, const struct scheduler *scheduler,
                       const struct registry_unit *unit)
{
    size_t count;
    struct machine_reason *machines = scheduler_explain(scheduler, unit, &count);

    for (size_t i = 0; i < count; i++)
        if (machines[i].reason[0] != '\0')
            machine_reasons_add(&status->unfit, scheduler, machines[i].machine_id, machines[i].reason);
    machine_reasons_free(machines, count);
}

/* A stop also waits for a machine that the global unit has ceased to fit. Returns whether it does. */
static bool add_leaving_global(struct scheduler_status *status, const struct scheduler *scheduler,
                               const struct registry_unit *unit, const struct host *host)
{
    if (unit->desired != UNIT_STATE_LOADED || host->state != MACHINE_READY ||
        !host_may_have(host, unit->name) || host_has_stray(host, unit->name))
        return false;
    set_outcome(status, OUTCOME_WAITING,
                xasprintf("waiting for the old copy on %s to stop", scheduler_hostname(scheduler, host->id)));
    return true;
}

static void status_global(struct scheduler_status *status, const struct scheduler *scheduler,
                          const struct registry_unit *unit, bool brief)
{
    bool waiting = false;
    size_t count;

    for (const struct host *host = scheduler->hosts; host != NULL && !(waiting && brief);
         host = host->hh.next)
        if (host->state != MACHINE_LOST && scheduler_machine_wants(scheduler, host->id, unit))
            waiting = add_global(status, scheduler, unit, host) || waiting;
        else
            waiting = add_leaving_global(status, scheduler, unit, host) || waiting;
    if (waiting)
        return;
    if (!brief)
        find_unfit(status, scheduler, unit);
    registry_machines(scheduler->registry, &count);
    if (status->wanted_count == 0) {
        status->machines = status->unfit;
        status->unfit = (struct machine_reasons){0};
        set_outcome(status, OUTCOME_UNPLACED, xasprintf("0 of %zu machines fit", count));
    } else if (status->machines.count > 0) {
        set_outcome(status, OUTCOME_FAILED,
                    xasprintf("failed on %zu of %zu machines", status->machines.count, status->wanted_count));
    } else {
        set_outcome(
            status, unit->desired == UNIT_STATE_LOADED ? OUTCOME_LOADED : OUTCOME_ACTIVE,
            xasprintf("on %zu machine%s", status->wanted_count, status->wanted_count == 1 ? "" : "s"));
    }
}

/* ---- any unit ---- */

/* A unit that waits for a credential without a value waits for a user. */
static void note_missing_credential(struct scheduler_status *status, const struct scheduler *scheduler,
                                    const struct registry_unit *unit)
{
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE || status->outcome != OUTCOME_WAITING)
        return;
    registry_credentials_for(scheduler->registry, &unit->requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count && status->advice == NULL; i++) {
        const struct registry_credential *credential = needed.items[i];
        const struct host *host = host_find(scheduler->hosts, unit->target);
        const struct scheduler_report *report = host_report(host, unit->name);

        if (registry_credential_is_set(credential) ||
            (!unit->requirements->global && (report == NULL || report->details->preparing[0] == '\0')))
            continue;
        status->blocked = true;
        status->advice = xasprintf("fleetctl set-credential %s", credential->name);
        set_outcome(status, OUTCOME_WAITING,
                    credential_missing_text(credential->name, (enum credential_state)credential->state));
    }
}

/* So does a unit that has stayed on a machine whose entry in a scope has lapsed. */
static void note_lapsed_credential(struct scheduler_status *status, const struct scheduler *scheduler,
                                   const struct registry_unit *unit)
{
    const struct host *host = unit != NULL ? host_find(scheduler->hosts, unit->target) : NULL;
    const struct scheduler_report *report = unit != NULL ? host_report(host, unit->name) : NULL;
    const struct registry_credential *denied;
    const char *hostname;

    if (report == NULL || report->details->preparing[0] == '\0' || status->outcome != OUTCOME_WAITING ||
        status->advice != NULL)
        return;
    denied =
        registry_denied_credential(scheduler->registry, &unit->requirements->credentials, host->id, false);
    if (denied == NULL || !scope_is_lapsed(scope_state_of(&denied->only_on, host->id)))
        return;
    hostname = scheduler_hostname(scheduler, host->id);
    status->blocked = true;
    status->advice = credential_readmit_command(denied->name, hostname);
    set_outcome(status, OUTCOME_WAITING, credential_lapsed_text(denied->name, hostname));
}

struct scheduler_status *scheduler_status_with(const struct scheduler *scheduler, const char *name,
                                               size_t machines_max)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    struct scheduler_status *status = NEW0(struct scheduler_status);

    set_report(status, NULL);
    status->result = "";
    if (unit == NULL)
        status_unwanted(status, scheduler, name, OUTCOME_GONE);
    else if (unit->desired == UNIT_STATE_INACTIVE && unit->runs.finished != RUN_NONE)
        status_finished(status, scheduler, unit);
    else if (unit->desired == UNIT_STATE_INACTIVE)
        status_unwanted(status, scheduler, name, OUTCOME_INACTIVE);
    else if (unit->requirements->global)
        status_global(status, scheduler, unit, machines_max == 0);
    else if (find_homeless(scheduler, unit) != NULL)
        status_homeless(status, scheduler, find_homeless(scheduler, unit));
    else if (scheduler->leads && !scheduler->placing.off && scheduler_must_fall_back(scheduler, unit))
        set_outcome(status, OUTCOME_WAITING, xstrdup("about to roll back to its old revision"));
    else if (unit->target[0] != '\0')
        status_placed(status, scheduler, unit);
    else if (unit->desired == UNIT_STATE_LOADED && previous_host(scheduler, unit) != NULL)
        set_outcome(status, OUTCOME_WAITING,
                    xasprintf("waiting for the old copy on %s to stop",
                              scheduler_hostname(scheduler, previous_host(scheduler, unit)->id)));
    else if (unit->requirements->placement.scheduler != NULL)
        status_to_be_placed(status, scheduler, unit);
    else
        status_unplaced(status, scheduler, unit, machines_max);
    note_missing_credential(status, scheduler, unit);
    note_lapsed_credential(status, scheduler, unit);
    if (scheduler->leads && machines_max > 0)
        scheduler_add_unreachable(scheduler, name, &status->unheard);
    return status;
}

struct scheduler_status *scheduler_status_new(const struct scheduler *scheduler, const char *name)
{
    return scheduler_status_with(scheduler, name, SIZE_MAX);
}

void scheduler_status_free(struct scheduler_status *status)
{
    if (status == NULL)
        return;
    machine_reasons_free(status->machines.items, status->machines.count);
    machine_reasons_free(status->skipped.items, status->skipped.count);
    machine_reasons_free(status->unheard.items, status->unheard.count);
    machine_reasons_free(status->unfit.items, status->unfit.count);
    free(status->active_state);
    free(status->sub_state);
    free(status->reason);
    free(status->advice);
    free(status);
}
