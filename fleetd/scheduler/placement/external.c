/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/external.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/homes/departures.h"
#include "fleetd/scheduler/homes/uses.h"

struct wanted {
    char *unit, *machine;     /* As the request names them. */
    char to[MACHINE_ID_SIZE]; /* The machine's id, from PROPOSED on. */
    enum { WANTED_OPEN, WANTED_PROPOSED, WANTED_DECIDED } state;
    char *refusal; /* Once it is decided; "": the unit is where it should be. */
};

struct external_request {
    uint64_t id, index;
    char *scheduler, *reason;
    struct wanted *items;
    size_t count, undecided;
    size_t at; /* No item before this one is open. */
    struct external_request *prev, *next;
};

/* ---- requests ---- */

static struct external_request *request_new(const struct scheduler_request *what)
{
    struct external_request *request = NEW0(struct external_request);

    request->id = what->id;
    request->index = what->index;
    request->scheduler = xstrdup(what->scheduler);
    request->reason = xasprintf("placed by the scheduler %s (%s)", what->scheduler, what->user);
    request->count = request->undecided = what->count;
    request->items = xcalloc(what->count, sizeof *request->items);
    for (size_t i = 0; i < what->count; i++) {
        request->items[i].unit = xstrdup(what->wanted[i].unit);
        request->items[i].machine = xstrdup(what->wanted[i].machine);
    }
    return request;
}

static void request_free(struct external_request *request)
{
    for (size_t i = 0; i < request->count; i++) {
        free(request->items[i].unit);
        free(request->items[i].machine);
        free(request->items[i].refusal);
    }
    free(request->items);
    free(request->scheduler);
    free(request->reason);
    free(request);
}

void scheduler_forget_external(struct scheduler *scheduler)
{
    struct external_request *request, *next;

    DL_FOREACH_SAFE (scheduler->placing.external, request, next) {
        DL_DELETE(scheduler->placing.external, request);
        request_free(request);
    }
}

void scheduler_add_external(struct scheduler *scheduler, const struct scheduler_request *request)
{
    struct external_request *copy = request_new(request);

    DL_APPEND(scheduler->placing.external, copy);
    scheduler->placing.wanted = true;
}

/* Takes over 'refusal'. */
static void decide(struct external_request *request, struct wanted *item, char *refusal)
{
    item->state = WANTED_DECIDED;
    item->refusal = refusal;
    request->undecided--;
}

/* ---- is it possible? ---- */

/* Finds the machine by its id or its host name. NULL: *ret_why has the reason. */
static const struct registry_machine *find_machine(const struct scheduler *scheduler, const char *name,
                                                   char **ret_why)
{
    const struct registry_machine *found = registry_machine(scheduler->registry, name);
    size_t count, matches = 0;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    if (found != NULL && found->registered)
        return found;
    for (size_t i = 0; i < count; i++)
        if (streq(machines[i]->hostname, name)) {
            found = machines[i];
            matches++;
        }
    if (matches == 1)
        return found;
    *ret_why = matches == 0
                   ? xasprintf("there is no machine %s", name)
                   : xasprintf("%zu machines have the hostname %s: use the machine ID", matches, name);
    return NULL;
}

static char *foreign_text(const struct external_request *request, const struct registry_unit *unit)
{
    const char *own = unit->requirements->placement.scheduler;

    if (own == NULL)
        return xstrdup("the built-in scheduler places it: its [X-Fleet] section has no Scheduler=");
    return streq(own, request->scheduler) ? NULL : xasprintf("its scheduler is %s", own);
}

/* Why the unit cannot leave its machine now. As in all planned moves, that machine must answer: otherwise
 * nobody knows when it has stopped the unit. */
static char *stuck_text(const struct scheduler *scheduler, const struct plan *plan,
                        const struct registry_unit *unit)
{
    const struct plan_change *change;

    if (unit->target[0] == '\0')
        return NULL;
    change = plan_find_change(plan, unit->name);
    if (change != NULL)
        return xasprintf("it has just been unscheduled: %s", change->reason);
    if (scheduler_machine_state(scheduler, unit->target) != MACHINE_READY)
        return xasprintf("its current machine, %s, does not respond",
                         scheduler_hostname(scheduler, unit->target));
    return NULL;
}

/* Why new content cannot go to the machine that runs the old one: it is to start first, and can do so
 * elsewhere. */
static char *replacing_text(const struct scheduler *scheduler, const struct plan *plan,
                            const struct registry_unit *unit, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);
    _cleanup_(plan_explanation_freep) struct plan_explanation *others = NULL;
    size_t fitting = 0;

    if (host == NULL || !scheduler_hands_over(scheduler, host, unit) ||
        scheduler_home(scheduler, unit) == host)
        return NULL;
    others = plan_explain(plan, unit->name);
    for (size_t i = 0; i < others->count; i++) {
        if (others->verdicts[i].text != NULL && streq(others->verdicts[i].machine, machine_id))
            return NULL; /* plan_place() has a better reason. */
        fitting += others->verdicts[i].text == NULL;
    }
    if (fitting < 2)
        return NULL;
    return xstrdup("the old revision runs there until the new one is healthy (UpdateOrder=start-first): "
                   "choose another machine");
}

/* Returns whether the unit must be placed anew. Otherwise the placement is decided. */
static bool check(const struct scheduler *scheduler, struct plan *plan, struct external_request *request,
                  struct wanted *item)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, item->unit);
    const struct registry_machine *machine = NULL;
    char *why = unit != NULL ? foreign_text(request, unit) : xstrdup("there is no such unit");

    if (why == NULL && item->machine[0] != '\0')
        machine = find_machine(scheduler, item->machine, &why);
    if (why != NULL) {
        decide(request, item, why);
        return false;
    }
    snprintf(item->to, sizeof item->to, "%s", machine != NULL ? machine->id : "");
    if (streq(unit->target, item->to) && unit->desired != UNIT_STATE_INACTIVE) {
        decide(request, item, xstrdup("")); /* Perhaps the request was sent before. */
        return false;
    }
    if (unit->generation > request->index)
        why = xasprintf("it has changed since index %" PRIu64, request->index);
    if (why == NULL)
        why = stuck_text(scheduler, plan, unit);
    if (why == NULL)
        why = replacing_text(scheduler, plan, unit, item->to);
    if (why == NULL)
        why = plan_place(plan, unit->name, machine != NULL ? machine->id : NULL);
    if (why != NULL)
        decide(request, item, why);
    return why == NULL;
}

/* ---- decisions ---- */

bool scheduler_next_external(struct scheduler *scheduler, struct plan *plan, struct external_placement *ret)
{
    struct external_request *request;
    bool waits = false;

    DL_FOREACH (scheduler->placing.external, request) {
        while (request->at < request->count) {
            struct wanted *item = &request->items[request->at++];

            if (item->state != WANTED_OPEN || !check(scheduler, plan, request, item))
                continue;
            if (departures_review(scheduler, item->unit))
                waits = true;
            if (waits) /* The later ones may need the room that this one leaves. */
                continue;
            item->state = WANTED_PROPOSED;
            *ret = (struct external_placement){.unit = registry_unit(scheduler->registry, item->unit),
                                               .to = item->to[0] != '\0' ? item->to : NULL,
                                               .reason = request->reason};
            return true;
        }
    }
    DL_FOREACH (scheduler->placing.external, request)
        request->at = 0;
    return false;
}

void scheduler_end_external(struct scheduler *scheduler)
{
    struct external_request *request;

    DL_FOREACH (scheduler->placing.external, request) {
        request->at = 0;
        for (size_t i = 0; i < request->count; i++) {
            struct wanted *item = &request->items[i];
            const struct registry_unit *unit = registry_unit(scheduler->registry, item->unit);

            if (item->state != WANTED_PROPOSED)
                continue;
            item->state = WANTED_OPEN;
            if (unit != NULL && streq(unit->target, item->to))
                decide(request, item, xstrdup(""));
        }
        scheduler->placing.wanted = scheduler->placing.wanted || request->undecided > 0;
    }
}

void scheduler_answer_external(struct scheduler *scheduler, struct effects *out)
{
    struct external_request *request, *next;

    DL_FOREACH_SAFE (scheduler->placing.external, request, next) {
        struct effect *answer;

        for (size_t i = 0; i < request->count && scheduler->placing.off; i++)
            if (request->items[i].state == WANTED_OPEN)
                decide(request, &request->items[i],
                       xstrdup("scheduling is disabled: the leader has disable_engine set"));
        if (request->undecided > 0)
            continue;
        answer = effects_add(out, EFFECT_ANSWER);
        answer->request = request->id;
        for (size_t i = 0; i < request->count; i++)
            strlist_take(&answer->names, TAKE_PTR(request->items[i].refusal));
        DL_DELETE(scheduler->placing.external, request);
        request_free(request);
    }
}
