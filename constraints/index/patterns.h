/* SPDX-License-Identifier: Apache-2.0 */
/* Each pattern of Conflicts= and Replaces=, with the active units that have it and those that it matches. A
 * pattern is compared only with names that begin with its text before the first wildcard. Internal to
 * constraints/. */
#pragma once

#include "constraints/cluster.h"

/* Units that a pattern begins or ceases to match are added to the cluster's 'affected'. */
void patterns_add_unit(struct cluster *c, uint32_t unit);
void patterns_remove_unit(struct cluster *c, uint32_t unit);
void patterns_done(struct cluster *c);

static inline bool pattern_list_has(const struct pattern_list *list, const struct pattern *pattern)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i] == pattern)
            return true;
    return false;
}
