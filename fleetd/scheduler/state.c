/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/state.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/name_index.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/security.h"

#define MARKS_AT_ONCE 1000u /* Of scheduler_mark_all(), and of scheduler_mark_host_soon(), in one turn. */

/* Each session of a new leader concerns all units that wait for a lease. If there are more than BLOCKED_FEW,
 * a pause follows each time that they are marked. */
#define BLOCKED_FEW       100u
#define BLOCKED_IN_ONE_MS 10u

/* ---- marks ---- */

void scheduler_outdate(struct scheduler *scheduler, const char *unit)
{
    if (scheduler->index.tracks)
        name_set_add(&scheduler->index.stale_units, unit);
}

static struct mark *get_mark(struct scheduler *scheduler, const char *unit)
{
    struct mark *mark;

    scheduler_outdate(scheduler, unit);

    mark = name_index_item(&scheduler->marks.by_unit, unit);
    if (mark != NULL)
        return mark;
    mark = NEW_NAMED(struct mark, unit, unit);
    if (scheduler->marks.are_found)
        mark->found = registry_unit(scheduler->registry, unit);
    NAME_LIST_APPEND(scheduler->marks.table, &scheduler->marks.by_unit, mark, unit);
    return mark;
}

struct mark *scheduler_mark(struct scheduler *scheduler, const char *unit)
{
    struct mark *mark = get_mark(scheduler, unit);

    mark->everywhere = true;
    return mark;
}

struct mark *scheduler_mark_on(struct scheduler *scheduler, const char *unit, struct host *host)
{
    struct mark *mark = get_mark(scheduler, unit);

    host_list_add(&mark->hosts, host);
    return mark;
}

void scheduler_mark_globals(struct scheduler *scheduler, struct host *host)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_GLOBAL, "")
        scheduler_mark_on(scheduler, unit->name, host);
}

void scheduler_mark_unplaced(struct scheduler *scheduler)
{
    scheduler->marks.unplaced_due = scheduler->marks.machines_changed = true;
}

void scheduler_mark_needing_lease(struct scheduler *scheduler)
{
    scheduler->blocked.due = true;
}

void scheduler_mark_held(struct scheduler *scheduler, struct host *host)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        scheduler_mark_on(scheduler, entry->unit, host);
    for (const struct assignment *assignment = host->assignments; assignment != NULL;
         assignment = assignment->hh.next)
        scheduler_mark_on(scheduler, assignment->unit, host);
}

void scheduler_mark_host(struct scheduler *scheduler, struct host *host)
{
    const struct registry_unit *unit;

    host_attend(host);
    host_outdate(host);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        scheduler_mark_on(scheduler, unit->name, host);
    scheduler_mark_globals(scheduler, host);
    scheduler_mark_needing_lease(scheduler);
    scheduler->marks.machines_changed = true;
    scheduler_mark_held(scheduler, host);
    problems_note_machine(scheduler->problems, host->id);
    scheduler->placing.wanted = true;
}

void scheduler_mark_host_soon(struct scheduler *scheduler, struct host *host)
{
    if (scheduler->marks.by_unit.count < MARKS_AT_ONCE)
        scheduler_mark_host(scheduler, host);
    else
        name_set_add(&scheduler->marks.rest_hosts, host->id);
}

static void mark_more_hosts(struct scheduler *scheduler)
{
    while (scheduler->marks.rest_hosts.first != NULL && scheduler->marks.by_unit.count < MARKS_AT_ONCE) {
        struct host *host = host_find(scheduler->hosts, scheduler->marks.rest_hosts.first->name);

        name_set_remove(&scheduler->marks.rest_hosts, scheduler->marks.rest_hosts.first->name);
        if (host != NULL)
            scheduler_mark_host(scheduler, host);
    }
}

void scheduler_mark_all(struct scheduler *scheduler)
{
    free(scheduler->marks.rest_from);
    scheduler->marks.rest_from = xstrdup("");
    scheduler->marks.may_resume_marking = true;
    /* No instance may change before its rollout watches it. */
    for (const struct registry_unit *unit = registry_first_rollout(scheduler->registry); unit != NULL;
         unit = registry_next_rollout(unit))
        scheduler_mark(scheduler, unit->name);
    scheduler->placing.wanted = true;
}

static void mark_blocked(struct scheduler *scheduler)
{
    const size_t count = name_set_count(&scheduler->blocked.units) +
                         registry_index_count(scheduler->registry, INDEX_LEASED_OPEN, "");
    const struct registry_unit *unit;

    scheduler->blocked.due = false;
    scheduler->blocked.next_ms = count > BLOCKED_FEW ? scheduler->now_ms + count / BLOCKED_IN_ONE_MS : 0;
    NAME_SET_FOREACH (entry, &scheduler->blocked.units)
        scheduler_mark(scheduler, entry->name);
    name_set_done(&scheduler->blocked.units);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_LEASED_OPEN, "")
        scheduler_mark(scheduler, unit->name);
}

void scheduler_mark_more(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(freep) char *from =
        scheduler->marks.may_resume_marking ? TAKE_PTR(scheduler->marks.rest_from) : NULL;
    const struct registry_unit *unit;
    struct ordered_cursor at;

    if (scheduler->marks.may_resume_marking)
        mark_more_hosts(scheduler);
    scheduler->marks.may_resume_marking = false;
    if (scheduler->blocked.due && scheduler->now_ms >= scheduler->blocked.next_ms)
        mark_blocked(scheduler);
    if (from == NULL)
        return;
    at = registry_index_seek(scheduler->registry, INDEX_ALL, "", from);
    for (size_t i = 0; (unit = ordered_next_pointer(&at)) != NULL && i < MARKS_AT_ONCE; i++)
        scheduler_mark(scheduler, unit->name);
    if (unit != NULL)
        scheduler->marks.rest_from = xstrdup(unit->name);
}

bool scheduler_has_more_to_mark(const struct scheduler *scheduler)
{
    return scheduler->marks.rest_from != NULL || scheduler->marks.rest_hosts.first != NULL;
}

void scheduler_find_marked(struct scheduler *scheduler)
{
    scheduler->marks.are_found = true;
    for (struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        mark->found = registry_unit(scheduler->registry, mark->unit);
}

void scheduler_clear_marks(struct scheduler *scheduler)
{
    scheduler->marks.are_found = false;
    for (struct mark *mark = TAKE_PTR(scheduler->marks.table), *next; mark != NULL; mark = next) {
        next = mark->hh.next;
        host_list_done(&mark->hosts);
        free(mark);
    }
    name_index_done(&scheduler->marks.by_unit);
}

void scheduler_forget_marks(struct scheduler *scheduler)
{
    scheduler_clear_marks(scheduler);
    free(scheduler->marks.rest_from);
    name_set_done(&scheduler->marks.rest_hosts);
    name_set_done(&scheduler->blocked.units);
}

/* ---- changes ---- */

void scheduler_free_decision(struct decision *decision)
{
    if (decision == NULL)
        return;
    plan_free(decision->plan);
    free(decision->units);
    for (size_t i = 0; i < decision->part_count; i++)
        free(decision->parts[i]);
    free(decision->parts);
    free(decision->machines);
    free(decision);
}

void scheduler_free_drain(struct drain *drain)
{
    if (drain == NULL)
        return;
    plan_free(drain->plan);
    free(drain->leaves);
    free(drain);
}

void scheduler_forget_plan(struct scheduler *scheduler)
{
    scheduler->planning.plan = NULL;
    scheduler_free_decision(TAKE_PTR(scheduler->planning.all_facts));
    scheduler_free_drain(TAKE_PTR(scheduler->moves.drain));
    scheduler->moves.drain_known = false;
}

void scheduler_replan(struct scheduler *scheduler)
{
    scheduler_forget_plan(scheduler);
    scheduler->placing.wanted = true;
}

void scheduler_drop_plan(struct scheduler *scheduler)
{
    scheduler_forget_plan(scheduler);
    kept_plan_free(TAKE_PTR(scheduler->planning.kept));
    free(TAKE_PTR(scheduler->planning.read_from));
    scheduler->index.tracks = false;
    name_set_done(&scheduler->planning.unsteady);
    name_set_done(&scheduler->index.stale_units);
    name_set_done(&scheduler->index.stale_machines);
}

void scheduler_set_host_state(struct scheduler *scheduler, struct host *host, enum machine_state state)
{
    if (host->state == state)
        return;
    /* The last machine that calls a new leader ends the waiting for all (turn.c). */
    if (host->state == MACHINE_SUSPECTED || (host->state == MACHINE_EXPECTED && state != MACHINE_READY))
        scheduler->detector.silence_ended = true;
    host_set_state(host, state);
    scheduler_forget_plan(scheduler);
    scheduler_mark_host(scheduler, host);
}

void scheduler_index_drained(struct scheduler *scheduler, struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    if (machine != NULL &&
        (machine_availability_in_effect(machine) == MACHINE_DRAINING || host->shutdown != SHUTDOWN_NONE) &&
        scheduler_has_units(scheduler, host->id))
        host_list_add(&scheduler->index.drained, host);
    else
        host_list_remove(&scheduler->index.drained, host);
}

void scheduler_drop_session(struct host *host, struct effects *out)
{
    if (host->session_id == 0)
        return;
    memcpy(effects_add(out, EFFECT_DROP)->machine_id, host->id, sizeof host->id);
    host->session_id = 0;
}

/* ---- lookups ---- */

static void add_host(const struct scheduler *scheduler, const char *id, struct host_list *hosts)
{
    struct host *host = host_find(scheduler->hosts, id);

    if (host != NULL)
        host_list_add(hosts, host);
}

struct host_list scheduler_hosts_of(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    struct host_list hosts = {0};

    if (unit == NULL || unit->requirements->global || unit->was_global)
        host_list_add_all(&hosts, &scheduler->index.silent);
    host_list_add_all(&hosts, host_index_holders(&scheduler->index, name));
    if (unit == NULL)
        return hosts;
    add_host(scheduler, unit->target, &hosts);
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        add_host(scheduler, copy->machine_id, &hosts);
    return hosts;
}

const struct host *scheduler_first_expected(const struct scheduler *scheduler)
{
    if (scheduler->index.expected_count == 0)
        return NULL;
    HOST_FOREACH (host, &scheduler->index.silent)
        if (host->state == MACHINE_EXPECTED && !host->removed)
            return host;
    return NULL;
}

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
    const struct registry_machine *machine;

    if (host != NULL)
        return host->state;
    if (!scheduler->leads || machine_id[0] == '\0')
        return MACHINE_EXPECTED;
    machine = registry_machine(scheduler->registry, machine_id);
    return machine != NULL && machine->registered ? MACHINE_EXPECTED : MACHINE_LOST; /* It was removed. */
}

bool scheduler_leaves_in_order(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    if (machine == NULL || (machine->lost_confirmed && host->state != MACHINE_READY))
        return false;
    return host->shutdown != SHUTDOWN_NONE || host->is_stopping ||
           (host->state != MACHINE_READY && (machine->shuts_down || machine->daemon_stopped));
}

const struct scheduler_report *scheduler_report(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit)
{
    return host_report(host_find(scheduler->hosts, machine_id), unit);
}

const char *scheduler_hostname(const struct scheduler *scheduler, const char *machine_id)
{
    return registry_machine_name(scheduler->registry, machine_id);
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

    return host != NULL && (host->shutdown != SHUTDOWN_NONE || host->is_stopping);
}

const char *scheduler_drain_cause(const struct scheduler *scheduler, const struct registry_machine *machine)
{
    const struct host *host = host_find(scheduler->hosts, machine->id);

    if (machine->availability == MACHINE_DRAINING)
        return "is being drained";
    if (machine_has_reboot_mark(machine))
        return "is being rebooted";
    return host != NULL && host->shutdown > SHUTDOWN_BEGUN && !scheduler->brakes.shutdown ? "is shutting down"
                                                                                          : NULL;
}

bool scheduler_has_units(const struct scheduler *scheduler, const char *machine_id)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, machine_id)
        if (streq(unit->target, machine_id))
            return true;
    return false;
}

bool scheduler_is_drained(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, unit->target);

    return machine != NULL && scheduler_drain_cause(scheduler, machine) != NULL;
}

bool scheduler_is_being_changed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    return copy_is_launched(report) && copy_is_behind(report, unit->generation);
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
