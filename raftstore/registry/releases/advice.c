/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/releases/advice.h"

#include <errno.h>

#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/index.h"
#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/restore_points/points.h"

/* Each unit of a release may ask for advice, and the check looks at all of them. The rollback of a larger
 * release is not advised, because it may be refused. */
#define CHECKED_UNITS_MAX 256u

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

static const char *name_of(const struct registry *registry, const char *id)
{
    const char *directory = registry_application_directory(registry, id);

    return directory != NULL ? application_name(directory) : "";
}

static bool can_be_typed(const struct registry *registry, const char *id)
{
    const char *name = name_of(registry, id);

    if (name[0] == '\0' || name[0] == '-' || name[strspn(name, PLAIN_CHARACTERS)] != '\0')
        return false;
    NAME_MAP_FOREACH (const struct release_list, list, registry_all_releases(registry))
        if (!streq(name_map_name(list), id) && streq(name_of(registry, name_map_name(list)), name))
            return false;
    return true;
}

char *release_application_argument(const struct registry *registry, const struct registry_release *release)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(release->set, id);
    return xasprintf("%s/", can_be_typed(registry, id) ? name_of(registry, id) : id);
}

char *release_rollback_argument(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_release *newest;
    const struct release_unit *entry;
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(registry, unit->name, id);
    list = registry_releases(registry, id);
    if (list == NULL)
        return xstrdup(unit->name);
    newest = release_list_newest(list);
    entry = name_map_get(&newest->units, unit->name);
    if (entry == NULL || newest->kind == RELEASE_UNDO ||
        undo_unit_of(registry, newest, entry).fate != UNDO_GOES_BACK)
        return xstrdup(unit->name);
    if (name_map_count(&newest->units) > CHECKED_UNITS_MAX || undo_is_refused(registry, newest))
        return xstrdup(unit->name);
    return release_application_argument(registry, newest);
}

/* ---- data that a release may have migrated ---- */

static bool has_home(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (registry_home_of(registry, instance) != NULL)
            return true;
    return false;
}

/* A unit without data may have migrated that of its database. */
static bool is_beside_data(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *other;
    char id[REGISTRY_SET_KEY_SIZE];

    if (unit->set == 0)
        return has_home(registry, unit);
    registry_set_key(unit->set, id);
    REGISTRY_FOREACH (other, registry, INDEX_SET, id)
        if (has_home(registry, other))
            return true;
    return false;
}

static bool is_failed_rollback(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return rollout != NULL && rollout->back && is_beside_data(registry, unit) &&
           registry_open_point_of(registry, unit->name) == NULL;
}

/* The point from before the release that has failed, or that a rollback has undone without its data. NULL:
 * there is none to which the application can return. */
static const struct registry_point *find_point(const struct registry *registry,
                                               const struct registry_unit *unit)
{
    const struct registry_point *point = registry_kept_point(registry, unit->set, 0);
    Fleet__ChangePoint plan;

    if (point == NULL || point->outcome != POINT_FAILED)
        point = is_failed_rollback(registry, unit)
                    ? registry_crossed_point(registry, unit, registry_rollout(unit))
                    : NULL;
    if (point == NULL || point_plan_return(registry, point, true, true, &plan, &(struct err){0}) == -ESTALE)
        return NULL;
    return point;
}

char *release_way_back_for_data(const struct registry *registry, const struct registry_unit *unit)
{
    const char *name = point_application_name(registry, unit->set);

    if (find_point(registry, unit) != NULL)
        return xasprintf("fleetctl rollback --with-state %s/", name);
    if (!is_failed_rollback(registry, unit) || registry_rollout(unit)->failed.count == 0)
        return NULL;
    return xasprintf("fleetctl restore %s%s", unit->set != 0 ? name : unit->name, unit->set != 0 ? "/" : "");
}

char *release_explain_failure(const struct registry *registry, const struct registry_unit *unit,
                              const char *failure)
{
    const char *name = point_application_name(registry, unit->set);

    if (!is_failed_rollback(registry, unit))
        return xstrdup(failure);
    if (find_point(registry, unit) != NULL)
        return xasprintf(
            "%s; the newer revision may have migrated the data: fleetctl rollback --with-state %s/ "
            "takes that back, too",
            failure, name);
    return xasprintf("%s; the newer revision may have migrated the data: fleetctl restore brings back a "
                     "backup%s",
                     failure,
                     unit->requirements->point.is_wanted
                         ? ""
                         : ", and with RollbackWithState=yes the data returns by itself");
}
