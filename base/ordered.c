/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/ordered.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

#define BLOCK_MAX 256u

struct ordered_block { /* Never empty. */
    union ordered_item *items;
    size_t count, capacity;
};

static union ordered_item last_of(const struct ordered_block *block)
{
    return block->items[block->count - 1];
}

/* Unless the set is empty, the cursor is in a block. It is behind that block's last item only if 'key' comes
 * after all items. The ends are tried first, because many sets are queues. */
struct ordered_cursor ordered_seek(const struct ordered *set, ordered_compare *compare, const void *key)
{
    struct ordered_cursor at = {.set = set};
    size_t end;

    if (set->count == 0 || compare(key, set->blocks[0].items[0]) <= 0)
        return at;
    end = set->block_count - 1;
    if (compare(key, last_of(&set->blocks[end])) > 0)
        return (struct ordered_cursor){set, end, set->blocks[end].count};
    while (at.block < end) {
        const size_t middle = (at.block + end) / 2;

        if (compare(key, last_of(&set->blocks[middle])) > 0)
            at.block = middle + 1;
        else
            end = middle;
    }
    for (end = set->blocks[at.block].count; at.index < end;) {
        const size_t middle = (at.index + end) / 2;

        if (compare(key, set->blocks[at.block].items[middle]) > 0)
            at.index = middle + 1;
        else
            end = middle;
    }
    return at;
}

bool ordered_next(struct ordered_cursor *cursor, union ordered_item *ret)
{
    const struct ordered *set = cursor->set;

    if (cursor->block < set->block_count && cursor->index == set->blocks[cursor->block].count) {
        cursor->block++;
        cursor->index = 0;
    }
    if (cursor->block >= set->block_count)
        return false;
    *ret = set->blocks[cursor->block].items[cursor->index++];
    return true;
}

void *ordered_next_pointer(struct ordered_cursor *cursor)
{
    union ordered_item item;

    return ordered_next(cursor, &item) ? item.pointer : NULL;
}

size_t ordered_rank(struct ordered_cursor cursor)
{
    size_t rank = cursor.index;

    for (size_t i = 0; i < cursor.block; i++)
        rank += cursor.set->blocks[i].count;
    return rank;
}

static bool is_at(struct ordered_cursor at, ordered_compare *compare, const void *key)
{
    union ordered_item item;

    return ordered_next(&at, &item) && compare(key, item) == 0;
}

static void insert_block(struct ordered *set, size_t index, struct ordered_block block)
{
    GROW(set->blocks, set->block_capacity, set->block_count + 1);
    memmove(&set->blocks[index + 1], &set->blocks[index], (set->block_count++ - index) * sizeof block);
    set->blocks[index] = block;
}

static void split_block(struct ordered *set, size_t index)
{
    struct ordered_block *full = &set->blocks[index];
    const size_t half = BLOCK_MAX / 2;
    union ordered_item *upper = xmemdup(full->items + half, half * sizeof *full->items);

    full->count = full->capacity = half;
    full->items = xrealloc(full->items, half * sizeof *full->items);
    insert_block(set, index + 1, (struct ordered_block){upper, half, half});
}

bool ordered_add(struct ordered *set, ordered_compare *compare, const void *key, union ordered_item item)
{
    const struct ordered_cursor at = ordered_seek(set, compare, key);
    struct ordered_block *block;

    if (is_at(at, compare, key))
        return false;
    if (set->count++ == 0)
        insert_block(set, 0, (struct ordered_block){0});
    block = &set->blocks[at.block];
    GROW(block->items, block->capacity, block->count + 1);
    memmove(&block->items[at.index + 1], &block->items[at.index], (block->count++ - at.index) * sizeof item);
    block->items[at.index] = item;
    if (block->count == BLOCK_MAX)
        split_block(set, at.block);
    return true;
}

bool ordered_remove(struct ordered *set, ordered_compare *compare, const void *key)
{
    const struct ordered_cursor at = ordered_seek(set, compare, key);
    struct ordered_block *block;

    if (!is_at(at, compare, key))
        return false;
    set->count--;
    block = &set->blocks[at.block];
    memmove(&block->items[at.index], &block->items[at.index + 1],
            (--block->count - at.index) * sizeof *block->items);
    if (block->count == 0) {
        free(block->items);
        memmove(block, block + 1, (--set->block_count - at.block) * sizeof *block);
    }
    return true;
}

void ordered_done(struct ordered *set)
{
    for (size_t i = 0; i < set->block_count; i++)
        free(set->blocks[i].items);
    free(set->blocks);
    *set = (struct ordered){0};
}
