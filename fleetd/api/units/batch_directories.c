/* SPDX-License-Identifier: Apache-2.0 */
/* The units that came from one directory are a set. The upper half of a set's number is a hash of the
 * directory's name, and the lower half a hash of its origin: the computer and path from which it was applied
 * first. A copy of the directory elsewhere is recognised by its name together with a unit of the set, unless
 * it may be in another git repository. Outside git, a copy with a new path gets a new set, and inherits the
 * units of the former one. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "units/directory/repository.h"

struct directory {
    uint64_t index;
    const char *name, *origin, *marks; /* Only the origin may be NULL. */
};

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

static char *marks_of(const struct batch *batch, uint64_t set)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(set, id);
    return registry_application_marks(batch->registry, id);
}

static enum repository_match match_repository(const struct batch *batch, const struct directory *directory,
                                              uint64_t set)
{
    _cleanup_(freep) char *stored = marks_of(batch, set);

    return repository_compare(stored, directory->marks);
}

/* The set of a directory that has no unit of any set. Without an origin it is a new one. */
static uint64_t own_set(const struct batch *batch, const struct directory *directory)
{
    uint32_t chance = directory->origin != NULL ? hash_name(directory->origin) : 0;
    enum repository_match match;
    uint64_t set;

    while (chance == 0)
        if (getrandom(&chance, sizeof chance, 0) != sizeof chance)
            chance = 0;
    set = (uint64_t)hash_name(directory->name) << 32 | chance;
    match = match_repository(batch, directory, set);
    /* A CI runner may check out each repository at the same path. */
    return match == REPOSITORY_OTHER || match == REPOSITORY_RELATED ? set ^ hash_name(directory->marks) : set;
}

struct overlap {
    size_t shared;  /* Units of the set that the directory has. */
    size_t missing; /* Units of the set that the directory lacks. */
    size_t further; /* Units of the directory that the set lacks. */
    size_t created; /* New units of the directory. */
    size_t changed; /* Stored units to which the directory gives another file. */
};

static struct overlap overlap_of(const struct batch *batch, const struct directory *directory, uint64_t set)
{
    char id[REGISTRY_SET_KEY_SIZE];
    struct overlap overlap = {0};

    for (const struct item *item = batch->items; item < batch->items + batch->count; item++)
        if (item->directory == directory->index) {
            const struct registry_unit *stored = batch_stored_form(batch, item);
            const bool is_shared = stored != NULL && stored->set == set;

            overlap.shared += is_shared;
            overlap.further += !is_shared;
            overlap.created += stored == NULL;
            overlap.changed += item->action == APPLY_CHANGE;
        }
    registry_set_key(set, id);
    overlap.missing = registry_index_count(batch->registry, INDEX_SET, id) - overlap.shared;
    return overlap;
}

typedef bool set_test(const struct batch *batch, const struct directory *directory, uint64_t set);

/* Whether the set has the directory's name, and may be from its repository. */
static bool has_name(const struct batch *batch, const struct directory *directory, uint64_t set)
{
    /* Older clients named a directory by the last part of its path. */
    return (set >> 32 == hash_name(directory->name) ||
            set >> 32 == hash_name(application_name(directory->name))) &&
           match_repository(batch, directory, set) != REPOSITORY_OTHER;
}

/* With "apply --as=NAME" the directory's path ends in NAME, and its origin in " as NAME". */
static bool is_prefixed(const struct directory *directory)
{
    _cleanup_(freep) char *suffix = xasprintf(" as %s", application_name(directory->name));

    return str_has_suffix(directory->origin ?: "", suffix);
}

/* Whether the directory is the set's under a new name. Outside git, at a new path, only the last name and the
 * units can show that, so it may either add units or lack some. */
static bool is_copy(const struct batch *batch, const struct directory *directory, uint64_t set)
{
    char id[REGISTRY_SET_KEY_SIZE];
    struct overlap overlap;
    const char *former;

    /* "git init" gives the directory another name, but the computer and the path stay. */
    if (directory->origin != NULL && (uint32_t)set == hash_name(directory->origin))
        return match_repository(batch, directory, set) != REPOSITORY_OTHER;
    if (directory->name[0] != '/')
        return false;
    overlap = overlap_of(batch, directory, set);
    if (overlap.missing > 0 && overlap.further > 0)
        return false;
    registry_set_key(set, id);
    former = registry_application_directory(batch->registry, id);
    if (former == NULL) /* An earlier version has stored no name. */
        return overlap.shared > overlap.missing + overlap.further;
    return application_names_agree(former, directory->name, is_prefixed(directory)) &&
           (overlap.shared > overlap.missing || (overlap.shared == overlap.missing && overlap.changed == 0));
}

/* Of the sets that pass the test, the one that most units of the directory are in; 0: there is none. */
static uint64_t find_set(const struct batch *batch, const struct directory *directory, set_test *test)
{
    _cleanup_(freep) uint64_t *sets = xcalloc(batch->count, sizeof *sets);
    size_t count = 0, most = 0, same = 0;
    uint64_t found = 0;

    for (const struct item *item = batch->items; item < batch->items + batch->count; item++) {
        const struct registry_unit *stored =
            item->directory == directory->index ? batch_stored_form(batch, item) : NULL;

        if (stored != NULL && stored->set != 0)
            sets[count++] = stored->set;
    }
    if (count > 1)
        qsort(sets, count, sizeof *sets, compare_sets);
    for (size_t i = 0; i < count; i++) {
        same = i > 0 && sets[i] == sets[i - 1] ? same + 1 : 1;
        if (same > most && (i + 1 == count || sets[i + 1] != sets[i]) && test(batch, directory, sets[i])) {
            most = same;
            found = sets[i];
        }
    }
    return found;
}

/* Another directory of the same name may share a unit with this one. Then most of the set's units are missing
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

/* Whether a directory away from the set's origin may be another one with that name: the marks leave that
 * open, and the directory lacks the set's remote, or has new units instead of half of the set. */
static bool is_namesake(const struct batch *batch, const struct directory *directory, uint64_t set)
{
    const struct overlap overlap = overlap_of(batch, directory, set);
    _cleanup_(freep) char *stored = marks_of(batch, set);

    return repository_compare(stored, directory->marks) != REPOSITORY_SAME &&
           (repository_lacks_remote(stored, directory->marks) ||
            (overlap.created > 0 && overlap.shared <= overlap.missing));
}

/* The units of the set that the request lacks, each after a blank. The caller owns the text. */
static char *list_missing(const struct batch *batch, uint64_t set)
{
    struct strbuf names = {0};
    char key[REGISTRY_SET_KEY_SIZE];
    const struct registry_unit *unit;

    registry_set_key(set, key);
    REGISTRY_FOREACH (unit, batch->registry, INDEX_SET, key) {
        const struct item *item;

        HASH_FIND_STR(batch->by_name, unit->name, item);
        if (item == NULL)
            strbuf_addf(&names, " %s", unit->name);
    }
    return strbuf_take(&names);
}

/* A unit that the directory lacks is either another repository's, or would run beside its renamed self. */
static int check_doubtful_prune(const struct batch *batch, const struct directory *directory, uint64_t set,
                                struct err *err)
{
    _cleanup_(freep) char *names = list_missing(batch, set);

    if (names[0] == '\0')
        return 0;
    return err_set(err, -EINVAL,
                   "pruning would destroy units that may be from %s of another repository. If they are, use "
                   "--as=NAME. Otherwise run this first: fleetctl destroy%s",
                   directory->name, names);
}

/* The user may expect that the prune destroys the other units of the item's former set. The first item from
 * that set gets the warning. */
static void note_unpruned(const struct batch *batch, struct item *item)
{
    _cleanup_(freep) char *names = NULL;

    for (const struct item *other = batch->items; other < item; other++)
        if (other->directory == item->directory && other->before != NULL &&
            other->before->set == item->before->set)
            return;
    names = list_missing(batch, item->before->set);
    if (names[0] != '\0')
        strlist_take(&item->warnings,
                     xasprintf("--prune leaves the other units of its former application:%s", names));
}

static void note_taken(const struct batch *batch, const struct directory *directory, struct item *item,
                       bool is_doubtful)
{
    const char *former = application_directory(item->before->directory),
               *name = application_name(directory->name);

    /* A directory that was only moved or copied needs no confirmation. */
    item->is_taken = item->action != APPLY_NOTHING || former == NULL ||
                     !application_names_agree(former, directory->name, item->is_prefixed) ||
                     overlap_of(batch, directory, item->before->set).missing > 0;
    strlist_take(&item->warnings,
                 xasprintf("it %s to %s%s (%s%s), and application %.160s (%.160s) takes it over",
                           is_doubtful ? "may belong" : "belongs",
                           former != NULL ? "application " : "another application",
                           former != NULL ? application_name(former) : "",
                           former ?: "applied by an earlier version",
                           streq(former ?: "", directory->name) ? " of another repository or computer" : "",
                           name, directory->name));
}

/* Puts the directory's units into the set, and warns about those that it takes from another application.
 * 'former' is the set that the directory had at another path, or 0. */
static void assign_units(struct batch *batch, const struct directory *directory, uint64_t set,
                         uint64_t former, bool is_doubtful)
{
    _cleanup_(freep) char *stored = marks_of(batch, set), *marks = repository_merge(stored, directory->marks);

    for (struct item *item = batch->items; item < batch->items + batch->count; item++) {
        if (item->directory != directory->index)
            continue;
        item->set = set;
        item->is_prefixed = is_prefixed(directory);
        if (registry_level(batch->registry) >= FEATURE_LEVEL_APPLICATION_NAMES)
            item->stored_directory = application_store_directory(directory->name, marks);
        item->is_from_copy = former != 0 && item->before != NULL && item->before->set == former;
        if (item->before == NULL || item->before->set == 0 || item->is_from_copy)
            continue;
        if (item->before->set != set || (is_doubtful && item->action == APPLY_CHANGE))
            note_taken(batch, directory, item, is_doubtful);
        if (item->before->set != set && batch->prune)
            note_unpruned(batch, item);
    }
}

static int assign_directory(struct batch *batch, const struct directory *directory, struct err *err)
{
    const uint64_t own = own_set(batch, directory), named = find_set(batch, directory, has_name),
                   former = named == 0 ? find_set(batch, directory, is_copy) : 0;
    uint64_t set = named ?: own;
    const bool is_doubtful = set != own && is_namesake(batch, directory, set);
    int r;

    /* Many repositories have a "./deploy". Outside git the whole path is the same, so a warning suffices. */
    if (is_doubtful && directory->marks[0] != '\0') {
        if (batch->prune && match_repository(batch, directory, set) == REPOSITORY_UNKNOWN &&
            check_doubtful_prune(batch, directory, set, err) < 0)
            return -EINVAL;
        set = own;
    }
    if (former != 0 && !batch->prune && overlap_of(batch, directory, former).missing > 0)
        set = former; /* A later prune must find the units that the copy lacks. */
    assign_units(batch, directory, set, former, is_doubtful);
    if (!batch->prune)
        return 0;
    r = former != 0 ? prune(batch, directory->name, former, false, err) : 0;
    return r < 0 ? r : prune(batch, directory->name, set, set == own, err);
}

int batch_assign_directories(struct batch *batch, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < batch->count && r == 0; i++) {
        const uint64_t index = batch->items[i].directory;
        const struct directory directory = {
            .index = index,
            .name = json_string_value(json_array_get(batch->directories, index)),
            .origin = json_string_value(json_array_get(batch->origins, index)),
            .marks = json_string_value(json_array_get(batch->repositories, index)) ?: "",
        };

        if (index == UINT64_MAX || batch->items[i].set != 0)
            continue;
        if (directory.name == NULL)
            return err_set(err, -EINVAL, "unit %s: \"folders\" has no name for its directory",
                           batch->items[i].name);
        if (strlen(directory.marks) > REPOSITORY_MARKS_SIZE_MAX)
            return err_set(err, -EINVAL, "an entry of \"repositories\" exceeds %u bytes",
                           REPOSITORY_MARKS_SIZE_MAX);
        r = assign_directory(batch, &directory, err);
    }
    return r;
}
