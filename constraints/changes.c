/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/changes.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash_free.h"
#include "constraints/planner.h"
#include "constraints/queue.h"
#include "constraints/reasons.h"
#include "constraints/together.h"
#include "constraints/waiting.h"

#define UNPLACING_WORK 32u /* What a change costs, besides its reason. */

struct known_pending {
    struct plan_pending pending;
    char *name;
    UT_hash_handle hh;
};

/* --- Units that get no machine --- */

static void find_reason(struct planner *p, uint32_t id, struct plan_pending *ret)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    struct unit_class *class = p->places[id].class;
    const bool queued = unit->job && !unit->external;

    ret->place = queued ? waiting_position(p, id) : 0;
    if (queued && queue_is_held(p, id)) {
        ret->reason = xstrdup(unit->facts->awaits);
        ret->comes = true;
    } else if (p->incomplete && !unit->external && (class == NULL || !class->asleep)) {
        ret->reason = xstrdup("about to be placed");
        ret->comes = true;
    } else if (class != NULL && class->reason != NULL && class->reason_version == p->version) {
        ret->reason = xstrdup(class->reason);
        ret->comes = class->comes;
    } else {
        ret->reason = reasons_pending(p, id);
        ret->comes = queued && queue_room_comes(p, id);
        if (class == NULL)
            return;
        free(class->reason);
        class->reason = xstrdup(ret->reason);
        class->comes = ret->comes;
        class->reason_version = p->version;
    }
}

const struct plan_pending *plan_find_pending(const struct plan *borrowed, const char *unit)
{
    struct plan *plan = (struct plan *)borrowed; /* Only a cache changes. */
    struct planner *p = plan->planner;
    struct known_pending *known;
    uint32_t id;

    HASH_FIND_STR(plan->known, unit, known);
    if (known != NULL)
        return &known->pending;
    id = p != NULL && plan->pending_count > 0 ? cluster_find_unit(&p->cluster, unit) : NONE;
    if (id == NONE || p->places[id].wait == WAIT_NONE)
        return NULL;
    known = NEW0(struct known_pending);
    known->name = xstrdup(unit);
    known->pending.unit = known->name;
    find_reason(p, id, &known->pending);
    HASH_ADD_KEYPTR(hh, plan->known, known->name, strlen(unit), known);
    return &known->pending;
}

struct plan *plan_list_pending(struct plan *plan)
{
    const struct cluster *c = &plan->planner->cluster;
    union ordered_item item;
    size_t count = 0;

    if (plan->pending != NULL)
        return plan;
    plan->pending = xcalloc(plan->pending_count, sizeof *plan->pending);
    plan->queue = xcalloc(plan->queue_count, sizeof *plan->queue);
    for (struct ordered_cursor at = ordered_begin(&c->by_name); ordered_next(&at, &item);) {
        const char *name = cluster_unit_name(c, item.number);

        if (plan->planner->places[item.number].wait == WAIT_NONE)
            continue;
        plan->pending[count] = *plan_find_pending(plan, name);
        plan->pending[count].unit = name;
        if (plan->pending[count].place > 0)
            plan->queue[plan->pending[count].place - 1] = count;
        count++;
    }
    return plan;
}

/* --- Changes --- */

/* Takes ownership of 'reason'. */
static void add_change(struct plan *plan, const struct plan_unit *unit, const char *to, char *reason)
{
    GROW(plan->changes, plan->change_capacity, plan->change_count + 1);
    plan->changes[plan->change_count++] = (struct plan_change){unit->name, unit->target, to, reason};
}

/* An incomplete plan does not know yet whether a unit whose machine is lost finds another one. */
static void add_unplaced(struct plan *plan, uint64_t work_max)
{
    struct planner *p = plan->planner;
    _cleanup_(id_list_done) struct id_list units = {0};

    if (!p->incomplete)
        id_list_add_set(&units, &p->homeless);
    for (size_t i = 0; i < p->moved.count; i++)
        if (p->places[p->moved.items[i]].origin != NONE)
            id_list_add(&units, p->moved.items[i]);
    cluster_list_sort(&p->cluster, &units);
    p->work = 0;
    for (size_t i = 0; i < units.count; i++) {
        const struct plan_unit *unit = p->cluster.units[units.items[i]].facts;
        const struct place *place = &p->places[units.items[i]];
        const struct plan_pending *pending;

        if (place->machine != NONE)
            continue;
        if (p->work >= work_max && place->origin == NONE) {
            plan->incomplete = true;
            continue;
        }
        p->work += UNPLACING_WORK;
        pending = plan_find_pending(plan, unit->name);
        add_change(plan, unit, NULL,
                   pending != NULL ? xasprintf("%s, and %s", place->cause, pending->reason)
                                   : xstrdup(place->cause));
    }
}

static int compare_placed(const void *a, const void *b, void *data)
{
    const struct place *places = data;
    const uint32_t x = places[*(const uint32_t *)a].order, y = places[*(const uint32_t *)b].order;

    return (x > y) - (x < y);
}

static void add_placed(struct plan *plan)
{
    const struct planner *p = plan->planner;

    if (p->moved.count > 1)
        qsort_r(p->moved.items, p->moved.count, sizeof *p->moved.items, compare_placed, p->places);
    for (size_t i = 0; i < p->moved.count; i++) {
        const uint32_t id = p->moved.items[i], machine = p->places[id].machine;

        if (machine != NONE && machine != p->places[id].origin)
            add_change(plan, p->cluster.units[id].facts, p->cluster.machines[machine]->id,
                       reasons_placed(p, id));
    }
}

static int compare_changes(const void *a, const void *b)
{
    return strcmp((*(const struct plan_change *const *)a)->unit,
                  (*(const struct plan_change *const *)b)->unit);
}

const struct plan_change *plan_find_change(const struct plan *plan, const char *unit)
{
    const struct plan_change *key = &(struct plan_change){.unit = unit};
    const struct plan_change *const *found =
        bsearch(&key, plan->changes_by_name, plan->change_count, sizeof key, compare_changes);

    return found != NULL ? *found : NULL;
}

void changes_run(struct planner *p, uint64_t work_max)
{
    p->work_max = work_max;
    planner_run(p);
    p->work_max = UINT64_MAX;
    if (!p->incomplete)
        together_run(p);
}

void changes_make(struct plan *plan, uint64_t work_max)
{
    struct planner *p = plan->planner;

    changes_run(p, work_max);
    plan->incomplete = p->incomplete;
    plan->pending_count = p->waiting.count;
    plan->queue_count = p->queue.jobs.count;
    add_unplaced(plan, work_max);
    add_placed(plan);
    plan->changes_by_name = xcalloc(plan->change_count, sizeof(const struct plan_change *));
    for (size_t i = 0; i < plan->change_count; i++)
        plan->changes_by_name[i] = &plan->changes[i];
    qsort(plan->changes_by_name, plan->change_count, sizeof(const struct plan_change *), compare_changes);
}

static const char *own_text(struct plan *plan, const char *text)
{
    if (text == NULL)
        return NULL;
    strlist_add(&plan->texts, text);
    return plan->texts.items[plan->texts.count - 1];
}

void changes_detach(struct plan *plan)
{
    for (size_t i = 0; i < plan->change_count; i++) {
        struct plan_change *change = &plan->changes[i];

        change->unit = own_text(plan, change->unit);
        change->from = own_text(plan, change->from);
        change->to = own_text(plan, change->to);
    }
    plan->planner = NULL;
}

static void known_free(struct known_pending *known)
{
    free(known->pending.reason);
    free(known->name);
    free(known);
}

void changes_forget(struct plan *plan)
{
    HASH_FREE_ALL(plan->known, known_free);
    for (size_t i = 0; i < plan->change_count; i++)
        free(plan->changes[i].reason);
    free(plan->changes);
    free(plan->changes_by_name);
    free(plan->pending);
    free(plan->queue);
    strlist_done(&plan->texts);
    *plan = (struct plan){.planner = plan->planner};
}
