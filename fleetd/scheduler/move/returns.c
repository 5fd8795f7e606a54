/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/move/returns.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/mirrors/choice.h"
#include "fleetd/scheduler/move/trial.h"
#include "fleetd/scheduler/status.h"

#define UNSTARTED_MS (5 * 60000u) /* A unit may wait for this long, as for its Needs=. */

struct trial {
    uint64_t id, since_ms;
    struct err obstacle;
    bool is_seen;
};

struct trials {
    struct name_map by_unit;
    uint64_t due_ms; /* UINT64_MAX: no move has a trial. */
};

const char *returns_obstacle(const struct scheduler *scheduler, const struct registry_move *move)
{
    const struct trial *trial =
        scheduler->leads ? name_map_get(&scheduler->trials->by_unit, move_unit(move)) : NULL;

    return trial != NULL && trial->id == move->id && trial->obstacle.text[0] != '\0' ? trial->obstacle.text
                                                                                     : NULL;
}

/* Sets *ret_cause with FATE_DOWN. A unit that a user has stopped no longer counts. */
static enum unit_fate judge(const struct scheduler *scheduler, const struct registry_move *move,
                            const struct trial *trial, char **ret_cause)
{
    const char *name = scheduler_hostname(scheduler, move->to);
    enum unit_fate all = FATE_GOOD;

    for (size_t i = 0; i < move->trial.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, move->trial.items[i]);
        const struct scheduler_report *report = scheduler_report(scheduler, move->to, move->trial.items[i]);
        const enum unit_fate fate =
            trial_applies_to(unit) && (unit->target[0] == '\0' || streq(unit->target, move->to))
                ? trial_judge_unit(scheduler, unit, move->to, trial->since_ms)
                : FATE_GOOD;
        /* A planned move has stopped the unit in order, so its start has nothing to recover. */
        const bool is_late = fate == FATE_OPEN && !move_is_failover(move) && copy_is_late(report, unit) &&
                             copy_has_reached(report, unit->generation);

        if (fate == FATE_DOWN || is_late) {
            _cleanup_(freep) char *why =
                report->restarts >= TRIAL_RESTARTS && !copy_has_failed(report)
                    ? xasprintf("it keeps restarting (%s)", report->details->last_exit)
                    : scheduler_failure_text(scheduler, move->to, unit, report);

            *ret_cause = xasprintf("%s has failed on %s: %.400s", unit->name, name, why);
            return FATE_DOWN;
        }
        if (fate == FATE_OPEN && !copy_is_up(report) && scheduler->now_ms >= trial->since_ms + UNSTARTED_MS) {
            *ret_cause = xasprintf("%s has not started on %s", unit->name, name);
            return FATE_DOWN;
        }
        all = fate == FATE_OPEN ? FATE_OPEN : all;
    }
    return all;
}

static void propose_return(struct scheduler *scheduler, const struct registry_move *move, const char *cause,
                           struct effects *out)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.unit = xstrdup(move_unit(move));
    body.to = xstrdup(move->from);
    body.undoes = move->id;
    body.remark = xstrdup(cause);
    if (move_is_failover(move)) {
        body.kind = MOVE_REVERT;
        body.kept_id = move->id;
        body.digest = move->digest;
    }
    scheduler_propose(scheduler, PROPOSAL_MOVE, &body.base, out);
    mirror_avoid_machine(scheduler, move_unit(move), move->to);
}

static enum unit_fate follow(struct scheduler *scheduler, const struct registry_move *move, char **ret_cause)
{
    struct trial *trial = NAME_MAP_ENSURE(&scheduler->trials->by_unit, move_unit(move), struct trial);
    const bool responds = attempt_can_ask(scheduler, move->to);
    enum unit_fate fate;

    *trial = (struct trial){move->id, trial->id == move->id && responds ? trial->since_ms : scheduler->now_ms,
                            .is_seen = true};
    if (!responds)
        (void)err_set(&trial->obstacle, -EBUSY, "%s does not respond",
                      scheduler_hostname(scheduler, move->to));
    fate = judge(scheduler, move, trial, ret_cause);
    return fate == FATE_DOWN && trial_check_return(scheduler, move, &trial->obstacle) < 0 ? FATE_OPEN : fate;
}

static void review(struct scheduler *scheduler, const struct registry_move *move, struct effects *out)
{
    _cleanup_(freep) char *cause = NULL;
    const enum unit_fate fate = trial_is_void(scheduler, move) ? FATE_GOOD : follow(scheduler, move, &cause);
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    if (fate == FATE_OPEN || scheduler->now_ms < proposal_next_ms(&scheduler->proposals[PROPOSAL_MOVE]))
        return;
    if (fate == FATE_DOWN) {
        propose_return(scheduler, move, cause, out);
        return;
    }
    body.id = move->id;
    body.ends_trial = true;
    scheduler_propose(scheduler, PROPOSAL_MOVE, &body.base, out);
}

/* ---- the controller ---- */

void returns_init(struct scheduler *scheduler)
{
    scheduler->trials = NEW0(struct trials);
}

/* Only an open move begins a trial. */
void returns_review(struct scheduler *scheduler, struct effects *out)
{
    const struct registry_move *const lists[] = {registry_open_moves(scheduler->registry),
                                                 registry_past_moves(scheduler->registry)};
    struct trials *trials = scheduler->trials;

    if (scheduler->now_ms < trials->due_ms && (trials->due_ms != UINT64_MAX || lists[0] == NULL))
        return;
    trials->due_ms = lists[0] != NULL ? scheduler->now_ms + ATTEMPT_POLL_MS : UINT64_MAX;
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (move->trial.count > 0 && !move_awaits_install(move)) {
                trials->due_ms = scheduler->now_ms + ATTEMPT_POLL_MS;
                review(scheduler, move, out);
            }
    NAME_MAP_FOREACH (struct trial, trial, &trials->by_unit)
        if (trial->is_seen)
            trial->is_seen = false;
        else
            name_map_remove(&trials->by_unit, trial);
}

uint64_t returns_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->trials->due_ms;
}

void returns_done(struct scheduler *scheduler)
{
    name_map_done(&scheduler->trials->by_unit, NULL);
    free(scheduler->trials);
}
