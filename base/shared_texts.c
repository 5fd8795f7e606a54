/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/shared_texts.h"

#include <stdlib.h>

#include "base/name_index.h"

#define SLOT_COUNT 4096u

struct block {
    uint32_t references, size, slot;
    char texts[];
};

/* The newest block for each hash. A block that has lost its slot only gets no further references. */
static struct block *slots[SLOT_COUNT];

static struct block *block_new(const char *const *texts, const size_t *max_sizes, size_t count)
{
    struct block *block;
    size_t total = 0;

    for (size_t i = 0; i < count; i++)
        total += strnlen(texts[i], max_sizes != NULL ? max_sizes[i] : INT32_MAX) + 1;
    block = xcalloc(1, sizeof *block + total);
    for (size_t i = 0; i < count; i++) {
        const size_t size = strnlen(texts[i], max_sizes != NULL ? max_sizes[i] : INT32_MAX);
        const char *copy = memcpy(block->texts + block->size, texts[i], size);

        block->slot = (block->slot + name_hash(copy)) % SLOT_COUNT;
        block->size += (uint32_t)size + 1;
    }
    return block;
}

void shared_texts_make(const char **texts, const size_t *max_sizes, size_t count)
{
    struct block *fresh = block_new(texts, max_sizes, count), *block = slots[fresh->slot];

    if (block != NULL && block->size == fresh->size && memcmp(block->texts, fresh->texts, fresh->size) == 0)
        free(fresh);
    else
        block = slots[fresh->slot] = fresh;
    block->references++;
    for (size_t i = 0; i < count; i++)
        texts[i] = i > 0 ? strchr(texts[i - 1], '\0') + 1 : block->texts;
}

void shared_texts_release(const char *first)
{
    struct block *block = first != NULL ? (struct block *)(first - offsetof(struct block, texts)) : NULL;

    if (block == NULL || --block->references > 0)
        return;
    if (slots[block->slot] == block)
        slots[block->slot] = NULL;
    free(block);
}

void shared_text_set(char **copy, const char *text)
{
    shared_texts_make(&text, NULL, 1);
    shared_texts_release(*copy);
    *copy = (char *)text;
}
