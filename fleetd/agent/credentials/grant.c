/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/credentials/grant.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define ABSENT "?"

char *grant_key(const char *unit, const char *name, uint64_t since)
{
    return xasprintf("%s/%" PRIu64 "-%s", unit, since, name);
}

char *grant_absent(const char *name)
{
    return xasprintf(ABSENT "%s", name);
}

const char *grant_name(const char *token)
{
    const char *slash = strchr(token, '/'), *dash = slash != NULL ? strchr(slash, '-') : NULL;

    return dash != NULL ? dash + 1 : NULL;
}

uint64_t grant_since(const char *token)
{
    const char *slash = strchr(token, '/');

    return slash != NULL ? strtoull(slash + 1, NULL, 10) : 0;
}

const char *grant_find(const struct strlist *tokens, const char *name)
{
    for (size_t i = 0; i < tokens->count; i++) {
        const char *own = grant_name(tokens->items[i]);

        if (own != NULL && streq(own, name) && grant_since(tokens->items[i]) > 0)
            return tokens->items[i];
    }
    return NULL;
}

void grant_write(const struct strlist *tokens, const struct credential_uses *uses, const char *directory,
                 struct written_unit *unit)
{
    _cleanup_(strlist_done) struct strlist ids = {0};

    for (size_t i = 0; i < uses->count; i++)
        for (size_t j = 0; j < tokens->count; j++) {
            const char *name = grant_name(tokens->items[j]);
            _cleanup_(freep) char *id = name != NULL ? credential_use_id(uses, &uses->items[i], name) : NULL;

            if (id == NULL || strlist_has(&ids, id)) /* The first import of an ID counts. */
                continue;
            written_unit_add(unit, uses->section, "LoadCredential", "%s:%s/%s", id, directory,
                             tokens->items[j]);
            strlist_take(&ids, TAKE_PTR(id));
        }
}

uint64_t grant_newest(const struct strlist *tokens)
{
    uint64_t newest = 0;

    for (size_t i = 0; i < tokens->count; i++)
        if (grant_since(tokens->items[i]) > newest)
            newest = grant_since(tokens->items[i]);
    return newest;
}

char *grant_absent_names(const struct strlist *tokens)
{
    struct strbuf names = {0};

    for (size_t i = 0; i < tokens->count; i++)
        if (str_has_prefix(tokens->items[i], ABSENT))
            strbuf_addf(&names, "%s%s", names.size > 0 ? " " : "", tokens->items[i] + strlen(ABSENT));
    return strbuf_take(&names);
}
