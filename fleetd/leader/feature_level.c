/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/log.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/feature_level.h"
#include "fleetd/leader/state.h"

static void on_level_raised(enum store_outcome outcome, const struct registry_result *result,
                            const char *reason, void *data)
{
    struct leader *leader = data;

    leader->level_busy = false; /* If the command has failed, the next tick tries it again. */
    if (outcome != STORE_APPLIED)
        log_warn("The feature level was not raised: %s; retrying", reason);
}

static unsigned lowest_level(const struct registry *registry)
{
    unsigned level = FEATURE_LEVEL;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        level = machines[i]->level < level ? machines[i]->level : level;
    return count > 0 ? level : 0;
}

void feature_level_step(struct leader *leader)
{
    const struct registry *registry = store_registry(leader->store);
    unsigned level = lowest_level(registry);
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    if (level <= registry_level(registry) || leader->level_busy)
        return;
    log_message(LOG_NOTICE, log_fields(MESSAGE_FEATURE_LEVEL),
                "All machines support feature level %u (fleet %s or newer): the cluster now uses it and "
                "refuses older versions. It adds: %s",
                level, level_row(level)->version, level_row(level)->features);
    body.level = level;
    command.if_term = store_term(leader->store);
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    leader->level_busy = true;
    store_propose(leader->store, &command, on_level_raised, leader);
}
