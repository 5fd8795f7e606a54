/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/removals.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/jobs/expiry.h"

#define TOGETHER_MAX 200u /* In one command: a single unit that has changed meanwhile refuses all of it. */

struct removals {
    struct leader *leader;
    struct expiry *expiry;
    /* In the command under way. */
    struct expired_unit *units;
    size_t count;
};

struct removals *removals_new(struct leader *leader)
{
    struct removals *removals = NEW0(struct removals);

    removals->leader = leader;
    removals->expiry = expiry_new(store_registry(leader->store));
    return removals;
}

void removals_free(struct removals *removals)
{
    if (removals == NULL)
        return;
    expiry_free(removals->expiry);
    expired_units_free(removals->units, removals->count);
    free(removals);
}

void removals_begin(struct removals *removals)
{
    expiry_begin(removals->expiry, wall_ms(), now_ms());
}

void removals_changed(struct removals *removals, const struct registry_changes *changes)
{
    expiry_changed(removals->expiry, changes);
}

static void log_removed(const struct expired_unit *unit)
{
    _cleanup_(freep) char *name = xasprintf("UNIT=%s", unit->name),
                          *reason = xasprintf("FLEET_REASON=%s", unit->reason);

    log_message(LOG_NOTICE, log_fields(MESSAGE_UNIT_GOES, name, reason), "Unit %s was destroyed: %s",
                unit->name, unit->reason);
}

/* Units that the registry has refused to destroy, because somebody has changed one of them, are due again
 * with the next tick. */
static void on_done(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                    void *data)
{
    struct removals *removals = data;

    if (outcome == STORE_APPLIED && result->status == 0)
        for (size_t i = 0; i < removals->count; i++)
            log_removed(&removals->units[i]);
    expired_units_free(TAKE_PTR(removals->units), removals->count);
    removals->count = 0;
}

static void propose(struct removals *removals)
{
    _cleanup_(freep) Fleet__UnitChange *changes = xcalloc(removals->count, sizeof *changes);
    _cleanup_(freep) Fleet__UnitChange **list = xcalloc(removals->count, sizeof *list);
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    for (size_t i = 0; i < removals->count; i++) {
        fleet__unit_change__init(&changes[i]);
        changes[i].name = removals->units[i].name;
        changes[i].destroy = true;
        changes[i].if_generation = removals->units[i].generation;
        changes[i].reason = removals->units[i].reason;
        list[i] = &changes[i];
    }
    body.changes = list;
    body.n_changes = removals->count;
    command.if_term = store_term(removals->leader->store);
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    store_propose(removals->leader->store, &command, on_done, removals);
}

void removals_tick(struct removals *removals)
{
    if (removals->count > 0)
        return;
    removals->units = expiry_due(removals->expiry, wall_ms(), now_ms(), TOGETHER_MAX, &removals->count);
    if (removals->count > 0)
        propose(removals);
}
