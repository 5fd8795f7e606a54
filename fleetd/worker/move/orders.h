/* SPDX-License-Identifier: Apache-2.0 */
/* The orders that the sender of transfer.h gives to its receiver. */
#pragma once

#include <unistd.h>

#include "fleetd/worker/move/scan.h"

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
    /* Only in a listed round. The value is the size of a list (path_list.h), which follows. */
    ORDER_LIST, /* The following orders change only these paths. */
    ORDER_DELETE,
};

/* The reply to ORDER_OPEN that asks for ORDER_VOUCH. Version 3.1 ignores it. */
#define OPENED_FOR_MIRROR 1

enum copy_kind { COPY_PLAIN, COPY_HAS_LINKS, COPY_EMPTY };

struct order {
    uint64_t kind, value; /* Big-endian. */
};

/* Identifies a file across a rename. This is only a hint, because rsync compares the content. */
static inline uint64_t likeness(const struct stat *st)
{
    return (uint64_t)st->st_mtim.tv_sec * 1000000000u + st->st_mtim.tv_nsec + st->st_size;
}
