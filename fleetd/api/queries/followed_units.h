/* SPDX-License-Identifier: Apache-2.0 */
/* The units that a client follows by a pattern or a template. The leader adds new ones in the same request in
 * which their first entries can appear. A client would be too late: its cursors would have passed them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"
#include "raftstore/registry/registry.h"
#include "units/selector.h"

/* {0} follows nothing. */
struct followed_units {
    struct strlist patterns; /* As for fnmatch(3). The name of a template stands for its replicas. */
    struct selector selector;
    bool is_cut;      /* More units match than one request can have. */
    uint64_t version; /* Of the registry, when the units were added. */
};

void followed_units_done(struct followed_units *followed);

/* Adds the units that match to 'units'. Destroyed units stay there, for their last entries, until their place
 * is needed. */
void followed_units_add(struct followed_units *followed, const struct registry *registry,
                        struct strlist *units);

/* Whether the unit 'name' ("": any) has begun to match since. */
bool followed_units_has_new(const struct followed_units *followed, const struct registry *registry,
                            const struct strlist *units, const char *name);

/* Whether one of the units, or a followed template, still exists. */
bool followed_units_exist(const struct followed_units *followed, const struct registry *registry,
                          const struct strlist *units);
