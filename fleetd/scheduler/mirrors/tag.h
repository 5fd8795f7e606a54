/* SPDX-License-Identifier: Apache-2.0 */
/* A failover must not undo a migration silently. So a copy has a tag, which stands for the revisions and the
 * finished jobs of its units and their applications. A new leader knows a copy only by its tag. */
#pragma once

#include "fleetd/scheduler/state.h"
#include "raftstore/registry/move/moves.h"

/* The tag that a copy must have. It follows from the registry alone, and is never 0. */
uint64_t mirror_tag_needed(const struct registry *registry, const struct registry_move *mirror);

/* The first start of a revision, which may migrate the data. */
enum first_start {
    START_OVER,
    START_DUE,
    START_RUNNING,
    START_STALLED, /* It has begun, and no rollout is running. */
};

struct start {
    enum first_start state;
    bool is_unreported;   /* Its machine is not the home, and has not called this leader. */
    bool was_seen_to_end; /* START_OVER is a machine's report. */
};

/* The tag of a round that begins now. It is another one while a first start is not over, and 0 during
 * START_RUNNING. 'starts' may be NULL; it gets a struct start for each revision, by "UNIT HASH". */
uint64_t mirror_tag_now(const struct scheduler *scheduler, const struct registry_move *mirror,
                        struct name_map *starts);
/* Stands for a copy with this tag, until a job succeeds or the cluster is restored. 0: the home is not lost,
 * or the copy has no tag. */
uint64_t mirror_tag_of_outage(const struct registry *registry, const struct registry_move *mirror,
                              uint64_t copy_tag);
/* Whether the unit is among those for which the tag stands. */
bool mirror_tag_concerns(const struct registry *registry, const struct registry_move *mirror,
                         const char *unit);
