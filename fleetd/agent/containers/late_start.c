/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/late_start.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "units/quadlet/start_limit.h"
#include "units/time_to_serve.h"

struct timed_start {
    uint32_t job;
    uint64_t limit_ms;
    uint64_t due_ms; /* UINT64_MAX: it has been reported. */
};

bool late_start_applies(const struct unit_file *file)
{
    return file != NULL && unit_file_get(file, "Service", START_LIMIT_OPTION) != NULL;
}

char *late_start_text(uint64_t limit_ms)
{
    _cleanup_(freep) char *time = duration_format(limit_ms);

    return xasprintf("is not healthy after %s, and keeps starting", time);
}

static bool is_starting(const struct local_unit *unit)
{
    return unit != NULL && unit->job.type == AGENT_JOB_START && unit->record.launched &&
           unit->state.active == ACTIVE_STATE_ACTIVATING && !sub_state_is_auto_restart(unit->state.sub);
}

/* By the fleetd before this one, which has taken the error with it. */
static bool was_reported(const struct local_unit *unit)
{
    return unit->record.generation == unit->job.accepted_generation && streq(unit->record.result, "timeout");
}

void late_start_review(struct agent *agent, struct local_unit *unit)
{
    struct timed_start *start = name_map_get(&agent->podman.starts, unit->name);
    uint64_t limit_ms;

    if (!is_starting(unit) || !late_start_applies(revision_file(unit->written))) {
        name_map_remove(&agent->podman.starts, start);
        return;
    }
    if (start != NULL && start->job == unit->job.id)
        return;
    if (duration_parse(unit_file_last(revision_file(unit->written), "Service", START_LIMIT_OPTION), &limit_ms,
                       NULL) < 0)
        return;
    limit_ms = MIN(limit_ms, TIME_TO_SERVE_MAX_MS);
    *NAME_MAP_ENSURE(&agent->podman.starts, unit->name, struct timed_start) =
        (struct timed_start){.job = unit->job.id,
                             .limit_ms = limit_ms,
                             .due_ms = uv_now(agent->loop) + (was_reported(unit) ? 0 : limit_ms)};
    agent_wake_prepare(agent);
}

static void report(struct agent *agent, struct local_unit *unit, const struct timed_start *start)
{
    _cleanup_(freep) char *text = late_start_text(start->limit_ms), *error = xasprintf("it %s", text);

    agent_log(unit->name, LOG_WARNING, "%s", error);
    agent_unit_set_error(agent, unit, error);
    failure_reason_ask(agent, unit, unit->job.asked_us);
    agent_unit_set_result(agent, unit, unit->job.accepted_generation, "timeout");
}

uint64_t late_starts_advance(struct agent *agent)
{
    uint64_t next_ms = UINT64_MAX;

    NAME_MAP_FOREACH (struct timed_start, start, &agent->podman.starts) {
        struct local_unit *unit = agent_find(agent, name_map_name(start));

        if (start->due_ms > uv_now(agent->loop)) {
            next_ms = MIN(next_ms, start->due_ms);
            continue;
        }
        if (is_starting(unit) && unit->job.id == start->job)
            report(agent, unit, start);
        start->due_ms = UINT64_MAX;
    }
    return next_ms;
}
