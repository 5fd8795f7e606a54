/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/state.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/security.h"

/* ---- marks ---- */

struct mark *scheduler_mark(struct scheduler *scheduler, const char *unit)
{
    struct mark *mark;

    HASH_FIND_STR(scheduler->marks, unit, mark);
    if (mark != NULL)
        return mark;
    mark = NEW0(struct mark);
    mark->unit = xstrdup(unit);
    HASH_ADD_KEYPTR(hh, scheduler->marks, mark->unit, strlen(mark->unit), mark);
    return mark;
}

void scheduler_mark_globals(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        if (units[i]->requirements->global)
            scheduler_mark(scheduler, units[i]->name);
}

void scheduler_mark_unplaced(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        if (units[i]->desired != UNIT_STATE_INACTIVE && units[i]->target[0] == '\0')
            scheduler_mark(scheduler, units[i]->name);
}

void scheduler_mark_needing_lease(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        if (scheduler_needs_lease(units[i]))
            scheduler_mark(scheduler, units[i]->name);
}

void scheduler_mark_held(struct scheduler *scheduler, const struct host *host)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        scheduler_mark(scheduler, entry->unit);
    for (const struct assignment *assignment = host->assignments; assignment != NULL;
         assignment = assignment->hh.next)
        scheduler_mark(scheduler, assignment->unit);
}

/* A rollout shows why such a unit has no machine, and that depends on all of them. */
static bool is_watched_unplaced(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->target[0] == '\0' && scheduler_watch_of(scheduler, unit->name) != NULL;
}

void scheduler_mark_host(struct scheduler *scheduler, const struct host *host)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        if (registry_copy_on(units[i], host->id) != NULL || units[i]->was_global ||
            scheduler_needs_lease(units[i]) || is_watched_unplaced(scheduler, units[i]))
            scheduler_mark(scheduler, units[i]->name);
    scheduler_mark_held(scheduler, host);
    problems_note_machine(scheduler->problems, host->id);
    scheduler->plan_wanted = true;
}

void scheduler_mark_all(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        scheduler_mark(scheduler, units[i]->name);
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        scheduler_mark_held(scheduler, host);
    scheduler->plan_wanted = true;
}

void scheduler_clear_marks(struct scheduler *scheduler)
{
    while (scheduler->marks != NULL) {
        struct mark *mark = scheduler->marks;

        HASH_DEL(scheduler->marks, mark);
        free(mark->unit);
        free(mark);
    }
}

/* ---- changes ---- */

void scheduler_free_decision(struct decision *decision)
{
    if (decision == NULL)
        return;
    plan_free(decision->plan);
    free(decision->units);
    free(decision->avoided);
    free(decision->copies);
    strlist_done(&decision->awaits);
    free(decision->labels);
    free(decision->machines);
    free(decision);
}

void scheduler_free_drain(struct drain *drain)
{
    if (drain == NULL)
        return;
    scheduler_free_decision(drain->decision);
    free(drain->leaves);
    free(drain);
}

void scheduler_forget_plan(struct scheduler *scheduler)
{
    scheduler_free_decision(scheduler->decision);
    scheduler->decision = NULL;
    scheduler_free_drain(scheduler->drain);
    scheduler->drain = NULL;
}

void scheduler_set_host_state(struct scheduler *scheduler, struct host *host, enum machine_state state)
{
    if (host->state == state)
        return;
    /* The last machine that calls a new leader ends the waiting for all (turn.c). */
    if (host->state == MACHINE_SUSPECTED || (host->state == MACHINE_EXPECTED && state != MACHINE_READY))
        scheduler->silence_ended = true;
    host->state = state;
    scheduler_forget_plan(scheduler);
    scheduler_mark_host(scheduler, host);
}

void scheduler_drop_session(struct host *host, struct effects *out)
{
    if (host->session_id == 0)
        return;
    memcpy(effects_add(out, EFFECT_DROP)->machine_id, host->id, sizeof host->id);
    host->session_id = 0;
}

/* ---- lookups ---- */

uint64_t scheduler_ttl_ms(const struct scheduler *scheduler)
{
    return scheduler->ttl_ms;
}

bool scheduler_leads(const struct scheduler *scheduler)
{
    return scheduler->leads;
}

enum machine_state scheduler_machine_state(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL ? host->state : MACHINE_EXPECTED;
}

const struct scheduler_report *scheduler_report(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL ? host_report(host, unit) : NULL;
}

const char *scheduler_hostname(const struct scheduler *scheduler, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);
    const struct registry_removed *removed = registry_removed(scheduler->registry, machine_id);

    if (machine != NULL && machine->hostname[0] != '\0')
        return machine->hostname;
    return removed != NULL && removed->hostname[0] != '\0' ? removed->hostname : machine_id;
}

bool scheduler_awaits_removed(const struct scheduler *scheduler, const char *machine_id)
{
    return scheduler_remembers_removed(scheduler, machine_id) &&
           host_find(scheduler->hosts, machine_id)->state != MACHINE_LOST;
}

bool scheduler_remembers_removed(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;

    return host != NULL && host->removed;
}

bool scheduler_machine_shuts_down(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->shutdown != SHUTDOWN_NONE;
}

const char *scheduler_drain_cause(const struct scheduler *scheduler, const struct registry_machine *machine)
{
    const struct host *host = host_find(scheduler->hosts, machine->id);

    if (machine->availability == MACHINE_DRAINING)
        return "is being drained";
    return host != NULL && host->shutdown > SHUTDOWN_BEGUN && !scheduler->shutdown_brake ? "is shutting down"
                                                                                         : NULL;
}

bool scheduler_is_drained(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, unit->target);

    return machine != NULL && scheduler_drain_cause(scheduler, machine) != NULL;
}

bool scheduler_is_being_changed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    return report != NULL && report->launched && report->generation < unit->generation;
}

const struct registry_unit *scheduler_service_of(const struct scheduler *scheduler,
                                                 const struct registry_unit *timer)
{
    const char *name = timer->requirements->timer_starts;
    const struct registry_unit *service = name != NULL ? registry_unit(scheduler->registry, name) : NULL;

    return service != NULL && timer->target[0] != '\0' && streq(service->target, timer->target) ? service
                                                                                                : NULL;
}

bool scheduler_is_previous(const struct registry_unit *unit, const struct host *host)
{
    return (unit->was_global && !streq(unit->target, host->id)) ||
           registry_previous_on(unit, host->id) != NULL;
}

bool scheduler_needs_lease(const struct registry_unit *unit)
{
    return unit->requirements->stop_ms > 0;
}
