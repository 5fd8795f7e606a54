/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/revision.h"

#include <string.h>

#include "base/alloc.h"
#include "fleetd/agent/prepare/written_unit.h"

struct revision *revision_get(struct revisions *all, const char *hash, const char *text, size_t size)
{
    struct revision *revision;

    if (text == NULL)
        return NULL;
    HASH_FIND(hh, all->by_text, text, size, revision);
    if (revision == NULL || (hash != NULL && !streq(revision->hash, hash))) {
        revision = xcalloc(1, sizeof *revision + size + 1);
        revision->all = all;
        revision->size = size;
        if (hash != NULL)
            memcpy(revision->hash, hash, strnlen(hash, sizeof revision->hash - 1));
        else
            written_unit_hash(text, size, revision->hash);
        memcpy(revision->text, text, size);
        written_unit_tokens(text, size, &revision->tokens);
        HASH_ADD_KEYPTR(hh, all->by_text, revision->text, size, revision);
    }
    revision->references++;
    return revision;
}

void revision_release(struct revision *revision)
{
    if (revision == NULL || --revision->references > 0)
        return;
    HASH_DEL(revision->all->by_text, revision);
    unit_file_free(revision->file);
    strlist_done(&revision->tokens);
    free(revision);
}

void revision_replace(struct revision **holder, struct revision *revision)
{
    revision_release(*holder);
    *holder = revision;
}

const struct unit_file *revision_file(struct revision *revision)
{
    if (revision == NULL)
        return NULL;
    if (!revision->is_parsed) {
        unit_file_parse(revision->text, revision->size, &revision->file, NULL);
        revision->is_parsed = true;
        revision->all->parse_count++;
    }
    return revision->file;
}

void revisions_trim(struct revisions *all)
{
    if (all->trimmed_count == all->parse_count)
        return;
    all->trimmed_count = all->parse_count;
    for (struct revision *revision = all->by_text; revision != NULL; revision = revision->hh.next) {
        unit_file_free(TAKE_PTR(revision->file));
        revision->is_parsed = false;
    }
}

const char *revision_hash(const struct revision *revision)
{
    return revision != NULL ? revision->hash : "";
}

const struct strlist *revision_tokens(const struct revision *revision)
{
    static const struct strlist none;

    return revision != NULL ? &revision->tokens : &none;
}

bool revision_has_hash(const struct revision *revision, const char *hash)
{
    return streq(revision_hash(revision), hash);
}

bool revision_contains(const struct revision *revision, const char *text)
{
    return revision != NULL && memmem(revision->text, revision->size, text, strlen(text)) != NULL;
}
