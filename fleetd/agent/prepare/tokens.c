/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/tokens.h"

#include "base/cleanup.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/prepare/step.h"

void prepare_retire_tokens(struct local_unit *unit)
{
    unit->retired_run = unit->run;
    if (unit->file_hash[0] == '\0')
        return;
    written_unit_tokens(unit->file_text, unit->file_text_size, &unit->retired_tokens);
    if (port_map_of_tokens(&unit->retired_tokens, PORTS_STEP).count == 0)
        unit->fixed_ports_run = unit->run;
}

/* systemd starts the file that it has loaded, also for a timer or a socket. */
static bool may_run_earlier_file(const struct local_unit *unit)
{
    const bool is_down = streq(unit->active_state, "inactive") || streq(unit->active_state, "failed");

    if (!unit->known || streq(unit->active_state, "deactivating"))
        return true;
    if (unit->file_hash[0] == '\0')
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

void prepare_select_tokens(const struct strlist *all, const char *step, struct strlist *tokens)
{
    const size_t size = strlen(step);

    for (size_t i = 0; i < all->count; i++)
        if (strncmp(all->items[i], step, size) == 0 && all->items[i][size] == ':')
            strlist_add(tokens, all->items[i] + size + 1);
}

void prepare_used_tokens(const struct agent *agent, const char *step, struct strlist *tokens)
{
    _cleanup_(strlist_done) struct strlist written = {0};

    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        if (unit->file_hash[0] != '\0')
            written_unit_tokens(unit->file_text, unit->file_text_size, &written);
        written_unit_tokens(unit->text, unit->text_size, &written);
        prepare_select_tokens(&unit->retired_tokens, step, tokens);
    }
    prepare_select_tokens(&written, step, tokens);
    for (const struct preparation *p = agent->prepare.all; p != NULL; p = p->next) {
        prepare_select_tokens(&p->tokens, step, tokens);
        prepare_select_tokens(&p->earlier_tokens, step, tokens);
    }
    for (const struct helper *helper = agent->helpers.all; helper != NULL; helper = helper->next)
        prepare_select_tokens(&helper->tokens, step, tokens);
}

bool prepare_knows_tokens(const struct agent *agent)
{
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (unit->has_unknown_tokens)
            return false;
    return agent->prepare.has_all_assignments;
}
