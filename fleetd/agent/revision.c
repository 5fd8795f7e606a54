/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/revision.h"

#include <string.h>

#include "base/alloc.h"
#include "fleetd/agent/prepare/written_unit.h"

/* The allocator returns a block of this size to the kernel (base/heap.c). Small allocations for the options
 * would leave holes between the units, which stay resident. */
#define BLOCK_BYTES ((size_t)256 * 1024)

/* The options of several revisions. */
struct option_block {
    size_t users;
    char *next, *end; /* The free bytes. */
};

/* Returns aligned memory that lives until forget_options(). */
static void *allocate(struct revision *revision, size_t size)
{
    struct option_block *block = revision->all->block;

    size += -size % sizeof(void *);
    if (block == NULL || size > (size_t)(block->end - block->next)) {
        block = revision->all->block = xmalloc(sizeof *block + BLOCK_BYTES + size);
        block->users = 0;
        block->next = (char *)(block + 1);
        block->end = block->next + BLOCK_BYTES + size;
    }
    revision->block = block;
    block->users++;
    block->next += size;
    return block->next - size;
}

static void keep_options(struct revision *revision, const struct unit_file *file)
{
    size_t size = sizeof *file + file->count * sizeof *file->options;
    struct unit_option *options;
    char *next;

    for (size_t i = 0; i < file->count; i++)
        size += strlen(file->options[i].section) + strlen(file->options[i].name) +
                strlen(file->options[i].value) + 3;
    revision->file = allocate(revision, size);
    options = (struct unit_option *)(revision->file + 1);
    next = (char *)(options + file->count);
    *revision->file = (struct unit_file){.options = options, .count = file->count};
    for (size_t i = 0; i < file->count; i++) {
        options[i] = (struct unit_option){.section = next, .line = file->options[i].line};
        options[i].name = stpcpy(options[i].section, file->options[i].section) + 1;
        options[i].value = stpcpy(options[i].name, file->options[i].name) + 1;
        next = stpcpy(options[i].value, file->options[i].value) + 1;
    }
}

static void forget_options(struct revision *revision)
{
    struct option_block *block = TAKE_PTR(revision->block);

    revision->file = NULL;
    revision->is_parsed = false;
    if (block == NULL || --block->users > 0)
        return;
    if (revision->all->block == block)
        revision->all->block = NULL;
    free(block);
}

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
    forget_options(revision);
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
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;

        if (unit_file_parse(revision->text, revision->size, &file, NULL) >= 0)
            keep_options(revision, file);
        revision->is_parsed = revision->all->can_trim = true;
        revision->all->parse_count++;
    }
    return revision->file;
}

void revisions_trim(struct revisions *all)
{
    if (!all->can_trim)
        return;
    all->can_trim = false;
    for (struct revision *revision = all->by_text; revision != NULL; revision = revision->hh.next)
        if (revision->pins == 0)
            forget_options(revision);
}

void revision_pin(struct revision *revision)
{
    revision->pins++;
}

void revision_unpin(struct revision *revision)
{
    revision->pins--;
    revision->all->can_trim = true;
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
