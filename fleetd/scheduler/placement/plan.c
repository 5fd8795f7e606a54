/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/plan.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/rollouts/agenda.h"
#include "raftstore/registry/job_state.h"
#include "units/name.h"

#define STALE_MAX 1000u /* Outdated units that may wait for the next plan. */
#define READ_MAX  2000u /* Units that a tick adds to a new plan, unless the plan is needed at once. */

static bool checks_plans;

void scheduler_check_plans(bool checks)
{
    checks_plans = checks;
}

bool scheduler_checks_plans(void)
{
    return checks_plans;
}

/* ---- what is outdated ---- */

static void outdate_index(struct scheduler *scheduler, enum registry_index index, const char *key)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, index, key)
        scheduler_outdate(scheduler, unit->name);
}

/* Other units depend on the end of a job, on that of all replicas of a job, and on their template's rollout.
 */
static void note_unit(struct scheduler *scheduler, const struct registry_changes *changes, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name), *instance;
    _cleanup_(host_list_done) struct host_list reached = agenda_reached_hosts(scheduler, changes, unit);
    const struct host_list *holders =
        reached.count > 0 ? &reached : host_index_holders(&scheduler->index, name);
    const struct plan_unit *before = kept_plan_unit(scheduler->planning.kept, name);
    _cleanup_(freep) char *template = NULL;

    scheduler_outdate(scheduler, name);
    scheduler->index.globals_stale |= unit != NULL && unit->requirements->global;
    HOST_FOREACH (host, holders)
        host_outdate_unit(host, name);
    /* The first review of a rollout outdates its instances itself. */
    if (unit != NULL && unit->replicas.number_count > 0 && !agenda_may_postpone(scheduler, unit))
        for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
            scheduler_outdate(scheduler, instance->name);
    if (unit != NULL && before != NULL && !unit->requirements->job.run_once &&
        !before->requirements->job.run_once)
        return;
    outdate_index(scheduler, INDEX_NAMING, name);
    template = unit_name_template(name);
    if (template == NULL)
        return;
    scheduler_outdate(scheduler, template);
    outdate_index(scheduler, INDEX_NAMING, template);
}

/* Only the facts of units with OnDisconnect=stop depend on what the registry has of their machines. */
static void note_machine(struct scheduler *scheduler, const char *id)
{
    const struct registry_unit *unit;

    name_set_add(&scheduler->index.stale_machines, id);
    if (registry_index_count(scheduler->registry, INDEX_LEASED, "") == 0)
        return;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, id)
        if (scheduler_needs_lease(unit))
            scheduler_outdate(scheduler, unit->name);
}

void scheduler_note_changes(struct scheduler *scheduler, const struct registry_changes *changes)
{
    scheduler_forget_plan(scheduler);
    if (!scheduler->leads || changes->everything ||
        scheduler->planning.level != registry_level(scheduler->registry))
        scheduler_drop_plan(scheduler);
    for (size_t i = scheduler->planning.seen_units;
         i < changes->units.count && scheduler->planning.kept != NULL; i++)
        note_unit(scheduler, changes, changes->units.items[i]);
    for (size_t i = scheduler->planning.seen_machines;
         i < changes->machine_ids.count && scheduler->planning.kept != NULL; i++)
        note_machine(scheduler, changes->machine_ids.items[i]);
    scheduler->planning.seen_units = changes->units.count;
    scheduler->planning.seen_machines = changes->machine_ids.count;
}

/* A job that has ended prefers the machine of the units that name it in MachineOf=. */
static void outdate_ended_peers(struct scheduler *scheduler, const struct requirements *r)
{
    for (size_t i = 0; i < r->machine_of.count; i++) {
        const struct plan_unit *peer = kept_plan_unit(scheduler->planning.kept, r->machine_of.items[i]);

        if (peer != NULL && peer->has_ended)
            scheduler_outdate(scheduler, peer->name);
    }
}

/* A job in the queue waits for the services that it needs. 'seen' has the services that were handled. */
static void outdate_needers(struct scheduler *scheduler, const char *name, struct name_set *seen)
{
    const struct service_unit *announcer = service_unit_find(scheduler, name);

    for (size_t i = 0; announcer != NULL && i < announcer->announce_count; i++) {
        const struct service *service = announcer->announces[i].service;

        if (service->needers == NULL || !name_set_add(seen, service->name))
            continue;
        for (const struct service_link *need = service->needers; need != NULL; need = need->next) {
            const struct registry_unit *unit = registry_unit(scheduler->registry, need->unit->name);

            if (unit != NULL && unit->requirements->job.run_once && unit->target[0] == '\0')
                scheduler_outdate(scheduler, unit->name);
        }
    }
}

/* ---- reading facts ---- */

static void read_machine(struct scheduler *scheduler, const char *id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, id);
    struct decision *facts = NEW0(struct decision);

    if (machine != NULL && machine->registered)
        kept_plan_set_machine(scheduler->planning.kept, facts_add_machine(scheduler, machine, facts));
    else
        kept_plan_remove_machine(scheduler->planning.kept, id);
    scheduler_free_decision(facts);
}

static void read_unit(struct scheduler *scheduler, const struct registry_unit *unit)
{
    struct decision *facts = NEW0(struct decision);

    if (registry_in_handover(unit) && scheduler_handover_is_unsteady(scheduler, unit))
        name_set_add(&scheduler->planning.unsteady, unit->name);
    kept_plan_set_unit(scheduler->planning.kept, facts_add_unit(scheduler, unit, facts));
    scheduler_free_decision(facts);
}

/* Reads the machines. read_more() reads the units. */
static void begin_plan(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    scheduler->planning.kept = kept_plan_new(KEPT_PLAN_WORK);
    scheduler->planning.read_from = xstrdup("");
    scheduler->planning.level = registry_level(scheduler->registry);
    scheduler->index.tracks = true;
    scheduler->index.registry = scheduler->registry;
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        for (const struct assignment *old = host->assignments; old != NULL; old = old->hh.next)
            name_set_add(&host->uncounted, old->unit);
    for (size_t i = 0; i < count; i++)
        read_machine(scheduler, machines[i]->id);
}

static void read_more(struct scheduler *scheduler, size_t max)
{
    _cleanup_(freep) char *from = TAKE_PTR(scheduler->planning.read_from);
    struct ordered_cursor at = registry_index_seek(scheduler->registry, INDEX_ALL, "", from);
    const struct registry_unit *unit;

    for (size_t i = 0; (unit = ordered_next_pointer(&at)) != NULL && i < max; i++)
        read_unit(scheduler, unit);
    if (unit != NULL)
        scheduler->planning.read_from = xstrdup(unit->name);
}

/* The facts of a unit in a handover change with time. */
static void outdate_handovers(struct scheduler *scheduler)
{
    _cleanup_(strlist_done) struct strlist due = {0};

    timetable_list_due(&scheduler->moves.handovers, scheduler->now_ms, SIZE_MAX, &due);
    for (size_t i = 0; i < due.count; i++)
        scheduler_outdate(scheduler, due.items[i]);
    NAME_SET_FOREACH (entry, &scheduler->planning.unsteady)
        scheduler_outdate(scheduler, entry->name);
    name_set_done(&scheduler->planning.unsteady);
}

/* During its rollout, a global unit has a copy for each host in its facts. Reads only those on outdated
 * machines. Returns false if that is not enough. */
static bool read_held_copies(struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (scheduler->index.globals_stale || !registry_is_held_back(unit, "") ||
        unit->requirements->job.run_once || registry_first_previous(unit) != NULL || unit->target[0] != '\0')
        return false;
    NAME_SET_FOREACH (entry, &scheduler->index.stale_machines) {
        const struct host *host = host_find(scheduler->hosts, entry->name);
        struct plan_copy copy = {.machine = entry->name};

        if (host != NULL && scheduler_holds_back(host, unit))
            copy = facts_copy_on(scheduler, host, unit);
        if (!kept_plan_renew_held(scheduler->planning.kept, unit->name, &copy))
            return false;
    }
    return true;
}

static void read_outdated(struct scheduler *scheduler)
{
    _cleanup_(name_set_done) struct name_set services = {0};
    struct host_index *index = &scheduler->index;

    outdate_handovers(scheduler);
    if (index->globals_stale) /* Each host has a held back copy. */
        outdate_index(scheduler, INDEX_GLOBAL, "");
    NAME_SET_FOREACH (entry, &index->stale_machines)
        read_machine(scheduler, entry->name);
    NAME_SET_FOREACH (entry, &index->stale_units) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->name);
        const struct plan_unit *before = kept_plan_unit(scheduler->planning.kept, entry->name);

        outdate_needers(scheduler, entry->name, &services);
        if (before != NULL)
            outdate_ended_peers(scheduler, before->requirements);
        if (unit == NULL) {
            kept_plan_remove_unit(scheduler->planning.kept, entry->name);
            continue;
        }
        outdate_ended_peers(scheduler, unit->requirements);
        if (!read_held_copies(scheduler, unit))
            read_unit(scheduler, unit);
    }
    name_set_done(&index->stale_machines);
    name_set_done(&index->stale_units);
}

static void check_plan(struct scheduler *scheduler)
{
    struct decision *all = scheduler_gather_facts(scheduler);
    const char *difference = kept_plan_compare(scheduler->planning.kept, &all->facts);

    if (difference != NULL) {
        fprintf(stderr, "%s\n", difference);
        abort();
    }
    scheduler_free_decision(all);
}

static void read_facts(struct scheduler *scheduler, size_t max)
{
    if (scheduler->planning.kept == NULL)
        begin_plan(scheduler);
    else
        read_outdated(scheduler);
    if (scheduler->planning.read_from != NULL)
        read_more(scheduler, max);
    scheduler->index.globals_stale = false;
}

const struct plan *scheduler_plan(const struct scheduler *borrowed)
{
    struct scheduler *scheduler = (struct scheduler *)borrowed; /* Only a cache changes. */

    if (scheduler->planning.plan != NULL)
        return scheduler->planning.plan;
    read_facts(scheduler, SIZE_MAX);
    kept_plan_set_destroyed_jobs(scheduler->planning.kept, registry_destroyed_jobs(scheduler->registry));
    scheduler->planning.plan = kept_plan_get(scheduler->planning.kept);
    if (checks_plans)
        check_plan(scheduler);
    return scheduler->planning.plan;
}

void scheduler_refresh_plan(const struct scheduler *borrowed)
{
    ((struct scheduler *)borrowed)->planning.plan = NULL; /* Only a cache changes. */
    scheduler_plan(borrowed);
}

bool scheduler_is_loading(const struct scheduler *scheduler)
{
    if (!scheduler->leads)
        return false;
    return scheduler->planning.kept != NULL
               ? scheduler->planning.read_from != NULL
               : registry_index_count(scheduler->registry, INDEX_ALL, "") > READ_MAX;
}

void scheduler_load_plan(struct scheduler *scheduler)
{
    read_facts(scheduler, READ_MAX);
    kept_plan_prepare(scheduler->planning.kept);
}

void scheduler_catch_up(struct scheduler *scheduler)
{
    if (name_set_count(&scheduler->index.stale_units) <= STALE_MAX)
        return;
    scheduler_forget_plan(scheduler);
    scheduler_load_plan(scheduler); /* A plan would be outdated before anything asks for it. */
}

void scheduler_mark_regrouped(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(strlist_done) struct strlist ids = {0};

    if (registry_index_count(scheduler->registry, INDEX_GLOBAL, "") == 0 || scheduler->marks.table == NULL)
        return;
    scheduler_plan(scheduler);
    kept_plan_take_regrouped(scheduler->planning.kept, &ids);
    for (size_t i = 0; i < ids.count; i++) {
        struct host *host = host_find(scheduler->hosts, ids.items[i]);

        if (host != NULL)
            scheduler_mark_globals(scheduler, host);
    }
}

struct plan *scheduler_try_plan(const struct scheduler *scheduler, const struct decision *changed)
{
    struct plan *trial;

    scheduler_plan(scheduler);
    trial = kept_plan_begin_trial(scheduler->planning.kept, &changed->facts);
    kept_plan_end_trial(scheduler->planning.kept, trial);
    return trial;
}

/* ---- questions ---- */

bool scheduler_room(const struct scheduler *scheduler, const char *machine_id, struct plan_room *ret)
{
    return plan_room(scheduler_plan(scheduler), machine_id, ret);
}

bool scheduler_machine_wants(const struct scheduler *scheduler, const char *machine_id,
                             const struct registry_unit *unit)
{
    if (unit->desired == UNIT_STATE_INACTIVE)
        return false;
    if (!unit->requirements->global)
        return streq(unit->target, machine_id);
    return plan_global_wanted(scheduler_plan(scheduler), unit->name, machine_id, NULL);
}

struct machine_reason *scheduler_explain_first(const struct scheduler *scheduler,
                                               const struct registry_unit *unit, size_t max,
                                               size_t *ret_count)
{
    _cleanup_(plan_explanation_freep) struct plan_explanation *explanation =
        plan_explain_first(scheduler_plan(scheduler), unit->name, max);
    struct machine_reason *machines;

    *ret_count = 0;
    if (explanation == NULL)
        return NULL;
    machines = xcalloc(explanation->count, sizeof *machines);
    for (size_t i = 0; i < explanation->count; i++) {
        const struct plan_verdict *proposed = &explanation->verdicts[i];
        const struct registry_machine *machine = registry_machine(scheduler->registry, proposed->machine);

        snprintf(machines[i].machine_id, sizeof machines[i].machine_id, "%s", proposed->machine);
        machines[i].hostname = xstrdup(machine->hostname);
        machines[i].reason = xstrdup(proposed->text != NULL ? proposed->text : "");
        machines[i].allowed = plan_allows(scheduler_plan(scheduler), unit->name, proposed->machine);
        machines[i].weighed = proposed->weighed;
        machines[i].instances = proposed->instances;
        machines[i].reserved = proposed->reserved;
    }
    *ret_count = explanation->count;
    return machines;
}

struct machine_reason *scheduler_explain(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         size_t *ret_count)
{
    return scheduler_explain_first(scheduler, unit, SIZE_MAX, ret_count);
}

const char *scheduler_pending_reason(const struct plan *plan, const char *unit)
{
    const struct plan_pending *found = plan_find_pending(plan, unit);

    return found != NULL ? found->reason : "";
}

const struct plan_pending *scheduler_queued_job(const struct scheduler *scheduler, const char *unit)
{
    const struct plan_pending *pending = plan_find_pending(scheduler_plan(scheduler), unit);

    return pending != NULL && pending->place > 0 ? pending : NULL;
}
