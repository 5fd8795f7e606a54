/* SPDX-License-Identifier: Apache-2.0 */
/* FailoverMaxLossSec= implies OnDisconnect=stop, also for the other writers of the data, and for the units
 * that are tied to any of these: none of them may go on with the old data. The sharers of data that is
 * mirrored or being moved get an anchor. Below FEATURE_LEVEL_WRITERS only the ties count, and nothing is
 * stored. */
#include <config.h>

#include "base/cleanup.h"
#include "base/name_set.h"
#include "raftstore/registry/homes/sharers.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/ties.h"
#include "units/name.h"

struct wanted {
    struct name_set leased;
    struct name_set grouped; /* The units whose sharers were found. */
    struct name_map anchors; /* The name of its anchor, for each unit. */
};

/* ---- what the units need ---- */

static bool needs_anchor(const struct registry *registry, const struct registry_unit *unit,
                         const struct strlist *data)
{
    const struct requirements *r = unit->requirements;

    if (registry_home_of(registry, unit) != NULL || sharer_why_fixed(registry, r) != NULL ||
        (unit->desired == UNIT_STATE_INACTIVE && unit->runs.finished == RUN_NONE))
        return false;
    if (r->activates != NULL) /* The planner takes only timers to their services. */
        return r->machine_of.count == 0 &&
               (unit->target[0] != '\0' || unit->anchor != NULL || r->metadata_count == 0);
    return state_uses(&r->state, data);
}

/* 'owner' may be NULL. */
static void add_sharers(const struct registry *registry, const struct registry_unit *owner,
                        struct wanted *wanted)
{
    const struct registry_home *home = owner != NULL ? registry_home_of(registry, owner) : NULL;
    _cleanup_(sharers_done) struct sharers sharers = {0};
    bool fails_over = false;

    if (home == NULL || registry->level < FEATURE_LEVEL_WRITERS ||
        name_set_has(&wanted->grouped, owner->name))
        return;
    sharers_find(registry, home, SHARERS_EXPECTED, &sharers);
    NAME_SET_FOREACH (entry, &sharers.units)
        fails_over = fails_over || registry_unit(registry, entry->name)->requirements->mirror.max_loss_ms > 0;
    NAME_SET_FOREACH (entry, &sharers.units) {
        const struct registry_unit *unit = registry_unit(registry, entry->name);

        name_set_add(&wanted->grouped, unit->name);
        if (name_map_get(&wanted->anchors, unit->name) == NULL && needs_anchor(registry, unit, &sharers.data))
            *NAME_MAP_ENSURE(&wanted->anchors, unit->name, const char *) = owner->name;
        if (fails_over && (registry_home_of(registry, unit) != NULL ||
                           state_writes(&unit->requirements->state, &sharers.data)))
            name_set_add(&wanted->leased, unit->name);
    }
    NAME_SET_FOREACH (entry, &sharers.fixed)
        if (fails_over)
            name_set_add(&wanted->leased, entry->name);
}

static bool shares_lease(const void *registry, const struct tie *tie)
{
    return !unit_name_is_template(tie->to) &&
           (tie->kind != TIE_ACTIVATION || registry_level(registry) >= FEATURE_LEVEL_WRITERS);
}

static void find_wanted(const struct registry *registry, struct wanted *wanted)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_MIRRORED, "") {
        if (unit->requirements->mirror.max_loss_ms > 0 && !unit->requirements->global)
            name_set_add(&wanted->leased, unit->name);
        add_sharers(registry, unit, wanted);
    }
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next)
        add_sharers(registry, registry_unit(registry, move_unit(move)), wanted);
    ties_walk(&(struct tie_walk){registry, TIES_LEASE, shares_lease, .data = registry}, &wanted->leased);
}

/* ---- changes ---- */

/* Whether the unit goes on without the lease that the upgrade has brought. A host gives a loaded unit its
 * lease between two runs, but restarts a launched one for it. With a lease, a unit also waits for its
 * previous machines, which may be lost. */
static bool defers_lease(const struct registry *registry, const struct registry_unit *unit, bool is_upgrade)
{
    if (is_upgrade ? unit->requirements->stop_ms > 0 : unit->restart >= unit->lease_deferred_at)
        return false;
    return registry_first_previous(unit) != NULL ||
           (unit->desired == UNIT_STATE_LAUNCHED && unit->target[0] != '\0' &&
            unit->token != registry->version);
}

static void update_unit(struct registry *registry, const char *name, const struct wanted *wanted,
                        bool is_upgrade)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, name);
    const char *const *anchor = name_map_get(&wanted->anchors, name);
    const bool needs_lease = name_set_has(&wanted->leased, name) &&
                             unit->requirements->mirror.max_loss_ms == 0 &&
                             sharer_why_no_lease(name, unit->requirements) == NULL;
    const bool defers = needs_lease && defers_lease(registry, unit, is_upgrade);

    if (!streq(unit->anchor ?: "", anchor != NULL ? *anchor : "")) {
        registry_set_string(&unit->anchor, anchor != NULL ? *anchor : NULL);
        registry_home_changed(registry, name);
    }
    if (defers != (unit->lease_deferred_at != 0)) {
        unit->lease_deferred_at = defers ? registry->version : 0;
        strlist_add(&registry->changes.units, name);
    }
    if (unit->has_tied_lease != (needs_lease && !defers))
        registry_unit_set_tied_lease(registry, name, !unit->has_tied_lease);
    if (!registry->applying)
        registry_index_update(registry, unit);
}

static void update_all(struct registry *registry, bool is_upgrade)
{
    _cleanup_(name_set_done) struct name_set names = {0};
    struct wanted wanted = {0};
    const struct registry_unit *unit;

    registry_index_changes(registry);
    find_wanted(registry, &wanted);
    NAME_SET_FOREACH (entry, &wanted.leased)
        name_set_add(&names, entry->name);
    NAME_SET_FOREACH (entry, &wanted.grouped)
        name_set_add(&names, entry->name);
    REGISTRY_FOREACH (unit, registry, INDEX_TIED, "")
        name_set_add(&names, unit->name);
    NAME_SET_FOREACH (entry, &names)
        update_unit(registry, entry->name, &wanted, is_upgrade);
    name_set_done(&wanted.leased);
    name_set_done(&wanted.grouped);
    name_map_done(&wanted.anchors, NULL);
}

/* Whether the unit's machine or state can matter for a lease or an anchor. 'unit' may be NULL. */
static bool may_matter(const struct registry_unit *unit)
{
    return unit != NULL &&
           (unit->requirements->state.used.count + unit->requirements->state.opened.count > 0 ||
            unit->requirements->activates != NULL || unit->lease_deferred_at != 0);
}

void registry_update_tied_leases(struct registry *registry, size_t first, unsigned level)
{
    const struct strlist *changed = &registry->changes.units;
    const bool knows_writers = registry->level >= FEATURE_LEVEL_WRITERS,
               is_upgrade = knows_writers && level < FEATURE_LEVEL_WRITERS;
    bool is_due = registry->has_new_files || is_upgrade;

    for (size_t i = first; i < changed->count && knows_writers && !is_due; i++)
        is_due = may_matter(registry_unit(registry, changed->items[i]));
    if (is_due)
        update_all(registry, is_upgrade);
    for (size_t i = first; i < changed->count && knows_writers; i++) {
        struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, changed->items[i]);

        if (unit != NULL && unit->token == registry->version) /* The command has placed it. */
            registry_unit_update_lease(registry, unit);
    }
}

void registry_restore_tied_leases(struct registry *registry)
{
    if (registry->level < FEATURE_LEVEL_WRITERS)
        update_all(registry, false);
    registry->has_new_files = false;
}
