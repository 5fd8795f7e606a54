/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/restore.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"
#include "protocol/limits.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/homes/lost_uses.h"

#define LOST_USES_MAX    65536u
#define USES_PER_COMMAND 512u
#define RECENT_JOIN_MS   600000u

/* The values of 'unverified_homes' and 'lost_uses', by the name of a unit or of its data. */
struct last_use {
    uint64_t generation;
    char machine_id[MACHINE_ID_SIZE];
    bool has_left;           /* The unit's home says that it has ceased to be that since the backup. */
    uint64_t disputed_since; /* The 'since' of the unit's home, if a late machine disputes it; or 0. */
};

/* 'last' may be NULL. */
static void keep_later(struct last_use *last, const char *machine_id, uint64_t generation)
{
    if (last == NULL || generation <= last->generation)
        return;
    last->generation = generation;
    snprintf(last->machine_id, sizeof last->machine_id, "%s", machine_id);
}

void scheduler_find_restored_homes(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count && registry_lost_since(scheduler->registry) != 0; i++)
        if (machines[i]->registered && !machines[i]->awaited)
            name_set_add(&scheduler->joined_machines, machines[i]->id);
    for (const struct registry_home *home = registry_first_home(scheduler->registry); home != NULL;
         home = registry_next_home(scheduler->registry, home)) {
        if (home->backup_version == 0)
            continue;
        name_map_ensure(&scheduler->unverified_homes, home->unit, sizeof(struct last_use));
        for (size_t i = 0; i < home->data.count; i++)
            name_map_ensure(&scheduler->unverified_homes, home->data.items[i], sizeof(struct last_use));
    }
    NAME_MAP_FOREACH (const struct lost_use, use, registry_lost_uses(scheduler->registry)) {
        const char *name = name_map_name(use);

        if (lost_use_is_settled(use))
            continue;
        keep_later(name_map_get(&scheduler->unverified_homes, name), use->machine_id, use->generation);
        keep_later(NAME_MAP_ENSURE(&scheduler->lost_uses, name, struct last_use), use->machine_id,
                   use->generation);
    }
}

void scheduler_forget_restored_homes(struct scheduler *scheduler)
{
    name_map_done(&scheduler->unverified_homes, NULL);
    name_map_done(&scheduler->lost_uses, NULL);
    name_set_done(&scheduler->data_waits);
    name_set_done(&scheduler->unstored_uses);
    name_set_done(&scheduler->joined_machines);
}

/* ---- what the machines say ---- */

static bool has_called(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->called;
}

static void take_use(struct scheduler *scheduler, const char *machine_id, const Fleet__DataUse *use)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, use->name);
    struct last_use *last = name_map_get(&scheduler->unverified_homes, use->name);

    if (use->left) {
        if (last != NULL && home != NULL && streq(home->machine_id, machine_id))
            last->has_left = use->generation > home->backup_version;
        return;
    }
    keep_later(last, machine_id, use->generation);
    if (!registry_is_lost_version(scheduler->registry, use->generation) ||
        name_map_count(&scheduler->lost_uses) >= LOST_USES_MAX ||
        strlen(use->name) > STATE_DIRECTORY_SIZE_MAX + 1)
        return;
    keep_later(NAME_MAP_ENSURE(&scheduler->lost_uses, use->name, struct last_use), machine_id,
               use->generation);
    if (!has_called(scheduler, machine_id)) /* Lost uses do not grow, so a later session causes no command. */
        name_set_add(&scheduler->unstored_uses, use->name);
}

static bool awaits_machines(const struct scheduler *scheduler)
{
    HOST_FOREACH (host, &scheduler->index.silent)
        if (host_is_unknown(host) && !host->removed &&
            (host->state == MACHINE_EXPECTED || host->state == MACHINE_MISSING))
            return true;
    return false;
}

/* ---- rivals ---- */

/* Asks whether another machine has used a unit's data last. */
struct rival_query {
    const struct name_map *uses;
    const char *unit, *machine_id;
    const struct strlist *data;
    uint64_t since;
    bool is_new; /* The unit creates its data, so an earlier home may have settled the use. */
};

static bool was_settled(const struct registry *registry, const struct last_use *last)
{
    const struct lost_use *use = name_map_get(registry_lost_uses(registry), name_map_name(last));

    return use != NULL && lost_use_is_settled(use) && use->generation >= last->generation;
}

/* NULL: there is none. A machine whose own home has data of the same name is no rival. */
static const char *rival_for(const struct registry *registry, const struct rival_query *query,
                             const char *name)
{
    const struct last_use *last = name_map_get(query->uses, name);
    const struct strlist *owners = registry_data_owners(registry, name);

    if (last == NULL || last->generation <= query->since || streq(last->machine_id, query->machine_id) ||
        (query->is_new && was_settled(registry, last)))
        return NULL;
    for (size_t i = 0; i < owners->count; i++)
        if (streq(registry_recorded_home(registry, owners->items[i])->machine_id, last->machine_id))
            return NULL;
    return last->machine_id;
}

/* A replica that was added after the backup has its own data, even under the same name. */
static const char *find_rival(const struct registry *registry, const struct rival_query *query)
{
    const struct registry_unit *unit = registry_unit(registry, query->unit);
    const bool is_shared =
        strchr(query->unit, '@') != NULL && (unit == NULL || unit->requirements->state.is_shared);
    const char *rival = rival_for(registry, query, query->unit);

    for (size_t i = 0; i < query->data->count && rival == NULL && !is_shared; i++)
        rival = rival_for(registry, query, query->data->items[i]);
    return rival;
}

static const char *rival_of_restored(const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct rival_query query = {&scheduler->unverified_homes, home->unit, home->machine_id, &home->data,
                                      home->backup_version,         false};
    const struct last_use *last = name_map_get(query.uses, home->unit);

    return find_rival(scheduler->registry, &query)
               ?: last != NULL && last->has_left ? home->machine_id
                                                 : NULL;
}

static const char *rival_in_lost_uses(const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct rival_query query = {&scheduler->lost_uses, home->unit, home->machine_id,
                                      &home->data,           0,          false};

    return find_rival(scheduler->registry, &query);
}

/* A rival that has called after the verification, unless the registry has one. A move changes 'since'. */
static const char *late_rival(const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct last_use *last = name_map_get(&scheduler->lost_uses, home->unit);

    return last != NULL && last->disputed_since == home->since && home->rival_id[0] == '\0'
               ? rival_in_lost_uses(scheduler, home)
               : NULL;
}

/* Whether the unit is about to create data that it may have had in the lost changes. */
static bool may_start_anew(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home;
    const struct host *host;

    if (registry_lost_since(scheduler->registry) == 0 ||
        !registry_is_sticky(scheduler->registry, unit->requirements) || registry_in_handover(unit))
        return false;
    home = registry_recorded_home(scheduler->registry, unit->name);
    host = host_find(scheduler->hosts, unit->target);
    return (home == NULL || (home->stage != HOME_USED && home->rival_id[0] == '\0')) && host != NULL &&
           host->session_id != 0 && !host_may_have(host, unit->name);
}

/* With MachineID=, the user has said where the data is. */
static bool awaits_uses(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return !unit->requirements->has_machine_id && awaits_machines(scheduler);
}

const char *scheduler_rival_of_new(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct rival_query query = {
        &scheduler->lost_uses, unit->name, unit->target, &unit->requirements->state.written, 0, true};

    return may_start_anew(scheduler, unit) && !awaits_uses(scheduler, unit)
               ? find_rival(scheduler->registry, &query)
               : NULL;
}

/* An older feature level cannot record the result of a verification, so each leader finds it again. */
static bool is_verified_in_memory(const struct scheduler *scheduler, const struct registry_home *home)
{
    return home->backup_version != 0 && registry_level(scheduler->registry) < FEATURE_LEVEL_DATA &&
           !awaits_machines(scheduler);
}

const char *scheduler_rival_id(const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct registry_unit *unit;

    if (home->rival_id[0] != '\0')
        return home->rival_id;
    if (late_rival(scheduler, home) != NULL)
        return late_rival(scheduler, home);
    if (is_verified_in_memory(scheduler, home))
        return rival_of_restored(scheduler, home);
    unit = home->stage != HOME_USED ? registry_unit(scheduler->registry, home->unit) : NULL;
    return unit != NULL ? scheduler_rival_of_new(scheduler, unit) : NULL;
}

/* An older feature level has stored the rival without its cause. */
static bool seems_proven(const struct registry *registry, const struct registry_home *home)
{
    const struct registry_unit *unit = registry_unit(registry, home->unit);
    const struct registry_home *other = unit != NULL ? registry_data_of(registry, unit).home : NULL;

    return !streq(home->rival_id, home->machine_id) &&
           (registry_lost_since(registry) == 0 ||
            (home->directories.count == 0 && other != NULL && streq(other->machine_id, home->rival_id)));
}

enum rival_cause scheduler_rival(const struct scheduler *scheduler, const struct registry_home *home)
{
    const char *rival_id = scheduler_rival_id(scheduler, home);

    if (rival_id == NULL || home->rival_cause != RIVAL_NONE)
        return home->rival_cause;
    return seems_proven(scheduler->registry, home)
               ? RIVAL_PROVEN
               : registry_restore_cause(scheduler->registry, home, rival_id);
}

const char *scheduler_lost_owner(const struct scheduler *scheduler, const char *data)
{
    const struct last_use *last = name_map_get(&scheduler->lost_uses, data);

    return last != NULL && !was_settled(scheduler->registry, last) &&
                   registry_data_owners(scheduler->registry, data)->count == 0
               ? last->machine_id
               : NULL;
}

bool scheduler_doubts_data(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit)
{
    const struct registry_home *home = registry_binding(scheduler->registry, unit);
    const struct registry_unit *owner = home != NULL ? registry_unit(scheduler->registry, home->unit) : unit;
    const struct scheduler_report *report = host_report(host, unit->name);

    if (report != NULL &&
        (unit->desired != UNIT_STATE_LAUNCHED || copy_is_launched(report) || copy_may_run(report)))
        return false;
    if (owner != NULL && may_start_anew(scheduler, owner) &&
        (awaits_uses(scheduler, owner) || scheduler_rival_of_new(scheduler, owner) != NULL))
        return true;
    return home != NULL && (scheduler_rival(scheduler, home) != RIVAL_NONE ||
                            (home->backup_version != 0 && !is_verified_in_memory(scheduler, home)));
}

/* ---- a machine calls ---- */

static void dispute(struct scheduler *scheduler, const struct registry_home *home, const char *machine_id)
{
    if ((home->backup_version != 0 && !scheduler->proposals[PROPOSAL_VERIFIED].in_flight) ||
        !streq(rival_in_lost_uses(scheduler, home) ?: "", machine_id))
        return;
    NAME_MAP_ENSURE(&scheduler->lost_uses, home->unit, struct last_use)->disputed_since = home->since;
    name_map_ensure(&scheduler->unverified_homes, home->unit, sizeof(struct last_use));
    scheduler_mark(scheduler, home->unit);
}

/* Whether a machine that has joined before this term may never have reached a leader since. */
static bool may_be_unheard(const struct scheduler *scheduler, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);

    return machine != NULL && !has_called(scheduler, machine_id) &&
           (machine->lost || machine->joined_wall_ms + RECENT_JOIN_MS > scheduler_wall_ms(scheduler));
}

/* Nothing has waited for a machine that the backup lacks, or that was lost. If an earlier leader may have
 * heard it, it disputes only homes from the backup: a user may have chosen the others since. */
static void dispute_late(struct scheduler *scheduler, const char *machine_id, const Fleet__SessionOpen *open)
{
    const struct registry *registry = scheduler->registry;
    const bool is_new = !name_set_has(&scheduler->joined_machines, machine_id);
    _cleanup_(name_set_done) struct name_set names = {0};

    if (registry_lost_since(registry) == 0 || (!is_new && !may_be_unheard(scheduler, machine_id)))
        return;
    name_set_add(&scheduler->joined_machines, machine_id);
    for (size_t i = 0; i < open->n_data_uses; i++)
        if (!open->data_uses[i]->left && registry_is_lost_version(registry, open->data_uses[i]->generation))
            name_set_add(&names, open->data_uses[i]->name);
    NAME_SET_FOREACH (entry, &names) {
        const struct registry_home *home = registry_recorded_home(registry, entry->name);
        const struct strlist *owners = registry_data_owners(registry, entry->name);

        if (home != NULL && (is_new || home->since <= registry_lost_since(registry)))
            dispute(scheduler, home, machine_id);
        for (size_t i = 0; i < owners->count && is_new; i++)
            dispute(scheduler, registry_recorded_home(registry, owners->items[i]), machine_id);
    }
}

const char *scheduler_interim_home(const struct scheduler *scheduler, const char *machine_id,
                                   const Fleet__DataUse *use)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, use->name);
    const struct last_use *last = name_map_get(&scheduler->lost_uses, use->name);

    if (use->left || !registry_is_lost_version(scheduler->registry, use->generation) || last == NULL ||
        last->generation == 0 || streq(last->machine_id, machine_id) || home == NULL ||
        home->since > registry_lost_since(scheduler->registry) || home->rival_id[0] != '\0')
        return NULL;
    if (streq(home->machine_id, machine_id))
        return use->generation > last->generation ? last->machine_id : NULL;
    return streq(home->machine_id, last->machine_id) && last->generation > use->generation ? machine_id
                                                                                           : NULL;
}

/* The reports count, too, because the host may have lost its record. */
void scheduler_take_data_uses(struct scheduler *scheduler, const char *machine_id,
                              const Fleet__SessionOpen *open)
{
    for (size_t i = 0; i < open->n_data_uses; i++)
        take_use(scheduler, machine_id, open->data_uses[i]);
    for (size_t i = 0; i < open->n_reports; i++)
        keep_later(name_map_get(&scheduler->unverified_homes, open->reports[i]->name), machine_id,
                   open->reports[i]->generation);
    dispute_late(scheduler, machine_id, open);
}

/* ---- the controllers ---- */

void scheduler_await_data(struct scheduler *scheduler, const char *unit)
{
    if (awaits_machines(scheduler))
        name_set_add(&scheduler->data_waits, unit);
}

void scheduler_review_data_waits(struct scheduler *scheduler, struct effects *out)
{
    if (name_set_count(&scheduler->data_waits) == 0 || awaits_machines(scheduler))
        return;
    NAME_SET_FOREACH (entry, &scheduler->data_waits)
        scheduler_mark(scheduler, entry->name);
    name_set_done(&scheduler->data_waits);
}

uint64_t scheduler_store_uses_deadline_ms(const struct scheduler *scheduler)
{
    return name_set_count(&scheduler->unstored_uses) > 0 &&
                   registry_level(scheduler->registry) >= FEATURE_LEVEL_DOUBTED_HOMES
               ? proposal_next_ms(&scheduler->proposals[PROPOSAL_LOST_USES])
               : UINT64_MAX;
}

void scheduler_store_uses(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;

    if (scheduler->now_ms < scheduler_store_uses_deadline_ms(scheduler))
        return;
    NAME_SET_FOREACH (entry, &scheduler->unstored_uses) {
        const struct last_use *last = name_map_get(&scheduler->lost_uses, entry->name);
        Fleet__LostUse *use;

        if (!registry_lacks_lost_use(scheduler->registry, entry->name, last->generation))
            continue;
        use = PROPOSAL_ADD(&body, lost_uses, fleet__lost_use__init);
        use->name = xstrdup(entry->name);
        use->machine_id = xstrdup(last->machine_id);
        use->generation = last->generation;
        if (body.n_lost_uses == USES_PER_COMMAND)
            break;
    }
    if (body.n_lost_uses > 0)
        scheduler_propose(scheduler, PROPOSAL_LOST_USES, &body.base, out);
    else
        name_set_done(&scheduler->unstored_uses);
}

uint64_t scheduler_verify_deadline_ms(const struct scheduler *scheduler)
{
    if (name_map_count(&scheduler->unverified_homes) == 0 ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_DATA)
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
        const char *late = registry_level(scheduler->registry) >= FEATURE_LEVEL_NEW_HOMES
                               ? late_rival(scheduler, home)
                               : NULL;
        Fleet__HomeChange *change;

        if (home->backup_version == 0 && late == NULL)
            continue;
        change = PROPOSAL_ADD(&body, changes, fleet__home_change__init);
        change->step = FLEET__HOME_STEP__HOME_STEP_VERIFIED;
        change->unit = xstrdup(home->unit);
        change->since = late != NULL ? home->since : 0;
        change->to = xstrdup(late ?: rival_of_restored(scheduler, home) ?: "");
    }
    if (body.n_changes > 0)
        scheduler_propose(scheduler, PROPOSAL_VERIFIED, &body.base, out);
    else
        name_map_done(&scheduler->unverified_homes, NULL);
}
