/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/turn.h"

#include "fleetd/scheduler/assignments.h"
#include "fleetd/scheduler/discovery/addresses.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/ports.h"
#include "fleetd/scheduler/discovery/routes.h"
#include "fleetd/scheduler/discovery/served_ports.h"
#include "fleetd/scheduler/discovery/services.h"
#include "fleetd/scheduler/discovery/starts.h"
#include "fleetd/scheduler/drains/arrival.h"
#include "fleetd/scheduler/drains/budget.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/drains/handover_failure.h"
#include "fleetd/scheduler/drains/shutdown.h"
#include "fleetd/scheduler/events/crashes.h"
#include "fleetd/scheduler/events/notes.h"
#include "fleetd/scheduler/gate.h"
#include "fleetd/scheduler/growth.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/timer_jobs.h"
#include "fleetd/scheduler/jobs/tries.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/mirrors/mirrors.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/move/returns.h"
#include "fleetd/scheduler/placement/decide.h"
#include "fleetd/scheduler/placement/external.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/prepare/digests.h"
#include "fleetd/scheduler/prepare/successor.h"
#include "fleetd/scheduler/problems/tracker.h"
#include "fleetd/scheduler/reboots/watches.h"
#include "fleetd/scheduler/restore_points/driver.h"
#include "fleetd/scheduler/rollouts/rollouts.h"
#include "fleetd/scheduler/urls/served_sites.h"

/* If no input came for longer than this, this host stood still, not the others: a tick is due half a ttl
 * after the latest input at the latest. */
#define STANDSTILL_MS(ttl_ms) ((ttl_ms) / 2 + (ttl_ms) / 8)

/* A tick that comes later than LATE_MS shows a standstill, too. Messages that arrived during the standstill
 * are read within READ_MS after it. */
#define LATE_MS 100u
#define READ_MS 500u

/* A machine that has just called may have released the brake. */
static void review_brake(struct scheduler *scheduler, struct effects *out)
{
    if (scheduler->brakes.mass_failure || scheduler->brakes.unjoined > 0)
        scheduler_detect_given_up(scheduler, out);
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
           host->awaits_last_rounds || host->awaited_ms != 0 || scheduler_lacks_verdict(scheduler, host);
}

/* The next turn need not look at the other hosts. */
static void keep_busy_hosts(struct scheduler *scheduler, struct effects *out)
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

/* Announces the marked units. A machine that has not called this leader yet may have any unit, even one that
 * is in no registry and no report any more. Such a unit cannot be named when the last machine calls, so
 * everybody who waits for a unit must check its status. */
static void announce_settled(struct scheduler *scheduler, struct effects *out)
{
    const bool expecting = scheduler->index.expected_count > 0;
    const bool has_unplaced = registry_index_count(scheduler->registry, INDEX_UNPLACED, "") +
                                  registry_index_count(scheduler->registry, INDEX_GLOBAL, "") >
                              0;
    struct strlist names = {0};

    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        strlist_add(&names, mark->unit);
    /* Units without a place may have waited for a silent machine (status.c). */
    if ((scheduler->detector.expecting && !expecting) || scheduler->marks.drained_due ||
        ((scheduler->detector.silence_ended || scheduler->marks.unplaced_due) && has_unplaced))
        strlist_add(&names, "");
    if (names.count > 0)
        effects_add(out, EFFECT_SETTLED)->names = names;
    scheduler->detector.expecting = expecting;
    scheduler->detector.silence_ended = scheduler->marks.unplaced_due = scheduler->marks.drained_due = false;
}

/* ---- the controllers ---- */

/* One step of a turn. Every member is optional. A feature that acts at two points has two rows. */
struct controller {
    void (*review)(struct scheduler *scheduler, struct effects *out); /* At the end of each turn. */
    uint64_t (*deadline_ms)(const struct scheduler *scheduler); /* Of its next turn; UINT64_MAX: none. */
    const struct unit_batch *batch;                             /* Takes the place of both. */

    /* Its state is replaced for each term. It exists on a follower, too, because the API reads it there. */
    void (*init)(struct scheduler *scheduler);
    void (*lead)(struct scheduler *scheduler); /* This host leads now, and 'hosts' is complete. */
    void (*done)(struct scheduler *scheduler); /* Frees the state. It must use that of no other controller. */

    /* The outcome of its command, which is of the kind 'proposal', is known. */
    void (*outcome)(struct scheduler *scheduler, bool applied, struct effects *out);
    enum proposal_kind proposal;
};

/* A row sees the marks of the rows above it. The marks are cleared after the last one. */
static const struct controller controllers[] = {
    /* OBSERVE: completes the facts that placement reads, those of machines first. */
    {.review = review_brake},
    {.review = gate_review_strays, .deadline_ms = gate_deadline_ms},
    {.review = scheduler_shutdown_update, .deadline_ms = scheduler_shutdown_deadline_ms},
    {.review = scheduler_mark_more, .done = scheduler_forget_marks},
    {.review = scheduler_propose_lost, .deadline_ms = scheduler_detector_deadline_ms},
    /* Failures and the deadlines of drains change the planned moves, on which the budget is spent. */
    {.review = scheduler_review_failures,
     .deadline_ms = scheduler_failures_deadline_ms,
     .done = scheduler_forget_failures},
    {.review = scheduler_review_drains, .deadline_ms = scheduler_drains_deadline_ms},
    {.review = scheduler_review_budget,
     .deadline_ms = scheduler_budget_deadline_ms,
     .done = scheduler_forget_budget},
    /* An attempt without a report adds a run. A run is proposed before any move: it may be a success. */
    {.review = scheduler_review_tries, .deadline_ms = scheduler_tries_deadline_ms},
    {.review = scheduler_propose_runs,
     .deadline_ms = scheduler_runs_deadline_ms,
     .init = scheduler_init_jobs,
     .done = scheduler_forget_jobs,
     .outcome = scheduler_end_runs,
     .proposal = PROPOSAL_RUNS},

    /* PLACE: proposes where units run. The decision also checks the requests of external schedulers. */
    {.review = scheduler_propose_growth,
     .deadline_ms = scheduler_growth_deadline_ms,
     .outcome = scheduler_end_growth,
     .proposal = PROPOSAL_REPLICAS},
    {.review = scheduler_decide,
     .deadline_ms = scheduler_decision_deadline_ms,
     .lead = scheduler_begin_placing,
     .done = scheduler_forget_placing,
     .outcome = scheduler_end_decision,
     .proposal = PROPOSAL_SCHEDULE},
    {.review = scheduler_answer_external, .done = scheduler_forget_external},
    {.review = scheduler_lease_propose,
     .deadline_ms = scheduler_lease_deadline_ms,
     .lead = scheduler_lease_lead},

    /* ASSIGN: marks the units whose wait may be over, and then sends the machines their assignments. */
    {.review = scheduler_review_successors},
    {.review = scheduler_review_arrivals,
     .deadline_ms = scheduler_arrivals_deadline_ms,
     .done = scheduler_forget_arrivals},
    {.review = scheduler_review_takeovers}, /* Reads the due handovers, which the next row removes. */
    {.review = scheduler_review_handovers, .deadline_ms = scheduler_handovers_deadline_ms},
    {.review = scheduler_review_data_waits},
    {.review = mirrors_review,
     .deadline_ms = mirrors_deadline_ms,
     .init = mirrors_init,
     .done = mirrors_done},
    {.review = mover_mark_stopping},
    {.review = scheduler_mark_dependents},
    {.review = scheduler_note_services,
     .init = service_index_init,
     .lead = service_index_all,
     .done = service_index_done},
    {.review = scheduler_mark_regrouped},
    {.review = scheduler_review_digests,
     .deadline_ms = scheduler_digests_deadline_ms,
     .done = scheduler_forget_digests},
    {.review = scheduler_send_held_shares}, /* A session gets all its assignments before any change. */
    {.review = scheduler_update_shares, .deadline_ms = scheduler_lease_awaited_ms},
    {.review = scheduler_shutdown_release}, /* A machine gets its last assignments before it goes down. */

    /* ROLL OUT: reads the new assignments. Rollouts request preparations, and release kept copies. */
    {.review = scheduler_drive_rollouts,
     .deadline_ms = scheduler_rollouts_deadline_ms,
     .init = scheduler_init_rollouts,
     .done = scheduler_forget_rollouts,
     .outcome = scheduler_end_rollout_steps,
     .proposal = PROPOSAL_ROLLOUTS},
    {.review = points_review, .deadline_ms = points_deadline_ms, .done = points_done},
    {.review = mover_review, .deadline_ms = mover_deadline_ms, .done = mover_done},
    {.review = returns_review,
     .deadline_ms = returns_deadline_ms,
     .init = returns_init,
     .done = returns_done},
    {.review = scheduler_send_requests, .init = scheduler_init_requests, .done = scheduler_forget_requests},
    {.review = scheduler_review_kept_copies},

    /* PUBLISH: tells the registry, the machines and waiting clients the results. No row here marks a unit. */
    {.batch = &first_starts_batch},
    {.batch = &copy_ports_batch},
    {.batch = &served_ports_batch},
    {.batch = &served_sites_batch},
    {.batch = &home_stages_batch},
    {.batch = &home_uses_batch},
    {.review = scheduler_store_uses, .deadline_ms = scheduler_store_uses_deadline_ms},
    {.review = scheduler_verify_homes,
     .deadline_ms = scheduler_verify_deadline_ms,
     .lead = scheduler_find_restored_homes,
     .done = scheduler_forget_restored_homes},
    {.review = scheduler_assign_addresses,
     .deadline_ms = scheduler_addresses_deadline_ms,
     .lead = scheduler_check_addresses},
    /* These two share a proposal, so no proxy restarts for a table that is being replaced. */
    {.review = scheduler_write_routes,
     .deadline_ms = scheduler_routes_deadline_ms,
     .init = scheduler_init_routes,
     .done = scheduler_forget_routes},
    {.batch = &proxy_restarts_batch},
    {.batch = &timer_jobs_batch},
    {.review = scheduler_send_services,
     .deadline_ms = scheduler_services_deadline_ms,
     .lead = scheduler_note_machines},
    /* Marks point to hosts: no row below this one may read the hosts of a mark. */
    {.review = forget_removed_hosts, .deadline_ms = forget_due_ms},
    {.review = scheduler_review_problems,
     .deadline_ms = scheduler_problems_deadline_ms,
     .init = scheduler_init_problems,
     .lead = scheduler_adopt_problems,
     .done = scheduler_forget_problems},
    {.review = keep_busy_hosts},
    {.review = announce_settled},
    /* Last, because any row may add an event or a problem. */
    {.review = scheduler_propose_notes,
     .deadline_ms = scheduler_notes_deadline_ms,
     .init = scheduler_init_notes,
     .done = scheduler_forget_notes,
     .outcome = scheduler_end_notes,
     .proposal = PROPOSAL_NOTES},

    /* These have only state: reports drive the first, and the leader the second. */
    {.lead = scheduler_recall_crashes, .done = scheduler_forget_crashes},
    {.init = scheduler_init_reboots, .done = scheduler_forget_reboots},
};

void controllers_init(struct scheduler *scheduler)
{
    for (size_t i = 0; i < ARRAY_SIZE(controllers); i++)
        if (controllers[i].init != NULL)
            controllers[i].init(scheduler);
}

void controllers_lead(struct scheduler *scheduler)
{
    for (size_t i = 0; i < ARRAY_SIZE(controllers); i++)
        if (controllers[i].lead != NULL)
            controllers[i].lead(scheduler);
}

void controllers_done(struct scheduler *scheduler)
{
    for (size_t i = 0; i < ARRAY_SIZE(controllers); i++)
        if (controllers[i].done != NULL)
            controllers[i].done(scheduler);
}

/* ---- turns ---- */

void scheduler_begin_turn(struct scheduler *scheduler, uint64_t now_ms, uint64_t late_ms)
{
    uint64_t gap_ms = now_ms > scheduler->now_ms ? now_ms - scheduler->now_ms : 0;

    scheduler->now_ms = now_ms;
    if (gap_ms > STANDSTILL_MS(scheduler->ttl_ms))
        scheduler_excuse_silence(scheduler, gap_ms);
    else if (late_ms > LATE_MS)
        scheduler_excuse_silence(scheduler, late_ms + READ_MS);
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
    scheduler_find_marked(scheduler);
    for (size_t i = 0; i < ARRAY_SIZE(controllers); i++)
        if (controllers[i].batch != NULL)
            unit_batch_review(scheduler, controllers[i].batch, out);
        else if (controllers[i].review != NULL)
            controllers[i].review(scheduler, out);
    scheduler_clear_marks(scheduler);
    scheduler_catch_up(scheduler);
}

uint64_t scheduler_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t deadline_ms = scheduler->blocked.due ? scheduler->blocked.next_ms : UINT64_MAX;

    if (!scheduler->leads)
        return UINT64_MAX;
    if (scheduler_has_more_to_mark(scheduler) || scheduler_is_loading(scheduler) ||
        scheduler->now_ms >= deadline_ms)
        return scheduler->now_ms;
    for (size_t i = 0; i < ARRAY_SIZE(controllers); i++)
        if (controllers[i].batch != NULL)
            deadline_ms = earlier_ms(deadline_ms, unit_batch_deadline_ms(scheduler, controllers[i].batch));
        else if (controllers[i].deadline_ms != NULL)
            deadline_ms = earlier_ms(deadline_ms, controllers[i].deadline_ms(scheduler));
    return deadline_ms;
}

void scheduler_proposal_done(struct scheduler *scheduler, enum proposal_kind kind, uint64_t term,
                             bool applied, uint64_t now_ms, struct effects *out)
{
    if (!scheduler->leads || term != scheduler->term)
        return; /* The command was proposed in an earlier term. */
    scheduler_begin_turn(scheduler, now_ms, 0);
    for (size_t i = 0; i < ARRAY_SIZE(controllers); i++)
        if (controllers[i].outcome != NULL && controllers[i].proposal == kind)
            controllers[i].outcome(scheduler, applied, out);
    proposal_end(&scheduler->proposals[kind], applied, now_ms, out);
    scheduler_end_turn(scheduler, now_ms, out);
}
