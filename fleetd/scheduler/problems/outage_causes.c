/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/outage_causes.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/notices.h"

#define RELATED_MAX   64u /* Units and templates of one site. */
#define INSTANCES_MAX 64u /* Of each of those, and of each list in which they are looked up. */

/* ---- whether a unit works ---- */

/* The proxies cannot reach a missing machine either. */
static bool is_unheard(enum machine_state state)
{
    return state == MACHINE_EXPECTED || state == MACHINE_SUSPECTED || state == MACHINE_HUNG;
}

bool outage_has_unheard_copy(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    if (instance->requirements->global) {
        HOST_FOREACH (host, &scheduler->index.silent)
            if (is_unheard(host->state))
                return true;
        return false;
    }
    for (const struct registry_copy *copy = registry_first_copy(instance); copy != NULL;
         copy = registry_next_copy(copy))
        if (is_unheard(scheduler_machine_state(scheduler, copy->machine_id)))
            return true;
    return false;
}

/* An unheard machine counts by its last report. */
static bool has_working_copy(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
        const struct scheduler_report *report = host_report(host, instance->name);

        if (host->state != MACHINE_READY && !is_unheard(host->state))
            continue;
        if (copy_serves(report) && !copy_has_stopped_serving(report))
            return true;
    }
    return false;
}

/* Of a service or template. */
static enum outage_sign sign_of(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *instance;
    enum outage_sign sign = OUTAGE_SIGN_NONE;

    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++) {
        if (instance->desired != UNIT_STATE_LAUNCHED || instance->requirements->job.ends)
            continue;
        if (has_working_copy(scheduler, instance))
            return OUTAGE_SIGN_NONE;
        if (outage_has_unheard_copy(scheduler, instance))
            sign = OUTAGE_SIGN_UNKNOWN;
        else if (sign == OUTAGE_SIGN_NONE)
            sign = OUTAGE_SIGN_DOWN;
    }
    return sign;
}

/* ---- related units ---- */

/* Templates stand for their replicas. */
struct related {
    const struct registry *registry;
    const struct registry_unit *units[RELATED_MAX];
    size_t count;
};

static void relate(struct related *related, const struct registry_unit *unit)
{
    if (unit == NULL || related->count == RELATED_MAX)
        return;
    unit = registry_history_owner(related->registry, unit);
    for (size_t i = 0; i < related->count; i++)
        if (related->units[i] == unit)
            return;
    related->units[related->count++] = unit;
}

static void relate_names(struct related *related, const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++)
        relate(related, registry_unit(related->registry, names->items[i]));
}

static void relate_announcers(struct related *related, const char *service)
{
    const struct registry_unit *unit;
    size_t count = 0;

    REGISTRY_FOREACH (unit, related->registry, INDEX_ANNOUNCING, service) {
        if (++count > INSTANCES_MAX)
            break;
        relate(related, unit);
    }
}

/* Whether the unit has reported an error about itself, as the watcher of a database does. */
static bool reports_error(const struct registry *registry, const struct registry_unit *unit)
{
    const struct unit_notices *notices = registry_notices_of(registry, unit->name);

    for (size_t i = 0; notices != NULL && i < notices->count; i++)
        if (notices->items[i]->severity == SEVERITY_ERROR && streq(notices->items[i]->author, unit->name))
            return true;
    return false;
}

/* A unit with URLs is a site of its own. */
static bool is_backend(const struct registry_unit *unit)
{
    return unit->requirements->service.announces && unit->requirements->publish.count == 0;
}

static void relate_application(struct related *related, const struct registry_unit *member)
{
    char id[REGISTRY_SET_KEY_SIZE];
    const struct registry_unit *unit;
    size_t count = 0;

    registry_application_of(related->registry, member->name, id);
    if (id[0] == '\0')
        return;
    REGISTRY_FOREACH (unit, related->registry, INDEX_SET, id) {
        if (++count > INSTANCES_MAX)
            break;
        if (is_backend(unit) || reports_error(related->registry, unit))
            relate(related, unit);
    }
}

static void relate_needs(struct related *related, const struct registry_unit *unit)
{
    const struct registry_unit *instance = registry_rollout_instance(related->registry, unit, 0);
    _cleanup_(strlist_done) struct strlist pod = {0};

    if (instance == NULL)
        return;
    pod_list_units(related->registry, instance, &pod);
    relate_names(related, &pod);
    relate_names(related, &instance->requirements->dependencies.required);
    relate_names(related, &instance->requirements->machine_of);
    relate_names(related, &instance->requirements->service.jobs);
    for (size_t i = 0; i < instance->requirements->service.known.count; i++)
        relate_announcers(related, instance->requirements->service.known.items[i]);
    relate_application(related, unit);
}

/* ---- proxies ---- */

/* The unit that loads the routes may leave the listening to another unit of its application. */
static struct related list_proxies(const struct registry *registry)
{
    struct related proxies = {.registry = registry};
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_PROXIES, "") {
        if (is_backend(unit))
            relate(&proxies, unit);
        else
            relate_application(&proxies, unit);
    }
    return proxies;
}

/* One working unit suffices. */
static enum outage_sign best_sign(const struct scheduler *scheduler, const struct related *related)
{
    enum outage_sign best = related->count > 0 ? OUTAGE_SIGN_DOWN : OUTAGE_SIGN_NONE;

    for (size_t i = 0; i < related->count && best != OUTAGE_SIGN_NONE; i++) {
        const enum outage_sign sign = sign_of(scheduler, related->units[i]);

        if (sign < best)
            best = sign;
    }
    return best;
}

enum outage_sign outage_sign_of_proxies(const struct scheduler *scheduler)
{
    const struct related proxies = list_proxies(scheduler->registry);

    return best_sign(scheduler, &proxies);
}

/* ---- problems ---- */

static void add_cause(struct outage_causes *causes, const struct problem *problem)
{
    size_t place = causes->count;

    if (causes->count == PROBLEM_CAUSES_MAX)
        return;
    for (size_t i = 0; i < causes->count; i++)
        if (causes->items[i] == problem)
            return;
    for (; place > 0 && causes->items[place - 1]->kind > problem->kind; place--)
        causes->items[place] = causes->items[place - 1];
    causes->items[place] = problem;
    causes->count++;
}

static void add_problems_of(struct outage_causes *causes, const struct subject *subject)
{
    for (const struct tracked *tracked = subject != NULL ? subject->tracked : NULL; tracked != NULL;
         tracked = tracked->hh.next)
        if (tracked->is_open && problem_kind_row(tracked->problem.kind)->stops_units)
            add_cause(causes, &tracked->problem);
}

static void add_machine(const struct scheduler *scheduler, struct outage_causes *causes,
                        const char *machine_id)
{
    if (scheduler_machine_state(scheduler, machine_id) >= MACHINE_MISSING)
        add_problems_of(causes, subject_find(scheduler->problems, SUBJECT_MACHINE, machine_id));
}

static void add_instance(const struct scheduler *scheduler, struct outage_causes *causes,
                         const struct registry_unit *instance)
{
    const struct registry_home *home = registry_binding(scheduler->registry, instance);

    if (home != NULL)
        add_machine(scheduler, causes, home->machine_id);
    for (const struct registry_copy *copy = registry_first_copy(instance); copy != NULL;
         copy = registry_next_copy(copy))
        add_machine(scheduler, causes, copy->machine_id);
    add_problems_of(causes, subject_find(scheduler->problems, SUBJECT_UNIT, instance->name));
}

static void add_unit(const struct scheduler *scheduler, struct outage_causes *causes,
                     const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    add_problems_of(causes, subject_find(scheduler->problems, SUBJECT_UNIT, unit->name));
    for (size_t i = 0;
         i < INSTANCES_MAX && (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL;
         i++)
        add_instance(scheduler, causes, instance);
}

static void add_reported_error(const struct scheduler *scheduler, struct outage_causes *causes,
                               const struct registry_unit *unit)
{
    for (const struct problem *problem = scheduler->problems->open[PROBLEM_NOTICE_ERROR]; problem != NULL;
         problem = problem->next)
        if (streq(problem->unit, unit->name))
            add_cause(causes, problem);
}

struct outage_causes outage_find_causes(const struct scheduler *scheduler,
                                        const struct registry_unit *publisher)
{
    const struct related proxies = list_proxies(scheduler->registry);
    const bool lacks_proxy = best_sign(scheduler, &proxies) == OUTAGE_SIGN_DOWN;
    struct related related = {.registry = scheduler->registry};
    struct outage_causes causes = {0};

    relate(&related, publisher);
    for (size_t i = 0; i < related.count; i++)
        relate_needs(&related, related.units[i]);
    add_unit(scheduler, &causes, publisher);
    for (size_t i = 1; i < related.count; i++) {
        const struct registry_unit *unit = related.units[i];
        const enum outage_sign sign = sign_of(scheduler, unit);

        causes.has_unknown_need = causes.has_unknown_need || sign == OUTAGE_SIGN_UNKNOWN;
        if (unit->requirements->job.ends) {
            /* A failed job keeps the site only from starting. */
            if (sign_of(scheduler, publisher) == OUTAGE_SIGN_DOWN)
                add_unit(scheduler, &causes, unit);
        } else if (sign == OUTAGE_SIGN_DOWN) {
            causes.down_need = causes.down_need ?: unit;
            add_unit(scheduler, &causes, unit);
        } else if (reports_error(scheduler->registry, unit)) {
            causes.down_need = causes.down_need ?: unit;
            add_reported_error(scheduler, &causes, unit);
        }
    }
    for (size_t i = 0; lacks_proxy && i < proxies.count; i++)
        add_unit(scheduler, &causes, proxies.units[i]);
    return causes;
}

size_t scheduler_problem_causes(const struct scheduler *scheduler, const struct problem *problem,
                                const struct problem *ret[PROBLEM_CAUSES_MAX])
{
    const struct registry_unit *publisher = registry_unit(scheduler->registry, problem->unit);
    struct outage_causes causes;

    if (problem->kind != PROBLEM_SITE_DOWN || publisher == NULL)
        return 0;
    causes = outage_find_causes(scheduler, publisher);
    for (size_t i = 0; i < causes.count; i++)
        ret[i] = causes.items[i];
    return causes.count;
}
