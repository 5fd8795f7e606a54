/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/kept/kept_plan.h"

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "constraints/changes.h"
#include "constraints/kept/facts.h"
#include "constraints/update.h"

struct kept_plan {
    struct plan plan;
    bool current;
    uint64_t work, next_work;

    /* During a trial: its facts, and for each the one that it has replaced, or NULL. */
    const struct plan_facts *trial;
    const struct plan_machine **machines_before;
    const struct plan_unit **units_before;
};

struct kept_plan *kept_plan_new(uint64_t work)
{
    struct kept_plan *kept = NEW0(struct kept_plan);

    kept->plan.planner = planner_new();
    kept->work = kept->next_work = work;
    return kept;
}

void kept_plan_free(struct kept_plan *kept)
{
    if (kept == NULL)
        return;
    for (size_t i = 0; i < kept->plan.planner->cluster.unit_count; i++)
        facts_free_unit(kept->plan.planner->cluster.units[i].facts);
    for (size_t i = 0; i < kept->plan.planner->cluster.machine_count; i++)
        facts_free_machine(kept->plan.planner->cluster.machines[i]);
    changes_forget(&kept->plan);
    planner_free(kept->plan.planner);
    free(kept);
}

/* ---- facts ---- */

const struct plan_machine *kept_plan_machine(const struct kept_plan *kept, const char *id)
{
    const struct cluster *c = &kept->plan.planner->cluster;
    const uint32_t machine = cluster_find_machine(c, id);

    return machine != NONE ? c->machines[machine] : NULL;
}

const struct plan_unit *kept_plan_unit(const struct kept_plan *kept, const char *name)
{
    const struct cluster *c = &kept->plan.planner->cluster;
    const uint32_t unit = cluster_find_unit(c, name);

    return unit != NONE ? c->units[unit].facts : NULL;
}

static struct planner *change(struct kept_plan *kept)
{
    assert(kept->trial == NULL);
    kept->current = false;
    return kept->plan.planner;
}

void kept_plan_set_machine(struct kept_plan *kept, const struct plan_machine *facts)
{
    const struct plan_machine *before = kept_plan_machine(kept, facts->id);

    if (before == NULL || !facts_machines_equal(before, facts))
        facts_free_machine(planner_set_machine(change(kept), facts_copy_machine(facts)));
}

void kept_plan_set_unit(struct kept_plan *kept, const struct plan_unit *facts)
{
    const struct plan_unit *before = kept_plan_unit(kept, facts->name);

    if (before == NULL || !facts_units_equal(before, facts))
        facts_free_unit(planner_set_unit(change(kept), facts_copy_unit(facts)));
}

bool kept_plan_renew_held(struct kept_plan *kept, const char *name, const struct plan_copy *copy)
{
    const struct planner *p = kept->plan.planner;
    const uint32_t unit = cluster_find_unit(&p->cluster, name),
                   machine = cluster_find_machine(&p->cluster, copy->machine);
    struct plan_copy *held;

    if (unit == NONE || machine == NONE || p->places[unit].globals == NULL)
        return false;
    held = (struct plan_copy *)planner_held(p, unit, machine); /* The facts are this plan's own. */
    if (copy->requirements != (held != NULL ? held->requirements : NULL))
        return false;
    if (held != NULL && held->present != copy->present) {
        planner_unsettle(change(kept), machine);
        held->present = copy->present;
    }
    return true;
}

void kept_plan_remove_machine(struct kept_plan *kept, const char *id)
{
    if (kept_plan_machine(kept, id) != NULL)
        facts_free_machine(planner_remove_machine(change(kept), id));
}

void kept_plan_remove_unit(struct kept_plan *kept, const char *name)
{
    if (kept_plan_unit(kept, name) != NULL)
        facts_free_unit(planner_remove_unit(change(kept), name));
}

void kept_plan_set_destroyed_jobs(struct kept_plan *kept, const struct strlist *names)
{
    if (planner_set_destroyed_jobs(kept->plan.planner, names))
        change(kept);
}

/* ---- the plan ---- */

void kept_plan_prepare(struct kept_plan *kept)
{
    planner_prepare(change(kept));
}

const struct plan *kept_plan_get(struct kept_plan *kept)
{
    assert(kept->trial == NULL);
    if (kept->current)
        return &kept->plan;
    kept->current = true;
    changes_forget(&kept->plan);
    changes_make(&kept->plan, kept->next_work);
    if (!kept->plan.incomplete || kept->plan.change_count > 0)
        kept->next_work = kept->work;
    return &kept->plan;
}

void kept_plan_continue(struct kept_plan *kept)
{
    change(kept);
    if (kept->next_work < UINT64_MAX / 2)
        kept->next_work *= 2;
}

static bool is_grouped_as_before(const struct planner *p, uint32_t machine)
{
    const struct room *room = &p->rooms[machine];
    const uint32_t unit = room->regrouped_by;

    return unit != NONE && p->places[unit].globals != NULL &&
           planner_global(p, unit, machine)->fits == room->did_fit &&
           planner_global(p, unit, machine)->applies == room->did_apply;
}

void kept_plan_take_regrouped(struct kept_plan *kept, struct strlist *ret)
{
    struct planner *p = kept->plan.planner;

    while (p->regrouped.count > 0) {
        const uint32_t machine = p->regrouped.items[--p->regrouped.count];

        p->rooms[machine].regrouped = false;
        if (machine < p->cluster.machine_count && !is_grouped_as_before(p, machine))
            strlist_add(ret, p->cluster.machines[machine]->id);
    }
}

void kept_plan_add_rechecked(struct kept_plan *kept, struct strlist *ret)
{
    const struct planner *p = kept_plan_get(kept)->planner;
    union ordered_item item;

    for (struct ordered_cursor at = ordered_begin(&p->rechecked); ordered_next(&at, &item);)
        strlist_add(ret, cluster_unit_name(&p->cluster, item.number));
}

/* ---- trials ---- */

static uint64_t trial_work(const struct kept_plan *kept)
{
    return kept->plan.incomplete ? kept->work : UINT64_MAX;
}

struct plan *kept_plan_begin_trial(struct kept_plan *kept, const struct plan_facts *changes)
{
    struct plan *trial = NEW0(struct plan);

    trial->planner = kept_plan_get(kept)->planner;
    kept->trial = changes;
    kept->machines_before = xcalloc(changes->machine_count, sizeof *kept->machines_before);
    kept->units_before = xcalloc(changes->unit_count, sizeof *kept->units_before);
    for (size_t i = 0; i < changes->machine_count; i++)
        kept->machines_before[i] = planner_set_machine(trial->planner, &changes->machines[i]);
    for (size_t i = 0; i < changes->unit_count; i++)
        kept->units_before[i] = planner_set_unit(trial->planner, &changes->units[i]);
    changes_make(trial, trial_work(kept));
    return trial;
}

void kept_plan_end_trial(struct kept_plan *kept, struct plan *trial)
{
    const struct plan_facts *changes = TAKE_PTR(kept->trial);
    struct planner *p = kept->plan.planner;

    changes_detach(trial);
    for (size_t i = changes->unit_count; i-- > 0;)
        if (kept->units_before[i] != NULL)
            planner_set_unit(p, kept->units_before[i]);
        else
            planner_remove_unit(p, changes->units[i].name);
    for (size_t i = changes->machine_count; i-- > 0;)
        if (kept->machines_before[i] != NULL)
            planner_set_machine(p, kept->machines_before[i]);
        else
            planner_remove_machine(p, changes->machines[i].id);
    free(TAKE_PTR(kept->machines_before));
    free(TAKE_PTR(kept->units_before));
    changes_run(p, trial_work(kept));
}
