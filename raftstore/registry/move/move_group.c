/* SPDX-License-Identifier: Apache-2.0 */
/* The units and directories that move together (moves.h). */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "raftstore/registry/homes/sharers.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/ties.h"

#define BY_HAND "stop the unit, copy its data, and use --copied"

void move_group_done(struct move_group *group)
{
    strlist_done(&group->units);
    strlist_done(&group->directories);
}

bool move_group_is_used_by(const struct move_group *group, const struct registry_unit *unit)
{
    const struct state_rules *state = &unit->requirements->state;

    for (size_t i = 0; i < state->used.count; i++)
        if (state_is_within_any(state->used.items[i], &group->directories))
            return true;
    return state_overlaps(&state->written, &group->directories);
}

const char *move_group_rolling_unit(const struct registry *registry, const struct move_group *group)
{
    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);
        const struct registry_revision *rollout =
            unit != NULL ? registry_rollout(registry_history_owner(registry, unit)) : NULL;

        if (rollout != NULL && rollout->state == ROLLOUT_RUNNING)
            return unit->name;
    }
    return NULL;
}

static bool is_outside_user(const struct move_group *group, const struct registry_unit *unit)
{
    return move_group_is_used_by(group, unit) && !strlist_has(&group->units, unit->name);
}

static const char *find_sharer(const struct registry *registry, const struct move_group *group,
                               const char *machine_id, bool with_global)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, machine_id)
        if (streq(unit->target, machine_id) && is_outside_user(group, unit))
            return unit->name;
    REGISTRY_FOREACH (unit, registry, INDEX_GLOBAL, "")
        if (with_global && unit->requirements->global && !strlist_has(&group->units, unit->name) &&
            state_overlaps(&unit->requirements->state.written, &group->directories))
            return unit->name;
    for (const struct registry_home *home = registry->homes; home != NULL; home = home->hh.next)
        if (streq(home->machine_id, machine_id) &&
            is_outside_user(group, registry_unit(registry, home->unit)))
            return home->unit;
    return NULL;
}

const char *move_group_sharer(const struct registry *registry, const struct move_group *group,
                              const char *machine_id)
{
    return find_sharer(registry, group, machine_id, true);
}

const char *move_group_occupant(const struct registry *registry, const struct move_group *group,
                                const char *machine_id)
{
    return find_sharer(registry, group, machine_id, registry->level < FEATURE_LEVEL_WRITERS);
}

int move_group_check_complete(const struct registry *registry, const struct move_group *group,
                              struct err *err)
{
    const char *name = group->units.items[0];
    const char *sharer =
        move_group_sharer(registry, group, registry_recorded_home(registry, name)->machine_id);

    if (sharer == NULL)
        return 0;
    return err_set(err, -EBUSY,
                   "%s shares its state with %s, which would stay behind: tie the two by MachineOf=, or "
                   "give each its own directory",
                   name, sharer);
}

/* ---- the units ---- */

struct source {
    const struct registry *registry;
    const char *machine_id;
    bool follows_data;
};

static bool moves_along(const void *data, const struct tie *tie)
{
    const struct source *source = data;
    const struct registry *registry = source->registry;
    const struct registry_unit *unit = registry_unit(registry, tie->to);
    const struct registry_home *home = registry_home_of(registry, unit);

    if (!streq(home != NULL ? home->machine_id : unit->target, source->machine_id))
        return false;
    return tie->kind != TIE_DATA_NAME ||
           (source->follows_data && home == NULL &&
            registry_home_of(registry, registry_unit(registry, tie->from)) != NULL &&
            registry_data_of(registry, unit).binds);
}

/* Adds the unit, the co-located units, timers and their services, and the units that follow their data. */
static void add_tied(const struct source *source, const char *name, struct strlist *units)
{
    _cleanup_(name_set_done) struct name_set tied = {0};

    for (size_t i = 0; i < units->count; i++)
        name_set_add(&tied, units->items[i]);
    name_set_add(&tied, name);
    ties_walk(&(struct tie_walk){source->registry, TIES_MOVE, moves_along, .data = source}, &tied);
    strlist_done(units);
    NAME_SET_FOREACH (entry, &tied)
        strlist_add(units, entry->name);
}

/* ---- their data ---- */

int move_check_data(const char *unit, const struct state_rules *state, const char *remedy, struct err *err)
{
    for (size_t i = 0; i < state->written.count; i++)
        if (!state_is_within_any(state->written.items[i], &state->directories)) {
            _cleanup_(freep) char *what = state_describe_data(state->written.items[i]);

            return err_set(err, -EBUSY, "%s has data in %s, which is no StateDirectory= or named volume: %s",
                           unit, what, remedy);
        }
    if (state->has_unnamed || state->directories.count == 0)
        return err_set(err, -EBUSY, "fleet cannot tell where %s has all its data: %s", unit, remedy);
    if (state_find_fleet_directory(&state->directories) != NULL)
        return err_set(err, -EBUSY, "%s shares a directory with fleet itself: %s", unit, remedy);
    return 0;
}

/* A rollback needs the directories of earlier revisions. Those that another unit uses now stay with that. */
static void add_earlier(const struct registry *registry, const struct move_group *group,
                        const struct registry_unit *unit, struct strlist *all)
{
    const struct registry_unit *owner = registry_history_owner(registry, unit);
    const struct registry_home *home = registry_home_of(registry, unit);

    for (size_t i = 0; i < owner->revision_count; i++) {
        const struct state_rules *state = &registry_requirements(unit, owner->revisions[i].content)->state;

        for (size_t j = 0; j < state->directories.count; j++) {
            char *name = state->directories.items[j];
            const struct move_group one = {.units = group->units,
                                           .directories = {.items = &name, .count = 1}};

            if (!strlist_has(all, name) && strlist_has(&home->data, name) &&
                state_find_fleet_directory(&one.directories) == NULL &&
                move_group_sharer(registry, &one, home->machine_id) == NULL)
                strlist_add(all, name);
        }
    }
}

void move_group_set_directories(struct move_group *group, struct strlist *all, const struct strlist *known)
{
    _cleanup_(strlist_done) struct strlist optional = {0};

    strlist_sort(all); /* An outer directory comes before those inside it. */
    for (size_t i = 0; i < all->count; i++) {
        const struct strlist one = {.items = &all->items[i], .count = 1};

        if (!state_overlaps(&one, &group->directories) && !state_overlaps(&one, &optional))
            strlist_add(state_overlaps(&one, known) ? &group->directories : &optional, all->items[i]);
    }
    group->required_count = group->directories.count;
    for (size_t i = 0; i < optional.count; i++)
        strlist_add(&group->directories, optional.items[i]);
}

/* From FEATURE_LEVEL_WRITERS on, a unit's data may be in the directories of other units of its group. */
static int check_data(const struct registry *registry, const struct move_group *group,
                      const struct strlist *all, struct err *err)
{
    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);
        struct state_rules state = unit->requirements->state;

        if (registry->level >= FEATURE_LEVEL_WRITERS &&
            (sharer_only_reads(unit->requirements) ? state_uses : state_writes)(&state, all))
            state.directories = *all;
        if (registry_home_of(registry, unit) != NULL && move_check_data(unit->name, &state, BY_HAND, err) < 0)
            return -EBUSY;
    }
    return 0;
}

static int find_directories(const struct registry *registry, struct move_group *group, struct err *err)
{
    _cleanup_(strlist_done) struct strlist all = {0}, known = {0};

    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);
        const struct registry_home *home = registry_home_of(registry, unit);

        if (home == NULL)
            continue;
        for (size_t j = 0; j < unit->requirements->state.directories.count; j++)
            strlist_add(&all, unit->requirements->state.directories.items[j]);
        add_earlier(registry, group, unit, &all);
        for (size_t j = 0; j < home->directories.count; j++) /* A user may have deleted an earlier one. */
            if (state_overlaps(&(struct strlist){.items = &home->directories.items[j], .count = 1},
                               &unit->requirements->state.directories))
                strlist_add(&known, home->directories.items[j]);
    }
    if (check_data(registry, group, &all, err) < 0)
        return -EBUSY;
    move_group_set_directories(group, &all, &known);
    if (group->units.count > TIED_MAX || group->directories.count > HOME_DATA_MAX)
        return err_set(err, -EBUSY, "more than %u units or %u directories would move together: " BY_HAND,
                       TIED_MAX, HOME_DATA_MAX);
    return 0;
}

static void add_sharers(const struct registry *registry, const struct registry_home *home,
                        struct strlist *units)
{
    _cleanup_(sharers_done) struct sharers sharers = {0};

    sharers_find(registry, home, SHARERS_PRESENT, &sharers);
    NAME_SET_FOREACH (entry, &sharers.units)
        if (units->count <= TIED_MAX)
            strlist_add(units, entry->name);
}

int move_group_find(const struct registry *registry, const char *name, struct move_group *group,
                    struct err *err)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;
    const bool knows_sharers = registry->level >= FEATURE_LEVEL_WRITERS;

    if (home == NULL)
        return err_set(err, -EBUSY, "%s %s", name, unit != NULL ? "has no home" : "was destroyed");
    if (knows_sharers) {
        add_sharers(registry, home, &group->units);
        if (find_directories(registry, group, &(struct err){0}) == 0)
            return 0;
        move_group_done(group); /* No sharer may cost the unit its mirror. */
    }
    add_tied(&(struct source){registry, home->machine_id, !knows_sharers}, name, &group->units);
    if (find_directories(registry, group, err) < 0)
        return -EBUSY;
    return knows_sharers ? 0 : move_group_check_complete(registry, group, err);
}

/* ---- the units that a copy of the data must freeze ---- */

static void find_present_directories(const struct registry *registry, struct move_group *group)
{
    _cleanup_(strlist_done) struct strlist all = {0}, known = {0};

    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);
        const struct registry_home *home = registry_home_of(registry, unit);
        const struct strlist *own = &unit->requirements->state.directories;

        for (size_t j = 0; home != NULL && j < own->count; j++) {
            const struct strlist one = {.items = &own->items[j], .count = 1};

            if (state_find_fleet_directory(&one) == NULL)
                strlist_add(&all, own->items[j]);
            if (state_overlaps(&one, &home->directories))
                strlist_add(&known, own->items[j]);
        }
    }
    strlist_done(&group->directories);
    move_group_set_directories(group, &all, &known);
}

void move_group_find_writers(const struct registry *registry, const struct registry_home *home,
                             struct move_group *group)
{
    add_sharers(registry, home, &group->units);
    find_present_directories(registry, group);
    for (const char *next = home->unit; next != NULL && group->units.count <= TIED_MAX;
         next = move_group_sharer(registry, group, home->machine_id)) {
        add_tied(&(struct source){registry, home->machine_id, true}, next, &group->units);
        find_present_directories(registry, group);
    }
    strlist_sort(&group->units);
}
