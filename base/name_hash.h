/* SPDX-License-Identifier: Apache-2.0 */
/* For uthash tables with names as keys that are large, or have many lookups. All additions to such a table,
 * and all lookups, must use these macros, because they have their own hash function. */
#pragma once

#include <stdint.h>
#include <string.h>
#include <uthash.h>

#include "base/alloc.h"

/* uthash doubles a table when one bucket has ten items, so a lookup visits two or three items, and each is a
 * cache miss. With this limit it mostly visits one. */
#undef HASH_BKT_CAPACITY_THRESH
#define HASH_BKT_CAPACITY_THRESH 6U

/* A table with NAME_HASH_LARGE items gets its final size at once. uthash visits all items when it doubles a
 * table, which takes 20 ms for 100,000 of them, and the tables of units would all do so in the same turn. */
#define NAME_HASH_LARGE       (1u << 14)
#define NAME_HASH_BUCKETS_MAX (1u << 18) /* More than UNITS_MAX. */

void name_hash_fix_size(UT_hash_table *table);

static inline uint64_t name_hash_mix(uint64_t hash)
{
    hash *= UINT64_C(0x9e3779b97f4a7c15); /* 2^64 divided by the golden ratio. */
    return hash ^ hash >> 32;
}

/* Takes eight bytes at a time. uthash's own function takes single bytes. */
static inline unsigned name_hash(const char *name, size_t size)
{
    uint64_t hash = size, word = 0;

    if (size < sizeof word) {
        for (size_t i = 0; i < size; i++)
            word = word << 8 | (uint8_t)name[i];
        return (unsigned)name_hash_mix(name_hash_mix(word));
    }
    for (size_t i = 0; i + sizeof word < size; i += sizeof word) {
        memcpy(&word, name + i, sizeof word);
        hash = name_hash_mix(hash ^ word);
    }
    memcpy(&word, name + size - sizeof word, sizeof word); /* It may overlap the word before. */
    return (unsigned)name_hash_mix(name_hash_mix(hash ^ word));
}

#define NAME_HASH_FIND(head, name, out)                               \
    do {                                                              \
        (out) = NULL;                                                 \
        if ((head) != NULL) {                                         \
            const char *const key_ = (name);                          \
            const size_t size_ = strlen(key_);                        \
            const unsigned hash_ = name_hash(key_, size_);            \
                                                                      \
            HASH_FIND_BYHASHVALUE(hh, head, key_, size_, hash_, out); \
        }                                                             \
    } while (0)

/* 'field' is the item's name: an array or a pointer. */
#define NAME_HASH_ADD(head, field, item)                                                                    \
    do {                                                                                                    \
        const size_t size_ = strlen((item)->field);                                                         \
                                                                                                            \
        HASH_ADD_KEYPTR_BYHASHVALUE(hh, head, (item)->field, size_, name_hash((item)->field, size_), item); \
        if (HASH_COUNT(head) == NAME_HASH_LARGE)                                                            \
            name_hash_fix_size((head)->hh.tbl);                                                             \
    } while (0)

#define NAME_HASH_ADD_INORDER(head, field, item, compare)                                                    \
    do {                                                                                                     \
        const size_t size_ = strlen((item)->field);                                                          \
                                                                                                             \
        HASH_ADD_KEYPTR_BYHASHVALUE_INORDER(hh, head, (item)->field, size_, name_hash((item)->field, size_), \
                                            item, compare);                                                  \
    } while (0)

/* Allocates a zeroed item, and a copy of 'text' behind it, to which the item's 'field' points. So a lookup
 * finds the name near the hash handle, and one free() releases both. */
#define NEW_NAMED(type, field, text)                                      \
    ({                                                                    \
        const size_t size_ = strlen(text) + 1;                            \
        __typeof__(type) *item_ = xcalloc(1, sizeof(type) + size_);       \
                                                                          \
        item_->field = memcpy((char *)item_ + sizeof(type), text, size_); \
        item_;                                                            \
    })
