/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses to remove running replicas of a template while one of those that remain is down. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/surplus.h"

/* How many running replicas the item removes, unless it stops the template or scales it to 0. */
static size_t count_surplus(const struct item *item)
{
    const struct registry_unit *template = item->before;
    size_t kept;

    if (item->destroy || template == NULL || template->replicas.desired != UNIT_STATE_LAUNCHED ||
        template->requirements->job.ends || item->desired == FLEET__DESIRED_STATE__DESIRED_INACTIVE ||
        item->desired == FLEET__DESIRED_STATE__DESIRED_LOADED)
        return 0;
    kept = batch_replica_count(item);
    return kept > 0 && kept < template->replicas.number_count ? template->replicas.number_count - kept : 0;
}

static bool has_number(const uint32_t *numbers, size_t count, uint32_t number)
{
    for (size_t i = 0; i < count; i++)
        if (numbers[i] == number)
            return true;
    return false;
}

/* Whether the old copy of a handover is active in place of the replica. */
static bool old_copy_runs(const struct scheduler *scheduler, const struct registry_unit *replica)
{
    for (const struct registry_copy *copy = registry_first_previous(replica); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct scheduler_report *report = scheduler_report(scheduler, copy->machine_id, replica->name);

        if (copy->role == COPY_BEING_REPLACED && copy_serves(report))
            return true;
    }
    return false;
}

/* Whether a machine with a copy has not reported to this leader yet. */
static bool is_unheard(const struct scheduler *scheduler, const struct registry_unit *replica)
{
    for (const struct registry_copy *copy = registry_first_copy(replica); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->role <= COPY_BEING_REPLACED && copy->machine_id[0] != '\0' &&
            replica->desired == UNIT_STATE_LAUNCHED &&
            scheduler_machine_state(scheduler, copy->machine_id) == MACHINE_EXPECTED)
            return true;
    return false;
}

/* Adds the remaining replicas that are not active to 'down', if one that may be active would be removed. */
static void find_down(const struct batch *batch, const struct registry_unit *template, size_t surplus,
                      struct strlist *down)
{
    _cleanup_(freep) uint32_t *numbers = xcalloc(surplus, sizeof *numbers);
    _cleanup_(strlist_done) struct strlist remaining = {0};
    bool removes_active = false;

    registry_find_surplus(batch->registry, template, surplus, numbers);
    for (size_t i = 0; i < template->replicas.number_count; i++) {
        _cleanup_(freep) char *name = registry_replica_name(template->name, template->replicas.numbers[i]);
        _cleanup_(scheduler_status_freep) struct scheduler_status *status =
            scheduler_status_brief(batch->scheduler, name);
        const struct registry_unit *replica = registry_unit(batch->registry, name);
        const bool is_active = status->outcome == OUTCOME_ACTIVE ||
                               (replica != NULL && old_copy_runs(batch->scheduler, replica));

        if (has_number(numbers, surplus, template->replicas.numbers[i]))
            removes_active = removes_active || is_active || status->serves ||
                             (replica != NULL && is_unheard(batch->scheduler, replica));
        else if (!is_active)
            strlist_add(&remaining, name);
    }
    for (size_t i = 0; removes_active && i < remaining.count; i++)
        strlist_add(down, remaining.items[i]);
}

int batch_check_scale(struct batch *batch, struct err *err)
{
    const char *first = NULL;

    if (!batch->dry_run && batch_check_load(batch, NULL) > 0) /* Its parts are checked instead. */
        return 0;
    for (size_t i = 0; i < batch->count && !batch->force && !batch->at_once; i++) {
        const struct item *item = &batch->items[i];
        const size_t surplus = count_surplus(item);

        if (surplus > 0)
            find_down(batch, item->before, surplus, &batch->down);
        if (first == NULL && batch->down.count > 0)
            first = item->name;
    }
    if (first == NULL)
        return 0;
    return err_set(
        err, -EBUSY,
        "unit %s: running replicas would be removed while %s is not active; start it first, or use "
        "\"fleetctl scale --force\"",
        first, batch->down.items[0]);
}
