/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/run_peak.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/systemd/call.h"

/* The interval between two samples is a tenth of the time since the first one, within these limits. */
#define INTERVAL_MIN_MS 20u
#define INTERVAL_MAX_MS 1000u

struct run_peak {
    char *path;
    uint64_t first_ms, next_ms;
};

static void peak_free(struct agent *agent, struct run_peak *peak)
{
    free(peak->path);
    name_map_remove(&agent->runs.peaks, peak);
}

/* Returns false if the run has ended, or the kernel has no figure for it. */
static bool sample(struct agent *agent, struct run_peak *peak)
{
    const struct local_unit *unit = agent_find(agent, name_map_name(peak));
    const uint64_t now = uv_now(agent->loop), tenth = (now - peak->first_ms) / 10;
    char text[32];
    uint64_t bytes;

    if (unit == NULL || unit->watch == NULL || unit->watch->has_ended ||
        file_read_head(peak->path, text, sizeof text) <= 0)
        return false;
    bytes = strtoull(text, NULL, 10);
    if (bytes > unit->watch->memory_peak)
        unit->watch->memory_peak = bytes;
    peak->next_ms = now + (tenth < INTERVAL_MIN_MS   ? INTERVAL_MIN_MS
                           : tenth > INTERVAL_MAX_MS ? INTERVAL_MAX_MS
                                                     : tenth);
    return true;
}

static void on_timer(uv_timer_t *timer)
{
    struct agent *agent = timer->data;
    const uint64_t now = uv_now(agent->loop);
    uint64_t next_ms = UINT64_MAX;

    NAME_MAP_FOREACH (struct run_peak, peak, &agent->runs.peaks)
        if (peak->next_ms < now + INTERVAL_MIN_MS && !sample(agent, peak))
            peak_free(agent, peak);
        else if (peak->next_ms < next_ms)
            next_ms = peak->next_ms;
    if (next_ms != UINT64_MAX)
        uv_timer_start(timer, on_timer, next_ms - now, 0);
}

/* The call has no unit, so that it delays nothing. A control group is named after its unit; systemd may put
 * an underscore before the name. */
static void on_group(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    const char *group, *name;
    struct run_peak *peak;

    if (error != NULL || sd_bus_message_read(m, "v", "s", &group) <= 0 ||
        (name = strrchr(group, '/')) == NULL)
        return;
    name += name[1] == '_' ? 2 : 1;
    peak = NAME_MAP_ENSURE(&agent->runs.peaks, name, struct run_peak);
    free(peak->path); /* Of an earlier run. */
    peak->next_ms = 0;
    peak->path = xasprintf("/sys/fs/cgroup%s/memory.peak", group);
    peak->first_ms = uv_now(agent->loop);
    uv_timer_start(&agent->runs.sample, on_timer, 0, 0);
}

void run_peak_follow(struct agent *agent, struct local_unit *unit)
{
    struct run_peak *peak;

    if (!unit->watch->is_sampled) {
        unit->watch->is_sampled = true;
        systemd_send(agent, systemd_new_get_service(agent, unit->name, "ControlGroup"), on_group, NULL, 0);
        return;
    }
    peak = name_map_get(&agent->runs.peaks, unit->name);
    if (peak != NULL)
        sample(agent, peak);
}

void run_peak_done(struct agent *agent)
{
    NAME_MAP_FOREACH (struct run_peak, peak, &agent->runs.peaks)
        peak_free(agent, peak);
}
