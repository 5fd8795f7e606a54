/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/gate.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetd/scheduler/assignments.h"
#include "fleetd/scheduler/checked_report_fields.h"
#include "fleetd/scheduler/state.h"
#include "units/name.h"

static struct checked_report *checked_report_new(const Fleet__UnitReport *message, enum standing standing)
{
    struct checked_report *report = xcalloc(1, sizeof *report + message->n_ended_runs * sizeof(bool));

    report->message = message;
    report->standing = standing;
    return report;
}

/* ---- rejections ---- */

/* Takes 'why'. */
static void note_rejection(struct host *host, char *why)
{
    free(host->gate.rejected_why);
    host->gate.rejected_why = why;
    host->gate.rejected_count++;
}

static void note_unassigned(struct host *host, const char *unit)
{
    note_rejection(host, xasprintf("%.256s is not assigned to it, and it is told to remove the unit", unit));
}

static void log_rejections(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    struct host_gate *gate = &host->gate;

    if (gate->rejected_count == 0 ||
        (gate->logged_ms != 0 && scheduler->now_ms - gate->logged_ms < GATE_LOG_MS))
        return;
    effects_add_log(out, NEWS_REPORTS_REFUSED, LOG_WARNING, host->id, NULL, "",
                    "Machine %s (%s) sent %" PRIu64 " unexpected report%s: %s", host->id,
                    scheduler_hostname(scheduler, host->id), gate->rejected_count,
                    gate->rejected_count == 1 ? "" : "s", gate->rejected_why);
    gate->rejected_count = 0;
    gate->logged_ms = scheduler->now_ms > 0 ? scheduler->now_ms : 1;
}

void gate_answer(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    /* A first share that is still to come removes all units that it does not name. */
    if (host->gate.unwanted.count > 0 && !host->share_held) {
        struct effect *share = effects_add(out, EFFECT_SHARE);

        memcpy(share->machine_id, host->id, sizeof share->machine_id);
        share->share_number = ++host->share_count;
        strlist_copy(&share->removed, &host->gate.unwanted);
    }
    strlist_done(&host->gate.unwanted);
    host->gate.unwanted = (struct strlist){0};
    log_rejections(scheduler, host, out);
}

/* ---- runs and timers ---- */

static bool is_listed(const struct registry_unit *unit, const struct host *host)
{
    return streq(unit->target, host->id) || registry_previous_on(unit, host->id) != NULL;
}

/* A machine that was given up may tell how the runs have ended that were recorded as interrupted. After a
 * restore from a backup, a run may have a later generation than its unit. */
static bool run_counts(const struct scheduler *scheduler, const struct host *host,
                       const struct registry_unit *unit, enum standing standing, const Fleet__Run *message)
{
    const struct registry_run run = registry_run_from(message);

    if (unit->requirements->global)
        return standing != REJECTED;
    if (run.generation > registry_version(scheduler->registry) || run.result == RUN_NONE)
        return false;
    if (standing == ASSIGNED || is_listed(unit, host))
        return true;
    for (size_t i = 0; i < unit->runs.count; i++) {
        const struct registry_run *known = &unit->runs.items[i];

        if (streq(known->machine_id, host->id) && known->generation == run.generation &&
            (known->result == RUN_INTERRUPTED || scheduler->now_ms < host->gate.strays_until_ms))
            return true;
    }
    return false;
}

/* A timer's previous machine may report its last run until the next machine has the timer. So may a machine
 * that the registry has forgotten, or the next one would repeat that run; but only a run in the past. */
static bool timer_counts(const struct scheduler *scheduler, struct host *host,
                         const struct registry_unit *unit, enum standing standing,
                         const Fleet__TimerReport *timer)
{
    const struct host *target = host_find(scheduler->hosts, unit->target);
    const uint64_t wall_ms = scheduler_wall_ms(scheduler);
    const uint64_t last_ms = later_ms(timer->planned_wall_ms, timer->triggered_wall_ms);

    if (unit->requirements->global ||
        (target != NULL && target != host && host_is_assigned(target, unit->name, 0)))
        return false;
    if (standing != ASSIGNED)
        return standing == STRAY && host->gate.excused && last_ms <= wall_ms;
    if (last_ms <= wall_ms + TIMER_AHEAD_MS)
        return true;
    note_rejection(host,
                   xasprintf("the last run of %s is more than an hour ahead of the leader's clock, and is "
                             "not recorded. Check the clocks of both hosts",
                             unit->name));
    return false;
}

/* ---- dynamic ports ---- */

/* A machine must not send the clients of a service to a privileged port, such as that of its sshd. The
 * announced port itself is allowed: a unit that gets DynamicPort=yes listens on it until it restarts, and
 * names use only the ports that the unit's file announces. */
static bool ports_are_valid(Fleet__DynamicPort *const *ports, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if ((ports[i]->port < DYNAMIC_PORT_MIN && ports[i]->port != ports[i]->announced) ||
            ports[i]->port > UINT16_MAX)
            return false;
    return count <= PORT_KEYS_MAX;
}

static void check_ports(struct host *host, struct checked_report *report)
{
    const Fleet__UnitReport *message = report->message;

    if (ports_are_valid(message->ports, message->n_ports) &&
        (message->surge == NULL || ports_are_valid(message->surge->ports, message->surge->n_ports)))
        return;
    note_rejection(host, xasprintf("%.256s has invalid dynamic ports, and gets no clients", message->name));
    report->without_ports = *message;
    report->without_ports.n_ports = 0;
    report->without_ports.surge = NULL;
    report->message = &report->without_ports;
}

static struct checked_report *check(const struct scheduler *scheduler, struct host *host,
                                    const Fleet__UnitReport *message, enum standing standing)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, message->name);
    struct checked_report *report = checked_report_new(message, standing);

    check_ports(host, report);
    if (unit == NULL)
        return report;
    for (size_t i = 0; i < message->n_ended_runs; i++)
        report->run_counts[i] = run_counts(scheduler, host, unit, standing, message->ended_runs[i]);
    report->timer_counts =
        message->timer != NULL && timer_counts(scheduler, host, unit, standing, message->timer);
    return report;
}

/* ---- reports within a session ---- */

static bool is_unit_name(const char *name)
{
    return unit_name_check_stored(name, NULL) >= 0;
}

struct checked_report *gate_check(struct scheduler *scheduler, struct host *host,
                                  const Fleet__UnitReport *message)
{
    if (host_may_have(host, message->name))
        return check(scheduler, host, message, host_has_stray(host, message->name) ? STRAY : ASSIGNED);
    if (!message->gone) {
        note_unassigned(host, message->name);
        if (host->gate.unwanted.count < REPORTS_UNKNOWN_MAX && is_unit_name(message->name))
            strlist_add(&host->gate.unwanted, message->name);
    }
    return check(scheduler, host, message, REJECTED);
}

struct checked_report *gate_pass_local(const Fleet__UnitReport *message)
{
    return checked_report_new(message, ASSIGNED);
}

/* ---- reports that open a session ---- */

void gate_note_machine(const struct scheduler *scheduler, struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    if (machine != NULL && host->session_id == 0 && (machine->lost_confirmed || machine->awaited))
        host->gate.dropped = true;
}

/* Whether the registry may have forgotten units that the host really has. A new history has lost the last
 * part of the old one. */
static bool was_dropped(const struct scheduler *scheduler, const struct host *host)
{
    return host->gate.dropped || (host->unlisted && (!host->called || host->state == MACHINE_LOST)) ||
           (!host->called && registry_version(scheduler->registry) >= REGISTRY_VERSION_LEAP);
}

static bool time_stands_still(const struct host *host)
{
    return host->gate.excused && host->state != MACHINE_READY;
}

static void set_time_for_strays(const struct scheduler *scheduler, struct host *host)
{
    struct host_gate *gate = &host->gate;
    const uint64_t now_ms = scheduler->now_ms;

    gate_note_machine(scheduler, host);
    if (was_dropped(scheduler, host)) {
        gate->excused = true;
        gate->strays_until_ms = now_ms + GATE_STRAY_WAIT_MS;
        gate->stop_ms = 0;
    } else if (!host->called) {
        gate->strays_until_ms = now_ms + scheduler->ttl_ms;
    } else if (time_stands_still(host) && host->stray_count > 0) {
        gate->strays_until_ms += now_ms > host->heard_ms ? now_ms - host->heard_ms : 0;
    } else if (now_ms >= gate->strays_until_ms) {
        gate->excused = false;
    }
    gate->dropped = false;
}

/* This leader knows what it has assigned to a host that has called it. For any other host, the registry says
 * what an earlier leader may have assigned. */
static bool was_assigned(const struct scheduler *scheduler, const struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    if (unit != NULL && is_listed(unit, host))
        return true;
    if (host->called)
        return (host_may_have(host, name) && !host_has_stray(host, name)) ||
               (host_had(host, name) && !host->unlisted);
    if (unit != NULL && unit->requirements->global && !host->removed)
        return false;
    return registry_may_have_had(scheduler->registry, name, host->id);
}

static enum standing standing_at_opening(const struct scheduler *scheduler, struct host *host,
                                         const Fleet__UnitReport *message)
{
    const char *name = message->name;
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    if (was_assigned(scheduler, host, name))
        return ASSIGNED;
    if (message->gone) /* It only has runs to report. */
        return REJECTED;
    /* The plan for the returned host says whether the unit fits it. Then the first share assigns the unit. */
    if (unit != NULL && unit->requirements->global && !host->removed)
        return STRAY;
    note_unassigned(host, name);
    return !host->removed && scheduler->now_ms < host->gate.strays_until_ms && is_unit_name(name) ? STRAY
                                                                                                  : REJECTED;
}

struct checked_report **gate_check_opening(struct scheduler *scheduler, struct host *host,
                                           Fleet__UnitReport *const *messages, size_t count)
{
    struct checked_report **reports = xcalloc(count, sizeof(struct checked_report *));

    set_time_for_strays(scheduler, host);
    for (size_t i = 0; i < count; i++)
        reports[i] = check(scheduler, host, messages[i], standing_at_opening(scheduler, host, messages[i]));
    return reports;
}

/* ---- the end of the wait ---- */

/* The registry does not list the machines that still stop an unloaded global unit. Such a copy keeps nothing
 * from starting elsewhere, and a user may wait for its end, so it gets the time to stop. An excused machine
 * has that time already. */
static uint64_t stray_due_ms(const struct scheduler *scheduler, const struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const bool is_unloaded_global =
        unit != NULL && unit->requirements->global && unit->desired == UNIT_STATE_INACTIVE;

    if (is_unloaded_global && !host->gate.excused && !host->removed)
        return host->gate.strays_until_ms + GATE_STRAY_WAIT_MS;
    return host->gate.strays_until_ms;
}

static uint64_t strays_due_ms(const struct scheduler *scheduler, const struct host *host)
{
    uint64_t due_ms = UINT64_MAX;

    if (host->stray_count == 0 || time_stands_still(host))
        return UINT64_MAX;
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        if (entry->stray)
            due_ms = earlier_ms(due_ms, stray_due_ms(scheduler, host, entry->unit));
        if (due_ms == host->gate.strays_until_ms)
            break; /* None is earlier. */
    }
    return due_ms;
}

/* Adds the longest stop time of the strays. That is looked up as late as possible, because a unit that the
 * registry has lost may be submitted again meanwhile. Until then it may have any stop time. */
static void add_stop_time(const struct scheduler *scheduler, struct host *host)
{
    struct host_gate *gate = &host->gate;

    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);
        const uint64_t stop_ms = unit != NULL ? unit->stop_ms : REQUIREMENTS_STOP_MAX_MS;

        if (entry->stray && stop_ms > gate->stop_ms) {
            gate->strays_until_ms += stop_ms - gate->stop_ms;
            gate->stop_ms = stop_ms;
        }
    }
}

static void end_stray(struct scheduler *scheduler, struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    scheduler_mark(scheduler, name);
    if (unit != NULL && scheduler_machine_wants(scheduler, host->id, unit)) {
        host_adopt_stray(host, name);
        return;
    }
    note_rejection(host, xasprintf("%s is not assigned to it, and the leader no longer waits for it to stop "
                                   "there",
                                   name));
    host_forget_unit(host, name);
}

void gate_review_strays(struct scheduler *scheduler, struct effects *out)
{
    HOST_FOREACH (host, &scheduler->index.busy) {
        struct host_report *entry, *next;

        if (host->gate.excused && scheduler->now_ms >= strays_due_ms(scheduler, host))
            add_stop_time(scheduler, host);
        if (scheduler->now_ms < strays_due_ms(scheduler, host))
            continue;
        DL_FOREACH_SAFE2 (host->reports, entry, next, hh.next)
            if (entry->stray && scheduler->now_ms >= stray_due_ms(scheduler, host, entry->unit))
                end_stray(scheduler, host, entry->unit);
        host->gate.excused = host->unlisted = false;
        if (host->conflict_waits)
            scheduler_mark_unassigned(scheduler, host);
        scheduler_replan(scheduler); /* It has counted what the strays reserve. */
        log_rejections(scheduler, host, out);
    }
}

uint64_t gate_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t deadline_ms = UINT64_MAX;

    HOST_FOREACH (host, &scheduler->index.busy)
        deadline_ms = earlier_ms(deadline_ms, strays_due_ms(scheduler, host));
    return deadline_ms;
}
