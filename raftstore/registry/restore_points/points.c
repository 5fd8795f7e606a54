/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/restore_points/points.h"

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/releases/releases.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/store.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

/* ---- lookups ---- */

const struct registry_point *registry_points(const struct registry *registry)
{
    return registry->points;
}

const struct registry_point *registry_open_points(const struct registry *registry)
{
    return registry->open_points;
}

const struct registry_point *registry_point(const struct registry *registry, uint64_t id)
{
    const struct registry_point *point;

    LL_SEARCH_SCALAR(registry->points, point, id, id);
    return point;
}

uint64_t registry_point_changes(const struct registry *registry)
{
    return registry->point_changes;
}

const struct registry_point *registry_open_point(const struct registry *registry, uint64_t set)
{
    const struct registry_point *point;

    LL_SEARCH_SCALAR2(registry->open_points, point, set, set, open_next);
    return point;
}

const struct registry_point *registry_open_point_of(const struct registry *registry, const char *unit)
{
    const struct registry_unit *member =
        registry->open_points != NULL ? registry_application_member(registry, unit) : NULL;

    return member != NULL ? registry_open_point(registry, member->set) : NULL;
}

const struct registry_point *registry_kept_point(const struct registry *registry, uint64_t set,
                                                 unsigned release)
{
    const struct registry_point *newest = NULL;

    for (const struct registry_point *point = registry->points; point != NULL; point = point->next)
        if (point->set == set && point->phase == POINT_KEPT && (release == 0 || point->release == release))
            newest = point;
    return newest;
}

const struct registry_point *registry_point_over(const struct registry *registry,
                                                 const struct move_group *group)
{
    const struct registry_point *point = NULL;

    for (size_t i = 0; i < group->units.count && point == NULL; i++)
        point = registry_open_point_of(registry, group->units.items[i]);
    return point;
}

const char *point_application_name(const struct registry *registry, uint64_t set)
{
    char id[REGISTRY_SET_KEY_SIZE];
    const char *directory;

    registry_set_key(set, id);
    directory = registry_application_directory(registry, id);
    return directory != NULL ? application_name(directory) : "APPLICATION";
}

/* ---- its parts ---- */

struct registry_move *points_find_part(const struct registry *registry, uint64_t id)
{
    const struct registry_move *move = registry_move(registry, id);

    return move != NULL && move->kind == MOVE_POINT ? (struct registry_move *)move : NULL;
}

bool points_is_at_home(const struct registry *registry, const struct registry_move *part, size_t index)
{
    const struct registry_home *home = registry_recorded_home(registry, part->group.units.items[index]);

    return home != NULL && streq(home->machine_id, part->from) && home->since <= part->id;
}

const struct registry_move *point_part(const struct registry *registry, const struct registry_point *point,
                                       size_t index)
{
    const struct registry_move *part = points_find_part(registry, point->parts[index]);

    for (size_t i = 0; part != NULL && i < part->group.units.count; i++)
        if (points_is_at_home(registry, part, i))
            return part;
    return NULL;
}

/* ---- its units ---- */

/* A replica has the entry of its template. */
static const struct point_unit *entry_of(const struct registry *registry, const struct registry_point *point,
                                         const struct registry_unit *unit)
{
    return name_map_get(&point->units, registry_history_owner(registry, unit)->name);
}

void point_add_instances(const struct registry *registry, uint64_t set, struct strlist *names)
{
    const struct registry_unit *member, *instance;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(set, id);
    REGISTRY_FOREACH (member, registry, INDEX_SET, id) {
        _cleanup_(freep) char *prefix = xstrndup(member->name, strcspn(member->name, "@") + 1);
        struct ordered_cursor at = registry_index_seek(registry, INDEX_ALL, "", prefix);

        if (!unit_name_is_template(member->name)) {
            strlist_add(names, member->name);
            continue;
        }
        while ((instance = ordered_next_pointer(&at)) != NULL && str_has_prefix(instance->name, prefix))
            if (instance != member && registry_application_member(registry, instance->name) == member)
                strlist_add(names, instance->name);
    }
}

void point_add_destroyed(const struct registry *registry, const struct registry_point *point,
                         struct strlist *names)
{
    for (const struct destroyed_unit *unit = registry->destroyed; unit != NULL; unit = unit->hh.next) {
        _cleanup_(freep) char *template = unit_name_template(unit->name);

        if (name_map_get(&point->units, unit->name) != NULL ||
            (template != NULL && name_map_get(&point->units, template) != NULL))
            strlist_add(names, unit->name);
    }
}

const struct registry_content *point_earlier_content(const struct registry *registry,
                                                     const struct registry_point *point,
                                                     const struct registry_unit *unit)
{
    const struct point_unit *entry = entry_of(registry, point, unit);

    return entry != NULL && entry->hash[0] != '\0' ? registry_find_content(registry, unit, entry->hash)
                                                   : NULL;
}

/* Whether the units had the files of this release when the point was made. */
static bool had_release(const struct registry *registry, const struct registry_point *point,
                        const struct registry_release *release)
{
    NAME_MAP_FOREACH (const struct release_unit, changed, &release->units) {
        const struct point_unit *entry = name_map_get(&point->units, name_map_name(changed));
        const struct registry_revision *revision = release_revision(registry, release, changed);

        if (entry != NULL && revision != NULL && !streq(revision->content->hash, entry->hash))
            return false;
    }
    return true;
}

unsigned point_earlier_release(const struct registry *registry, const struct registry_point *point)
{
    const struct registry_release *release;
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    list = registry_releases(registry, id);
    for (unsigned number = point->release - 1;
         list != NULL && (release = release_list_find(list, number)) != NULL; number--)
        if (had_release(registry, point, release))
            return number;
    return point->release - 1;
}

static bool publishes(const struct registry_unit *unit, const struct registry_content *content)
{
    return content != NULL && publish_own_count(&registry_requirements(unit, content)->publish) > 0;
}

void point_add_published(const struct registry *registry, const struct registry_point *point,
                         struct strlist *services)
{
    const struct registry_unit *unit;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id) {
        _cleanup_(freep) char *service = service_name_of(unit->name);

        if (service == NULL || strlist_has(services, service))
            continue;
        if (publishes(unit, unit->content) || publishes(unit, registry_wanted_content(unit)) ||
            publishes(unit, point_earlier_content(registry, point, unit)))
            strlist_add(services, service);
    }
}

/* ---- what it forbids ---- */

/* An event could start the unit's old revision on the new data. A user may have chosen that file again. */
static bool is_left_behind(const struct registry *registry, const struct registry_point *point,
                           const struct registry_unit *member)
{
    const struct point_unit *entry = name_map_get(&point->units, member->name);
    const struct registry_revision *present;

    if (entry == NULL || !entry->is_changed || !registry_is_deferred(member) ||
        !streq(member->content->hash, entry->hash))
        return false;
    present = registry_revision_with(registry, member, member->content);
    return present == NULL || present->number <= entry->revision;
}

/* An instance that is no replica does not wait with its template: it may be running. */
static bool holds_member(const struct registry *registry, const struct registry_point *point,
                         const struct registry_unit *member, const struct registry_unit *unit)
{
    const struct point_unit *entry =
        name_map_get(&point->units, registry_history_owner(registry, unit)->name);

    if (point_stops_units(point))
        return true;
    if (point_precedes_trial(point))
        return entry != NULL && entry->is_waiting;
    return point->phase == POINT_TRYING && is_left_behind(registry, point, member);
}

/* A unit of another application may have been created since the update has begun. */
static bool holds_outsider(const struct registry *registry, const struct registry_point *point,
                           const struct registry_unit *unit, const char *machine_id)
{
    if (!point_pauses_mirrors(point) || unit->requirements->global ||
        unit->requirements->state.used.count == 0)
        return false;
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = point_part(registry, point, i);

        if (part != NULL && streq(part->from, machine_id) && move_group_is_used_by(&part->group, unit))
            return true;
    }
    return false;
}

const struct registry_point *registry_holding_point(const struct registry *registry,
                                                    const struct registry_unit *unit, const char *machine_id)
{
    const struct registry_unit *member;
    const struct registry_point *point;

    if (registry->points == NULL)
        return NULL;
    member = unit->set != 0 ? unit : registry_application_member(registry, unit->name);
    for (point = registry->open_points; point != NULL; point = point->open_next) {
        if (point->set == member->set && holds_member(registry, point, member, unit))
            return point;
        if (point->set != member->set && machine_id != NULL &&
            holds_outsider(registry, point, unit, machine_id))
            return point;
    }
    for (point = registry_is_deferred(member) ? registry->points : NULL; point != NULL; point = point->next)
        if (point->set == member->set && point->outcome == POINT_FAILED &&
            is_left_behind(registry, point, member))
            return point;
    return NULL;
}

static bool precedes(const struct registry *registry, const struct registry_unit *unit,
                     const struct registry_revision *revision, const struct registry_point *point)
{
    const struct point_unit *entry = point->set == unit->set ? entry_of(registry, point, unit) : NULL;

    if (entry == NULL || !entry->is_changed)
        return false;
    return revision->number <= entry->revision || streq(revision->content->hash, entry->hash);
}

/* Whether the new revisions have got the data, and no return has taken that back. */
static bool may_have_migrated(const struct registry_point *point)
{
    if (point->outcome == POINT_UNDECIDED)
        return point->phase == POINT_TRYING || point->phase == POINT_RETURN_STOPPING;
    return point->outcome == POINT_DONE || point->outcome == POINT_FAILED;
}

bool registry_precedes_migration(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *revision)
{
    for (const struct registry_point *point = registry->points; point != NULL; point = point->next)
        if (may_have_migrated(point) && precedes(registry, unit, revision, point))
            return true;
    return false;
}

static bool took_revision_back(const struct registry *registry, const struct registry_point *point,
                               const struct registry_unit *unit, const struct registry_revision *revision)
{
    const struct point_unit *entry = point->set == unit->set ? entry_of(registry, point, unit) : NULL;

    if (entry == NULL || (point->outcome != POINT_RETURNED && point->outcome != POINT_UNDONE))
        return false;
    return revision->number > entry->revision && revision->since < point->verdict_version &&
           !streq(revision->content->hash, entry->hash);
}

bool registry_was_taken_back(const struct registry *registry, const struct registry_unit *unit,
                             const struct registry_revision *revision)
{
    for (const struct registry_point *point = registry->points; point != NULL; point = point->next)
        if (took_revision_back(registry, point, unit, revision))
            return true;
    return false;
}

const struct registry_revision *registry_fallback_revision(const struct registry *registry,
                                                           const struct registry_unit *unit)
{
    const struct registry_revision *healthy = registry_last_healthy(unit);

    if (healthy == NULL || registry_precedes_migration(registry, unit, healthy) ||
        registry_was_taken_back(registry, unit, healthy))
        return NULL;
    return healthy;
}

static bool has_changed(const struct registry_point *point, const char *unit)
{
    const struct point_unit *entry = name_map_get(&point->units, unit);

    return entry != NULL && entry->is_changed;
}

/* The outcome of a point that has not ended can still change. */
static bool has_successor(const struct registry_point *point, const char *unit)
{
    for (const struct registry_point *later = point->next; later != NULL; later = later->next)
        if (later->set == point->set && later->phase == POINT_ENDED && may_have_migrated(later) &&
            has_changed(later, unit))
            return true;
    return false;
}

static bool guards_unit(const struct registry *registry, const struct registry_point *point,
                        const struct point_unit *entry, const struct registry_unit *unit)
{
    if (may_have_migrated(point))
        return entry->is_changed && unit->revision_count > 0 &&
               unit->revisions[0].number <= entry->revision && !has_successor(point, unit->name);
    for (size_t i = 0; i < unit->revision_count; i++)
        if (took_revision_back(registry, point, unit, &unit->revisions[i]))
            return true;
    return false;
}

bool points_guards_history(const struct registry *registry, const struct registry_point *point)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));

        if (unit != NULL && guards_unit(registry, point, entry, unit))
            return true;
    }
    return false;
}

const struct registry_point *registry_crossed_point(const struct registry *registry,
                                                    const struct registry_unit *unit,
                                                    const struct registry_revision *to)
{
    for (const struct registry_point *point = registry->points; point != NULL; point = point->next)
        if (point->phase == POINT_KEPT && precedes(registry, unit, to, point))
            return point;
    return NULL;
}

const struct registry_point *registry_undone_point(const struct registry *registry, const char *unit)
{
    const struct registry_unit *member =
        registry->points != NULL ? registry_application_member(registry, unit) : NULL;
    const struct registry_point *undone = NULL;

    for (const struct registry_point *point = registry->points; point != NULL && member != NULL;
         point = point->next)
        if (point->set == member->set && point->outcome == POINT_UNDONE && point->was_opened &&
            (undone == NULL || point->verdict_version >= undone->verdict_version))
            undone = point;
    if (undone == NULL)
        return NULL;
    NAME_MAP_FOREACH (const struct point_unit, entry, &undone->units) {
        const struct registry_unit *changed =
            entry->is_changed ? registry_unit(registry, name_map_name(entry)) : NULL;

        if (changed != NULL && streq(registry_wanted_content(changed)->hash, entry->hash))
            return undone;
    }
    return NULL;
}

/* The newest release that has brought files; NULL: there is none. */
static const struct registry_release *newest_forward(const struct registry *registry, uint64_t set)
{
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(set, id);
    list = registry_releases(registry, id);
    for (size_t i = list != NULL ? list->count : 0; i-- > 0;)
        if (list->items[i].kind == RELEASE_APPLY || list->items[i].kind == RELEASE_IMAGE)
            return &list->items[i];
    return NULL;
}

static bool has_taken_back(const struct registry_point *point, const struct registry_release *release)
{
    if (point->outcome != POINT_RETURNED && point->outcome != POINT_UNDONE && point->outcome != POINT_ABORTED)
        return false;
    return release->number == point->release || (point->was_opened && release->id < point->verdict_version);
}

int point_check_start(const struct registry *registry, const struct registry_unit *unit, struct err *err)
{
    const struct registry_unit *member = registry_application_member(registry, unit->name);
    const struct registry_release *release =
        registry->points != NULL ? newest_forward(registry, member->set) : NULL;

    if (release == NULL || registry_wanted_state(member) == UNIT_STATE_LAUNCHED)
        return 0;
    for (const struct registry_point *point = registry->points; point != NULL; point = point->next) {
        const struct point_unit *entry = entry_of(registry, point, member);
        const bool is_added =
            entry == NULL || entry->hash[0] == '\0' ||
            (entry->state == UNIT_STATE_INACTIVE && registry_was_rejected(registry, member));

        if (point->set == member->set && has_taken_back(point, release) && is_added)
            return err_set(err, -EBUSY,
                           "it came with a release that was %s: apply the application's files, or run "
                           "fleetctl destroy %s",
                           point->outcome == POINT_ABORTED
                               ? "aborted, and may migrate the data of the earlier one"
                               : "rolled back with its data, and may migrate that data again",
                           member->name);
    }
    return 0;
}

/* ---- changes ---- */

struct registry_point *points_append(struct registry *registry, uint64_t id, enum point_phase phase)
{
    struct registry_point *point = NEW0(struct registry_point);

    *point = (struct registry_point){.id = id,
                                     .phase = phase,
                                     .unit = xstrdup(""),
                                     .reason = xstrdup(""),
                                     .remark = xstrdup(""),
                                     .leak = xstrdup(""),
                                     .doubt = xstrdup(""),
                                     .user = xstrdup("")};
    registry->point_changes++;
    DL_APPEND(registry->points, point);
    if (point_is_open(point))
        DL_APPEND2(registry->open_points, point, open_prev, open_next);
    return point;
}

void points_forget(struct registry *registry, struct registry_point *point)
{
    if (point_is_open(point))
        DL_DELETE2(registry->open_points, point, open_prev, open_next);
    registry->route_changes += point_closes_routes(point);
    registry->point_changes++;
    DL_DELETE(registry->points, point);
    name_map_done(&point->units, NULL);
    free(point->parts);
    free(point->unit);
    free(point->reason);
    free(point->remark);
    free(point->leak);
    free(point->doubt);
    free(point->user);
    free(point);
}

void points_report_removals(struct registry *registry, const struct registry_point *point)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = entry->is_removed ? registry_unit(registry, name_map_name(entry))
                                                             : NULL,
                                   *instance;

        for (size_t i = 0; unit != NULL && (instance = registry_rollout_instance(registry, unit, i)) != NULL;
             i++)
            registry_home_touch_peers(registry, instance);
    }
}

static void report_units(struct registry *registry, const struct registry_point *point)
{
    const struct registry_unit *unit;

    registry_index_changes(registry);
    points_report_removals(registry, point);
    point_add_instances(registry, point->set, &registry->changes.units);
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (unit_name_is_template(name_map_name(entry)))
            strlist_add(&registry->changes.units, name_map_name(entry));
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = registry_move(registry, point->parts[i]);

        REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, part != NULL ? part->from : "")
            if (part != NULL && move_group_is_used_by(&part->group, unit))
                strlist_add(&registry->changes.units, unit->name);
    }
}

/* A snapshot has only the order of all points, so the open ones must follow it. */
static void relink_open(struct registry *registry)
{
    struct registry_point *point;

    registry->open_points = NULL;
    DL_FOREACH (registry->points, point)
        if (point_is_open(point))
            DL_APPEND2(registry->open_points, point, open_prev, open_next);
}

void points_move(struct registry *registry, struct registry_point *point, enum point_phase phase)
{
    const bool was_closed = point_closes_routes(point);

    assert(point_may_move(point->phase, phase));
    point->phase = phase;
    registry->point_changes++;
    relink_open(registry);
    registry->route_changes += was_closed != point_closes_routes(point);
    report_units(registry, point);
}

void registry_points_clear(struct registry *registry)
{
    while (registry->points != NULL)
        points_forget(registry, registry->points);
}
