/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/copies.h"

const struct registry_content *scheduler_content_on(const struct scheduler *scheduler,
                                                    const struct host *host, const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    return registry_content_on(scheduler->registry, unit, host->id, report != NULL ? report->hash : "");
}

const struct requirements *scheduler_requirements_on(const struct scheduler *scheduler,
                                                     const struct host *host,
                                                     const struct registry_unit *unit)
{
    return registry_requirements(unit, scheduler_content_on(scheduler, host, unit));
}

/* Whether the unit's latest restart comes from machine to machine. A rollout that has replaced that restart
 * goes on with it. A later restart of all machines by a user is not held back. */
static bool restart_rolls(const struct registry_unit *unit)
{
    for (size_t i = unit->revision_count; unit->restart > 0 && i-- > 0;)
        if (unit->revisions[i].restart == unit->restart)
            return !unit->revisions[i].at_once && unit->revisions[i].state != ROLLOUT_NONE;
    return false;
}

static bool awaits_rolling_restart(const struct host *host, const struct registry_unit *unit)
{
    const struct scheduler_report *report = restart_rolls(unit) ? host_report(host, unit->name) : NULL;

    return copy_is_launched(report) && copy_is_up(report) && !copy_was_started_for(report, unit->restart);
}

/* A machine counts its process as started for each generation that it carries out. So a running copy stays
 * before the restart, or else a machine that the rollout leaves out would never restart it. */
static uint64_t held_back_generation(const struct host *host, const struct registry_copy *copy)
{
    const struct registry_unit *unit = copy->unit;

    return copy->generation >= unit->restart && awaits_rolling_restart(host, unit) &&
                   host_assigned_generation(host, unit->name) < unit->restart
               ? unit->restart - 1
               : copy->generation;
}

/* Whether the host has what the rollout brings: a rollback finds machines that never had anything else. A
 * deferred revision is not the unit's yet, so such a host would get the one that it is held back from. */
static bool is_up_to_date(const struct host *host, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct scheduler_report *report = host_report(host, unit->name);

    return report != NULL && !rollout->deferred && rollout->restart == 0 &&
           streq(report->hash, rollout->content->hash) && !awaits_rolling_restart(host, unit);
}

bool scheduler_holds_back(const struct host *host, const struct registry_unit *unit)
{
    return registry_is_held_back(unit, host->id) && !is_up_to_date(host, unit);
}

uint64_t scheduler_generation_on(const struct host *host, const struct registry_unit *unit)
{
    const struct registry_copy *copy =
        registry_is_held_back(unit, "") ? registry_copy_on(unit, host->id) : NULL;

    if (copy != NULL && copy->role == COPY_HELD_BACK && !is_up_to_date(host, unit))
        return held_back_generation(host, copy);
    return copy != NULL && copy->role == COPY_CURRENT && copy->generation > unit->generation
               ? copy->generation
               : unit->generation;
}

static bool has_recorded_file(const struct registry_copy *copy, const struct scheduler_report *report)
{
    return copy != NULL && copy->content != NULL && streq(copy->content->hash, report->hash);
}

uint64_t scheduler_reported_generation(const struct registry_copy *copy,
                                       const struct scheduler_report *report)
{
    return has_recorded_file(copy, report) && copy_is_behind(report, copy->generation) ? copy->generation
                                                                                       : report->generation;
}

/* ---- what a machine is told ---- */

static void set_content(const struct registry_unit *unit, const struct registry_content *content,
                        struct scheduler_part *part)
{
    part->content = content;
    part->hash = content->hash;
    part->requirements = registry_requirements(unit, content);
    part->stop_ms = part->requirements->stop_ms;
}

/* The host keeps the unit file that it reports, even if the registry does not have that file any more. After
 * a failed first preparation it has none, and gets the registry's. */
static void keep_reported(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit, struct scheduler_part *part)
{
    const char *hash = host_report(host, unit->name)->hash;

    set_content(unit, scheduler_content_on(scheduler, host, unit), part);
    if (hash[0] == '\0' || streq(part->hash, hash))
        return;
    part->content = NULL;
    part->hash = hash;
    part->stop_ms = 0;
}

static void describe_global(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit, struct scheduler_part *part)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct registry_copy *reached = registry_reached_copy(unit, host->id);
    const struct scheduler_report *report = host_report(host, unit->name);

    part->generation = scheduler_generation_on(host, unit);
    if (reached != NULL && rollout->restart > 0 && reached->generation > unit->restart)
        part->restart = reached->generation;
    if (!scheduler_holds_back(host, unit))
        return;
    if (restart_rolls(unit))
        part->restart = 0;
    else if (unit->restart > part->generation) /* It is from below FEATURE_LEVEL_EXACT_RESTARTS. */
        part->restart = part->generation;
    /* A revision that a restore has lost may run on, but does not start again. */
    if (report != NULL && report->hash[0] != '\0' &&
        (copy_may_run(report) || registry_find_content(scheduler->registry, unit, report->hash) != NULL))
        keep_reported(scheduler, host, unit, part);
    else
        set_content(unit, registry_copy_on(unit, host->id)->content, part);
}

/* A machine that keeps the unit only until it is active elsewhere must not act on a change. But without a
 * recorded revision, it goes on with one that it could not carry out yet. */
static void describe_previous(const struct scheduler *scheduler, const struct host *host,
                              const struct registry_unit *unit, struct scheduler_part *part)
{
    const struct registry_copy *copy = registry_previous_on(unit, host->id);
    const struct scheduler_report *report = host_report(host, unit->name);
    const bool is_job_running = copy_is_launched(report) && copy_has_run(report);

    /* Outside a handover, the machine may only finish what runs there. It must start nothing. */
    if (report != NULL && unit->desired == UNIT_STATE_LAUNCHED && !registry_in_handover(unit) &&
        (!copy_is_launched(report) || copy_is_down(report)))
        part->desired = UNIT_STATE_LOADED;
    if (unit->runs.finished != RUN_NONE) /* It stays for its timer (jobs/moves.c). */
        part->desired = UNIT_STATE_LOADED;
    if (report != NULL)
        part->generation = is_job_running ? report->asked : scheduler_reported_generation(copy, report);
    if (report != NULL && report->hash[0] != '\0' &&
        (is_job_running || copy_result(report) == JOB_RESULT_DONE || has_recorded_file(copy, report))) {
        keep_reported(scheduler, host, unit, part);
        part->restart = 0;
    } else if (copy != NULL && copy->content != NULL) {
        set_content(unit, copy->content, part);
        part->generation = copy->generation;
        part->restart = 0;
    }
}

void scheduler_wanted_part(const struct scheduler *scheduler, const char *machine_id,
                           const struct registry_unit *unit, struct scheduler_part *ret)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    *ret = (struct scheduler_part){
        .desired = unit->desired, .generation = unit->generation, .restart = unit->restart};
    set_content(unit, unit->content, ret);
    if (host != NULL && unit->requirements->global)
        describe_global(scheduler, host, unit, ret);
    else if (host != NULL && !streq(unit->target, machine_id))
        describe_previous(scheduler, host, unit, ret);
}

bool scheduler_is_still_loaded(const struct host *host, const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    return unit->desired == UNIT_STATE_LAUNCHED && copy_has_reached(report, 1) && !copy_is_launched(report) &&
           copy_is_at(report, host_assigned_generation(host, unit->name));
}

/* After a failed preparation, the report of a running copy has the new generation. Only 'asked' has its own.
 */
uint64_t scheduler_repeatable_generation(const struct scheduler *scheduler, const struct host *host,
                                         const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    if (report == NULL || unit->desired != UNIT_STATE_LAUNCHED ||
        registry_find_content(scheduler->registry, unit, report->hash) == NULL)
        return 0;
    if (!copy_is_launched(report))
        return copy_is_behind(report, scheduler_generation_on(host, unit)) ? report->generation : 0;
    if (!copy_may_run(report) || !streq(unit->target, host->id) || unit->requirements->job.run_once)
        return 0;
    return copy_was_started_for(report, unit->generation) ? 0 : report->asked;
}

void scheduler_part(const struct scheduler *scheduler, const char *machine_id,
                    const struct registry_unit *unit, struct scheduler_part *ret)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);
    const uint64_t assigned = host != NULL ? host_assigned_generation(host, unit->name) : 0;

    scheduler_wanted_part(scheduler, machine_id, unit, ret);
    if (assigned == 0 || assigned == ret->generation)
        return;
    if (scheduler_is_still_loaded(host, unit))
        *ret = (struct scheduler_part){.desired = UNIT_STATE_LOADED, .generation = assigned};
    else if (assigned == scheduler_repeatable_generation(scheduler, host, unit))
        *ret = (struct scheduler_part){.desired = UNIT_STATE_LAUNCHED, .generation = assigned};
    else
        return;
    keep_reported(scheduler, host, unit, ret);
}
