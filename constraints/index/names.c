/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/index/names.h"

#include <assert.h>
#include <stdlib.h>

#include "base/hash_free.h"
#include "base/name_hash.h"

struct numbered_name {
    UT_hash_handle hh;
    uint32_t number;
    char name[];
};

static struct numbered_name *find(const struct names *names, const char *name)
{
    struct numbered_name *entry;

    NAME_HASH_FIND(names->table, name, entry);
    return entry;
}

uint32_t names_find(const struct names *names, const char *name)
{
    const struct numbered_name *entry = find(names, name);

    return entry != NULL ? entry->number : NONE;
}

void names_set(struct names *names, const char *name, uint32_t number)
{
    struct numbered_name *entry = find(names, name);

    if (entry == NULL) {
        const size_t size = strlen(name) + 1;

        entry = xcalloc(1, sizeof *entry + size);
        memcpy(entry->name, name, size);
        NAME_HASH_ADD(names->table, name, entry);
    }
    entry->number = number;
}

void names_remove(struct names *names, const char *name)
{
    struct numbered_name *entry = find(names, name);

    assert(entry != NULL);
    HASH_DEL(names->table, entry);
    free(entry);
}

void names_done(struct names *names)
{
    HASH_FREE_ALL(names->table, free);
}
