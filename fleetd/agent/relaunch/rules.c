/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/relaunch/rules.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/str.h"

/* systemd keeps the result of the last run when it refuses the next one. So a refusal shows only in the order
 * of events: the service has begun to restart after its last exit, and has failed without a further run. A
 * stop ends an ExecStartPre= with a signal. */
static bool has_hit_start_limit(const struct relaunch_facts *facts)
{
    const struct related_unit *service = &facts->units[0];

    if (!facts->has_failed || facts->trace == TRACE_STOPPED)
        return false;
    if (facts->trace == TRACE_RESTARTING || service->result == RESULT_START_LIMIT)
        return true;
    if (facts->trace != TRACE_UNSEEN || service->restarts == 0)
        return false;
    return service->exit_us != 0 ? service->began_us > service->exit_us : service->result != RESULT_SIGNAL;
}

/* Nobody can stop a device, so an inactive one is lost. */
static bool is_failing(const struct related_unit *unit)
{
    switch (unit->active) {
    case ACTIVE_STATE_FAILED: return true;
    case ACTIVE_STATE_ACTIVATING: return unit->restarts > 0 || sub_state_is_auto_restart(unit->sub);
    case ACTIVE_STATE_DEACTIVATING: return unit->result != RESULT_SUCCESS;
    case ACTIVE_STATE_INACTIVE: return str_has_suffix(unit->name, ".device");
    default: return false;
    }
}

/* Whether the unit is active again by Restart=, and 'event_us' is not before 'since_us'. */
static bool has_recovered(const struct related_unit *unit, uint64_t event_us, uint64_t since_us)
{
    return active_state_is_active_or_reloading(unit->active) && unit->restarts > 0 && event_us >= since_us;
}

/* Whether a start of the service would have to start the requirement, or would cancel its job. */
static bool is_away(const struct related_unit *unit)
{
    if (unit->has_job)
        return true;
    if (unit->active == ACTIVE_STATE_INACTIVE)
        return !unit->is_on_demand;
    if (unit->active == ACTIVE_STATE_FAILED)
        return !unit->is_retried;
    return !active_state_is_active_or_reloading(unit->active);
}

/* systemd does not stop a service when a unit in its Requires= crashes. So if the service stops during such a
 * crash, a user has stopped it. */
static bool has_taken_down(const struct related_unit *unit, const struct relaunch_facts *facts)
{
    const bool has_failed = is_failing(unit) || has_recovered(unit, unit->entered_us, facts->up_us);

    if (unit->stopped_us >= facts->up_us)
        return true;
    if (facts->trace == TRACE_DEPENDENCY)
        return has_failed || is_away(unit);
    if (facts->trace == TRACE_UNSEEN)
        return has_failed;
    return unit->relation == RELATION_BOUND &&
           (is_failing(unit) || has_recovered(unit, unit->left_us, facts->up_us));
}

static enum relaunch_cause find_cause(const struct relaunch_facts *facts)
{
    if (has_hit_start_limit(facts))
        return facts->has_own_limit ? RELAUNCH_NONE : RELAUNCH_START_LIMIT;
    for (size_t i = 1; i < facts->count; i++)
        if (facts->units[i].relation != RELATION_CONFLICT && has_taken_down(&facts->units[i], facts))
            return RELAUNCH_REQUIREMENT;
    return RELAUNCH_NONE;
}

struct relaunch_verdict relaunch_judge(const struct relaunch_facts *facts)
{
    struct relaunch_verdict verdict = {0};

    assert(facts->count > 0 && facts->up_us > 0);
    if (!facts->restarts)
        return verdict;
    verdict.cause = facts->cause != RELAUNCH_NONE ? facts->cause : find_cause(facts);
    for (size_t i = 1; i < facts->count && verdict.cause != RELAUNCH_NONE; i++) {
        const struct related_unit *unit = &facts->units[i];

        if (unit->relation == RELATION_CONFLICT && (unit->has_job || !active_state_is_down(unit->active)))
            return (struct relaunch_verdict){0};
        if (unit->relation != RELATION_CONFLICT && verdict.awaited == NULL && is_away(unit))
            verdict.awaited = unit->name;
    }
    return verdict;
}

uint32_t relaunch_next_pause_ms(uint32_t last_ms)
{
    if (last_ms >= RELAUNCH_PAUSE_MAX_MS / 2)
        return RELAUNCH_PAUSE_MAX_MS;
    return MAX(2 * last_ms, RELAUNCH_PAUSE_MIN_MS);
}

void relaunch_facts_free(struct relaunch_facts *facts)
{
    for (size_t i = 0; facts != NULL && i < facts->count; i++)
        free(facts->units[i].name);
    if (facts != NULL)
        free(facts->units);
    free(facts);
}
