/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/outlook.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/mirrors/migrations.h"

static void add_cost(const struct scheduler *scheduler, const struct mirror_status *status,
                     struct mirror_outlook *outlook)
{
    const struct failover failover = failover_forecast(scheduler, status->mirror);
    const bool is_automatic = failover.verdict != FAILOVER_BLOCKED && status->has_copy;

    outlook->kind = is_automatic ? OUTLOOK_AUTOMATIC : status->has_copy ? OUTLOOK_MANUAL : OUTLOOK_NONE;
    outlook->loss_ms = is_automatic ? failover.loss_ms : MOVE_LOSS_UNKNOWN;
    if (status->mirror != NULL && !status->has_copy && !status->is_copy_unknown)
        (void)err_set(&outlook->why, -EBUSY, "its mirror has no complete copy");
    else if (!is_automatic)
        outlook->why = failover.why;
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
    return migrations_judge(scheduler, mirror, run, UINT64_MAX) != MIGRATION_LOST &&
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
        .is_copy_unknown = status.is_copy_unknown,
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
