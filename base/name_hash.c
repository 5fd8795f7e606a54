/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/name_hash.h"

#include <stdlib.h>

void name_hash_fix_size(UT_hash_table *table)
{
    while (table->num_buckets < NAME_HASH_BUCKETS_MAX)
        HASH_EXPAND_BUCKETS(hh, table, unused);
    table->noexpand = 1;
}
