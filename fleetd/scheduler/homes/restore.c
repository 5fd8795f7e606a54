/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/restore.h"

#include <stdio.h>

#include "base/alloc.h"
#include "fleetd/scheduler/state.h"
#include "protocol/limits.h"
#include "raftstore/registry/homes/data.h"

/* The values of 'unverified_homes', by the name of a unit or of its data. */
struct last_use {
    uint64_t generation;
    char machine_id[MACHINE_ID_SIZE];
};

void scheduler_find_restored_homes(struct scheduler *scheduler)
{
    for (const struct registry_home *home = registry_first_home(scheduler->registry); home != NULL;
         home = registry_next_home(scheduler->registry, home)) {
        if (home->backup_version == 0)
            continue;
        name_map_ensure(&scheduler->unverified_homes, home->unit, sizeof(struct last_use));
        for (size_t i = 0; i < home->data.count; i++)
            name_map_ensure(&scheduler->unverified_homes, home->data.items[i], sizeof(struct last_use));
    }
}

void scheduler_forget_restored_homes(struct scheduler *scheduler)
{
    name_map_done(&scheduler->unverified_homes, NULL);
}

static void take_use(struct scheduler *scheduler, const char *machine_id, const char *name,
                     uint64_t generation)
{
    struct last_use *last = name_map_get(&scheduler->unverified_homes, name);

    if (last == NULL || generation <= last->generation)
        return;
    last->generation = generation;
    snprintf(last->machine_id, sizeof last->machine_id, "%s", machine_id);
}

/* The reports count, too, because the host may have lost its record. */
void scheduler_take_data_uses(struct scheduler *scheduler, const char *machine_id,
                              const Fleet__SessionOpen *open)
{
    for (size_t i = 0; i < open->n_data_uses; i++)
        take_use(scheduler, machine_id, open->data_uses[i]->name, open->data_uses[i]->generation);
    for (size_t i = 0; i < open->n_reports; i++)
        take_use(scheduler, machine_id, open->reports[i]->name, open->reports[i]->generation);
}

bool scheduler_doubts_data(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit)
{
    const struct registry_home *home = registry_binding(scheduler->registry, unit);
    const struct scheduler_report *report = host_report(host, unit->name);

    return home != NULL && (home->backup_version != 0 || home->rival_id[0] != '\0') &&
           (report == NULL ||
            (unit->desired == UNIT_STATE_LAUNCHED && !copy_is_launched(report) && !copy_may_run(report)));
}

/* NULL: there is none. A machine whose own home has data of the same name is no rival. */
static const char *rival_for(const struct scheduler *scheduler, const struct registry_home *home,
                             const char *name)
{
    const struct last_use *last = name_map_get(&scheduler->unverified_homes, name);
    const struct strlist *owners = registry_data_owners(scheduler->registry, name);

    if (last == NULL || last->generation <= home->backup_version || streq(last->machine_id, home->machine_id))
        return NULL;
    for (size_t i = 0; i < owners->count; i++)
        if (streq(registry_recorded_home(scheduler->registry, owners->items[i])->machine_id,
                  last->machine_id))
            return NULL;
    return last->machine_id;
}

/* A replica that was added after the backup has its own data, even under the same name. */
static const char *find_rival(const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, home->unit);
    const bool is_shared =
        strchr(home->unit, '@') != NULL && (unit == NULL || unit->requirements->state.is_shared);
    const char *rival = rival_for(scheduler, home, home->unit);

    for (size_t i = 0; i < home->data.count && rival == NULL && !is_shared; i++)
        rival = rival_for(scheduler, home, home->data.items[i]);
    return rival ?: "";
}

uint64_t scheduler_verify_deadline_ms(const struct scheduler *scheduler)
{
    if (name_map_count(&scheduler->unverified_homes) == 0)
        return UINT64_MAX;
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (host_is_unknown(host))
            return UINT64_MAX;
    return proposal_next_ms(&scheduler->proposals[PROPOSAL_VERIFIED]);
}

void scheduler_verify_homes(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;

    if (scheduler->now_ms < scheduler_verify_deadline_ms(scheduler))
        return;
    for (const struct registry_home *home = registry_first_home(scheduler->registry);
         home != NULL && body.n_changes < CHANGES_PER_COMMAND_MAX;
         home = registry_next_home(scheduler->registry, home)) {
        Fleet__HomeChange *change;

        if (home->backup_version == 0)
            continue;
        change = PROPOSAL_ADD(&body, changes, fleet__home_change__init);
        change->step = FLEET__HOME_STEP__HOME_STEP_VERIFIED;
        change->unit = xstrdup(home->unit);
        change->to = xstrdup(find_rival(scheduler, home));
    }
    if (body.n_changes > 0)
        scheduler_propose(scheduler, PROPOSAL_VERIFIED, &body.base, out);
    else
        scheduler_forget_restored_homes(scheduler);
}
