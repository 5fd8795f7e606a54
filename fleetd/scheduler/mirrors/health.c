/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/health.h"

#include "base/cleanup.h"
#include "base/size.h"
#include "base/times.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/kept.h"
#include "fleetd/scheduler/mirrors/outlook.h"
#include "fleetd/scheduler/mirrors/tag.h"
#include "fleetd/scheduler/move/dependencies.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/move/trial.h"
#include "raftstore/registry/reboots/reboots.h"

#define BEHIND_INTERVALS 3u
#define BEHIND_GRACE_MS  3000u /* With a short interval, a round may take longer than three of them. */
#define SETTLE_FAILURES  3u    /* A reboot does not wait for a mirror that has failed this often. */

/* ---- the status ---- */

static void find_fault(const struct scheduler *scheduler, const struct registry_move *mirror,
                       const struct mirror_run *run, struct err *ret)
{
    static const char *const conditions[] = {[DATA_OLDER] = "has gone back or was emptied",
                                             [DATA_MISSING] = "is missing",
                                             [DATA_UNUSABLE] = "cannot be read or written"};
    const char *const machines[] = {mirror->to, mirror->from};

    for (size_t i = 0; i < ARRAY_SIZE(machines); i++)
        if (scheduler_machine_state(scheduler, machines[i]) > MACHINE_SUSPECTED) {
            (void)err_set(ret, -EIO, "%s does not respond", scheduler_hostname(scheduler, machines[i]));
            return;
        }
    if (run->condition != DATA_SOUND)
        (void)err_set(ret, -EIO,
                      "the data on %s %s, so the mirror keeps its copy: %s, or use that copy with: fleetctl "
                      "move %s --mirror",
                      scheduler_hostname(scheduler, mirror->from), conditions[run->condition],
                      run->condition == DATA_OLDER ? "run the unit on that data" : "repair the data",
                      move_unit(mirror));
    else if (run->failures > 0)
        (void)err_set(ret, -EIO, "the last round has failed: %s", run->error.text);
    else if (mirror_unfitness(run) != NULL)
        (void)err_set(ret, -EIO, "a failover would fail: %s", mirror_unfitness(run));
}

struct mirror_status mirror_status_of(const struct scheduler *scheduler, const char *unit)
{
    struct mirror_status status = {.mirror = registry_mirror_of(scheduler->registry, unit)};
    const struct mirror_run *run = mirror_run_find(scheduler, status.mirror);
    const struct mirror_wish *wish = name_map_get(&scheduler->mirrors->wishes, unit);

    if (status.mirror == NULL && wish != NULL)
        status.fault = wish->why;
    if (status.mirror == NULL || run == NULL)
        return status;
    find_fault(scheduler, status.mirror, run, &status.fault);
    status.has_copy = run->copy.exists;
    status.is_copy_unknown =
        !run->was_described && scheduler_machine_state(scheduler, status.mirror->to) > MACHINE_SUSPECTED;
    status.has_age = run->copy.has_moment;
    status.pause_ms = run->pause_ms;
    status.progress = run->attempt.progress;
    status.age_ms = status.has_age ? mirror_age_ms(scheduler, run) : 0;
    return status;
}

/* ---- problems ---- */

/* The age that a new copy exceeds for the whole grace time, if the next round takes as long as the last one.
 * Judged by its present age, a slow mirror would end and begin its problem with each round. */
static uint64_t next_peak_ms(uint64_t age_ms, uint64_t interval_ms)
{
    return age_ms + later_ms(later_ms(age_ms, interval_ms), BEHIND_GRACE_MS) - BEHIND_GRACE_MS;
}

/* Without its home, the unit has a problem of its own. */
bool mirror_is_behind(const struct scheduler *scheduler, const struct registry_move *mirror,
                      const struct mirror_run *run)
{
    const struct mirror_rules rules = move_group_mirror_rules(scheduler->registry, &mirror->group);
    const uint64_t age_ms =
        run->copy.has_moment ? mirror_age_ms(scheduler, run) : scheduler->now_ms - run->since_ms;
    const uint64_t peak_ms = run->is_behind ? next_peak_ms(age_ms, rules.interval_ms) : age_ms;

    if (mirror->phase != MOVE_MIRRORING || rules.interval_ms == 0 || run->home_session == 0 ||
        machine_is_down_as_planned(registry_machine(scheduler->registry, mirror->to)))
        return false;
    /* A planned reboot interrupts the rounds, and ends only after the next one. */
    if (!run->is_behind && run->failures == 0 &&
        (reboot_is_active(registry_reboot(scheduler->registry, mirror->from)) ||
         reboot_is_active(registry_reboot(scheduler->registry, mirror->to))))
        return run->copy.has_moment && rules.max_loss_ms > 0 && age_ms > rules.max_loss_ms;
    return peak_ms >= BEHIND_INTERVALS * rules.interval_ms ||
           (rules.max_loss_ms > 0 && peak_ms > rules.max_loss_ms) || mirror_unfitness(run) != NULL ||
           run->condition != DATA_SOUND || (!run->copy.exists && run->failures > 1);
}

/* A planned reboot ends only when the mirrors work again. */
void mirror_review_forecast(const struct scheduler *scheduler, const struct registry_move *mirror,
                            struct mirror_run *run)
{
    uint64_t grace_ms = 0;

    if (run->home_session != 0 &&
        move_group_mirror_rules(scheduler->registry, &mirror->group).max_loss_ms > 0) {
        const struct failover forecast = failover_forecast(scheduler, mirror);

        grace_ms = failover_grace_ms(&forecast);
    }
    run->blocked_ms = grace_ms > 0 ? run->blocked_ms ?: scheduler->now_ms : 0;
    run->is_blocked =
        grace_ms > 0 && (run->is_blocked || (scheduler->now_ms >= run->blocked_ms + grace_ms &&
                                             registry_reboots_active(scheduler->registry) == 0));
}

static char *behind_reason(const struct scheduler *scheduler, const struct mirror_status *status)
{
    _cleanup_(freep) char *age = duration_format(status->age_ms / 1000 * 1000),
                          *done = size_format(status->progress.done_bytes),
                          *total = size_format(status->progress.total_bytes),
                          *sent = xasprintf("a round is in progress (%s of %s)", done, total);
    const char *cause = status->fault.text, *name;

    if (status->mirror == NULL)
        return xstrdup(cause);
    name = scheduler_hostname(scheduler, status->mirror->to);
    if (cause[0] == '\0')
        cause = mirror_busy_move(scheduler->registry, status->mirror) != NULL ? "it waits for a move"
                : status->progress.pass > 0                                   ? sent
                : status->has_age                                             ? "its rounds take too long"
                                  : "the next round has not ended yet";
    if (status->has_age)
        return xasprintf("the copy on %s is %s old; %s", name, age, cause);
    return xasprintf("%s has %s; %s", name,
                     status->has_copy          ? "a copy of unknown age"
                     : status->is_copy_unknown ? "not reported its copy"
                                               : "no complete copy",
                     cause);
}

static bool find_behind(const struct scheduler *scheduler, const struct registry_unit *unit,
                        struct findings *out)
{
    const struct registry_move *mirror = registry_mirror_of(scheduler->registry, unit->name);
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const struct mirror_wish *wish = name_map_get(&scheduler->mirrors->wishes, unit->name);
    const struct registry_home *home = registry_home_of(scheduler->registry, unit);
    const bool is_behind = mirror != NULL ? run != NULL && run->is_behind : wish != NULL && wish->is_behind;
    struct mirror_status status;
    struct finding *finding;

    if (out == NULL)
        return is_behind;
    if (is_behind) {
        status = mirror_status_of(scheduler, unit->name);
        finding = findings_add(out, PROBLEM_MIRROR_BEHIND, "", behind_reason(scheduler, &status));
        finding->grace_ms = BEHIND_GRACE_MS;
        if (mirror != NULL && failover_is_needed(scheduler, mirror))
            finding->advice = problem_advice("fleetctl move %s --mirror", unit->name);
    } else if (mirror != NULL ? run == NULL || !run->is_judged : home != NULL && home->stage == HOME_USED) {
        findings_add_unknown(out, PROBLEM_MIRROR_BEHIND, ""); /* As for a new leader, or a new mirror. */
    }
    return is_behind;
}

/* It does not begin beside "mirror-behind", which has the cause. */
static bool find_blocked(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct findings *out)
{
    const struct registry_move *mirror = registry_mirror_of(scheduler->registry, unit->name);
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const bool is_blocked =
        run != NULL && run->is_blocked && !run->is_behind && run->home_session != 0 &&
        (run->is_judged || !mirror_unit_has_problem(scheduler, unit->name, PROBLEM_MIRROR_BEHIND));

    if (out != NULL && is_blocked) {
        const struct failover forecast = failover_forecast(scheduler, mirror);

        if (failover_grace_ms(&forecast) > 0)
            findings_add(out, PROBLEM_FAILOVER_BLOCKED, "", xstrdup(forecast.why.text))->advice =
                failover_advice(&forecast, unit->name);
    } else if (out != NULL && mirror != NULL && (run == NULL || !run->is_judged || run->blocked_ms != 0)) {
        findings_add_unknown(out, PROBLEM_FAILOVER_BLOCKED, "");
    }
    return is_blocked;
}

bool mirror_find_problems(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct findings *out)
{
    const bool is_behind = unit->requirements->mirror.interval_ms > 0 && find_behind(scheduler, unit, out);
    const bool is_blocked = unit->requirements->mirror.max_loss_ms > 0 && find_blocked(scheduler, unit, out);
    const bool may_have_data = registry_is_sticky(scheduler->registry, unit->requirements) ||
                               registry_recorded_home(scheduler->registry, unit->name) != NULL;

    return (may_have_data && kept_find_problem(scheduler, unit, out)) || is_behind || is_blocked;
}

/* ---- rollouts and reboots ---- */

/* A mirror that does not work holds nothing up. */
const char *mirror_awaited_by(const struct scheduler *scheduler, const char *unit)
{
    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next) {
        const struct mirror_run *run =
            mirror->phase == MOVE_MIRRORING ? mirror_run_find(scheduler, mirror) : NULL;
        const struct registry_unit *owner =
            mirror_works(run) && !mirror_is_paused(scheduler->registry, mirror)
                ? mirror_owner(scheduler->registry, mirror)
                : NULL;
        const uint64_t tag = owner != NULL && mirror_tag_concerns(scheduler->registry, mirror, unit)
                                 ? mirror_tag_now(scheduler, mirror, NULL)
                                 : 0;

        if (run != NULL && tag != 0 && tag != run->copy.tag && !mirror_round_is_slow(scheduler, run))
            return owner->name;
    }
    return NULL;
}

static bool has_active_unit(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    for (size_t i = 0; i < mirror->group.units.count; i++)
        if (copy_is_up(scheduler_report(scheduler, mirror->from, mirror->group.units.items[i])))
            return true;
    return false;
}

bool mirror_can_carry(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct registry *registry = scheduler->registry;
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const struct registry_reboot *reboot = run != NULL ? registry_reboot(registry, mirror->from) : NULL;
    const struct registry_unit *owner = mirror_works(run) ? mirror_owner(registry, mirror) : NULL;
    _cleanup_(move_group_done) struct move_group group = {0};
    _cleanup_(freep) char *obstacle = NULL;

    if (owner == NULL || mirror_unfitness(run) != NULL || !has_active_unit(scheduler, mirror) ||
        (reboot != NULL && (reboot->version == run->carried_version ||
                            trial_has_returned(registry, owner->name, reboot->version))) ||
        move_group_find(registry, owner->name, &group, &(struct err){0}) < 0 ||
        registry_check_new_move(registry, &group, mirror->to, &(struct err){0}) < 0)
        return false;
    for (size_t i = 0; i < group.units.count; i++) /* The move would settle a dispute without a user. */
        if (scheduler_home_is_disputed(scheduler, registry_unit(registry, group.units.items[i])))
            return false;
    obstacle =
        move_misfit(scheduler, &group, mirror->to) ?: move_broken_dependency(registry, &group, mirror->from);
    return obstacle == NULL;
}

/* A new leader does not know yet whether the mirror works. */
static bool is_untried(const struct scheduler *scheduler, const struct registry_move *mirror,
                       unsigned failures_max)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);

    return mirror->phase == MOVE_MIRRORING && mirror_owner(scheduler->registry, mirror) != NULL &&
           attempt_can_ask(scheduler, mirror->from) && attempt_can_ask(scheduler, mirror->to) &&
           (run == NULL || (run->round_ms == 0 && run->failures < failures_max));
}

char *mirror_drain_progress(const struct scheduler *scheduler, const char *machine_id)
{
    for (const struct registry_move *move = registry_open_moves(scheduler->registry); move != NULL;
         move = move->next)
        if (move->kind == MOVE_TO_MIRROR && move_is_under_way(move) &&
            (streq(move->from, machine_id) || streq(move->to, machine_id)))
            return xasprintf("%s is moving to its mirror", move_unit(move));
    for (const struct registry_move *move = registry_past_moves(scheduler->registry); move != NULL;
         move = move->next)
        if (move->kind == MOVE_TO_MIRROR && move->trial.count > 0 && streq(move->from, machine_id))
            return xasprintf("%s has not become healthy on its mirror yet", move_unit(move));
    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next)
        if (mirror->phase == MOVE_MIRRORING && streq(mirror->from, machine_id) &&
            (scheduler->proposals[PROPOSAL_MIRROR].in_flight || is_untried(scheduler, mirror, 1) ||
             mirror_can_carry(scheduler, mirror)))
            return xasprintf("%s is about to move to its mirror", move_unit(mirror));
    return NULL;
}

char *mirror_settle_progress(const struct scheduler *scheduler, const char *machine_id)
{
    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next)
        if ((streq(mirror->from, machine_id) || streq(mirror->to, machine_id)) &&
            is_untried(scheduler, mirror, SETTLE_FAILURES))
            return xasprintf("the mirror of %s has not finished a round yet", move_unit(mirror));
    return NULL;
}
