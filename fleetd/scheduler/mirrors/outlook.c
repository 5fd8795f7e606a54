/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/outlook.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/mirrors/tag.h"

/* NULL: the states of the units allow a failover. */
static const char *units_obstacle(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    bool is_launched = false;

    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);

        if (unit == NULL)
            continue;
        if (scheduler_needs_lease(unit) && !unit->leased &&
            copy_may_run(scheduler_report(scheduler, mirror->from, unit->name)))
            return "OnDisconnect=stop has not taken effect on its home";
        is_launched = is_launched || unit->desired == UNIT_STATE_LAUNCHED;
    }
    return is_launched ? NULL : "it is stopped";
}

/* For a mirror that has a copy, and a home that responds. NULL: the unit would fail over. */
static const char *obstacle_of(const struct scheduler *scheduler, const struct mirror_status *status)
{
    const uint64_t limit_ms =
        move_group_mirror_rules(scheduler->registry, &status->mirror->group).max_loss_ms;

    if (limit_ms == 0)
        return "it has no FailoverMaxLossSec=";
    if (scheduler->placing.off)
        return "the leader moves no units at present";
    if (status->is_automatic)
        return units_obstacle(scheduler, status->mirror);
    if (status->fault.text[0] != '\0')
        return status->fault.text;
    if (!status->has_age)
        return "the age of the copy is unknown";
    return status->loss_ms > limit_ms ? "the loss would exceed FailoverMaxLossSec="
                                      : "the copy is from before the latest update, job or restore";
}

static void add_cost(const struct scheduler *scheduler, const struct mirror_status *status,
                     struct mirror_outlook *outlook)
{
    uint64_t loss_ms = status->loss_ms;
    struct failover failover;
    const char *obstacle;

    if (!status->has_copy) {
        obstacle = status->mirror != NULL ? "its mirror has no complete copy" : "it has no mirror";
    } else if (scheduler_machine_state(scheduler, status->mirror->from) > MACHINE_SUSPECTED) {
        failover = failover_judge(scheduler, status->mirror, false);
        obstacle = failover.verdict == FAILOVER_BLOCKED ? failover.why.text : NULL;
        loss_ms = failover.loss_ms;
    } else {
        obstacle = obstacle_of(scheduler, status);
    }
    outlook->kind = obstacle == NULL ? OUTLOOK_AUTOMATIC : status->has_copy ? OUTLOOK_MANUAL : OUTLOOK_NONE;
    outlook->loss_ms = obstacle == NULL ? loss_ms : MOVE_LOSS_UNKNOWN;
    (void)err_set(&outlook->why, -EBUSY, "%s", obstacle ?: "");
}

/* Whether the copy has its tag, and keeps it. The tag changes once more when a new unit has used its home. */
static bool is_settled(const struct scheduler *scheduler, const char *name,
                       const struct registry_move *mirror, const struct mirror_run *run)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, name);
    _cleanup_(move_group_done) struct move_group group = {0};

    if (home != NULL && home->stage != HOME_USED &&
        copy_is_up(scheduler_report(scheduler, home->machine_id, name)))
        return false;
    return run->copy.tag == mirror_tag_needed(scheduler->registry, mirror) &&
           (move_group_find(scheduler->registry, name, &group, &(struct err){0}) < 0 ||
            group.required_count == mirror->group.required_count);
}

static const char *state_of(const struct scheduler *scheduler, const char *name,
                            const struct mirror_status *status)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct registry_home *home = unit != NULL ? registry_home_of(scheduler->registry, unit) : NULL;
    const struct mirror_run *run = mirror_run_find(scheduler, status->mirror);
    const struct registry_move *move = registry_move_of(scheduler->registry, name);

    /* A failover uses up the mirror, which the unit may share without asking for one itself. */
    if (status->mirror == NULL && move != NULL && move_is_failover(move))
        return "copying";
    if (status->mirror == NULL && (home == NULL || unit->requirements->mirror.interval_ms == 0))
        return "none";
    if (status->mirror == NULL && home->stage != HOME_USED &&
        !copy_is_up(scheduler_report(scheduler, home->machine_id, name)))
        return "unstarted";
    if (run != NULL && (run->lack.text[0] != '\0' || run->unprepared.text[0] != '\0'))
        return "unfit";
    if (status->fault.text[0] != '\0')
        return "failing";
    if (status->mirror == NULL || run == NULL || !status->has_copy)
        return "copying";
    if (run->is_behind)
        return "behind";
    return is_settled(scheduler, name, status->mirror, run) ? "ready" : "copying";
}

struct mirror_outlook mirror_outlook_of(const struct scheduler *scheduler, const char *unit)
{
    const struct mirror_status status = mirror_status_of(scheduler, unit);
    struct mirror_outlook outlook = {
        .state = state_of(scheduler, unit, &status),
        .mirror_id = status.mirror != NULL ? status.mirror->to : "",
        .mirror_name = status.mirror != NULL ? scheduler_hostname(scheduler, status.mirror->to) : "",
        .has_copy = status.has_copy,
        .has_age = status.has_age,
        .age_ms = status.age_ms,
        .pause_ms = status.pause_ms,
        .progress = status.progress,
        .fault = status.fault,
    };

    add_cost(scheduler, &status, &outlook);
    return outlook;
}

bool mirror_outlook_carries(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    return mirror->phase == MOVE_MIRRORING && mirror_can_carry(scheduler, mirror);
}
