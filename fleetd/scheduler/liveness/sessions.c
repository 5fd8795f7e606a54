/* SPDX-License-Identifier: Apache-2.0 */
/* The sessions of machines with the leader: what machines report in them, and how they begin and end. */
#include <config.h>

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/assignments.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/drains/shutdown.h"
#include "fleetd/scheduler/events/crashes.h"
#include "fleetd/scheduler/gate.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/timers.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/placement/decide.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/prepare/digests.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/problems/restarts.h"
#include "fleetd/scheduler/problems/spare_room.h"
#include "fleetd/scheduler/state.h"
#include "fleetd/scheduler/turn.h"

/* Returns whether the unit's state on the host has changed. */
static bool take_report(struct scheduler *scheduler, struct host *host, const struct checked_report *report,
                        struct effects *out)
{
    const char *unit = checked_report_unit(report);
    const struct scheduler_report *before = host_report(host, unit);
    const int64_t restarts = before != NULL ? (int64_t)before->restarts : -1;

    scheduler_take_runs(scheduler, host, report, out);
    scheduler_take_timer(scheduler, report);
    if (checked_report_state(report) != NULL && !checked_report_is_stray(report))
        scheduler_take_digest(scheduler, host, unit, checked_report_state(report)->resolved);
    if (!host_set_report(host, report, registry_unit(scheduler->registry, unit) != NULL))
        return false;
    restarts_count(scheduler, host, unit, restarts);
    return true;
}

static void note_message(struct host *host, uint64_t now_ms)
{
    host->heard_ms = host->message_ms = now_ms;
}

void scheduler_session_open(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                            Fleet__UnitReport *const *reports, size_t report_count, bool was_booted,
                            bool shuts_down, uint64_t now_ms, struct effects *out)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);
    _cleanup_(freep) struct checked_report **checked = NULL;
    _cleanup_(freep) struct running_job *jobs = NULL;
    size_t job_count;
    struct host *host;

    assert(session_id != 0);
    if (!scheduler->leads ||
        ((machine == NULL || !machine->registered) && !scheduler_awaits_removed(scheduler, machine_id))) {
        struct effect *drop = effects_add(out, EFFECT_DROP);

        snprintf(drop->machine_id, sizeof drop->machine_id, "%s", machine_id);
        return;
    }
    scheduler_begin_turn(scheduler, now_ms, 0);
    host = host_get(&scheduler->hosts, &scheduler->index, machine_id, now_ms);
    if (host->state == MACHINE_LOST)
        effects_add_log(out, NEWS_MACHINE_BACK, LOG_NOTICE, machine_id, NULL, "", "Machine %s (%s) is back",
                        machine_id, scheduler_hostname(scheduler, machine_id));
    checked = gate_check_opening(scheduler, host, reports, report_count);
    host_attend(host);
    host->session_id = session_id;
    host->stand_in_ms = 0;
    host->diagnosis.trouble[0] = '\0';
    host->called = true;
    host->missed_pings = 0;
    host->is_unresponsive = false;
    note_message(host, now_ms);
    scheduler_mark_held(scheduler, host);
    jobs = scheduler_running_jobs(scheduler, host, &job_count);
    host_forget_reports(host);
    host_forget_units(host);
    for (size_t i = 0; i < report_count; i++) {
        take_report(scheduler, host, checked[i], out);
        checked_report_free(checked[i]);
    }
    if (was_booted)
        host->health = (struct host_health){0};
    if (machine != NULL)
        scheduler_find_vanished(scheduler, host, jobs, job_count, was_booted);
    if (was_booted && machine != NULL)
        scheduler_find_forgotten(scheduler, host);
    host->unlisted = host->gate.excused && scheduler_has_unlisted(scheduler, host);
    gate_answer(scheduler, host, out);
    host->is_stopping = host->is_stopping && !was_booted && shuts_down;
    host->awaits_last_rounds = false;
    scheduler_shutdown_set(scheduler, host, shuts_down, 0);
    scheduler_set_host_state(scheduler, host, MACHINE_READY);
    scheduler_mark_host(scheduler, host);
    scheduler_find_failures(scheduler, host, out);
    scheduler_begin_shares(scheduler, host, out);
    scheduler_end_turn(scheduler, now_ms, out);
}

static struct host *host_of_session(struct scheduler *scheduler, const char *machine_id, uint64_t session_id)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;

    return host != NULL && host->session_id == session_id ? host : NULL;
}

/* Whether the unit stays on its machine for now. A timer's job is not being changed while it runs. */
static bool is_busy(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_is_being_changed(scheduler, unit) || scheduler_is_at_work(scheduler, unit);
}

/* Whether the unit is to leave the host as soon as it is not busy there any more. */
static bool waits_to_leave(const struct scheduler *scheduler, const struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    return unit != NULL && streq(unit->target, host->id) &&
           (scheduler_is_drained(scheduler, unit) || scheduler_leaves_failing(scheduler, unit)) &&
           is_busy(scheduler, unit);
}

static bool somebody_waits(const struct scheduler *scheduler)
{
    return registry_index_count(scheduler->registry, INDEX_UNPLACED, "") > 0;
}

/* Room on a machine that takes no units helps no planned move. */
static bool may_free_awaited_room(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    return somebody_waits(scheduler) ||
           (machine != NULL && scheduler_drain_cause(scheduler, machine) == NULL &&
            capacity_is_awaited(scheduler));
}

/* Whether the unit cannot run on its new machine, and its old copy is active on this host. */
static bool may_return_to(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    return scheduler_avoids(scheduler, unit, unit->target) != NULL && scheduler_home(scheduler, unit) == host;
}

/* Whether the host's report decides if the unit is bound to it (scheduler_binding()). */
static bool is_empty_home(const struct scheduler *scheduler, const struct host *host, const char *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit);

    return home != NULL && home->stage == HOME_EMPTY && streq(home->machine_id, host->id);
}

/* A report that differs from the unit's last one was stored. 'was_failing' and 'was_busy' describe the
 * last one. */
static void handle_report(struct scheduler *scheduler, struct host *host, const char *name, bool was_failing,
                          bool was_busy, struct effects *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct scheduler_report *report = host_report(host, name);

    scheduler_mark_on(scheduler, name, host);
    /* The unit may have waited for the end of the change, or of its run, to leave. */
    if (was_busy && !is_busy(scheduler, unit))
        scheduler_replan(scheduler);
    if (!copy_may_run(report) && may_free_awaited_room(scheduler, host))
        scheduler_replan(scheduler); /* Perhaps for what the unit has used. */
    if (unit != NULL && (may_return_to(scheduler, host, unit) || is_empty_home(scheduler, host, name)))
        scheduler_replan(scheduler);
    if (report == NULL)
        spare_room_note_change(scheduler);
    if (unit != NULL && !was_failing && copy_is_failing(report))
        scheduler_count_failure(scheduler, host, unit, out);
    if (unit == NULL || !scheduler_needs_update(scheduler, unit))
        return;
    if (registry_in_handover(unit) &&
        somebody_waits(scheduler)) { /* Perhaps for the memory of the old copy. */
        scheduler_replan(scheduler);
    } else if (scheduler->placing.updates_due_ms == UINT64_MAX) {
        scheduler->placing.updates_due_ms = scheduler->now_ms + SCHEDULER_UPDATES_MS;
    }
}

/* While a start waits, the leader cannot repeat the unit's load before the host has reported that load. So
 * the host may have missed a credential or a variable. */
static void repeat_late_load(struct scheduler *scheduler, struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    if (unit != NULL && scheduler_is_still_loaded(host, unit) &&
        !host_is_assigned(host, name, scheduler_generation_on(host, unit)))
        scheduler_mark_on(scheduler, name, host)->environment = true;
}

void scheduler_session_report(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                              Fleet__UnitReport *const *reports, size_t report_count, uint64_t now_ms,
                              struct effects *out)
{
    struct host *host = host_of_session(scheduler, machine_id, session_id);

    if (host == NULL)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    note_message(host, now_ms);
    host_attend(host);
    for (size_t i = 0; i < report_count; i++) {
        const struct scheduler_report *before = host_report(host, reports[i]->name);
        const bool has_advanced = !copy_is_at(before, reports[i]->generation);
        /* A failed start is reported twice. The first report still has the old generation, and does not
         * count; the second one, when the host has carried out the new generation, is a new failure. */
        bool was_failing = copy_is_failing(before) && !has_advanced;
        bool was_busy = waits_to_leave(scheduler, host, reports[i]->name);
        _cleanup_(checked_report_freep) struct checked_report *checked =
            gate_check(scheduler, host, reports[i]);

        scheduler_detect_crash(scheduler, host, reports[i]);
        scheduler_detect_interruption(scheduler, host, reports[i]);
        if (!take_report(scheduler, host, checked, out))
            continue;
        handle_report(scheduler, host, reports[i]->name, was_failing, was_busy, out);
        if (has_advanced)
            repeat_late_load(scheduler, host, reports[i]->name);
        if (reports[i]->gone && host->conflict_waits)
            scheduler_mark_unassigned(scheduler, host);
    }
    host->unlisted = host->unlisted && scheduler_has_unlisted(scheduler, host);
    gate_answer(scheduler, host, out);
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_session_preparation(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                                   const Fleet__PreparationReport *report, uint64_t now_ms,
                                   struct effects *out)
{
    struct host *host = host_of_session(scheduler, machine_id, session_id);
    const bool resolves = host != NULL && prepare_request_takes_digest(scheduler, host, report);

    if (host == NULL || !(prepare_request_update(scheduler, host, report) || resolves))
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    if (resolves)
        scheduler_take_digest(scheduler, host, report->unit, report->resolved);
    scheduler_mark(scheduler, report->unit);
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_session_heard(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                             uint64_t now_ms)
{
    struct host *host = host_of_session(scheduler, machine_id, session_id);

    if (host == NULL)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    note_message(host, now_ms);
    host->missed_pings = 0;
    scheduler_watch_silence(scheduler, host);
}

void scheduler_session_shutdown(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                                bool begins, uint64_t wait_ms, uint64_t now_ms, struct effects *out)
{
    struct host *host = host_of_session(scheduler, machine_id, session_id);

    if (host == NULL)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    note_message(host, now_ms);
    if (begins != (host->shutdown != SHUTDOWN_NONE))
        effects_add_log(
            out, NEWS_SHUTDOWN, LOG_NOTICE, host->id, NULL, "",
            begins ? "Machine %s (%s) is shutting down: moving its units to other machines where possible"
                   : "Machine %s (%s) has cancelled its shutdown: it accepts units again",
            host->id, scheduler_hostname(scheduler, host->id));
    scheduler_shutdown_set(scheduler, host, begins, wait_ms);
    scheduler_mark_host(scheduler, host);
    scheduler_mark_unplaced(scheduler);
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_session_stopping(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                                uint64_t now_ms, struct effects *out)
{
    struct host *host = host_of_session(scheduler, machine_id, session_id);

    if (host == NULL)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    note_message(host, now_ms);
    scheduler_shutdown_set_stopping(scheduler, host);
    scheduler_end_turn(scheduler, now_ms, out);
}

/* A machine that has just joined may call before scheduler_registry_changed() has told of it. */
static struct host *host_of_member(struct scheduler *scheduler, const char *machine_id, uint64_t now_ms)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);

    if (!scheduler->leads)
        return NULL;
    return machine != NULL && machine->registered
               ? host_get(&scheduler->hosts, &scheduler->index, machine_id, now_ms)
               : host_find(scheduler->hosts, machine_id);
}

static struct machine_capacity read_capacity(const Fleet__HostCapacity *message)
{
    if (message == NULL)
        return (struct machine_capacity){0};
    return (struct machine_capacity){
        .known = true,
        .installed = message->installed_memory,
        .memory = message->memory,
        .cpu = message->cpu,
        .other_memory = message->other_memory,
        .other_cpu = message->other_cpu,
    };
}

void scheduler_set_capacity(struct scheduler *scheduler, const char *machine_id,
                            const Fleet__HostCapacity *message, uint64_t now_ms, struct effects *out)
{
    struct host *host = host_of_member(scheduler, machine_id, now_ms);
    struct machine_capacity told;
    struct plan_capacity before, now;

    if (host == NULL)
        return;
    told = host->capacity;
    before = capacity_for_units(&told);
    host->capacity = read_capacity(message);
    host_outdate(host);
    spare_room_note_change(scheduler);
    if (told.memory != host->capacity.memory || told.cpu != host->capacity.cpu)
        scheduler_forget_plan(scheduler); /* Somebody has changed fleet.conf, and may ask for the effect. */
    now = capacity_for_units(&host->capacity);
    /* A machine that becomes READY makes a new plan necessary anyway. */
    if (host->state != MACHINE_READY || !capacity_helps(scheduler, &before, &now))
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    scheduler_replan(scheduler);
    if (scheduler_plan(scheduler)->change_count > 0)
        scheduler_mark_unplaced(scheduler);
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_session_closed(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                              uint64_t now_ms, struct effects *out)
{
    struct host *host = host_of_session(scheduler, machine_id, session_id);

    service_forget_session(scheduler, machine_id, session_id);
    if (host == NULL)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    /* Its assignments stay: the machine may have those units until it reports what it has. */
    host->session_id = 0;
    host_attend(host);
    scheduler_set_host_state(scheduler, host, MACHINE_SUSPECTED);
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_local_reports(struct scheduler *scheduler, const char *machine_id,
                             Fleet__UnitReport *const *reports, size_t report_count)
{
    struct host *host;

    if (scheduler->leads)
        return;
    host = host_get(&scheduler->hosts, &scheduler->index, machine_id, 0);
    for (size_t i = 0; i < report_count; i++) {
        _cleanup_(checked_report_freep) struct checked_report *checked = gate_pass_local(reports[i]);

        host_set_report(host, checked, registry_unit(scheduler->registry, reports[i]->name) != NULL);
    }
}

void scheduler_watch_services(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                              const Fleet__WatchServices *message, uint64_t now_ms, struct effects *out)
{
    const struct host *host = host_of_session(scheduler, machine_id, session_id);
    struct service_watcher *watcher;

    if (host == NULL || host->removed)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    watcher = service_watcher_get(scheduler, machine_id, session_id);
    for (size_t i = 0; i < message->n_removed; i++)
        service_unwatch(scheduler, watcher, message->removed[i]);
    for (size_t i = 0; i < message->n_added; i++)
        if (strlen(message->added[i]) <= WATCHED_NAME_MAX)
            service_watch(scheduler, watcher, message->added[i]);
    scheduler_end_turn(scheduler, now_ms, out);
}
