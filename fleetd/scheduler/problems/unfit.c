/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/unfit.h"

#include "base/alloc.h"
#include "fleetd/scheduler/checks/checks.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/replicas.h"

struct watched {
    unsigned inputs;
    uint64_t since; /* Of the unit's newest revision. */
    unsigned replicas;
    bool is_due;
};

void unfit_done(struct unfit *unfit)
{
    name_map_done(&unfit->units, NULL);
}

static void make_due(struct scheduler *scheduler, struct watched *watched)
{
    struct problems *problems = scheduler->problems;

    watched->is_due = true;
    subject_enqueue(problems, subject_get(problems, SUBJECT_UNIT, name_map_name(watched)), QUEUE_NOW,
                    scheduler->now_ms);
}

/* 'unit' NULL: it was destroyed. A marked unit that has the problem is examined anyway. */
static void note_unit(struct scheduler *scheduler, const char *name, const struct registry_unit *unit)
{
    struct name_map *units = &scheduler->problems->unfit.units;
    struct watched *last = name_map_get(units, name);
    struct watched now = {.inputs = unit != NULL ? check_fit_inputs(scheduler->registry, unit) : 0};

    if (now.inputs == 0) {
        if (last != NULL)
            name_map_remove(units, last);
        return;
    }
    now.since = registry_newest_revision(unit) != NULL ? registry_newest_revision(unit)->since : 0;
    now.replicas = registry_replicas_goal(unit);
    if (last != NULL && last->since == now.since && last->replicas == now.replicas)
        return;
    last = NAME_MAP_ENSURE(units, name, struct watched);
    *last = now;
    make_due(scheduler, last);
}

void unfit_review(struct scheduler *scheduler)
{
    struct unfit *unfit = &scheduler->problems->unfit;

    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        note_unit(scheduler, mark->unit, mark->found);
    if (unfit->changed_inputs == 0)
        return;
    NAME_MAP_FOREACH (struct watched, watched, &unfit->units)
        if ((watched->inputs & unfit->changed_inputs) != 0)
            make_due(scheduler, watched);
    unfit->changed_inputs = 0;
}

bool unfit_is_due(const struct scheduler *scheduler, const char *unit)
{
    const struct watched *watched = name_map_get(&scheduler->problems->unfit.units, unit);

    return watched != NULL && watched->is_due;
}

void unfit_find(const struct scheduler *scheduler, const char *name, struct findings *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    struct watched *watched = name_map_get(&scheduler->problems->unfit.units, name);
    struct err err = {0};

    if (watched != NULL)
        watched->is_due = false;
    if (unit == NULL)
        return;
    if ((check_fit_inputs(scheduler->registry, unit) & FIT_MACHINES) != 0)
        out->machines_examined += registry_machine_count(scheduler->registry);
    if (check_fit(scheduler->registry, scheduler, unit, &err) < 0)
        findings_add(out, PROBLEM_CLUSTER_UNFIT, "", xstrdup(err.text));
}
