/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/numbering.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/hash_free.h"

struct numbered_text {
    UT_hash_handle hh;
    uint32_t number;
    char text[];
};

uint32_t numbering_intern(struct numbering *numbering, const char *text)
{
    const size_t size = strlen(text);
    struct numbered_text *found;

    HASH_FIND(hh, numbering->table, text, size, found);
    if (found == NULL) {
        found = xcalloc(1, sizeof *found + size + 1);
        memcpy(found->text, text, size + 1);
        found->number = ++numbering->count;
        HASH_ADD_KEYPTR(hh, numbering->table, found->text, size, found);
    }
    return found->number;
}

void numbering_done(struct numbering *numbering)
{
    HASH_FREE_ALL(numbering->table, free);
    numbering->count = 0;
}
