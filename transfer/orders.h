/* SPDX-License-Identifier: Apache-2.0 */
/* The orders that the sender of transfer.h gives to its receiver. */
#pragma once

#include <unistd.h>

#include "transfer/trees/scan.h"

#define STREAM      STDIN_FILENO
#define SALT_LENGTH (SCAN_SALT_SIZE - 1)

enum order_kind {
    ORDER_END,
    ORDER_OPEN,         /* The value is the index of a site. The following orders are about it. */
    ORDER_OPEN_PRIVATE, /* The same for a directory of DynamicUser=. */
    ORDER_MEASURE,      /* The value is the site's size. The answer is an enum copy_kind. */
    ORDER_RSYNC,        /* The value is an enum rsync_mode. The bytes of rsync come before the answer. */
    ORDER_COMPLETE,
    ORDER_RENAME, /* The value is a likeness(), and a path of PATH_MAX bytes follows. See rename_like(). */
    /* The value is the site's 'is_vouched'. The generation of the mirror's copy comes before the answer. */
    ORDER_VOUCH,
    /* The value is the size of a list (path_list.h), which follows. A full round has neither. */
    ORDER_LIST,    /* The following orders write only to these paths. */
    ORDER_DELETE,  /* Only in a listed round. */
    ORDER_COMPARE, /* A scan's 'metadata' follows. The answer is whether the copy has the same. */
};

/* The answer to ORDER_OPEN. Version 3.1 ignores it, and knows no order from ORDER_VOUCH on. */
enum { OPENED_BY_VERSION_3_1, OPENED_FOR_MIRROR /* It asks for ORDER_VOUCH. */, OPENED_WITHOUT_MIRROR };

enum copy_kind { COPY_PLAIN, COPY_HAS_LINKS, COPY_EMPTY };

struct order {
    uint64_t kind, value; /* Big-endian. */
};

/* Identifies a file across a rename. This is only a hint, because rsync compares the content. */
static inline uint64_t likeness(const struct stat *st)
{
    return (uint64_t)st->st_mtim.tv_sec * 1000000000u + st->st_mtim.tv_nsec + st->st_size;
}
