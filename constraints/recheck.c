/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/recheck.h"

/* Percentages decide on a very large machine, and bytes on one without memory. */
#define HUGE_MEMORY (UINT64_C(1) << 48)

static bool reserves_more(const struct reservation *before, const struct reservation *after)
{
    return after->cpu > before->cpu || reservation_memory(after, 0) > reservation_memory(before, 0) ||
           reservation_memory(after, HUGE_MEMORY) > reservation_memory(before, HUGE_MEMORY);
}

static bool has_new_item(const struct strlist *before, const struct strlist *after)
{
    for (size_t i = 0; i < after->count; i++)
        if (!strlist_has(before, after->items[i]))
            return true;
    return false;
}

static bool is_implied(const struct placement_rules *rules, const struct max_per *limit)
{
    for (size_t i = 0; i < rules->limit_count; i++)
        if (streq(rules->limits[i].key, limit->key) && rules->limits[i].count <= limit->count)
            return true;
    return false;
}

struct plan_recheck plan_recheck_for(const struct requirements *before, const struct requirements *after)
{
    struct plan_recheck recheck = {
        .room = reserves_more(&before->reservation, &after->reservation),
        .rules = has_new_item(&before->conflicts, &after->conflicts) ||
                 has_new_item(&before->placement.gather_by, &after->placement.gather_by),
    };

    for (size_t i = 0; i < after->placement.limit_count && !recheck.rules; i++)
        recheck.rules = !is_implied(&before->placement, &after->placement.limits[i]);
    return recheck;
}
