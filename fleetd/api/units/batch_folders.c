/* SPDX-License-Identifier: Apache-2.0 */
/* The units that came from one folder are a set. The upper half of a set's number is a hash of the folder's
 * name, and the lower half a hash of its origin: the computer and path from which it was applied first. A
 * copy of the folder elsewhere is recognised by its name together with a unit of the set. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/applications.h"

/* FNV-1a. It is stored: all versions must get the same. */
static uint32_t hash_name(const char *name)
{
    uint32_t hash = 2166136261u;

    for (; *name != '\0'; name++)
        hash = (hash ^ (uint8_t)*name) * 16777619u;
    return hash;
}

static int compare_sets(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

/* The set of a folder that has no unit of any set. Without an origin it is a new one. */
static uint64_t own_set(uint32_t hash, const char *origin)
{
    uint32_t chance = origin != NULL ? hash_name(origin) : 0;

    while (chance == 0)
        if (getrandom(&chance, sizeof chance, 0) != sizeof chance)
            chance = 0;
    return (uint64_t)hash << 32 | chance;
}

/* Older clients named a folder by the last part of its path. */
static bool has_name(uint64_t set, const char *name)
{
    const char *slash = strrchr(name, '/');

    return set != 0 && (set >> 32 == hash_name(name) || (slash != NULL && set >> 32 == hash_name(slash + 1)));
}

/* The set of this name that most units of the folder are in already; 0: there is none. */
static uint64_t find_set(const struct batch *batch, uint64_t folder, const char *name)
{
    _cleanup_(freep) uint64_t *sets = xcalloc(batch->count, sizeof *sets);
    size_t count = 0, most = 0, same = 0;
    uint64_t found = 0;

    for (size_t i = 0; i < batch->count; i++)
        if (batch->items[i].folder == folder && batch->items[i].before != NULL &&
            has_name(batch->items[i].before->set, name))
            sets[count++] = batch->items[i].before->set;
    if (count > 1)
        qsort(sets, count, sizeof *sets, compare_sets);
    for (size_t i = 0; i < count; i++) {
        same = i > 0 && sets[i] == sets[i - 1] ? same + 1 : 1;
        if (same > most) {
            most = same;
            found = sets[i];
        }
    }
    return found;
}

/* Another folder of the same name may share a unit with this one. Then most of the set's units are missing
 * here, and they are not destroyed. */
static int check_pruned(const struct batch *batch, const char *name, const struct strlist *missing,
                        size_t left, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};

    if (missing->count <= left)
        return 0;
    for (size_t i = 0; i < missing->count; i++)
        strbuf_addf(&names, " %s", missing->items[i]);
    return err_set(err, -EINVAL,
                   "pruning would destroy %zu of the %zu units of directory %s, and never destroys more than "
                   "half. To destroy them anyway: fleetctl destroy%s",
                   missing->count, missing->count + left, name, names.text);
}

static int prune(struct batch *batch, const char *name, uint64_t set, bool at_origin, struct err *err)
{
    _cleanup_(strlist_done) struct strlist missing = {0};
    char key[REGISTRY_SET_KEY_SIZE];
    const struct registry_unit *unit;
    size_t left = 0;
    int r = 0;

    registry_set_key(set, key);
    REGISTRY_FOREACH (unit, batch->registry, INDEX_SET, key) {
        const struct item *item;

        HASH_FIND_STR(batch->by_name, unit->name, item);
        if (item != NULL) {
            left++;
            continue;
        }
        strlist_add(&missing, unit->name);
        r = apply_check_version(unit, batch->if_version, err);
        if (r < 0)
            return err_prefix(err, r, "unit %s, which would be destroyed", unit->name);
    }
    /* At the origin, a new file may be a renamed one. */
    for (size_t i = 0; i < batch->count && at_origin; i++)
        left += batch->items[i].set == set && batch->items[i].created;
    r = check_pruned(batch, name, &missing, left, err);
    for (size_t i = 0; i < missing.count && r == 0; i++)
        if (!strlist_has(&batch->pruned, missing.items[i]))
            strlist_add(&batch->pruned, missing.items[i]);
    return r;
}

/* Directories in two git repositories may have one name, such as "./deploy". This one is hardly a clone if it
 * brings new units, and lacks half of the stored ones. */
static bool is_namesake(const struct batch *batch, uint64_t set)
{
    char id[REGISTRY_SET_KEY_SIZE];
    size_t shared = 0, created = 0;

    for (size_t i = 0; i < batch->count; i++) {
        shared += batch->items[i].before != NULL && batch->items[i].before->set == set;
        created += batch->items[i].set == set && batch->items[i].created;
    }
    registry_set_key(set, id);
    return created > 0 && 2 * shared <= registry_index_count(batch->registry, INDEX_SET, id);
}

static void note_taken(struct item *item, const char *directory)
{
    const char *former = item->before->directory, *name = application_name(directory);

    /* A directory that was only moved or copied needs no confirmation. */
    item->is_taken =
        item->action != APPLY_NOTHING || former == NULL || !streq(application_name(former), name);
    strlist_take(&item->warnings, xasprintf("it belongs to %s%s (%s), and application %s (%s) takes it over",
                                            former != NULL ? "application " : "another application",
                                            former != NULL ? application_name(former) : "",
                                            former ?: "applied by an earlier version", name, directory));
}

/* Gives the units of a folder its name, and warns about those that it takes from another application. */
static void name_units(struct batch *batch, uint64_t folder, const char *name, bool is_foreign)
{
    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i];

        if (item->folder != folder)
            continue;
        if (registry_level(batch->registry) >= FEATURE_LEVEL_APPLICATION_NAMES)
            item->directory = application_stored_directory(name);
        if (item->before != NULL && item->before->set != 0 &&
            (item->before->set != item->set || (is_foreign && item->action == APPLY_CHANGE)))
            note_taken(item, application_stored_directory(name));
    }
}

int batch_assign_folders(struct batch *batch, struct err *err)
{
    for (size_t i = 0; i < batch->count; i++) {
        const uint64_t folder = batch->items[i].folder;
        const char *name;
        uint64_t set, own;
        int r;

        if (folder == UINT64_MAX || batch->items[i].set != 0)
            continue;
        name = json_string_value(json_array_get(batch->folders, folder));
        if (name == NULL)
            return err_set(err, -EINVAL, "unit %s: \"folders\" has no name for its directory",
                           batch->items[i].name);
        own = own_set(hash_name(name), json_string_value(json_array_get(batch->origins, folder)));
        set = find_set(batch, folder, name);
        if (set == 0)
            set = own;
        for (size_t j = i; j < batch->count; j++)
            if (batch->items[j].folder == folder)
                batch->items[j].set = set;
        name_units(batch, folder, name, set != own && is_namesake(batch, set));
        r = batch->prune ? prune(batch, name, set, set == own, err) : 0;
        if (r < 0)
            return r;
    }
    return 0;
}
