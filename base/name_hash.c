/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/name_hash.h"

#include <stdlib.h>

/* uthash can only double a table. Empty buckets are appended first, so that it visits the items once. */
void name_hash_fix_size(UT_hash_table *table)
{
    const unsigned half = NAME_HASH_BUCKETS_MAX / 2;

    if (table->num_buckets <= half) {
        UT_hash_bucket *buckets = xcalloc(half, sizeof *buckets);

        memcpy(buckets, table->buckets, table->num_buckets * sizeof *buckets);
        free(table->buckets);
        table->buckets = buckets;
        table->num_buckets = half;
        table->log2_num_buckets = (unsigned)__builtin_ctz(half);
        HASH_EXPAND_BUCKETS(hh, table, unused);
    }
    table->noexpand = 1;
}
