/* SPDX-License-Identifier: Apache-2.0 */
/* What may have migrated a mirror's data since its copy was made: the first start of a revision, or a job.
 * The tag (tag.h) only shows that there is such a thing. The leader also remembers when it ran, because what
 * began too late cannot have reached the data. */
#pragma once

#include "fleetd/scheduler/mirrors/state.h"

/* Updates the run's tag, and records the starts since the last call. */
void migrations_observe(const struct scheduler *scheduler, const struct registry_move *mirror,
                        struct mirror_run *run);
/* The job's success is about to be proposed. */
void migrations_note_job(struct scheduler *scheduler, const struct registry_unit *job);
/* Whether a machine may still report that a start has ended before this leader's election. */
bool migrations_await_report(const struct mirror_run *run);

enum migration_risk {
    MIGRATION_NONE,
    MIGRATION_LATE, /* Each one has begun after the home fell silent, or is in a paused rollout. */
    MIGRATION_LOST, /* The copy may lack one. */
};

/* 'silent_ms': when the home fell silent. UINT64_MAX is for a forecast, which must also hold under the next
 * leader. */
enum migration_risk migrations_judge(const struct scheduler *scheduler, const struct registry_move *mirror,
                                     const struct mirror_run *run, uint64_t silent_ms);
