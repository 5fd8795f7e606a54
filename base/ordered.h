/* SPDX-License-Identifier: Apache-2.0 */
/* A sorted set that stays cheap to change when it is large: a sorted list of blocks, each a short sorted
 * array. The caller passes the order with each call, as to bsearch(). It must not change while an item is in
 * the set. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

union ordered_item {
    void *pointer;
    uint32_t number;
};

/* {0} is an empty one. */
struct ordered {
    struct ordered_block *blocks;
    size_t block_count, block_capacity;
    size_t count;
};

/* Negative if 'key' comes before the item, 0 if it is the item's key, and otherwise positive. */
typedef int ordered_compare(const void *key, union ordered_item item);

/* A position in a set. It is valid until the set changes. */
struct ordered_cursor {
    const struct ordered *set;
    size_t block, index;
};

/* These return whether the set has changed. 'key' is that of the item. */
bool ordered_add(struct ordered *set, ordered_compare *compare, const void *key, union ordered_item item);
bool ordered_remove(struct ordered *set, ordered_compare *compare, const void *key);
void ordered_done(struct ordered *set);

static inline struct ordered_cursor ordered_begin(const struct ordered *set)
{
    return (struct ordered_cursor){.set = set};
}

/* The position of the first item that does not come before 'key'. */
struct ordered_cursor ordered_seek(const struct ordered *set, ordered_compare *compare, const void *key);
/* Reads the item at the cursor, and advances. Returns false at the end. */
bool ordered_next(struct ordered_cursor *cursor, union ordered_item *ret);
/* The same for a set of pointers; NULL at the end. */
void *ordered_next_pointer(struct ordered_cursor *cursor);
/* The number of items before the cursor. */
size_t ordered_rank(struct ordered_cursor cursor);
