/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/shutdown.h"

#include <string.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/mirrors/state.h"
#include "fleetd/scheduler/mirrors/switchover.h"
#include "fleetd/scheduler/placement/plan.h"
#include "raftstore/registry/reboots/reboots.h"

/* How long to wait after a machine has announced its shutdown before its units move. One command may shut
 * down several machines: the others announce it meanwhile, and no unit moves from one of them to the next. A
 * machine delays its shutdown for 5 s in all, unless that was configured to be longer, so this is a small
 * part. */
#define GATHER_MS 300u

/* For a machine that does not say how long it waits: logind's default. */
#define USUAL_WAIT_MS 5000u

void scheduler_shutdown_set(struct scheduler *scheduler, struct host *host, bool begins, uint64_t wait_ms)
{
    if (!begins)
        host->shutdown = SHUTDOWN_NONE;
    else if (host->shutdown == SHUTDOWN_READY)
        host->shutdown = SHUTDOWN_MOVING; /* The machine may not have received the EFFECT_SHUTDOWN_READY. */
    else if (host->shutdown == SHUTDOWN_NONE) {
        host->shutdown = SHUTDOWN_BEGUN;
        host->proposed = MACHINE_EXPECTED; /* The registry gets this news at once. */
        host->shutdown_ms = scheduler->now_ms;
        host->shutdown_half_ms = scheduler->now_ms + (wait_ms > 0 ? wait_ms : USUAL_WAIT_MS) / 2;
    }
    scheduler_index_drained(scheduler, host);
    scheduler_forget_plan(scheduler);
}

void scheduler_shutdown_set_stopping(struct scheduler *scheduler, struct host *host)
{
    host->is_stopping = host->awaits_last_rounds = true;
    host->proposed = MACHINE_EXPECTED;
    scheduler_forget_plan(scheduler);
    scheduler_mark_host(scheduler, host);
    mirrors_hurry(scheduler, host->id);
}

/* Whether the host counts among the machines that are up, or are being shut down. A missing machine does not,
 * for it could not take over any unit, unless it has announced its shutdown before. */
static bool is_counted(const struct host *host)
{
    return host->state == MACHINE_MISSING ? host->shutdown != SHUTDOWN_NONE : host->state != MACHINE_LOST;
}

/* If most machines are being shut down, the few others are not meant to run everything. Units would also move
 * again and again, as one machine after the other goes down, until all of them are on the last one. */
static bool are_most_shut_down(const struct scheduler *scheduler, size_t *ret_down, size_t *ret_of)
{
    *ret_down = *ret_of = 0;
    HOST_FOREACH (host, &scheduler->index.busy)
        *ret_down += !host->removed && is_counted(host) && host->shutdown != SHUTDOWN_NONE &&
                     !machine_is_down_as_planned(registry_machine(scheduler->registry, host->id));
    for (const struct host *host = scheduler->hosts; host != NULL && *ret_of <= 2 * *ret_down;
         host = host->hh.next)
        *ret_of += !host->removed && is_counted(host);
    return *ret_down > 1 && 2 * *ret_down > *ret_of;
}

static void update_brake(struct scheduler *scheduler, struct effects *out)
{
    size_t down, of;

    if (are_most_shut_down(scheduler, &down, &of) == scheduler->brakes.shutdown)
        return;
    scheduler->brakes.shutdown = !scheduler->brakes.shutdown;
    HOST_FOREACH (host, &scheduler->index.busy)
        if (host->shutdown > SHUTDOWN_BEGUN) /* The brake decides whether its units count as drained. */
            scheduler_mark_host(scheduler, host);
    scheduler_replan(scheduler);
    if (scheduler->brakes.shutdown)
        effects_add_log(out, NEWS_SHUTDOWN, LOG_NOTICE, "", NULL, "",
                        "%zu of %zu machines are shutting down at the same time: their units are not moved",
                        down, of);
}

void scheduler_shutdown_update(struct scheduler *scheduler, struct effects *out)
{
    update_brake(scheduler, out);
    HOST_FOREACH (host, &scheduler->index.busy) {
        if (host->shutdown != SHUTDOWN_BEGUN || scheduler->now_ms < host->shutdown_ms + GATHER_MS)
            continue;
        host->shutdown = SHUTDOWN_MOVING;
        mirrors_hurry(scheduler, host->id);
        scheduler_forget_plan(scheduler);
        scheduler_mark_host(scheduler, host);
    }
}

uint64_t scheduler_shutdown_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t deadline = UINT64_MAX;

    HOST_FOREACH (host, &scheduler->index.busy)
        if (host->shutdown == SHUTDOWN_BEGUN && host->shutdown_ms + GATHER_MS < deadline)
            deadline = host->shutdown_ms + GATHER_MS;
    return deadline;
}

/* ---- the end of the delay ---- */

static bool has_failed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    return copy_outcome_for(report, unit, unit->generation) == OUTCOME_FAILED;
}

/* Whether the host must keep the unit until another machine has it. */
static bool is_moving(const struct scheduler *scheduler, const struct host *host, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    return unit != NULL && !unit->requirements->global && unit->desired != UNIT_STATE_INACTIVE &&
           unit->target[0] != '\0' && !streq(unit->target, host->id) &&
           !scheduler_handover_is_done(scheduler, unit) && !has_failed(scheduler, unit);
}

static bool any_is_moving(const struct scheduler *scheduler, const struct host *host)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        if (is_moving(scheduler, host, entry->unit))
            return true;
    for (const struct assignment *assignment = host->assignments; assignment != NULL;
         assignment = assignment->hh.next)
        if (is_moving(scheduler, host, assignment->unit))
            return true;
    return false;
}

static bool has_units(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        if (streq(unit->target, host->id) ||
            (scheduler_keeper(scheduler, unit) == host && scheduler_may_fall_back(scheduler, unit)))
            return true;
    return false;
}

static bool is_done(const struct scheduler *scheduler, const struct host *host)
{
    /* The command in flight may still place units on this host. */
    if (any_is_moving(scheduler, host) || scheduler->proposals[PROPOSAL_SCHEDULE].in_flight)
        return false;
    if (scheduler->placing.off || scheduler->brakes.shutdown || !has_units(scheduler, host))
        return true;
    return host->shutdown == SHUTDOWN_MOVING && !scheduler->placing.wanted &&
           !scheduler_runs_any_job(scheduler, host) && !scheduler_drain_goes_on(scheduler, host->id);
}

static char *staying_reason(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct drain *drain =
        scheduler->placing.off || scheduler->brakes.shutdown ? NULL : scheduler_drain(scheduler);
    const char *why = drain != NULL ? scheduler_pending_reason(drain->plan, unit->name) : "";

    if (scheduler->placing.off)
        return xstrdup("scheduling is disabled: the leader has disable_engine set");
    if (scheduler->brakes.shutdown)
        return xstrdup("most machines are shutting down at the same time");
    if (registry_binding(scheduler->registry, unit) != NULL)
        return xasprintf("it is the home of %s (Sticky=)", registry_binding(scheduler->registry, unit)->unit);
    return why[0] != '\0' ? xstrdup(why)
                          : xstrdup("a unit that it is co-located with cannot move (MachineOf=)");
}

static void log_staying_units(const struct scheduler *scheduler, const struct host *host, struct effects *out)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id) {
        _cleanup_(freep) char *why = NULL;

        if (streq(unit->target, host->id))
            why = staying_reason(scheduler, unit);
        else if (host_may_have(host, unit->name) && registry_in_handover(unit) && has_failed(scheduler, unit))
            why = xasprintf("it failed on %s", scheduler_hostname(scheduler, unit->target));
        if (why != NULL)
            effects_add_log(out, NEWS_STAYS, LOG_WARNING, host->id, unit->name, why,
                            "%s stays on %s, which is shutting down: %s", unit->name,
                            scheduler_hostname(scheduler, host->id), why);
    }
}

void scheduler_shutdown_release(struct scheduler *scheduler, struct effects *out)
{
    HOST_FOREACH (host, &scheduler->index.busy) {
        const bool is_delayed = host->shutdown == SHUTDOWN_BEGUN || host->shutdown == SHUTDOWN_MOVING;

        if (host->session_id == 0 || host->state != MACHINE_READY ||
            !(host->awaits_last_rounds || (is_delayed && is_done(scheduler, host))) ||
            switchovers_delay(scheduler, host))
            continue;
        host->awaits_last_rounds = false;
        memcpy(effects_add(out, EFFECT_SHUTDOWN_READY)->machine_id, host->id, sizeof host->id);
        if (!is_delayed)
            continue;
        host->shutdown = SHUTDOWN_READY;
        log_staying_units(scheduler, host, out);
        /* The status of its units does not wait for this host any more. */
        scheduler_mark_host(scheduler, host);
    }
}
