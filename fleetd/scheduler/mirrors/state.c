/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/state.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/restore_points/points.h"

#define SLOW_ROUND_MS (10 * 60000u)

#define KEY_SIZE 24

static const char *key_of(const struct registry_move *mirror, char key[static KEY_SIZE])
{
    (void)snprintf(key, KEY_SIZE, "%" PRIu64, mirror->id);
    return key;
}

struct mirror_run *mirror_run_find(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    char key[KEY_SIZE];
    struct mirror_run *run =
        mirror != NULL ? name_map_get(&scheduler->mirrors->runs, key_of(mirror, key)) : NULL;

    return run != NULL && run->phase == mirror->phase && streq(run->from, mirror->from) &&
                   streq(run->to, mirror->to)
               ? run
               : NULL;
}

struct mirror_run *mirror_run_get(struct scheduler *scheduler, const struct registry_move *mirror)
{
    char key[KEY_SIZE];

    return NAME_MAP_ENSURE(&scheduler->mirrors->runs, key_of(mirror, key), struct mirror_run);
}

void mirrors_hurry(struct scheduler *scheduler, const char *home_id)
{
    NAME_MAP_FOREACH (struct mirror_run, run, &scheduler->mirrors->runs)
        if (streq(run->from, home_id))
            scheduler->mirrors->due_ms = run->due_ms = run->switched_session = 0;
}

const struct registry_unit *mirror_owner(const struct registry *registry, const struct registry_move *mirror)
{
    const struct registry_unit *first = NULL;

    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, mirror->group.units.items[i]);
        const struct registry_home *home = registry_recorded_home(registry, mirror->group.units.items[i]);

        if (unit == NULL || unit->requirements->mirror.interval_ms == 0)
            continue;
        if (home == NULL || (home->rival_id[0] == '\0' && registry_is_sticky(registry, unit->requirements)))
            return unit;
        first = first ?: unit;
    }
    return first;
}

/* A move to the mirror borrows its spare slot, and in the end gives the old home's data to it. */
bool mirror_is_paused(const struct registry *registry, const struct registry_move *mirror)
{
    const struct registry_point *point = registry_point_over(registry, &mirror->group);

    return point != NULL && point_pauses_mirrors(point);
}

const struct registry_move *mirror_busy_move(const struct registry *registry,
                                             const struct registry_move *mirror)
{
    for (const struct registry_move *move = registry_open_moves(registry); move != NULL; move = move->next)
        if (move_swaps_roles(move) ? move_is_under_way(move) && move->mirror_id == mirror->id
                                   : (move->phase == MOVE_STOPPING || move->phase == MOVE_INSTALLING) &&
                                         (mirror_has_data(mirror, move->from, &move->group.directories) ||
                                          mirror_has_data(mirror, move->to, &move->group.directories)))
            return move;
    return NULL;
}

const char *mirror_lacking_directory(const struct registry_move *mirror, const struct move_group *group)
{
    const struct strlist required = {.items = mirror->group.directories.items,
                                     .count = mirror->group.required_count};

    for (size_t i = 0; i < group->directories.count; i++)
        if (!strlist_has(i < group->required_count ? &required : &mirror->group.directories,
                         group->directories.items[i]))
            return group->directories.items[i];
    return NULL;
}

const char *mirror_unfitness(const struct mirror_run *run)
{
    const struct err *const reasons[] = {&run->misfit, &run->unprepared, &run->lack};

    for (size_t i = 0; i < ARRAY_SIZE(reasons); i++)
        if (reasons[i]->text[0] != '\0')
            return reasons[i]->text;
    return NULL;
}

bool mirror_works(const struct mirror_run *run)
{
    return run != NULL && run->round_ms != 0 && run->failures == 0 && run->condition == DATA_SOUND;
}

bool mirror_round_is_slow(const struct scheduler *scheduler, const struct mirror_run *run)
{
    return run->job == MIRROR_ROUND && run->copy.exists &&
           scheduler->now_ms >= run->attempt.begin_ms + SLOW_ROUND_MS;
}

uint64_t mirror_age_ms(const struct scheduler *scheduler, const struct mirror_run *run)
{
    return (uint64_t)((int64_t)scheduler->now_ms - run->copy.moment_ms);
}

bool mirror_has_launched_unit(const struct registry *registry, const struct move_group *group)
{
    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);

        if (unit != NULL && unit->desired == UNIT_STATE_LAUNCHED)
            return true;
    }
    return false;
}

bool mirror_can_examine(const struct registry *registry, const struct registry_move *mirror)
{
    const struct registry_machine *home = registry_machine(registry, mirror->from);

    return registry_level(registry) >= MOVE_EXAMINE_LEVEL ||
           (home != NULL && home->level >= MOVE_EXAMINE_LEVEL);
}

bool mirror_unit_has_problem(const struct scheduler *scheduler, const char *unit, enum problem_kind kind)
{
    for (const struct problem *problem = scheduler_problems(scheduler, kind); problem != NULL;
         problem = problem->next)
        if (streq(problem->unit, unit))
            return true;
    return false;
}
