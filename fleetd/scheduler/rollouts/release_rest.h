/* SPDX-License-Identifier: Apache-2.0 */
/* What becomes of the rest of a release when the leader rolls back one of its units. In a Compose
 * application, the services with the same image go back, too, unless they have data or their own
 * UpdateOnFailure=. All other units stay, and are named. Pure. */
#pragma once

#include "raftstore/registry/releases/undo.h"

struct release_rest {
    unsigned number;             /* Of the release; 0: the record has none. */
    struct undo_unit *returning; /* They have the same image. */
    size_t count;
    struct strlist staying; /* It may lack those that release_rest_describe() would not name. */
};

/* 'failed' must have a revision to return to. 'group' has the units that go back in any case. */
void release_rest_find(const struct registry *registry, const struct registry_unit *failed,
                       const struct strlist *group, struct release_rest *ret);
void release_rest_done(struct release_rest *rest);

/* The returning unit at this index stays after all. */
void release_rest_keep(struct release_rest *rest, size_t index);

/* Appends the names to the reason of a rollback. */
void release_rest_describe(const struct release_rest *rest, struct strbuf *reason);
