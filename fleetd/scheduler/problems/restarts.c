/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/restarts.h"

#define STEP_MS (FLAPPING_MS / FLAPPING_STEPS)

static struct restarts *find(const struct subject *unit, const char *machine_id)
{
    return unit != NULL ? name_map_get(&unit->restarts, machine_id) : NULL;
}

/* Steps are numbered by the time at which their restarts stop to count. */
static void add(struct subject *unit, const struct host *host, uint64_t count, uint64_t expire_ms)
{
    struct restarts *restarts = NAME_MAP_ENSURE(&unit->restarts, host->id, struct restarts);
    const uint64_t shift = expire_ms / STEP_MS - restarts->newest_step;

    for (size_t i = FLAPPING_STEPS; i-- > 0;)
        restarts->counts[i] = i >= shift ? restarts->counts[i - shift] : 0;
    restarts->newest_step += shift;
    count += restarts->counts[0];
    restarts->counts[0] = count < UINT16_MAX ? (uint16_t)count : UINT16_MAX;
}

/* An earlier leader has seen the unit flap. These restarts count as being as old as the latest one. */
static void continue_flapping(struct scheduler *scheduler, struct subject *unit, const struct host *host,
                              const struct scheduler_report *report)
{
    const uint64_t wall_ms = scheduler_wall_ms(scheduler);
    const uint64_t age_ms =
        report->details->restarted_wall_ms != 0 && report->details->restarted_wall_ms < wall_ms
            ? wall_ms - report->details->restarted_wall_ms
            : 0;

    if (age_ms < FLAPPING_MS)
        add(unit, host, report->restarts < FLAPPING_RESTARTS ? report->restarts : FLAPPING_RESTARTS,
            scheduler->now_ms + FLAPPING_MS - age_ms);
}

/* A fleetd that has no record of a unit reports 0 first, and later a total of which it has seen nothing. */
static uint64_t count_new(const struct scheduler_report *report, uint64_t before)
{
    if (before == 0 && report->details->restarted_wall_ms == 0)
        return 1;
    return report->restarts > before ? report->restarts - before : report->restarts;
}

void restarts_count(struct scheduler *scheduler, const struct host *host, const char *unit, int64_t before)
{
    const struct scheduler_report *report = host_report(host, unit);
    struct subject *subject;

    if (report == NULL || report->restarts == 0 || report->restarts == before || host_has_stray(host, unit))
        return;
    subject = subject_find(scheduler->problems, SUBJECT_UNIT, unit);
    if (before >= 0)
        add(subject_get(scheduler->problems, SUBJECT_UNIT, unit), host, count_new(report, (uint64_t)before),
            scheduler->now_ms + FLAPPING_MS);
    else if (subject != NULL && find(subject, host->id) == NULL &&
             tracked_find(subject, PROBLEM_UNIT_FLAPPING, host->id) != NULL)
        continue_flapping(scheduler, subject, host, report);
}

void restarts_expire(const struct scheduler *scheduler, struct subject *unit)
{
    NAME_MAP_FOREACH (struct restarts, restarts, &unit->restarts) {
        const struct scheduler_report *report =
            scheduler_report(scheduler, name_map_name(restarts), unit->name);

        if (report == NULL || report->restarts == 0 || copy_is_relaunched(report) ||
            restarts->newest_step * STEP_MS <= scheduler->now_ms)
            name_map_remove(&unit->restarts, restarts);
    }
}

unsigned restarts_recent(const struct scheduler *scheduler, const char *unit, const char *machine_id)
{
    const struct restarts *restarts = find(subject_find(scheduler->problems, SUBJECT_UNIT, unit), machine_id);
    unsigned count = 0;

    for (size_t i = 0; restarts != NULL && i < FLAPPING_STEPS; i++)
        if (restarts->newest_step > scheduler->now_ms / STEP_MS + i)
            count += restarts->counts[i];
    return count;
}
