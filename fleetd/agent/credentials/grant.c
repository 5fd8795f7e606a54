/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/credentials/grant.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"

#define ABSENT  "?"
#define MOUNTED "/mounted."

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

/* A missing value is left to systemd, which then refuses to start the unit. */
static bool is_mounted(const struct credential_uses *uses, const struct credential_use *use,
                       const char *token)
{
    return uses->is_mounted && use->is_import && grant_since(token) > 0;
}

/* Appends the ID and the key of each file that is mounted, or of each that is not. */
static void list_files(const struct strlist *tokens, const struct credential_uses *uses, bool mounted,
                       struct strlist *ids, struct strlist *keys)
{
    _cleanup_(name_set_done) struct name_set seen = {0};

    for (size_t i = 0; i < uses->count; i++)
        for (size_t j = 0; j < tokens->count; j++) {
            const char *name = grant_name(tokens->items[j]);
            _cleanup_(freep) char *id = name != NULL ? credential_use_id(uses, &uses->items[i], name) : NULL;

            /* The first import of an ID counts. */
            if (id == NULL || !name_set_add(&seen, id) ||
                is_mounted(uses, &uses->items[i], tokens->items[j]) != mounted)
                continue;
            strlist_take(ids, TAKE_PTR(id));
            strlist_add(keys, tokens->items[j]);
        }
}

char *grant_mount(const char *unit, const struct strlist *tokens, const struct credential_uses *uses,
                  struct strlist *ids, struct strlist *keys)
{
    _cleanup_(strbuf_done) struct strbuf listing = {0};
    char hash[UNIT_HASH_SIZE];

    list_files(tokens, uses, true, ids, keys);
    strbuf_add(&listing, "");
    for (size_t i = 0; i < ids->count; i++)
        strbuf_addf(&listing, "%s\n%s\n", ids->items[i], keys->items[i]);
    unit_hash(listing.text, listing.size, hash);
    return xasprintf("%s" MOUNTED "%s", unit, hash);
}

void grant_write(const struct strlist *tokens, const struct credential_uses *uses, const char *directory,
                 struct written_unit *unit)
{
    _cleanup_(strlist_done) struct strlist ids = {0}, keys = {0};

    list_files(tokens, uses, false, &ids, &keys);
    for (size_t i = 0; i < ids.count; i++)
        written_unit_add(unit, uses->section, "LoadCredential", "%s:%s/%s", ids.items[i], directory,
                         keys.items[i]);
    for (size_t i = 0; i < tokens->count && uses->is_mounted; i++) {
        _cleanup_(strbuf_done) struct strbuf path = {0};

        if (strstr(tokens->items[i], MOUNTED) == NULL)
            continue;
        for (const char *c = tokens->items[i]; *c != '\0'; c++) /* The name of a unit may have both. */
            strbuf_addf(&path, "%s%c", *c == '\\' || *c == ':' ? "\\" : "", *c);
        written_unit_add(unit, uses->section, "BindReadOnlyPaths", "%s/%s:" GRANT_MOUNT_POINT, directory,
                         path.text);
        written_unit_add(unit, uses->section, "Environment", "FLEET_CREDENTIALS=" GRANT_MOUNT_POINT);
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

uint32_t grant_count(const struct strlist *tokens)
{
    uint32_t count = 0;

    for (size_t i = 0; i < tokens->count; i++)
        count += grant_since(tokens->items[i]) != 0;
    return count;
}

char *grant_absent_names(const struct strlist *tokens)
{
    struct strbuf names = {0};

    for (size_t i = 0; i < tokens->count; i++)
        if (str_has_prefix(tokens->items[i], ABSENT))
            strbuf_addf(&names, "%s%s", names.size > 0 ? " " : "", tokens->items[i] + strlen(ABSENT));
    return strbuf_take(&names);
}
