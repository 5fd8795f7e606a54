/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/tokens.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/prepare/step.h"

void prepare_retire_tokens(struct local_unit *unit)
{
    unit->retired_run = unit->run;
    if (unit->written == NULL)
        return;
    written_unit_select(&unit->written->tokens, "", &unit->retired_tokens);
    if (port_map_of_tokens(&unit->retired_tokens, PORTS_STEP).count == 0)
        unit->fixed_ports_run = unit->run;
}

/* systemd starts the file that it has loaded, also for a timer or a socket. */
static bool may_run_earlier_file(const struct local_unit *unit)
{
    const bool is_down = streq(unit->active_state, "inactive") || streq(unit->active_state, "failed");

    if (!unit->known || streq(unit->active_state, "deactivating"))
        return true;
    if (unit->written == NULL)
        return unit->file_missing;
    if (unit->stale != AGENT_STALE_NO)
        return true;
    if (unit->has_unknown_tokens && unit->record.earlier_run && streq(unit->active_state, "activating"))
        return true; /* The run may have begun before the reload. */
    if (!is_down && unit->retired_tokens.count > 0 && unit->run == unit->retired_run)
        return true;
    return !is_down && (unit->record.restart || unit->busy ||
                        (unit->job != AGENT_JOB_NONE && !streq(unit->active_state, "activating")));
}

void prepare_review_tokens(struct agent *agent, struct local_unit *unit)
{
    if ((unit->retired_tokens.count == 0 && !unit->has_unknown_tokens) || may_run_earlier_file(unit))
        return;
    strlist_done(&unit->retired_tokens);
    unit->retired_tokens = (struct strlist){0};
    unit->has_unknown_tokens = false;
    agent->prepare.collect_due = true;
    if (!unit->record.earlier_run)
        return;
    unit->record.earlier_run = false;
    if (unit->record.hash[0] != '\0')
        agent_unit_save_record(agent, unit);
}

void prepare_used_tokens(const struct agent *agent, const char *step, struct strlist *tokens)
{
    _cleanup_(freep) char *prefix = xasprintf("%s:", step);

    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        written_unit_select(revision_tokens(unit->written), prefix, tokens);
        written_unit_select(revision_tokens(unit->wanted), prefix, tokens);
        written_unit_select(&unit->retired_tokens, prefix, tokens);
    }
    for (const struct preparation *p = agent->prepare.all; p != NULL; p = p->next) {
        written_unit_select(&p->tokens, prefix, tokens);
        written_unit_select(&p->earlier_tokens, prefix, tokens);
    }
    for (const struct helper *helper = agent->helpers.all; helper != NULL; helper = helper->next)
        written_unit_select(&helper->tokens, prefix, tokens);
}

bool prepare_knows_tokens(const struct agent *agent)
{
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (unit->has_unknown_tokens)
            return false;
    return agent->prepare.has_all_assignments;
}
