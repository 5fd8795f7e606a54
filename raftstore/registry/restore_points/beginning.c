/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the command ChangeUnits that begins a restore point: it records the application as it is, and
 * what the release changes. Nothing that runs changes yet (points.h). */
#include <config.h>

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/releases/releases.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/store.h"
#include "raftstore/registry/state.h"

static bool has_text(const struct registry_content *content, const Fleet__UnitChange *change)
{
    return change->text.len == content->text_size &&
           memcmp(change->text.data, content->text, content->text_size) == 0;
}

static uint64_t set_after(const struct registry_unit *unit, const Fleet__UnitChange *change)
{
    return change->set ?: unit != NULL ? unit->set : 0;
}

int registry_points_refuse_busy(struct registry *registry, const struct registry_point *point)
{
    const char *name = point_application_name(registry, point->set);

    return registry_refuse(registry, -EBUSY, POINT_IS_BUSY, name, name);
}

bool point_forbids_keeping(const struct registry *registry, const struct registry_point *point,
                           const struct registry_unit *unit, bool has_file, Fleet__DesiredState desired,
                           unsigned replicas)
{
    if (!registry_awaits_removal(registry, registry_history_owner(registry, unit)->name) ||
        point->outcome != POINT_UNDECIDED)
        return false;
    return has_file || replicas > registry_replicas_goal(unit) ||
           (desired != FLEET__DESIRED_STATE__DESIRED_UNCHANGED &&
            registry_state_of(desired) > registry_wanted_state(unit));
}

/* A user may still stop, restart, scale and destroy units. */
int registry_points_check_change(struct registry *registry, const Fleet__UnitChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->name);
    const struct registry_point *point =
        registry_open_point_of(registry, change->name) ?: registry_open_point(registry, change->set);

    if (change->begins_point && (!change->has_text || set_after(unit, change) == 0))
        return registry_refuse(registry, -ESTALE, "unit %s has changed in the meantime", change->name);
    /* Some homes would have the old data and some the new one, and nothing would record that. */
    if (point != NULL && change->destroy && point->phase == POINT_EXCHANGING)
        return registry_refuse(registry, -EBUSY,
                               "%s/ is returning to its restore point, and its data must not stay mixed: see "
                               "fleetctl status %s/",
                               point_application_name(registry, point->set),
                               point_application_name(registry, point->set));
    if (point == NULL || change->destroy)
        return 0;
    if (unit == NULL || change->begins_point || set_after(unit, change) != unit->set ||
        (change->has_text && !has_text(registry_wanted_content(unit), change)) ||
        point_forbids_keeping(registry, point, unit, change->has_text, change->desired,
                              change->scale ? change->replicas : 0))
        return registry_points_refuse_busy(registry, point);
    return 0;
}

/* Some replicas of an open rollout still have the last healthy revision. */
static const struct registry_content *content_before(const struct registry *registry,
                                                     const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit),
                                   *healthy = registry_fallback_revision(registry, unit);
    const bool is_mixed = unit->replicas.number_count > 1 || unit->requirements->global;

    return is_mixed && rollout != NULL && !rollout->at_once && rollout->state != ROLLOUT_DONE &&
                   healthy != NULL
               ? healthy->content
               : unit->content;
}

static void record(const struct registry *registry, struct registry_point *point,
                   const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(unit);
    struct point_unit *entry = NAME_MAP_ENSURE(&point->units, unit->name, struct point_unit);

    memcpy(entry->hash, content_before(registry, unit)->hash, sizeof entry->hash);
    entry->revision = newest != NULL ? newest->number : 1;
    entry->state = registry_wanted_state(unit);
    entry->finished = unit->runs.finished;
}

static void record_application(const struct registry *registry, struct registry_point *point, uint64_t set)
{
    const struct registry_unit *unit;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(set, id);
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        record(registry, point, unit);
}

/* The verdict of a release says that it is done or has failed. Any other outcome is only in its point. */
static bool explains_release(const struct registry *registry, const struct registry_point *point)
{
    const struct release_list *releases;
    char id[REGISTRY_SET_KEY_SIZE];

    if (point->outcome == POINT_DONE || point->outcome == POINT_FAILED)
        return false;
    registry_set_key(point->set, id);
    releases = registry_releases(registry, id);
    return releases != NULL && release_list_find(releases, point->release) != NULL;
}

static void forget_ended(struct registry *registry, uint64_t set)
{
    struct registry_point *point, *next;

    DL_FOREACH_SAFE (registry->points, point, next)
        if (point->set == set && point->phase == POINT_ENDED && point->part_count == 0 &&
            !explains_release(registry, point) && !points_guards_history(registry, point))
            points_forget(registry, point);
}

/* The IDs that the application gives up with the command. Another application may only lose some units to it,
 * and keeps its ID. */
static void list_former_sets(const struct registry *registry, const Fleet__ChangeUnits *command, uint64_t set,
                             struct name_set *ret)
{
    char id[REGISTRY_SET_KEY_SIZE];

    for (size_t i = 0; i < command->n_changes; i++) {
        const struct registry_unit *unit = registry_unit(registry, command->changes[i]->name);

        if (unit == NULL || unit->set == 0 || command->changes[i]->set != set)
            continue;
        registry_set_key(unit->set, id);
        name_set_add(ret, id);
    }
    for (size_t i = 0; i < command->n_changes; i++) {
        registry_set_key(command->changes[i]->set, id);
        name_set_remove(ret, id);
    }
}

/* The application may get a new ID, or further units. A unit that it prunes still has the former ID. */
static void record_newcomers(const struct registry *registry, struct registry_point *point,
                             const Fleet__ChangeUnits *command)
{
    _cleanup_(name_set_done) struct name_set former = {0};
    char id[REGISTRY_SET_KEY_SIZE];

    list_former_sets(registry, command, point->set, &former);
    for (size_t i = 0; i < command->n_changes; i++) {
        const Fleet__UnitChange *change = command->changes[i];
        const struct registry_unit *unit = registry_unit(registry, change->name);

        if (unit == NULL)
            continue;
        registry_set_key(unit->set, id);
        if (change->set == point->set || (change->destroy && name_set_has(&former, id)))
            record(registry, point, unit);
    }
}

static void begin(struct registry *registry, const Fleet__ChangeUnits *command,
                  const Fleet__UnitChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->name);
    const uint64_t set = set_after(unit, change);
    /* Each point of a command needs an id of its own. */
    const uint64_t id =
        registry_point(registry, registry->version) != NULL ? ++registry->version : registry->version;
    struct registry_point *point;

    forget_ended(registry, set);
    point = points_append(registry, id, POINT_PREPARING);
    point->set = set;
    point->is_forced = change->forces_point;
    point->wall_ms = registry->wall_ms;
    registry_set_string(&point->unit, change->name);
    record_application(registry, point, set);
    record_newcomers(registry, point, command);
}

void registry_points_begin(struct registry *registry, const Fleet__ChangeUnits *command)
{
    for (size_t i = 0; i < command->n_changes; i++) {
        const Fleet__UnitChange *change = command->changes[i];

        if (change->begins_point &&
            registry_open_point(registry, set_after(registry_unit(registry, change->name), change)) == NULL)
            begin(registry, command, change);
    }
}

/* The point that the present command begins for the change's unit; NULL: there is none. */
static struct registry_point *find_beginning(const struct registry *registry, const Fleet__UnitChange *change)
{
    for (struct registry_point *point = registry->open_points; point != NULL; point = point->open_next)
        if (point->release == 0 &&
            (point->set == change->set || name_map_get(&point->units, change->name) != NULL))
            return point;
    return NULL;
}

bool registry_points_postpone(struct registry *registry, const Fleet__UnitChange *change)
{
    struct registry_point *point = find_beginning(registry, change);
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, change->name);
    struct point_unit *entry =
        point != NULL ? NAME_MAP_ENSURE(&point->units, change->name, struct point_unit) : NULL;

    if (point == NULL)
        return false;
    if (unit == NULL) {
        entry->is_changed = entry->is_waiting = true;
        return false;
    }
    if (change->destroy) {
        entry->is_removed = true;
        if (unit->set != point->set)
            registry_releases_note_leave(registry, unit, point->set);
        unit->set = point->set;
        strlist_add(&registry->changes.units, unit->name);
        return true;
    }
    if (!change->has_text || (has_text(unit->content, change) && !registry_is_deferred(unit) &&
                              has_text(registry_wanted_content(unit), change)))
        return false;
    entry->is_changed = true;
    /* A job that does not run needs its machine early, for the preparation. */
    if (unit->requirements->job.run_once && entry->state == UNIT_STATE_INACTIVE) {
        entry->is_waiting = true;
        return false;
    }
    return true;
}

void registry_points_end_beginning(struct registry *registry)
{
    for (struct registry_point *point = registry->open_points; point != NULL; point = point->open_next) {
        const struct release_list *releases;
        char id[REGISTRY_SET_KEY_SIZE];

        if (point->release != 0)
            continue;
        registry_set_key(point->set, id);
        releases = registry_releases(registry, id);
        point->release = releases != NULL ? release_list_newest(releases)->number : 1;
        NAME_MAP_FOREACH (struct point_unit, entry, &point->units) {
            const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));

            entry->is_switched = unit != NULL && registry_wanted_state(unit) != entry->state;
            if (entry->is_switched && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED)
                entry->is_waiting = true;
        }
        points_report_removals(registry, point);
    }
}
