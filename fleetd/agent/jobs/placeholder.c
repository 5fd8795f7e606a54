/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/placeholder.h"

#include "base/str.h"

/* A restarted fleetd recognises placeholders by this text. HASH is its unit_hash(). */
#define TEXT                                                                                          \
    "[Unit]\nDescription=Placeholder for a job that fleet runs only once\nConditionPathExists=!/\n\n" \
    "[Service]\nExecStart=/bin/true\n"
#define HASH "ad00b49a425458d2839b3be918a3ea0dc471f5e3"

bool placeholder_is(const struct local_unit *unit)
{
    return streq(unit->hash[0] != '\0' ? unit->hash : unit->file_hash, HASH);
}

static bool is_assigned(const struct local_unit *unit)
{
    return unit->desired > AGENT_DESIRED_ABSENT && !placeholder_is(unit);
}

static bool is_down(const struct local_unit *unit)
{
    return unit->known && unit->job == AGENT_JOB_NONE &&
           (streq(unit->active_state, "inactive") || streq(unit->active_state, "failed"));
}

bool placeholder_must_replace(const struct agent *agent, const struct local_unit *unit)
{
    if (unit->desired != AGENT_DESIRED_ABSENT || unit->file_hash[0] == '\0' || unit->is_host_unit ||
        unit->busy || unit->on_recorded != NULL || placeholder_is(unit) || !is_down(unit))
        return false;
    for (const struct local_unit *timer = agent->timers; timer != NULL; timer = timer->timer.next)
        if (is_assigned(timer) && streq(timer->timer.starts, unit->name))
            return true;
    return false;
}

void placeholder_add_names(const struct agent *agent, struct strlist *names)
{
    for (const struct local_unit *timer = agent->timers; timer != NULL; timer = timer->timer.next) {
        const struct local_unit *service = agent_find(agent, timer->timer.starts);

        if (is_assigned(timer) && service != NULL && placeholder_is(service))
            strlist_add(names, service->name);
    }
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        for (size_t i = 0; i < unit->jobs.count && is_assigned(unit); i++) {
            const char *name = unit->jobs.items[i];
            const struct local_unit *job = agent_find(agent, name);

            if ((job == NULL || placeholder_is(job) || (!is_assigned(job) && is_down(job))) &&
                !strlist_has(names, name))
                strlist_add(names, name);
        }
}

struct agent_unit placeholder_assignment(const char *name)
{
    return (struct agent_unit){
        .name = name,
        .hash = HASH,
        .text = TEXT,
        .text_size = sizeof TEXT - 1,
        .desired = UNIT_STATE_LOADED,
        .generation = 1, /* Lower than any generation of the job itself. */
    };
}
