/* SPDX-License-Identifier: Apache-2.0 */
/* Pages of long lists, and their tokens (tests/COMPATIBILITY.md §4.2). A list is ordered by its items'
 * keys. A page begins after the last key of the page before, so items that are added or removed meanwhile
 * shift no others. A token is URL-safe base64 of
 *
 *     limit  uint16 LE | 0     uint16 LE | position  uint64 LE | key  the rest
 *
 * During an upgrade, a leader of an older version uses the position, because it does not know the key.
 * Older versions write tokens without a key, which are accepted:
 *
 *     limit  uint16 LE | 0     uint16 LE | position  uint64 LE
 *     limit  uint16 LE | page  uint16 LE, from 1                    as in the first fleet */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "base/err.h"
#include "base/str.h"

#define PAGE_LIMIT_MAX     65535u
#define PAGE_LIMIT_DEFAULT 100u

#define PAGE_KEY_MAX 511u /* Bytes. */

struct api_page {
    /* The page begins after the item with this key or, if the key is "", after 'first' items. */
    char after[PAGE_KEY_MAX + 1];
    uint64_t first;
    uint64_t limit;              /* token_limit, which tokens repeat. */
    uint64_t capacity;           /* The greatest number of items on the page; at first the limit. */
    uint64_t seen, count;        /* Items of the list so far, and on the page. */
    char last[PAGE_KEY_MAX + 1]; /* The key and position of the page's last item. */
    uint64_t last_position;
    bool skips;          /* api_page_skip() */
    bool full;           /* More items follow on the next page. */
    struct strbuf items; /* Printed at once, while the processor has them in its cache. */
};

/* Begins the page for 'token'; NULL: the first page. Fails with -EINVAL and the text of §4.2. */
int api_page_begin(struct api_page *page, const char *token, unsigned limit, struct err *err);

/* Whether to add the item with this key (at most PAGE_KEY_MAX bytes) now. To be called for every item of
 * the list, in order. */
bool api_page_wants(struct api_page *page, const char *key);

/* For a list whose keys begin with a unit's name, perhaps followed by a space and more. Returns the name with
 * which the caller may begin, instead of with the first item. The caller owns it. */
char *api_page_skip(struct api_page *page);

/* Returns the text to which the caller appends one printed item. */
struct strbuf *api_page_next(struct api_page *page);

/* Takes over 'item'. */
void api_page_add(struct api_page *page, json_t *item);

/* Returns the page as an object: its items as 'name', and the next page's token. The items can only be
 * printed. */
json_t *api_page_end(struct api_page *page, const char *name);
