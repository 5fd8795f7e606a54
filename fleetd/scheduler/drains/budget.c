/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/budget.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/hash_free.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/prepare/successor.h"
#include "fleetd/scheduler/reboots/instances.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/replicas.h"

struct account { /* Of one template. */
    const struct registry_unit *template;
    size_t limit, away, failed;
    const char *example; /* A replica that is away; a failed one only if 'failed' reaches the limit. */
    UT_hash_handle hh;
};

struct move_budget {
    const struct scheduler *scheduler;
    bool settled;
    struct account *accounts;
    uint64_t due_ms; /* When an answer changes although no machine reports anything. */
};

struct move_budget *move_budget_new(const struct scheduler *scheduler, bool settled)
{
    struct move_budget *budget = NEW0(struct move_budget);

    *budget = (struct move_budget){.scheduler = scheduler, .settled = settled, .due_ms = UINT64_MAX};
    return budget;
}

void move_budget_free(struct move_budget *budget)
{
    if (budget == NULL)
        return;
    HASH_FREE_ALL(budget->accounts, free);
    free(budget);
}

/* ---- counting ---- */

static bool serves(const struct registry_unit *unit)
{
    return unit->desired == UNIT_STATE_LAUNCHED && unit->target[0] != '\0' && !unit->requirements->job.ends &&
           unit->requirements->timer_starts == NULL;
}

/* FATE_GOOD: the replica is not away. */
static enum unit_fate fate_of(struct move_budget *budget, const struct registry_unit *replica)
{
    const struct scheduler *scheduler = budget->scheduler;
    const struct host *host = host_find(scheduler->hosts, replica->target);
    const struct instance_watch *watch = scheduler_watch_of(scheduler, replica->name);
    const struct scheduler_report *report = host_report(host, replica->name);
    enum unit_fate fate;
    uint64_t due_ms;

    if (replica->desired == UNIT_STATE_LAUNCHED && !replica->requirements->job.ends &&
        reboot_that_stops(scheduler, replica) != NULL)
        return FATE_OPEN;
    if (!serves(replica) || scheduler_is_handed_over(scheduler, replica) ||
        (host != NULL && host->state == MACHINE_HUNG))
        return FATE_GOOD;
    if (scheduler_successor_has_failed(scheduler, replica))
        return FATE_DOWN;
    if (host == NULL || host->state != MACHINE_READY || (watch != NULL && watch->state == INSTANCE_STARTING))
        return FATE_OPEN;
    if (!budget->settled)
        return copy_outcome_for(report, replica, replica->generation) == OUTCOME_ACTIVE ? FATE_GOOD
                                                                                        : FATE_OPEN;
    fate = scheduler_unit_fate(scheduler, host, replica, replica->generation, &due_ms);
    budget->due_ms = earlier_ms(budget->due_ms, due_ms);
    return fate;
}

static void count_replicas(struct move_budget *budget, struct account *account)
{
    const struct registry_unit *template = account->template, *replica;
    const char *failed = NULL;

    account->limit =
        update_policy_parallel(&template->requirements->update, (unsigned)template->replicas.number_count);
    for (size_t i = 0;
         (replica = registry_rollout_instance(budget->scheduler->registry, template, i)) != NULL; i++) {
        const enum unit_fate fate = fate_of(budget, replica);

        account->away += fate != FATE_GOOD;
        account->failed += fate == FATE_DOWN;
        if (fate == FATE_DOWN)
            failed = replica->name;
        else if (fate == FATE_OPEN)
            account->example = replica->name;
    }
    if (account->failed >= account->limit)
        account->example = failed;
    /* A step of its rollout, or of a reboot, may be about to take replicas away. */
    if ((registry_rollout(template) != NULL && budget->scheduler->proposals[PROPOSAL_ROLLOUTS].in_flight) ||
        budget->scheduler->proposals[PROPOSAL_REBOOTS].in_flight) {
        account->away += account->limit;
        budget->due_ms = earlier_ms(budget->due_ms, budget->scheduler->now_ms + SCHEDULER_RETRY_MS);
    }
}

/* When the budget ends for moves off this host. */
static uint64_t deadline_ms(const struct host *host)
{
    const uint64_t drain_ms =
        host->drain_until_wall_ms > 0 && host->drain_due_ms == UINT64_MAX ? 0 : host->drain_due_ms;

    return earlier_ms(drain_ms, host->shutdown != SHUTDOWN_NONE ? host->shutdown_half_ms : UINT64_MAX);
}

/* The account that a move of the unit is charged to; NULL: the move takes no replica away, or cannot wait. */
static struct account *account_of(struct move_budget *budget, const struct registry_unit *unit)
{
    const struct scheduler *scheduler = budget->scheduler;
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report = host_report(host, unit->name);
    const struct registry_unit *template;
    struct account *account;

    if (!copy_is_up(report) || !serves(unit) || scheduler->now_ms >= deadline_ms(host) ||
        scheduler_may_hand_over(scheduler, unit) || scheduler_is_handed_over(scheduler, unit))
        return NULL;
    template = registry_replica_template(scheduler->registry, unit->name);
    if (template == NULL)
        return NULL;
    budget->due_ms = earlier_ms(budget->due_ms, deadline_ms(host));
    HASH_FIND_PTR(budget->accounts, &template, account);
    if (account == NULL) {
        account = NEW0(struct account);
        account->template = template;
        count_replicas(budget, account);
        HASH_ADD_PTR(budget->accounts, template, account);
    }
    return account;
}

bool move_budget_allows(struct move_budget *budget, const struct registry_unit *unit)
{
    const struct account *account = account_of(budget, unit);

    /* A replica that has only just started counts as away already. */
    return account == NULL || account->away - (fate_of(budget, unit) != FATE_GOOD) < account->limit;
}

const char *move_budget_failed_replica(struct move_budget *budget, const struct registry_unit *unit)
{
    const struct account *account = account_of(budget, unit);

    return account != NULL && account->failed >= account->limit ? account->example : NULL;
}

/* ---- drains and shutdowns ---- */

static size_t root_of(size_t *parents, size_t i)
{
    while (parents[i] != i)
        i = parents[i] = parents[parents[i]];
    return i;
}

static void tie(const struct drain *drain, size_t *parents, size_t i, const char *other)
{
    const struct plan *plan = drain->plan;
    const struct plan_change *change = plan_find_change(plan, other);

    if (change != NULL && drain->leaves[change - plan->changes])
        parents[root_of(parents, i)] = root_of(parents, (size_t)(change - plan->changes));
}

/* Units that belong together move together. Returns, for each change, the next one of its group, in a ring.
 * The caller owns the array. */
static size_t *find_groups(const struct scheduler *scheduler, const struct drain *drain)
{
    const struct plan *plan = drain->plan;
    _cleanup_(freep) size_t *parents = xcalloc(plan->change_count, sizeof *parents);
    size_t *next = xcalloc(plan->change_count, sizeof *next);

    for (size_t i = 0; i < plan->change_count; i++)
        parents[i] = next[i] = i;
    for (size_t i = 0; i < plan->change_count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, plan->changes[i].unit),
                                   *service = scheduler_service_of(scheduler, unit);

        for (size_t j = 0; drain->leaves[i] && j < unit->requirements->machine_of.count; j++)
            tie(drain, parents, i, unit->requirements->machine_of.items[j]);
        if (drain->leaves[i] && service != NULL)
            tie(drain, parents, i, service->name);
    }
    for (size_t i = 0; i < plan->change_count; i++) {
        const size_t root = root_of(parents, i);

        if (root != i) {
            next[i] = next[root];
            next[root] = i;
        }
    }
    return next;
}

static const struct registry_unit *unit_of(const struct move_budget *budget, const struct drain *drain,
                                           size_t i)
{
    return registry_unit(budget->scheduler->registry, drain->plan->changes[i].unit);
}

/* The account that keeps the group of this change from moving; NULL: it can move. */
static const struct account *find_exhausted(struct move_budget *budget, const struct drain *drain,
                                            const size_t *next, size_t first)
{
    size_t i = first;

    do {
        const struct registry_unit *unit = unit_of(budget, drain, i);

        if (scheduler_is_drained(budget->scheduler, unit) && !move_budget_allows(budget, unit))
            return account_of(budget, unit);
        i = next[i];
    } while (i != first);
    return NULL;
}

static void charge(struct move_budget *budget, const struct registry_unit *unit)
{
    struct account *account = account_of(budget, unit);

    if (account == NULL)
        return;
    account->away += fate_of(budget, unit) == FATE_GOOD;
    if (account->example == NULL)
        account->example = unit->name;
}

/* Decides on all moves, in the order of the plan. Returns, for each change, the account that it waits for;
 * NULL: none. The caller owns the array. */
static const struct account **spend(struct move_budget *budget, const struct drain *drain)
{
    const size_t count = drain->plan->change_count;
    _cleanup_(freep) size_t *next = find_groups(budget->scheduler, drain);
    _cleanup_(freep) bool *decided = xcalloc(count, sizeof *decided);
    const struct account **waits = xcalloc(count, sizeof(const struct account *));

    for (size_t first = 0; first < count; first++) {
        const struct account *exhausted;

        if (!drain->leaves[first] || decided[first])
            continue;
        exhausted = find_exhausted(budget, drain, next, first);
        for (size_t i = first; !decided[i]; i = next[i]) {
            decided[i] = true;
            waits[i] = exhausted;
            if (exhausted == NULL)
                charge(budget, unit_of(budget, drain, i));
        }
    }
    return waits;
}

static void wait_done(void *wait)
{
    free(((struct move_wait *)wait)->reason);
}

static void describe_wait(struct move_wait *wait, const struct account *account)
{
    wait->stuck = account->failed >= account->limit;
    if (account->example == NULL)
        wait->reason =
            xasprintf("a reboot, or a step of the rollout of %s, is in progress", account->template->name);
    else
        wait->reason = xasprintf("%s %s, and UpdateParallel= allows only %zu unavailable replica%s",
                                 account->example, wait->stuck ? "has failed" : "is not active yet",
                                 account->limit, account->limit == 1 ? "" : "s");
}

/* Takes over the table, and marks the units whose status changes. */
static void replace_waits(struct scheduler *scheduler, const struct name_map *table)
{
    struct name_map *old = &scheduler->budget.waits;

    NAME_MAP_FOREACH (const struct move_wait, wait, table) {
        const struct move_wait *other = name_map_get(old, name_map_name(wait));

        if (other == NULL || other->stuck != wait->stuck || !streq(other->reason, wait->reason))
            scheduler_mark(scheduler, name_map_name(wait));
    }
    NAME_MAP_FOREACH (const struct move_wait, wait, old)
        if (name_map_get(table, name_map_name(wait)) == NULL)
            scheduler_mark(scheduler, name_map_name(wait));
    name_map_done(old, wait_done);
    *old = *table;
}

bool scheduler_spend_budget(struct scheduler *scheduler, const struct drain *drain)
{
    _cleanup_(move_budget_freep) struct move_budget *budget = move_budget_new(scheduler, true);
    _cleanup_(freep) const struct account **waits = drain != NULL ? spend(budget, drain) : NULL;
    struct name_map table = {0};
    bool any = false;

    for (size_t i = 0; drain != NULL && i < drain->plan->change_count; i++) {
        any = any || (drain->leaves[i] && waits[i] == NULL);
        if (waits[i] != NULL)
            describe_wait(NAME_MAP_ENSURE(&table, drain->plan->changes[i].unit, struct move_wait), waits[i]);
    }
    replace_waits(scheduler, &table);
    scheduler->budget.due_ms = budget->due_ms;
    scheduler->budget.spent = any && budget->accounts != NULL;
    return any;
}

void scheduler_review_budget(struct scheduler *scheduler, struct effects *out)
{
    if (name_map_count(&scheduler->budget.waits) == 0 ||
        (scheduler->marks.table == NULL && scheduler->now_ms < scheduler->budget.due_ms))
        return;
    if (scheduler->now_ms < scheduler->moves.next_ms)
        scheduler->budget.due_ms = scheduler->moves.next_ms;
    else if (scheduler_spend_budget(scheduler, scheduler_drain(scheduler)))
        scheduler->placing.wanted = true;
    else
        scheduler_drain_is_stuck(scheduler);
}

uint64_t scheduler_budget_deadline_ms(const struct scheduler *scheduler)
{
    return name_map_count(&scheduler->budget.waits) > 0 ? scheduler->budget.due_ms : UINT64_MAX;
}

void scheduler_forget_budget(struct scheduler *scheduler)
{
    name_map_done(&scheduler->budget.waits, wait_done);
}

const struct move_wait *scheduler_move_wait(const struct scheduler *scheduler, const char *unit)
{
    return name_map_get(&scheduler->budget.waits, unit);
}
