/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/turn.h"

#include "fleetd/scheduler/assignments.h"
#include "fleetd/scheduler/discovery/addresses.h"
#include "fleetd/scheduler/discovery/services.h"
#include "fleetd/scheduler/discovery/starts.h"
#include "fleetd/scheduler/events/notes.h"
#include "fleetd/scheduler/gate.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/timer_jobs.h"
#include "fleetd/scheduler/jobs/tries.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/moves/budget.h"
#include "fleetd/scheduler/moves/failure_limit.h"
#include "fleetd/scheduler/moves/handover.h"
#include "fleetd/scheduler/moves/handover_failure.h"
#include "fleetd/scheduler/moves/shutdown.h"
#include "fleetd/scheduler/placement/decide.h"
#include "fleetd/scheduler/placement/external.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/prepare/digests.h"
#include "fleetd/scheduler/prepare/successor.h"
#include "fleetd/scheduler/problems/tracker.h"
#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/rollouts/state.h"

/* If no input came for longer than this, this host stood still, not the others: a tick is due half a ttl
 * after the latest input at the latest. */
#define STANDSTILL_MS(ttl_ms) ((ttl_ms) / 2 + (ttl_ms) / 8)

/* A tick that comes later than LATE_MS shows a standstill, too. Messages that arrived during the standstill
 * are read within READ_MS after it. */
#define LATE_MS 100u
#define READ_MS 500u

void scheduler_begin_turn(struct scheduler *scheduler, uint64_t now_ms, uint64_t late_ms)
{
    uint64_t gap_ms = now_ms > scheduler->now_ms ? now_ms - scheduler->now_ms : 0;

    scheduler->now_ms = now_ms;
    if (gap_ms > STANDSTILL_MS(scheduler->ttl_ms))
        scheduler_excuse_silence(scheduler, gap_ms);
    else if (late_ms > LATE_MS)
        scheduler_excuse_silence(scheduler, late_ms + READ_MS);
}

/* Forgets removed hosts that have nothing any more, or are LOST and hold no lease. */
static void forget_removed_hosts(struct scheduler *scheduler, struct effects *out)
{
    for (size_t i = scheduler->index.busy.count; i-- > 0;) {
        struct host *host = scheduler->index.busy.items[i];
        bool empty = !host_is_unknown(host) && !host_may_have_any(host);

        if (!host->removed || !(empty || host->state == MACHINE_LOST))
            continue;
        if (host->state == MACHINE_LOST && scheduler_lease_last_end_ms(scheduler, host) != 0)
            continue;
        scheduler_drop_session(host, out);
        host_remove(&scheduler->hosts, host);
    }
}

static bool is_busy(const struct scheduler *scheduler, const struct host *host)
{
    return host->removed || host->stray_count > 0 || host->shutdown != SHUTDOWN_NONE || host->share_held ||
           host->awaited_ms != 0 || scheduler_lacks_verdict(scheduler, host);
}

/* The next turn need not look at the other hosts. */
static void keep_busy_hosts(struct scheduler *scheduler)
{
    struct host_list *busy = &scheduler->index.busy;
    size_t kept = 0;

    HOST_FOREACH (host, busy) {
        scheduler_watch_silence(scheduler, host);
        if (scheduler->index.drained.count > 0) /* Its last unit may have left. */
            scheduler_index_drained(scheduler, host);
        if (is_busy(scheduler, host))
            busy->items[kept++] = host;
    }
    busy->count = kept;
}

/* When the next removed host that is LOST can be forgotten. */
static uint64_t forget_due_ms(const struct scheduler *scheduler)
{
    uint64_t due_ms = UINT64_MAX, end_ms;

    HOST_FOREACH (host, &scheduler->index.busy)
        if (host->removed && host->state == MACHINE_LOST &&
            (end_ms = scheduler_lease_last_end_ms(scheduler, host)) < due_ms)
            due_ms = end_ms;
    return due_ms;
}

/* When units may be placed. */
static uint64_t decision_due_ms(const struct scheduler *scheduler)
{
    const uint64_t retry_ms = scheduler->proposals[PROPOSAL_SCHEDULE].retry_ms;
    const bool all_called = scheduler_first_expected(scheduler) == NULL;

    return all_called || retry_ms > scheduler->placing.gather_until_ms ? retry_ms
                                                                       : scheduler->placing.gather_until_ms;
}

/* An external scheduler may move any unit. */
static bool may_move(const struct scheduler *scheduler, const char *unit)
{
    return scheduler->placing.external != NULL || plan_find_change(scheduler_plan(scheduler), unit) != NULL;
}

static bool may_decide(const struct scheduler *scheduler)
{
    return scheduler->placing.wanted && !scheduler->placing.off &&
           !scheduler->proposals[PROPOSAL_SCHEDULE].in_flight &&
           !scheduler_move_awaits_run(scheduler, may_move);
}

/* A machine that has not called this leader yet may have any unit, even one that is in no registry and no
 * report any more. Such a unit cannot be named when the last machine calls, so everybody who waits for a unit
 * must check its status. */
static void announce_all_called(struct scheduler *scheduler, struct effects *out)
{
    const bool expecting = scheduler->index.expected_count > 0;
    const bool has_unplaced = registry_index_count(scheduler->registry, INDEX_UNPLACED, "") +
                                  registry_index_count(scheduler->registry, INDEX_GLOBAL, "") >
                              0;

    /* Units without a place may have waited for a silent machine (status.c). */
    if ((scheduler->detector.expecting && !expecting) || scheduler->marks.drained_due ||
        ((scheduler->detector.silence_ended || scheduler->marks.unplaced_due) && has_unplaced))
        strlist_add(&effects_add(out, EFFECT_SETTLED)->names, "");
    scheduler->detector.expecting = expecting;
    scheduler->detector.silence_ended = scheduler->marks.unplaced_due = scheduler->marks.drained_due = false;
}

/* Much of a turn may ask the plan, which would then be read at once. So the turn lasts until the plan is
 * loaded, and keeps its marks. No session opens meanwhile, so that time is no silence of the machines. */
static bool awaits_plan(struct scheduler *scheduler, uint64_t now_ms)
{
    if (scheduler_is_loading(scheduler)) {
        if (scheduler->planning.loading_since_ms == 0)
            scheduler->planning.loading_since_ms = now_ms;
        return true;
    }
    if (scheduler->planning.loading_since_ms == 0)
        return false;
    scheduler_excuse_silence(scheduler, now_ms - scheduler->planning.loading_since_ms);
    if (scheduler->placing.gather_until_ms > scheduler->planning.loading_since_ms)
        scheduler->placing.gather_until_ms += now_ms - scheduler->planning.loading_since_ms;
    scheduler->planning.loading_since_ms = 0;
    return false;
}

void scheduler_end_turn(struct scheduler *scheduler, uint64_t now_ms, struct effects *out)
{
    if (!scheduler->leads) {
        scheduler_clear_marks(scheduler);
        return;
    }
    if (awaits_plan(scheduler, now_ms))
        return;
    if (scheduler->brakes.mass_failure ||
        scheduler->brakes.unjoined > 0) /* A machine that has just called may have ended it. */
        scheduler_detect_given_up(scheduler, out);
    gate_review_strays(scheduler, out);
    scheduler_shutdown_update(scheduler, out);
    scheduler_mark_more(scheduler);
    scheduler_propose_lost(scheduler, out);
    scheduler_review_failures(scheduler, out);
    scheduler_review_drains(scheduler);
    scheduler_review_budget(scheduler);
    scheduler_review_tries(scheduler, out);
    scheduler_propose_runs(scheduler, out);
    if (now_ms >= scheduler->placing.updates_due_ms) {
        scheduler->placing.updates_due_ms = UINT64_MAX;
        scheduler->placing.wanted = true;
    }
    if (now_ms >= scheduler->own_moves.next_ms)
        scheduler->placing.wanted = true;
    if (may_decide(scheduler) && now_ms >= decision_due_ms(scheduler)) {
        scheduler->placing.wanted = false;
        scheduler_decide(scheduler, out);
    }
    scheduler_answer_external(scheduler, out);
    scheduler_lease_propose(scheduler, out);
    scheduler_review_successors(scheduler, out);
    scheduler_review_takeovers(scheduler, out);
    scheduler_review_handovers(scheduler);
    scheduler_mark_dependents(scheduler);
    scheduler_note_services(scheduler);
    scheduler_mark_regrouped(scheduler);
    scheduler_review_digests(scheduler, out);
    scheduler_send_held_shares(scheduler, out);
    scheduler_update_shares(scheduler, out);
    scheduler_shutdown_release(scheduler, out);
    scheduler_drive_rollouts(scheduler, out);
    scheduler_send_requests(scheduler, out);
    scheduler_review_kept_copies(scheduler);
    unit_batch_review(scheduler, &first_starts_batch, out);
    unit_batch_review(scheduler, &home_uses_batch, out);
    scheduler_assign_addresses(scheduler, out);
    unit_batch_review(scheduler, &timer_jobs_batch, out);
    scheduler_send_services(scheduler, out);
    forget_removed_hosts(scheduler, out);
    scheduler_review_problems(scheduler);
    keep_busy_hosts(scheduler);
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        strlist_add(&effects_add(out, EFFECT_SETTLED)->names, mark->unit);
    announce_all_called(scheduler, out);
    scheduler_propose_notes(scheduler, out);
    scheduler_clear_marks(scheduler);
    scheduler_catch_up(scheduler);
}

uint64_t scheduler_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t deadline_ms;

    if (!scheduler->leads)
        return UINT64_MAX;
    if (scheduler_has_more_to_mark(scheduler) || scheduler_is_loading(scheduler) ||
        (scheduler->blocked.due && scheduler->now_ms >= scheduler->blocked.next_ms))
        return scheduler->now_ms;
    deadline_ms = scheduler_detector_deadline_ms(scheduler);
    if (scheduler->blocked.due)
        deadline_ms = earlier_ms(deadline_ms, scheduler->blocked.next_ms);
    deadline_ms = earlier_ms(deadline_ms, gate_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler_shutdown_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler_failures_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler->moves.jobs_due_ms);
    deadline_ms = earlier_ms(deadline_ms, scheduler_tries_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler_runs_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler->budget.due_ms);
    deadline_ms = earlier_ms(deadline_ms, scheduler->placing.updates_due_ms);
    deadline_ms = earlier_ms(deadline_ms, scheduler_rollouts_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, timetable_deadline_ms(&scheduler->moves.handovers));
    deadline_ms = earlier_ms(deadline_ms, unit_batch_deadline_ms(scheduler, &timer_jobs_batch));
    deadline_ms = earlier_ms(deadline_ms, scheduler_services_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, unit_batch_deadline_ms(scheduler, &first_starts_batch));
    deadline_ms = earlier_ms(deadline_ms, scheduler_problems_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler_notes_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, unit_batch_deadline_ms(scheduler, &home_uses_batch));
    deadline_ms = earlier_ms(deadline_ms, scheduler_digests_deadline_ms(scheduler));
    if (!scheduler->placing.wanted)
        deadline_ms = earlier_ms(deadline_ms, scheduler->own_moves.next_ms);
    deadline_ms = earlier_ms(deadline_ms, scheduler_lease_deadline_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, scheduler_lease_awaited_ms(scheduler));
    deadline_ms = earlier_ms(deadline_ms, forget_due_ms(scheduler));
    return may_decide(scheduler) ? earlier_ms(deadline_ms, decision_due_ms(scheduler)) : deadline_ms;
}
