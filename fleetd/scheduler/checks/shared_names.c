/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/checks/shared_names.h"

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "units/name.h"

struct application application_after(const struct unit_changes *changes, const char *unit)
{
    const struct registry_unit *member = registry_application_member(changes->registry, unit);
    const struct unit_change *change = changes_find(changes, unit);
    _cleanup_(freep) char *template =
        member == NULL || !streq(member->name, unit) ? unit_name_template(unit) : NULL;

    if ((change == NULL || change->set == 0) && template != NULL)
        change = changes_find(changes, template);
    if (change != NULL && change->set != 0)
        return (struct application){change->set, change->directory};
    return member != NULL ? (struct application){member->set, member->directory} : (struct application){0};
}

char *application_describe_unit(const char *unit, struct application application)
{
    const char *directory = application_directory(application.directory);

    if (directory != NULL)
        return xasprintf("%s of application %s (%s)", unit, application_name(directory), directory);
    return xasprintf("%s%s", unit, application.set != 0 ? " of another application" : "");
}

/* ---- the names of one unit ---- */

static void add_all(const struct strlist *names, struct strlist *ret)
{
    for (size_t i = 0; i < names->count; i++)
        strlist_add(ret, names->items[i]);
}

void shared_names_add(const struct unit_changes *changes, enum name_kind kind, const char *unit,
                      const struct requirements *r, struct strlist *ret)
{
    /* A job without a home of its own works on the data of another unit, as a backup does. */
    const bool is_job = r->job.ends && !registry_is_sticky(changes->registry, r);

    switch (kind) {
    case NAME_SERVICE: service_add_names(&r->service, unit, ret); break;
    case NAME_DATA:
        if (!is_job)
            add_all(&r->state.written, ret);
        break;
    case NAME_NEED: add_all(&r->service.known, ret); break;
    case NAME_NETWORK:
        for (size_t i = 0; r->quadlet != NULL && i < r->quadlet->networks.count; i++)
            if (quadlet_kind_of(r->quadlet->networks.items[i]) == QUADLET_NETWORK)
                strlist_add(ret, r->quadlet->networks.items[i]);
        break;
    default:
        for (size_t i = 0; i < r->credentials.count && !is_job; i++) {
            const char *name = r->credentials.items[i].name;

            if (!credential_is_pattern(name) && !streq(name, QUADLET_REGISTRY_AUTH) &&
                !streq(name, CREDENTIAL_ROUTES))
                strlist_add(ret, name);
        }
    }
}

/* The file to which the unit's open rollout may go back; NULL: there is none. The unit keeps that file's
 * names until the rollout has ended. */
static const struct registry_content *fallback_of(const struct registry_unit *unit)
{
    const struct registry_revision *before =
        registry_rollout(unit) != NULL ? registry_revision_before(unit) : NULL;

    return before != NULL ? before->content : NULL;
}

bool shared_name_was_used(const struct unit_changes *changes, enum name_kind kind,
                          const struct unit_change *change, const char *name)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct registry_unit *unit =
        change->before != NULL
            ? registry_rollout_instance(changes->registry, change->before, 0) ?: change->before
            : NULL;

    if (unit == NULL)
        return change->is_from_template;
    shared_names_add(changes, kind, unit->name, unit->requirements, &names);
    shared_names_add(changes, kind, unit->name,
                     registry_requirements(unit, registry_wanted_content(change->before)), &names);
    if (fallback_of(change->before) != NULL)
        shared_names_add(changes, kind, unit->name, registry_requirements(unit, fallback_of(change->before)),
                         &names);
    return strlist_has(&names, name);
}

bool shared_name_is_published(const char *unit, const struct requirements *requirements, const char *service)
{
    return requirements->publish.count > 0 && service_is_named_after(service, unit);
}

/* ---- the users of one name ---- */

static struct name_users *users_of(struct unit_changes *changes, enum name_kind kind, const char *name)
{
    _cleanup_(freep) char *key = xasprintf("%d %s", kind, name);

    return NAME_MAP_ENSURE(&changes->users, key, struct name_users);
}

/* Adds the unit to the users of its names; with 'only', to those of that name. */
static void add_user(struct unit_changes *changes, enum name_kind kind, const char *unit,
                     const struct requirements *requirements, const char *only)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    shared_names_add(changes, kind, unit, requirements, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct name_users *users =
            only == NULL || streq(names.items[i], only) ? users_of(changes, kind, names.items[i]) : NULL;

        if (users == NULL)
            continue;
        GROW(users->items, users->capacity, users->count + 1);
        users->items[users->count++] =
            (struct name_user){unit, requirements, application_after(changes, unit)};
    }
}

/* Adds the units for which no index has the names of this kind. */
static void add_unindexed(struct unit_changes *changes, enum name_kind kind)
{
    const struct registry_unit *unit;

    CHANGES_FOREACH (change, changes)
        if (change->requirements != NULL)
            add_user(changes, kind, change->name, change_first_instance(change), NULL);
    for (unit = registry_first_rollout(changes->registry); unit != NULL; unit = registry_next_rollout(unit)) {
        const struct registry_content *contents[] = {registry_wanted_content(unit),
                                                     changes->way != WAY_STORED ? fallback_of(unit) : NULL};

        for (size_t i = 0; i < ARRAY_SIZE(contents) && changes_leave_file(changes, unit); i++)
            if (contents[i] != NULL && contents[i] != unit->content)
                add_user(changes, kind, unit->name, registry_requirements(unit, contents[i]), NULL);
    }
}

static void add_indexed(struct unit_changes *changes, enum name_kind kind, const char *name)
{
    const struct registry_unit *unit;
    const struct registry_content *last = NULL; /* Replicas follow each other, and mostly have one file. */

    REGISTRY_FOREACH (unit, changes->registry,
                      kind == NAME_SERVICE ? INDEX_ANNOUNCING
                      : kind == NAME_DATA  ? INDEX_DATA
                                           : INDEX_SHARED_NAMES,
                      name) {
        const struct registry_unit *owner = registry_history_owner(changes->registry, unit);
        const struct name_users *users = users_of(changes, kind, name);

        if (unit->content == last && users->count > 0 && users->items[users->count - 1].unit == owner->name)
            continue;
        last = unit->content;
        if (changes_leave_file(changes, unit))
            add_user(changes, kind, owner->name, unit->requirements, name);
    }
}

/* No unit uses the name "", so its entry records that add_unindexed() has run. */
static struct name_users *find_unindexed(struct unit_changes *changes, enum name_kind kind, const char *name)
{
    struct name_users *all = users_of(changes, kind, "");

    if (!all->has_stored)
        add_unindexed(changes, kind);
    all->has_stored = true;
    return users_of(changes, kind, name);
}

/* Thousands of units may have a port with the name "http". Such a service counts only if a unit is named
 * after it, or needs it. */
static bool is_addressed(struct unit_changes *changes, const struct name_users *unindexed,
                         const char *service)
{
    const struct registry_unit *unit;

    for (size_t i = 0; i < unindexed->count; i++)
        if (service_is_named_after(service, unindexed->items[i].unit))
            return true;
    REGISTRY_FOREACH (unit, changes->registry, INDEX_ANNOUNCING, service)
        if (service_is_named_after(service, unit->name))
            return true;
    return find_unindexed(changes, NAME_NEED, service)->count +
               registry_index_count(changes->registry, INDEX_SHARED_NAMES, service) >
           0;
}

const struct name_users *shared_name_users(struct unit_changes *changes, enum name_kind kind,
                                           const char *name)
{
    struct name_users *users = find_unindexed(changes, kind, name);

    if (!users->has_stored && kind == NAME_SERVICE && !is_addressed(changes, users, name))
        users->count = 0;
    else if (!users->has_stored)
        add_indexed(changes, kind, name);
    users->has_stored = true;
    return users;
}
