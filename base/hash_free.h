/* SPDX-License-Identifier: Apache-2.0 */
/* Frees a whole uthash table. That is cheaper than HASH_DEL() for each item. */
#pragma once

#include <stdlib.h>
#include <uthash.h>

/* Empties the table, and then calls 'free_item' for each of its items, in their order. */
#define HASH_FREE_ALL(head, free_item)          \
    do {                                        \
        __typeof__(head) item_ = (head), next_; \
                                                \
        HASH_CLEAR(hh, head);                   \
        for (; item_ != NULL; item_ = next_) {  \
            next_ = item_->hh.next;             \
            (free_item)(item_);                 \
        }                                       \
    } while (0)
