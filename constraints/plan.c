/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/plan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/changes.h"
#include "constraints/placing.h"
#include "constraints/planner.h"
#include "constraints/ports.h"
#include "constraints/reasons.h"
#include "constraints/room.h"
#include "constraints/spread.h"
#include "constraints/update.h"

/* --- The plan --- */

static int compare_machines(const void *a, const void *b)
{
    return strcmp((*(const struct plan_machine *const *)a)->id, (*(const struct plan_machine *const *)b)->id);
}

static int compare_units(const void *a, const void *b)
{
    return strcmp((*(const struct plan_unit *const *)a)->name, (*(const struct plan_unit *const *)b)->name);
}

/* Machines are numbered in the order of their ids, and units in that of their names. rebalance.c relies on
 * it. */
static struct planner *read_facts(const struct plan_facts *facts)
{
    _cleanup_(freep) const struct plan_machine **machines = xcalloc(facts->machine_count, sizeof *machines);
    _cleanup_(freep) const struct plan_unit **units = xcalloc(facts->unit_count, sizeof *units);
    struct planner *p = planner_new();

    for (size_t i = 0; i < facts->machine_count; i++)
        machines[i] = &facts->machines[i];
    for (size_t i = 0; i < facts->unit_count; i++)
        units[i] = &facts->units[i];
    qsort(machines, facts->machine_count, sizeof *machines, compare_machines);
    qsort(units, facts->unit_count, sizeof *units, compare_units);
    if (facts->destroyed_jobs != NULL)
        planner_set_destroyed_jobs(p, facts->destroyed_jobs);
    for (size_t i = 0; i < facts->machine_count; i++)
        planner_set_machine(p, machines[i]);
    for (size_t i = 0; i < facts->unit_count; i++)
        planner_set_unit(p, units[i]);
    assert(p->cluster.machine_count == facts->machine_count && p->cluster.unit_count == facts->unit_count);
    return p;
}

static struct plan *make_plan(const struct plan_facts *facts, bool reference)
{
    struct plan *plan = NEW0(struct plan);

    plan->planner = read_facts(facts);
    plan->planner->reference = reference;
    changes_make(plan, UINT64_MAX);
    return plan;
}

struct plan *plan_new(const struct plan_facts *facts)
{
    return make_plan(facts, false);
}

struct plan *plan_new_reference(const struct plan_facts *facts)
{
    return make_plan(facts, true);
}

void plan_free(struct plan *plan)
{
    if (plan == NULL)
        return;
    changes_forget(plan);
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

bool plan_lacks_room(const struct plan *plan, const char *unit)
{
    struct planner *p = plan->planner; /* Only its notes change. */
    const uint32_t id = cluster_find_unit(&p->cluster, unit);

    if (id == NONE || p->places[id].wait == WAIT_NONE || !p->cluster.units[id].reserves)
        return false;
    planner_mark(p, id);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++) {
        const enum fit fit = planner_fit(p, id, m);

        if (fit == FIT_MEMORY || fit == FIT_CPU)
            return true;
    }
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

    for (size_t i = 0; u != NONE && i < p->cluster.machine_count; i++) {
        const uint32_t m = p->cluster.by_id.items[i];

        if (planner_global_fits(p, u, m) && ports_explain(p, u, m, NULL, &why))
            return xasprintf("on %s %s", cluster_machine_name(&p->cluster, m), why.text);
    }
    return NULL;
}

const char *plan_follower(const struct plan *plan, const char *unit, size_t index)
{
    const struct cluster *c = &plan->planner->cluster;
    uint32_t id = cluster_find_unit(c, unit);

    if (id == NONE || index >= c->units[id].ties->followers.count)
        return NULL;
    return c->units[c->units[id].ties->followers.items[index]].facts->name;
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

    for (size_t i = 0; id != NONE && i < c->units[id].ties->timers.count; i++)
        if (is_with_service(plan->planner, c->units[id].ties->timers.items[i]) && index-- == 0)
            return c->units[c->units[id].ties->timers.items[i]].facts->name;
    return NULL;
}

bool plan_leads_into_circle(const struct plan *plan, const char *unit)
{
    uint32_t id = cluster_find_unit(&plan->planner->cluster, unit);

    return id != NONE && reasons_near_circle(plan->planner, id);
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
    return plan_explain_first(plan, unit, SIZE_MAX);
}

struct plan_explanation *plan_explain_first(const struct plan *plan, const char *unit, size_t max)
{
    struct planner *p = plan->planner; /* Only its notes change. */
    uint32_t id = cluster_find_unit(&p->cluster, unit);
    struct plan_explanation *e;

    if (id == NONE)
        return NULL;
    e = NEW0(struct plan_explanation);
    e->count = p->cluster.machine_count < max ? p->cluster.machine_count : max;
    e->verdicts = xcalloc(e->count, sizeof *e->verdicts);
    for (size_t i = 0; i < e->count; i++)
        e->verdicts[i] = judge(p, id, p->cluster.by_id.items[i]);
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

    return u != NONE && m != NONE && !planner_is_bound_elsewhere(plan->planner, u, m) &&
           fit_machine(c, c->units[u].facts->requirements, m, false, NULL) == FIT_YES;
}

char *plan_obstacle(const struct plan *plan, const char *unit, const char *machine, bool moving)
{
    struct planner *p = plan->planner; /* Only its notes change. */
    const uint32_t u = cluster_find_unit(&p->cluster, unit), m = cluster_find_machine(&p->cluster, machine);

    if (u == NONE || m == NONE)
        return xstrdup(u == NONE ? "there is no such unit" : "there is no such machine");
    return moving ? reasons_against_move(p, u, m) : reasons_against(p, u, m);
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
    if (from != NONE) {
        room_reserve(p, u, from, 1); /* A copy may still run there. */
        planner_touch(p, from);
        id_list_add(&p->lingering, u);
        id_list_add(&p->lingering, from);
    }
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
    struct requirements any_podman = *r;
    _cleanup_(freep) char *text = NULL;

    if (any_fits(c, r))
        return NULL;
    for (uint32_t m = 0; m < c->machine_count; m++)
        if (fit_machine(c, r, m, false, NULL) == FIT_CREDENTIAL)
            return xasprintf("both access to credential %s and what the unit requires",
                             fit_denied_credential(c->machines[m], r, false).credential);
    for (uint32_t m = 0; m < c->machine_count; m++)
        if (fit_machine(c, r, m, false, NULL) == FIT_DEVICE)
            return xasprintf("%sthe device %s",
                             r->has_machine_id || r->metadata_count > 1 ? "both what the unit requires and "
                                                                        : "",
                             fit_missing_device(c->machines[m], r));
    any_podman.quadlet = &(struct quadlet){.podman.version = ""};
    if (r->quadlet != NULL && any_fits(c, &any_podman))
        return xasprintf("Podman %s or newer, which %s needs", r->quadlet->podman.version,
                         r->quadlet->podman.cause);
    if (r->quadlet != NULL && !any_fits(c, &(struct requirements){.quadlet = any_podman.quadlet}))
        return xstrdup("Podman with the Quadlet generator");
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
    struct cluster cluster = {0};
    char *option;

    if (!requirements->has_machine_id &&
        requirements->metadata_count + requirements->credentials.count == 0 && facts->machine_count > 0)
        return NULL;
    for (size_t i = 0; i < facts->machine_count; i++)
        cluster_add_machine(&cluster, &facts->machines[i]);
    option = unmet_option(&cluster, requirements);
    cluster_done(&cluster);
    return option;
}
