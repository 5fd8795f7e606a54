/* SPDX-License-Identifier: Apache-2.0 */
/* The machines in the order of their scores (choice.h), so that a choice need not look at all of them.
 * Internal to constraints/.
 *
 * Units share a ranking if they have the same MachineMetadata=, Prefer=, reservation and keys for spreading.
 * It has the machines that take new units, have that metadata, and have the capacity left. Machines with the
 * same values of those keys form a group, and each group is a heap. The order of a heap leaves out two items
 * of the score that differ between units: avoided machines, and other instances on the machine. Both only
 * make a score worse, so no machine in a heap is better than its parent would be without them.
 *
 * A ranking is brought up to date when it is used, for the machines that have changed since. */
#pragma once

#include "constraints/planner_state.h"

struct ranking_group {
    uint32_t *heap; /* The children of heap[i] are heap[2i + 1] and heap[2i + 2]. */
    uint32_t count;
};

struct ranking {
    struct ranking_group *groups;
    size_t group_count;
    size_t allowed_count; /* The machines that take new units and have the metadata, full ones included. */

    char *key;
    bool packs_jobs;
    uint64_t seen;                 /* The planner's 'touched_count' when it was last current. */
    struct ranking_entry *entries; /* One for each machine. */
    uint32_t *heaps;
    UT_hash_handle hh; /* The one that was used last comes last. */
};

/* After planner_mark(), for a unit that has no machine and no copies. Borrowed until the next call. */
const struct ranking *ranking_get(struct planner *p, uint32_t unit);

/* The machines or their metadata have changed, or only the size of the largest machine. */
void rankings_forget(struct planner *p);
void rankings_forget_packing(struct planner *p);
