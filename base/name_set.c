/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/name_set.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash_free.h"
#include "base/name_hash.h"

static struct name_entry *find(const struct name_set *set, const char *name)
{
    struct name_entry *entry;

    NAME_HASH_FIND(set->first, name, entry);
    return entry;
}

bool name_set_has(const struct name_set *set, const char *name)
{
    return find(set, name) != NULL;
}

bool name_set_add(struct name_set *set, const char *name)
{
    const size_t size = strlen(name);
    struct name_entry *entry;

    if (name_set_has(set, name))
        return false;
    entry = xmalloc(sizeof *entry + size + 1);
    memcpy(entry->name, name, size + 1);
    NAME_HASH_ADD(set->first, name, entry);
    return true;
}

void name_set_remove(struct name_set *set, const char *name)
{
    struct name_entry *entry = find(set, name);

    if (entry != NULL)
        HASH_DEL(set->first, entry);
    free(entry);
}

void name_set_done(struct name_set *set)
{
    HASH_FREE_ALL(set->first, free);
}
