/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/releases/advice.h"

#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/index.h"
#include "raftstore/registry/releases/undo.h"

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
    if (registry_is_compose_service(registry, unit) && undo_has_misfit(registry, newest))
        return xstrdup(unit->name);
    return release_application_argument(registry, newest);
}
