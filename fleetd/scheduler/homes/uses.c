/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/uses.h"

#include "base/alloc.h"

/* A unit that is active, until the registry knows that. The list is ordered by 'due_ms'. */
struct home_use {
    char *unit;
    uint64_t due_ms;
    UT_hash_handle hh;
};

/* The machine on which the unit is active or has a run, if that is news to the registry; otherwise NULL. */
static const struct host *find_user(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host;
    const struct scheduler_report *report;

    if (unit == NULL || !registry_home_lacks_use(scheduler->registry, unit))
        return NULL;
    host = host_find(scheduler->hosts, unit->target);
    report = host_report(host, unit->name);
    return copy_has_reached(report, unit->generation) && streq(report->hash, unit->content->hash) &&
                   (copy_serves_without_reload(report) || copy_has_run(report)) &&
                   copy_result(report) != JOB_RESULT_ERROR
               ? host
               : NULL;
}

static void watch_unit(struct scheduler *scheduler, const char *unit)
{
    struct home_use *use;

    HASH_FIND_STR(scheduler->home_uses, unit, use);
    if (use != NULL)
        return;
    use = NEW0(struct home_use);
    use->unit = xstrdup(unit);
    use->due_ms = scheduler->now_ms + HOME_USE_MS;
    HASH_ADD_KEYPTR(hh, scheduler->home_uses, use->unit, strlen(use->unit), use);
}

static void forget_first(struct scheduler *scheduler)
{
    struct home_use *use = scheduler->home_uses;

    HASH_DEL(scheduler->home_uses, use);
    free(use->unit);
    free(use);
}

static void add_use(Fleet__ChangeHomes *body, const struct registry_unit *unit)
{
    Fleet__HomeChange *change = NEW0(Fleet__HomeChange);

    fleet__home_change__init(change);
    change->unit = xstrdup(unit->name);
    change->from = xstrdup(unit->target);
    change->since = unit->generation;
    PROPOSAL_APPEND(body, changes) = change;
}

void scheduler_record_home_uses(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;
    Fleet__Command *command;

    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        if (find_user(scheduler, registry_unit(scheduler->registry, mark->unit)) != NULL)
            watch_unit(scheduler, mark->unit);
    while (scheduler->home_uses != NULL && scheduler_home_uses_deadline_ms(scheduler) <= scheduler->now_ms &&
           body.n_changes < CHANGES_PER_COMMAND_MAX) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, scheduler->home_uses->unit);
        const struct host *host = find_user(scheduler, unit);

        forget_first(scheduler);
        if (host == NULL)
            continue;
        watch_unit(scheduler, unit->name); /* The command may be refused. */
        if (host_report_since_ms(host, unit->name) + HOME_USE_MS <= scheduler->now_ms)
            add_use(&body, unit);
    }
    if (body.n_changes == 0)
        return;
    command = scheduler_propose(scheduler, PROPOSAL_HOMES, out);
    command->body_case = FLEET__COMMAND__BODY_CHANGE_HOMES;
    command->change_homes = xmemdup(&body, sizeof body);
}

uint64_t scheduler_home_uses_deadline_ms(const struct scheduler *scheduler)
{
    const uint64_t next_ms = proposal_next_ms(&scheduler->proposals[PROPOSAL_HOMES]);

    if (scheduler->home_uses == NULL)
        return UINT64_MAX;
    return scheduler->home_uses->due_ms > next_ms ? scheduler->home_uses->due_ms : next_ms;
}

void scheduler_forget_home_uses(struct scheduler *scheduler)
{
    while (scheduler->home_uses != NULL)
        forget_first(scheduler);
}
