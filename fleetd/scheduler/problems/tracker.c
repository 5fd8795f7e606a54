/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/tracker.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/events/notes.h"
#include "fleetd/scheduler/problems/machines.h"
#include "fleetd/scheduler/problems/missing_files.h"
#include "fleetd/scheduler/problems/notices.h"
#include "fleetd/scheduler/problems/outages.h"
#include "fleetd/scheduler/problems/restarts.h"
#include "fleetd/scheduler/problems/units.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/notices.h"

/* A token is the work of looking at one machine for one unit, about 0.5 microseconds. So examinations hold
 * the loop for about 10 ms at a time, and take about 4 % of the leader's time at most. Others wait in their
 * queues. */
static const struct budget_rate examination_rate = {.burst = 20000, .refill_ms = 250};
#define BACKLOG_UNITS    1000u /* See would_waste_plan(). */
#define MACHINES_FEW     200u  /* See gathers_reports(). */
#define EXAMINATION_COST 20u
#define BATCH_COST       10000u /* After a pause, examinations continue when this much is available. */

/* ---- the beginning and the end of problems ---- */

static char *advice_of(const struct scheduler *scheduler, const struct problem *problem)
{
    return problem_kind_advice(problem->kind,
                               problem->unit[0] != '\0'
                                   ? problem->unit
                                   : registry_machine_argument(scheduler->registry, problem->machine_id));
}

/* A problem that returns before its end was stored keeps its old time. */
static void store(struct scheduler *scheduler, struct problem *problem)
{
    const struct problem_kind_row *row = problem_kind_row(problem->kind);
    /* An event has no summary, so that of an outage gets its URL in the reason. */
    _cleanup_(freep) char *reason = problem->kind == PROBLEM_SITE_DOWN && problem->parts.count > 0
                                        ? xasprintf("%s: %s", problem->parts.items[0], problem->reason)
                                        : xstrdup(problem->reason);
    uint64_t since_wall_ms;

    scheduler_problem_begins(scheduler, &(struct registry_problem){
                                            .kind = (char *)row->name,
                                            .unit = (char *)problem->unit,
                                            .machine_id = (char *)problem->machine_id,
                                            .severity = row->severity,
                                            .since_wall_ms = problem->since_wall_ms,
                                            .reason = reason,
                                        });
    since_wall_ms = scheduler_problem_since(scheduler, row->name, problem->unit, problem->machine_id);
    if (since_wall_ms != 0)
        problem->since_wall_ms = since_wall_ms;
}

/* Returns when the finding becomes a problem; UINT64_MAX: it is one, or it is unknown. */
static uint64_t track(struct scheduler *scheduler, struct subject *subject, struct finding *finding)
{
    struct tracked *tracked = tracked_find(subject, finding->kind, finding->machine_id);
    struct problem *problem;

    if (tracked != NULL)
        tracked->is_found = true;
    if (finding->reason == NULL)
        return UINT64_MAX;
    if (tracked == NULL) {
        tracked = tracked_add(scheduler->problems, subject, finding->kind, finding->machine_id);
        tracked->is_found = true;
        tracked->first_ms = scheduler->now_ms;
        tracked->problem.since_wall_ms =
            finding->since_wall_ms != 0 ? finding->since_wall_ms : scheduler_wall_ms(scheduler);
    }
    problem = &tracked->problem;
    if (!tracked->is_open && scheduler->now_ms < tracked->first_ms + finding->grace_ms)
        return tracked->first_ms + finding->grace_ms;
    free(problem->reason);
    free(problem->advice);
    problem->reason = TAKE_PTR(finding->reason);
    problem->advice = finding->advice != NULL ? TAKE_PTR(finding->advice) : advice_of(scheduler, problem);
    strlist_copy(&problem->parts, &finding->parts);
    problem->yields_to_probe = finding->yields_to_probe;
    if (!tracked->is_open && problem->kind != PROBLEM_SITE_DOWN &&
        problem_kind_row(problem->kind)->severity == SEVERITY_ERROR)
        outages_note_error(scheduler);
    if (!tracked->is_open)
        tracked_open(scheduler->problems, tracked);
    store(scheduler, problem);
    return UINT64_MAX;
}

static bool is_silent(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && !host->removed && host->state != MACHINE_READY;
}

/* Whether the machine that could show the end of the problem does not report. A unit that is free to move
 * leaves its problems behind. */
static bool is_out_of_sight(const struct scheduler *scheduler, const struct subject *subject,
                            const struct findings *findings, const struct problem *problem)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, problem->unit);
    const struct registry_home *home = unit != NULL ? registry_home_of(scheduler->registry, unit) : NULL;

    if (!problem_kind_row(problem->kind)->needs_reports)
        return false;
    if (subject->type != SUBJECT_UNIT)
        return is_silent(scheduler, problem->machine_id);
    if (unit == NULL || unit->desired != UNIT_STATE_LAUNCHED)
        return false;
    if (unit->requirements->global && problem->machine_id[0] != '\0')
        return is_silent(scheduler, problem->machine_id);
    /* A new leader cannot tell yet whether the unit waits for that machine. */
    if (unit->target[0] == '\0' && problem->machine_id[0] != '\0' &&
        scheduler_machine_state(scheduler, problem->machine_id) == MACHINE_EXPECTED)
        return true;
    return findings->absent_machine != NULL || (home != NULL && is_silent(scheduler, home->machine_id));
}

/* A problem ends only when the leader can see that it is gone. */
static void end_others(struct scheduler *scheduler, struct subject *subject, const struct findings *findings)
{
    struct tracked *tracked, *next;

    HASH_ITER (hh, subject->tracked, tracked, next) {
        const struct problem *problem = &tracked->problem;

        if (tracked->is_found) {
            tracked->is_found = false;
            continue;
        }
        if (tracked->is_open &&
            (findings->is_suspended || is_out_of_sight(scheduler, subject, findings, problem)))
            continue;
        if (tracked->is_open)
            scheduler_problem_ends(scheduler, problem_kind_row(problem->kind)->name, problem->unit,
                                   problem->machine_id);
        tracked_remove(scheduler->problems, subject, tracked);
    }
}

static void note_generation(const struct scheduler *scheduler, struct subject *subject)
{
    const struct registry_unit *unit =
        subject->type == SUBJECT_UNIT ? registry_unit(scheduler->registry, subject->name) : NULL;

    subject->generation = unit != NULL ? unit->generation : 0;
}

static void adopt(struct scheduler *scheduler, const struct registry_problem *stored)
{
    const int kind = problem_kind_from_string(stored->kind);
    struct subject *subject;
    struct tracked *tracked;

    if (kind < 0) { /* This version could never end it. */
        scheduler_problem_ends(scheduler, stored->kind, stored->unit, stored->machine_id);
        return;
    }
    if (stored->unit[0] != '\0')
        subject = subject_get(scheduler->problems, SUBJECT_UNIT, stored->unit);
    else if (stored->machine_id[0] != '\0' && kind != PROBLEM_VOTER_AWAY)
        subject = subject_get(scheduler->problems, SUBJECT_MACHINE, stored->machine_id);
    else
        subject = subject_get(scheduler->problems, SUBJECT_CLUSTER, "");
    note_generation(scheduler, subject);
    tracked = tracked_add(scheduler->problems, subject, (enum problem_kind)kind, stored->machine_id);
    tracked->problem.since_wall_ms = stored->since_wall_ms;
    tracked->problem.reason = xstrdup(stored->reason);
    tracked->problem.advice = advice_of(scheduler, &tracked->problem);
    tracked_open(scheduler->problems, tracked);
    if (subject->type != SUBJECT_CLUSTER) /* That waits for scheduler_set_cluster_health(). */
        subject_enqueue(scheduler->problems, subject, QUEUE_NOW, scheduler->now_ms);
}

void scheduler_init_problems(struct scheduler *scheduler)
{
    scheduler->problems = NEW0(struct problems);
}

void scheduler_forget_problems(struct scheduler *scheduler)
{
    conflicts_done(&scheduler->problems->conflicts);
    unfit_done(&scheduler->problems->unfit);
    problems_free(scheduler->problems);
}

void scheduler_adopt_problems(struct scheduler *scheduler)
{
    scheduler->problems->lead_ms = scheduler->now_ms;
    for (const struct registry_problem *stored = registry_first_problem(scheduler->registry); stored != NULL;
         stored = registry_next_problem(stored))
        adopt(scheduler, stored);
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        problems_note_machine(scheduler->problems, host->id);
}

/* ---- examinations ---- */

static void find(const struct scheduler *scheduler, struct subject *subject, struct findings *out)
{
    switch (subject->type) {
    case SUBJECT_UNIT:
        restarts_expire(scheduler, subject);
        problems_find_missing_file(scheduler, subject->name, out);
        conflicts_find(scheduler, subject->name, out);
        unfit_find(scheduler, subject->name, out);
        problems_find_in_notices(scheduler, subject->name, out);
        problems_find_in_unit(scheduler, subject->name, out);
        outages_find(scheduler, subject->name, out);
        break;
    case SUBJECT_MACHINE: problems_find_in_machine(scheduler, subject->name, out); break;
    default: problems_find_in_cluster(scheduler, out); break;
    }
}

/* Restarts get old, the reason of a unit may depend on other units, and that of a full disk has a figure. */
static bool may_change_unmarked(const struct subject *subject, const struct findings *findings)
{
    if (subject->type != SUBJECT_UNIT)
        return tracked_find(subject, PROBLEM_DISK_LOW, subject->name) != NULL;
    return findings->depends_on_time || subject->tracked != NULL || name_map_count(&subject->restarts) > 0 ||
           (subject->absent_machine != NULL && findings->machines_examined > 0);
}

/* Returns what it has cost. */
static size_t examine(struct scheduler *scheduler, struct subject *subject)
{
    struct problems *problems = scheduler->problems;
    _cleanup_(findings_done) struct findings findings = {0};
    uint64_t due_ms = UINT64_MAX;

    subject_dequeue(problems, subject);
    find(scheduler, subject, &findings);
    note_generation(scheduler, subject);
    for (size_t i = 0; i < findings.count; i++)
        due_ms = earlier_ms(due_ms, track(scheduler, subject, &findings.items[i]));
    end_others(scheduler, subject, &findings);
    subject_set_absent_machine(problems, subject, findings.absent_machine);
    if (due_ms < scheduler->now_ms + QUEUE_LATER_MS)
        subject_enqueue(problems, subject, QUEUE_SOON, scheduler->now_ms);
    else if (due_ms != UINT64_MAX || may_change_unmarked(subject, &findings))
        subject_enqueue(problems, subject, QUEUE_LATER, scheduler->now_ms);
    subject_release(problems, subject);
    return EXAMINATION_COST + findings.machines_examined;
}

/* Whether the examination of the unit would need a plan, although that is about to change. */
static bool awaits_plan(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);

    return unit != NULL && unit->desired != UNIT_STATE_INACTIVE && unit->target[0] == '\0' &&
           (scheduler->placing.wanted || scheduler->proposals[PROPOSAL_SCHEDULE].in_flight);
}

/* While many units are being placed, the command in flight outdates any plan. */
static bool would_waste_plan(const struct scheduler *scheduler, const struct subject *subject)
{
    return scheduler->planning.plan == NULL && scheduler->proposals[PROPOSAL_SCHEDULE].in_flight &&
           subject->type == SUBJECT_UNIT &&
           registry_index_count(scheduler->registry, INDEX_UNPLACED, "") > BACKLOG_UNITS &&
           awaits_plan(scheduler, subject->name);
}

/* Returns what it has cost. */
static size_t examine_or_postpone(struct scheduler *scheduler, struct subject *subject)
{
    if (!would_waste_plan(scheduler, subject))
        return examine(scheduler, subject);
    subject_dequeue(scheduler->problems, subject);
    subject_enqueue(scheduler->problems, subject, QUEUE_SOON, scheduler->now_ms);
    return EXAMINATION_COST;
}

/* Whether the unit was just sent to its machine. Mostly the next report shows that it is well. */
static bool awaits_report(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct host *host = unit != NULL ? host_find(scheduler->hosts, unit->target) : NULL;

    return host != NULL && host->state == MACHINE_READY && host_is_assigned(host, name, unit->generation) &&
           host_report(host, name) == NULL;
}

/* Each machine's report marks a global unit, and each examination looks at all machines. */
static bool gathers_reports(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit != NULL && unit->requirements->global &&
           registry_machine_count(scheduler->registry) > MACHINES_FEW;
}

static void note_unit(struct scheduler *scheduler, const char *name)
{
    struct problems *problems = scheduler->problems;
    struct subject *subject = subject_find(problems, SUBJECT_UNIT, name);
    const bool was_well =
        subject == NULL || (subject->tracked == NULL && name_map_count(&subject->restarts) == 0 &&
                            subject->absent_machine == NULL);

    if (was_well && !conflicts_has(scheduler, name) && !unfit_is_due(scheduler, name) &&
        scheduler_missing_file(scheduler, name) == NULL &&
        registry_notices_of(scheduler->registry, name) == NULL &&
        problems_unit_is_plainly_well(scheduler, name)) {
        if (subject != NULL) {
            subject_dequeue(problems, subject);
            subject_release(problems, subject);
        }
        return;
    }
    subject_enqueue(problems, subject_get(problems, SUBJECT_UNIT, name),
                    awaits_plan(scheduler, name) || (was_well && awaits_report(scheduler, name)) ? QUEUE_SOON
                                                                                                 : QUEUE_NOW,
                    scheduler->now_ms);
}

/* The registry stores problems only from FEATURE_LEVEL_EVENTS on. */
static void store_all(struct scheduler *scheduler)
{
    scheduler->problems->level = registry_level(scheduler->registry);
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        for (struct problem *problem = scheduler->problems->open[kind]; problem != NULL;
             problem = problem->next)
            store(scheduler, problem);
}

void scheduler_review_problems(struct scheduler *scheduler, struct effects *out)
{
    struct problems *problems = scheduler->problems;
    struct subject *subject;

    if (problems->level != registry_level(scheduler->registry))
        store_all(scheduler);
    spare_room_review(scheduler);
    conflicts_review(scheduler);
    unfit_review(scheduler);
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        if (gathers_reports(scheduler, mark->found))
            subject_enqueue(problems, subject_get(problems, SUBJECT_UNIT, mark->unit), QUEUE_SOON,
                            scheduler->now_ms);
        else
            note_unit(scheduler, mark->unit);
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        outages_note_unit(scheduler, mark->found);
    while ((subject = subject_next_due(problems)) != NULL && subject->due_ms <= scheduler->now_ms &&
           budget_ready_ms(&problems->budget, examination_rate, 1) <= scheduler->now_ms)
        budget_charge(&problems->budget, examination_rate, (uint32_t)examine_or_postpone(scheduler, subject),
                      scheduler->now_ms);
    outages_review(scheduler, out);
}

uint64_t scheduler_problems_deadline_ms(const struct scheduler *scheduler)
{
    const struct subject *subject = subject_next_due(scheduler->problems);
    const uint64_t ready_ms = budget_ready_ms(&scheduler->problems->budget, examination_rate, BATCH_COST);
    const uint64_t other_ms = earlier_ms(spare_room_deadline_ms(scheduler), outages_deadline_ms(scheduler));

    return subject != NULL ? earlier_ms(later_ms(subject->due_ms, ready_ms), other_ms) : other_ms;
}

void scheduler_set_cluster_health(struct scheduler *scheduler, const struct cluster_health *health)
{
    if (!scheduler->leads)
        return;
    scheduler->problems->cluster_health = *health;
    problems_note_overdue_notices(scheduler);
    examine(scheduler, subject_get(scheduler->problems, SUBJECT_CLUSTER, ""));
}
