/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/queue.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetd/scheduler/reboots/obstacles.h"
#include "fleetd/scheduler/reboots/progress.h"
#include "fleetd/scheduler/reboots/watches.h"
#include "fleetd/scheduler/turn.h"

/* The most trial plans and steps in one round. The rest follows a second later. */
#define TRIALS_MAX 8u
#define STEPS_MAX  64u

/* One round of decisions. All are based on the same state of the registry. */
struct round {
    struct scheduler *scheduler;
    const struct reboot_consensus *consensus;
    struct reboot_orders *orders;
    uint64_t wall_ms;
    char *obstacle; /* reboot_cluster_obstacle() */
    Fleet__ChangeReboots body;
    /* A machine gets a step that the decisions about the others must take into account. They wait for the
     * next round. */
    bool is_decided;
};

/* ---- steps ---- */

static Fleet__RebootStep *add_step(struct round *round, const struct registry_reboot *reboot,
                                   enum reboot_state to, const char *reason)
{
    Fleet__RebootStep *step = PROPOSAL_ADD(&round->body, steps, fleet__reboot_step__init);

    step->machine_id = xstrdup(reboot->machine_id);
    step->if_version = reboot->version;
    step->to = (Fleet__RebootState)to;
    step->reason = utf8_plain(reason, EVENT_REASON_MAX);
    round->is_decided = round->is_decided || (to != REBOOT_DONE && to != REBOOT_QUEUED);
    return step;
}

static void add_step_with_units(struct round *round, const struct registry_reboot *reboot,
                                enum reboot_state to)
{
    Fleet__RebootStep *step = add_step(round, reboot, to, "");
    _cleanup_(strlist_done) struct strlist names = {0};

    reboot_add_active_units(round->scheduler, host_find(round->scheduler->hosts, reboot->machine_id), &names);
    for (size_t i = 0; i < names.count && i < REBOOT_UNITS_MAX; i++)
        PROPOSAL_APPEND(step, units) = xstrdup(names.items[i]);
}

static void fail_after(struct round *round, const struct registry_reboot *reboot, const char *what,
                       uint64_t ms, const char *why)
{
    _cleanup_(freep) char *time = duration_format(ms),
                          *reason = xasprintf("%s within %s: %s", what, time, why);

    add_step(round, reboot, REBOOT_FAILED, reason);
}

/* Takes over 'text'. Returns whether there is one. */
static bool wait_for(struct reboot_watch *watch, char *text)
{
    free(watch->waits_for);
    watch->waits_for = text;
    return text != NULL;
}

/* The wall clock is read once, so a later jump changes nothing. A new leader gives the machines time to call.
 */
static bool is_overdue(const struct round *round, const struct registry_reboot *reboot,
                       struct reboot_watch *watch, uint64_t limit_ms)
{
    const struct scheduler *scheduler = round->scheduler;

    if (watch->due_ms == 0) {
        const uint64_t used_ms =
            round->wall_ms > reboot->since_wall_ms ? round->wall_ms - reboot->since_wall_ms : 0;

        watch->due_ms = scheduler->now_ms +
                        (used_ms + REBOOT_PASS_OVER_MS < limit_ms ? limit_ms - used_ms : REBOOT_PASS_OVER_MS);
    }
    return scheduler->now_ms >= watch->due_ms;
}

/* ---- obstacles ---- */

static bool must_hand_over(const struct round *round, const struct registry_reboot *reboot)
{
    return streq(round->consensus->leader, reboot->machine_id) && round->consensus->has_heir;
}

static char *hand_over(struct round *round, const struct registry_reboot *reboot)
{
    round->orders->hand_over = round->is_decided = true;
    return xasprintf("%s hands leadership over", reboot->hostname);
}

static char *outer_obstacle(const struct round *round, const struct registry_reboot *reboot)
{
    return round->obstacle != NULL ? xstrdup(round->obstacle)
                                   : reboot_machine_obstacle(round->scheduler, round->consensus, reboot);
}

/* *ret_is_downtime: the obstacle is a unit that would be down, and no other reboot is the cause. */
static char *unit_obstacle(const struct round *round, const struct registry_reboot *reboot,
                           bool *ret_is_downtime)
{
    _cleanup_(reboot_stops_done) struct reboot_stops stops;
    char *text;

    (reboot->state == REBOOT_QUEUED ? reboot_predict_stops : reboot_find_stops)(round->scheduler,
                                                                                reboot->machine_id, &stops);
    text = reboot_stranded_obstacle(&stops) ?: reboot_budget_obstacle(round->scheduler, reboot, &stops);
    *ret_is_downtime = text == NULL;
    return text != NULL ? text : reboot_downtime_obstacle(reboot, &stops);
}

/* An external scheduler gets a while to move its units. */
static char *external_wait(const struct round *round, const struct registry_reboot *reboot,
                           const struct reboot_watch *watch)
{
    const struct registry_unit *unit;

    if (round->scheduler->now_ms + REBOOT_DRAIN_MS >= watch->due_ms + REBOOT_PASS_OVER_MS)
        return NULL;
    REGISTRY_FOREACH (unit, round->scheduler->registry, INDEX_ON_MACHINE, reboot->machine_id)
        if (streq(unit->target, reboot->machine_id) && unit->requirements->placement.scheduler != NULL)
            return xasprintf("%s has not moved %s yet", unit->requirements->placement.scheduler, unit->name);
    return NULL;
}

/* A new leader counts from its own beginning, because the units may not have heard its predecessor. */
static char *delay_wait(const struct round *round, const struct registry_reboot *reboot,
                        struct reboot_watch *watch)
{
    watch->since_ms = watch->since_ms ?: round->scheduler->now_ms;
    for (size_t i = 0; i < reboot->units.count; i++) {
        const struct registry_unit *unit = registry_unit(round->scheduler->registry, reboot->units.items[i]);

        if (unit != NULL && round->scheduler->now_ms - watch->since_ms <
                                earlier_ms(unit->requirements->reboot_delay_ms, REBOOT_DELAY_MAX_MS))
            return xasprintf("the RebootDelaySec= of %s has not passed", unit->name);
    }
    return NULL;
}

/* ---- the active states ---- */

/* The machine must not hold up the others, or stay marked for nothing. */
static void give_way(struct round *round, const struct registry_reboot *reboot, struct reboot_watch *watch,
                     enum reboot_state then)
{
    const uint64_t now_ms = round->scheduler->now_ms;

    if (watch->blocked_ms == 0)
        watch->blocked_ms = now_ms;
    if (now_ms >= watch->blocked_ms + REBOOT_PASS_OVER_MS)
        add_step(round, reboot, then, watch->waits_for);
}

static void drive_draining(struct round *round, const struct registry_reboot *reboot,
                           struct reboot_watch *watch)
{
    _cleanup_(freep) char *delay = delay_wait(round, reboot, watch);
    bool has_failed, is_downtime;

    if (registry_reboots_are_halted(round->scheduler->registry)) {
        add_step(round, reboot, REBOOT_QUEUED, "the queue is halted");
    } else if (is_overdue(round, reboot, watch, REBOOT_DRAIN_MS) && watch->waits_for != NULL &&
               !watch->is_delayed) {
        fail_after(round, reboot, "it was not drained", REBOOT_DRAIN_MS, watch->waits_for);
    } else if (wait_for(watch, outer_obstacle(round, reboot))) {
        give_way(round, reboot, watch, REBOOT_QUEUED);
    } else if (wait_for(watch, reboot_drain_progress(round->scheduler, reboot, &has_failed)) ||
               wait_for(watch, external_wait(round, reboot, watch) ?: xstrdup(delay))) {
        watch->blocked_ms = 0;
        if (has_failed)
            add_step(round, reboot, REBOOT_FAILED, watch->waits_for);
    } else if (wait_for(watch, unit_obstacle(round, reboot, &is_downtime))) {
        give_way(round, reboot, watch, is_downtime ? REBOOT_FAILED : REBOOT_QUEUED);
    } else if (must_hand_over(round, reboot)) {
        wait_for(watch, hand_over(round, reboot));
    } else if (!round->is_decided) {
        add_step_with_units(round, reboot, REBOOT_REBOOTING);
    }
    watch->is_delayed = delay != NULL;
}

/* The cluster may have changed since the step, and a new leader cannot know whether the machine has its
 * order. So each order passes all checks again. */
static char *try_order(struct round *round, const struct registry_reboot *reboot, struct reboot_watch *watch)
{
    bool is_downtime;
    char *text = outer_obstacle(round, reboot);

    watch->blocked_ms = 0;
    if (text == NULL)
        text = unit_obstacle(round, reboot, &is_downtime);
    if (text != NULL)
        return text;
    if (must_hand_over(round, reboot))
        return hand_over(round, reboot);
    if (round->scheduler->now_ms >= watch->order_ms) {
        watch->order_ms = UINT64_MAX;
        strlist_add(&round->orders->machine_ids, reboot->machine_id);
    }
    return xstrdup(watch->refusal != NULL ? watch->refusal : "it has been told to reboot");
}

/* The entry cannot return to the queue, so it fails. An order that is on its way has taken effect by then. */
static void withhold_order(struct round *round, const struct registry_reboot *reboot,
                           struct reboot_watch *watch)
{
    wait_for(watch, xstrdup("it gets no order to reboot, because the queue is halted"));
    give_way(round, reboot, watch, REBOOT_FAILED);
}

static void drive_rebooting(struct round *round, const struct registry_reboot *reboot,
                            struct reboot_watch *watch)
{
    const struct host *host = host_find(round->scheduler->hosts, reboot->machine_id);

    if (host->state != MACHINE_READY)
        wait_for(watch, xstrdup("it is down"));
    else if (host->shutdown != SHUTDOWN_NONE)
        wait_for(watch, xstrdup("it is shutting down"));
    else if (watch->is_accepted)
        wait_for(watch, xstrdup("it has accepted the reboot request, and is still up"));
    else if (watch->refusals >= REBOOT_REFUSALS)
        add_step(round, reboot, REBOOT_FAILED, watch->refusal);
    else if (registry_reboots_are_halted(round->scheduler->registry))
        withhold_order(round, reboot, watch);
    else if (!is_overdue(round, reboot, watch, REBOOT_SETTLE_MS))
        wait_for(watch, try_order(round, reboot, watch));
    if (is_overdue(round, reboot, watch, REBOOT_SETTLE_MS))
        fail_after(round, reboot, "it has not booted", REBOOT_SETTLE_MS, watch->waits_for);
}

static void drive_settling(struct round *round, const struct registry_reboot *reboot,
                           struct reboot_watch *watch)
{
    const struct host *host = host_find(round->scheduler->hosts, reboot->machine_id);
    bool has_failed;

    if (!wait_for(watch, reboot_settle_progress(round->scheduler, round->consensus, reboot, &has_failed)))
        add_step(round, reboot, REBOOT_DONE,
                 host->health.reboot_required ? "/run/reboot-required exists again" : "")
            ->still_required = host->health.reboot_required;
    else if (has_failed)
        add_step(round, reboot, REBOOT_FAILED, watch->waits_for);
    else if (is_overdue(round, reboot, watch, REBOOT_SETTLE_MS))
        fail_after(round, reboot, "it has not settled", REBOOT_SETTLE_MS, watch->waits_for);
}

static void drive_active(struct round *round)
{
    REBOOT_FOREACH (reboot, round->scheduler->registry) {
        struct reboot_watch *watch;

        if (!reboot_is_active(reboot) || round->body.n_steps >= STEPS_MAX)
            continue;
        watch = reboot_watch_get(round->scheduler->reboots, reboot);
        if (reboot->state == REBOOT_DRAINING)
            drive_draining(round, reboot, watch);
        else if (reboot->state == REBOOT_REBOOTING)
            drive_rebooting(round, reboot, watch);
        else
            drive_settling(round, reboot, watch);
    }
}

/* ---- queued machines ---- */

/* How long no machine has been active, requested or ended. A machine that was passed over is no progress. */
static uint64_t stalled_ms(const struct round *round)
{
    uint64_t since_ms = 0;

    REBOOT_FOREACH (reboot, round->scheduler->registry) {
        const uint64_t ms = reboot_is_open(reboot) ? reboot->queued_wall_ms : reboot->since_wall_ms;

        if (reboot_is_active(reboot))
            return 0;
        since_ms = ms > since_ms ? ms : since_ms;
    }
    return round->wall_ms > since_ms ? round->wall_ms - since_ms : 0;
}

/* Returns whether it took a trial plan. */
static bool try_begin(struct round *round, const struct registry_reboot *reboot)
{
    struct reboot_watch *watch = reboot_watch_get(round->scheduler->reboots, reboot);
    bool is_downtime;

    if (registry_reboots_active(round->scheduler->registry) >= reboot->parallel) {
        wait_for(watch, NULL);
        return false;
    }
    if (wait_for(watch, outer_obstacle(round, reboot)))
        return false;
    if (wait_for(watch, unit_obstacle(round, reboot, &is_downtime)))
        return true;
    if (must_hand_over(round, reboot))
        wait_for(watch, hand_over(round, reboot));
    else
        add_step_with_units(round, reboot, REBOOT_DRAINING);
    return true;
}

/* A machine with an obstacle of its own is passed over, and tried again in a later round. */
static void begin_next(struct round *round)
{
    struct reboot_watches *watches = round->scheduler->reboots;
    const struct registry_reboot *own = NULL;
    const size_t skip = watches->skip;
    size_t others = 0, trials = 0;

    watches->skip = 0;
    REBOOT_FOREACH (reboot, round->scheduler->registry) {
        if (reboot->state != REBOOT_QUEUED)
            continue;
        if (streq(reboot->machine_id, round->consensus->leader))
            own = reboot;
        else if (others++ >= skip && !round->is_decided && trials < TRIALS_MAX &&
                 (trials += try_begin(round, reboot)) == TRIALS_MAX && !round->is_decided)
            watches->skip = others;
    }
    if (own == NULL)
        return;
    if (!round->is_decided && (others == 0 || stalled_ms(round) >= REBOOT_LEADER_WAIT_MS))
        try_begin(round, own);
    else
        wait_for(reboot_watch_get(watches, own), xstrdup("the leader reboots last"));
}

/* The failure goes to the first machine without a window, and rather not to the leader, which only waits for
 * the others. */
static void fail_stalled(struct round *round)
{
    const struct registry_reboot *first = NULL;

    REBOOT_FOREACH (reboot, round->scheduler->registry)
        if (reboot->state == REBOOT_QUEUED && reboot->until_wall_ms == 0 &&
            (first == NULL || streq(first->machine_id, round->consensus->leader)))
            first = reboot;
    if (first != NULL)
        fail_after(round, first, "it could not begin", REBOOT_STALL_MS,
                   scheduler_reboot_reason(round->scheduler, first));
}

static bool has_expired_entry(const struct round *round)
{
    REBOOT_FOREACH (reboot, round->scheduler->registry)
        if (reboot->state == REBOOT_QUEUED && reboot->until_wall_ms != 0 &&
            reboot->until_wall_ms <= round->wall_ms)
            return true;
    return false;
}

static void drive_queued(struct round *round)
{
    struct reboot_watches *watches = round->scheduler->reboots;
    const bool is_halted = registry_reboots_are_halted(round->scheduler->registry);

    free(watches->obstacle);
    watches->obstacle = xstrdup(round->obstacle);
    if (round->body.n_steps > 0 || round->is_decided)
        return;
    if (has_expired_entry(round)) {
        round->body.action = FLEET__REBOOT_ACTION__REBOOT_ACTION_EXPIRE;
        return;
    }
    if (!is_halted && stalled_ms(round) >= REBOOT_STALL_MS)
        fail_stalled(round);
    if (!is_halted && !round->is_decided && round->obstacle == NULL)
        begin_next(round);
}

/* ---- for the leader ---- */

void scheduler_drive_reboots(struct scheduler *scheduler, const struct reboot_consensus *consensus,
                             uint64_t now_ms, struct reboot_orders *ret, struct effects *out)
{
    struct round round = {
        .scheduler = scheduler,
        .consensus = consensus,
        .orders = ret,
        .wall_ms = now_ms + (uint64_t)scheduler->wall_offset_ms,
        .body = FLEET__CHANGE_REBOOTS__INIT,
    };

    *ret = (struct reboot_orders){0};
    if (!scheduler->leads || scheduler_is_loading(scheduler) ||
        now_ms < proposal_next_ms(&scheduler->proposals[PROPOSAL_REBOOTS]))
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    round.obstacle = reboot_cluster_obstacle(scheduler, consensus);
    drive_active(&round);
    drive_queued(&round);
    free(round.obstacle);
    if (round.body.n_steps == 0 && round.body.action == FLEET__REBOOT_ACTION__REBOOT_ACTION_STEP)
        return;
    scheduler_propose(scheduler, PROPOSAL_REBOOTS, &round.body.base, out);
}

void scheduler_reboot_answered(struct scheduler *scheduler, const char *machine_id, uint64_t version,
                               enum reboot_answer answer, const char *why)
{
    struct reboot_watch *watch = reboot_watch_find(scheduler->reboots, machine_id, version);

    if (watch == NULL)
        return;
    watch->is_accepted = answer == REBOOT_ACCEPTED;
    watch->is_declined = answer == REBOOT_INHIBITED || answer == REBOOT_REFUSED;
    if (watch->is_accepted)
        return;
    watch->order_ms = scheduler->now_ms + REBOOT_RETRY_MS;
    watch->refusals += answer == REBOOT_REFUSED;
    free(watch->refusal);
    watch->refusal = utf8_plain(why, EVENT_REASON_MAX);
}

int scheduler_recall_reboot(const struct scheduler *scheduler, const struct registry_reboot *reboot)
{
    struct reboot_watch *watch = reboot_watch_find(scheduler->reboots, reboot->machine_id, reboot->version);

    if (watch == NULL || !watch->is_declined ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_RECALL_REBOOT)
        return 0;
    if (watch->order_ms == UINT64_MAX)
        return -EAGAIN;
    watch->order_ms = scheduler->now_ms + REBOOT_PASS_OVER_MS;
    return 1;
}

const char *scheduler_reboot_reason(const struct scheduler *scheduler, const struct registry_reboot *reboot)
{
    const struct reboot_watch *watch =
        reboot_watch_find(scheduler->reboots, reboot->machine_id, reboot->version);
    const bool is_queued = reboot->state == REBOOT_QUEUED;

    if (!reboot_is_open(reboot))
        return reboot->reason;
    if (is_queued && registry_reboots_are_halted(scheduler->registry))
        return "the queue is halted";
    if (is_queued && scheduler->reboots->obstacle != NULL)
        return scheduler->reboots->obstacle;
    if (watch != NULL && watch->waits_for != NULL)
        return watch->waits_for;
    return is_queued ? "waiting for its turn" : reboot->reason;
}
