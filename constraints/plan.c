/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/plan.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/planner.h"
#include "constraints/ports.h"
#include "constraints/queue.h"
#include "constraints/reasons.h"
#include "constraints/room.h"
#include "constraints/spread.h"
#include "constraints/together.h"

/* --- The plan --- */

/* Takes ownership of 'reason'. */
static void add_change(struct plan *plan, const struct plan_unit *unit, const char *to, char *reason)
{
    GROW(plan->changes, plan->change_capacity, plan->change_count + 1);
    plan->changes[plan->change_count++] = (struct plan_change){unit->name, unit->target, to, reason};
}

/* Adds a unit that is to run and fits on no machine. Returns why. */
static const char *add_pending(struct plan *plan, uint32_t id)
{
    const struct cluster_unit *unit = &plan->planner->cluster.units[id];
    struct plan_pending *pending;

    GROW(plan->pending, plan->pending_capacity, plan->pending_count + 1);
    pending = &plan->pending[plan->pending_count++];
    *pending = (struct plan_pending){.unit = unit->facts->name};
    if (unit->job && !unit->external)
        pending->reason = xstrdup(queue_reason(plan->planner, id, &pending->comes));
    else
        pending->reason = reasons_pending(plan->planner, id);
    return pending->reason;
}

static void add_unplaced(struct plan *plan, uint32_t id)
{
    const struct cluster_unit *unit = &plan->planner->cluster.units[id];
    const char *cause = plan->planner->places[id].cause;
    const char *text;

    if (!unit->active || unit->global) {
        if (unit->facts->target != NULL)
            add_change(plan, unit->facts, NULL, xstrdup(cause));
        return;
    }
    text = add_pending(plan, id);
    if (unit->facts->target != NULL)
        add_change(plan, unit->facts, NULL, xasprintf("%s, and %s", cause, text));
}

static int compare_pending(const void *name, const void *pending)
{
    return strcmp(name, ((const struct plan_pending *)pending)->unit);
}

const struct plan_pending *plan_find_pending(const struct plan *plan, const char *unit)
{
    return plan->pending_count > 0
               ? bsearch(unit, plan->pending, plan->pending_count, sizeof *plan->pending, compare_pending)
               : NULL;
}

const struct plan_change *plan_find_change(const struct plan *plan, const char *unit)
{
    for (size_t i = 0; i < plan->change_count; i++)
        if (streq(plan->changes[i].unit, unit))
            return &plan->changes[i];
    return NULL;
}

/* Numbers the jobs that wait. */
static void add_queue(struct plan *plan)
{
    const struct planner *p = plan->planner;

    plan->queue = xcalloc(p->queue.count, sizeof *plan->queue);
    for (size_t i = 0; i < p->queue.count; i++) {
        const uint32_t id = p->queue.jobs[i];
        struct plan_pending *pending;

        if (p->places[id].machine != NONE)
            continue;
        pending = (struct plan_pending *)plan_find_pending(plan, p->cluster.units[id].facts->name);
        plan->queue[plan->queue_count++] = (size_t)(pending - plan->pending);
        pending->place = plan->queue_count;
    }
}

struct placed {
    uint32_t order, id;
};

static int compare_placed(const void *a, const void *b)
{
    const struct placed *x = a, *y = b;

    return (x->order > y->order) - (x->order < y->order);
}

static void add_placed(struct plan *plan)
{
    const struct planner *p = plan->planner;
    _cleanup_(freep) struct placed *placed = xcalloc(p->cluster.unit_count, sizeof *placed);
    size_t count = 0;

    for (uint32_t i = 0; i < p->cluster.unit_count; i++)
        if (p->places[i].machine != NONE && p->places[i].machine != p->places[i].origin)
            placed[count++] = (struct placed){p->places[i].order, i};
    if (count > 1)
        qsort(placed, count, sizeof *placed, compare_placed);
    for (size_t i = 0; i < count; i++)
        add_change(plan, p->cluster.units[placed[i].id].facts,
                   p->cluster.machines[p->places[placed[i].id].machine]->id, reasons_placed(p, placed[i].id));
}

struct plan *plan_new(const struct plan_facts *facts)
{
    struct plan *plan = NEW0(struct plan);

    plan->planner = planner_new(facts);
    planner_run(plan->planner);
    plan->planner = together_run(facts, plan->planner);
    reasons_find_circles(plan->planner);
    for (uint32_t i = 0; i < plan->planner->cluster.unit_count; i++)
        if (plan->planner->places[i].machine == NONE)
            add_unplaced(plan, i);
    add_queue(plan);
    add_placed(plan);
    return plan;
}

void plan_free(struct plan *plan)
{
    if (plan == NULL)
        return;
    for (size_t i = 0; i < plan->change_count; i++)
        free(plan->changes[i].reason);
    for (size_t i = 0; i < plan->pending_count; i++)
        free(plan->pending[i].reason);
    free(plan->changes);
    free(plan->pending);
    free(plan->queue);
    planner_free(plan->planner);
    free(plan);
}

/* --- Questions --- */

static char *why_not_wanted(struct planner *p, uint32_t unit, uint32_t machine)
{
    if (unit == NONE)
        return xstrdup("there is no such unit");
    if (!p->cluster.units[unit].global)
        return xstrdup("the unit is not global");
    if (!p->cluster.units[unit].active)
        return xstrdup("desired state is inactive");
    if (machine == NONE)
        return xstrdup("there is no such machine");
    return reasons_against(p, unit, machine);
}

bool plan_global_wanted(const struct plan *plan, const char *unit, const char *machine, char **ret_reason)
{
    struct planner *p = plan->planner;
    uint32_t u = cluster_find_unit(&p->cluster, unit), m = cluster_find_machine(&p->cluster, machine);

    if (u != NONE && m != NONE && p->cluster.units[u].global && planner_has(p, u, m))
        return true;
    if (ret_reason != NULL)
        *ret_reason = why_not_wanted(p, u, m);
    return false;
}

bool plan_global_fits(const struct plan *plan, const char *unit, const char *machine)
{
    const struct planner *p = plan->planner;
    const uint32_t u = cluster_find_unit(&p->cluster, unit), m = cluster_find_machine(&p->cluster, machine);

    return u != NONE && m != NONE && planner_global_fits(p, u, m);
}

char *plan_global_port_clash(const struct plan *plan, const char *unit)
{
    const struct planner *p = plan->planner;
    const uint32_t u = cluster_find_unit(&p->cluster, unit);
    _cleanup_(strbuf_done) struct strbuf why = {0};

    for (uint32_t m = 0; u != NONE && m < p->cluster.machine_count; m++)
        if (planner_global_fits(p, u, m) && ports_explain(p, u, m, NULL, &why))
            return xasprintf("on %s %s", cluster_machine_name(&p->cluster, m), why.text);
    return NULL;
}

const char *plan_follower(const struct plan *plan, const char *unit, size_t index)
{
    const struct cluster *c = &plan->planner->cluster;
    uint32_t id = cluster_find_unit(c, unit);

    if (id == NONE || index >= c->units[id].followers.count)
        return NULL;
    return c->units[c->units[id].followers.items[index]].facts->name;
}

static bool is_with_service(const struct planner *p, uint32_t timer)
{
    const uint32_t service = p->cluster.units[timer].service;

    return service != NONE && p->places[timer].machine != NONE &&
           p->places[timer].machine == p->places[service].machine;
}

const char *plan_timer_service(const struct plan *plan, const char *timer)
{
    const struct cluster *c = &plan->planner->cluster;
    const uint32_t id = cluster_find_unit(c, timer);

    return id != NONE && is_with_service(plan->planner, id) ? c->units[c->units[id].service].facts->name
                                                            : NULL;
}

const char *plan_timer(const struct plan *plan, const char *unit, size_t index)
{
    const struct cluster *c = &plan->planner->cluster;
    const uint32_t id = cluster_find_unit(c, unit);

    for (size_t i = 0; id != NONE && i < c->units[id].timers.count; i++)
        if (is_with_service(plan->planner, c->units[id].timers.items[i]) && index-- == 0)
            return c->units[c->units[id].timers.items[i]].facts->name;
    return NULL;
}

bool plan_leads_into_circle(const struct plan *plan, const char *unit)
{
    uint32_t id = cluster_find_unit(&plan->planner->cluster, unit);

    return id != NONE && plan->planner->places[id].near_circle;
}

static struct plan_verdict judge(struct planner *p, uint32_t id, uint32_t machine)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    struct plan_verdict verdict = {
        .machine = p->cluster.machines[machine]->id,
        .load = planner_load(p, machine) - planner_has(p, id, machine),
        .reserved = -1,
        .text = reasons_against(p, id, machine),
    };

    if (unit->global || !unit->weighs)
        return verdict;
    spread_begin(p, id);
    room_begin(p, id);
    verdict.weighed = true;
    verdict.instances = spread_twins(p, machine);
    if (unit->reserves && p->cluster.machines[machine]->capacity.known)
        verdict.reserved = (int)room_share(p, machine);
    return verdict;
}

struct plan_explanation *plan_explain(const struct plan *plan, const char *unit)
{
    struct planner *p = plan->planner; /* Only its notes change. */
    uint32_t id = cluster_find_unit(&p->cluster, unit);
    struct plan_explanation *e;

    if (id == NONE)
        return NULL;
    e = NEW0(struct plan_explanation);
    e->count = p->cluster.machine_count;
    e->verdicts = xcalloc(e->count, sizeof *e->verdicts);
    for (uint32_t m = 0; m < e->count; m++)
        e->verdicts[m] = judge(p, id, m);
    return e;
}

void plan_explanation_free(struct plan_explanation *e)
{
    if (e == NULL)
        return;
    for (size_t i = 0; i < e->count; i++)
        free(e->verdicts[i].text);
    free(e->verdicts);
    free(e);
}

bool plan_allows(const struct plan *plan, const char *unit, const char *machine)
{
    const struct cluster *c = &plan->planner->cluster;
    const uint32_t u = cluster_find_unit(c, unit), m = cluster_find_machine(c, machine);

    return u != NONE && m != NONE &&
           fit_machine(c, c->units[u].facts->requirements, m, false, NULL) == FIT_YES;
}

char *plan_place(struct plan *plan, const char *unit, const char *machine)
{
    struct planner *p = plan->planner;
    const uint32_t u = cluster_find_unit(&p->cluster, unit),
                   m = machine != NULL ? cluster_find_machine(&p->cluster, machine) : NONE;
    const uint32_t from = u != NONE ? p->places[u].machine : NONE;
    char *reason;

    if (u == NONE)
        return xstrdup("there is no such unit");
    if (m == NONE && machine != NULL)
        return xstrdup("there is no such machine");
    if (!p->cluster.units[u].active || p->cluster.units[u].global)
        return xstrdup(p->cluster.units[u].active ? "a global unit is not placed on a single machine"
                                                  : "its desired state is inactive");
    reason = m != NONE ? reasons_against(p, u, m) : NULL;
    if (reason != NULL || from == m)
        return reason;
    planner_move(p, u, m);
    if (from != NONE)
        room_reserve(p, u, from, 1); /* A copy may still run there. */
    return NULL;
}

bool plan_room(const struct plan *plan, const char *machine, struct plan_room *ret)
{
    const struct planner *p = plan->planner;
    const uint32_t m = cluster_find_machine(&p->cluster, machine);

    if (m == NONE)
        return false;
    *ret = (struct plan_room){.capacity = p->cluster.machines[m]->capacity,
                              .memory = (uint64_t)p->reserved[m].memory,
                              .cpu = (uint64_t)p->reserved[m].cpu};
    return true;
}

static bool any_fits(const struct cluster *c, const struct requirements *r)
{
    for (uint32_t m = 0; m < c->machine_count; m++)
        if (fit_machine(c, r, m, false, NULL) == FIT_YES)
            return true;
    return false;
}

static char *unmet_option(const struct cluster *c, const struct requirements *r)
{
    const struct requirements id = {.has_machine_id = r->has_machine_id, .machine_id = r->machine_id};
    _cleanup_(freep) char *text = NULL;

    if (any_fits(c, r))
        return NULL;
    for (uint32_t m = 0; m < c->machine_count; m++)
        if (fit_machine(c, r, m, false, NULL) == FIT_CREDENTIAL)
            return xasprintf("both access to credential %s and what the unit requires",
                             fit_denied_credential(c->machines[m], r));
    if (!any_fits(c, &id))
        return xasprintf("MachineID=%s", r->has_machine_id ? r->machine_id : "");
    for (size_t i = 0; i < r->metadata_count; i++) {
        const struct requirements_metadata *wanted = &r->metadata[i];

        if (any_fits(c, &(struct requirements){.metadata = &r->metadata[i], .metadata_count = 1}))
            continue;
        text = fit_metadata_text(wanted);
        return xasprintf("MachineMetadata=%s", text);
    }
    return xstrdup(r->has_machine_id ? "both its MachineID= and its MachineMetadata="
                                     : "all of its MachineMetadata=");
}

char *plan_unmet_option(const struct plan_facts *facts, const struct requirements *requirements)
{
    const struct plan_facts machines = {.machines = facts->machines, .machine_count = facts->machine_count};
    struct cluster cluster;
    char *option;

    cluster_init(&cluster, &machines);
    option = unmet_option(&cluster, requirements);
    cluster_done(&cluster);
    return option;
}
