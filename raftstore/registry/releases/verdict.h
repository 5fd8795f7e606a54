/* SPDX-License-Identifier: Apache-2.0 */
/* What has become of a release. Nothing of it is stored: it follows from the rollouts of the release's
 * revisions, and from the later releases. Pure. */
#pragma once

#include "raftstore/registry/releases/releases.h"

/* A release has the last one of these that one of its units has. */
enum release_verdict {
    VERDICT_UNKNOWN, /* The history has forgotten the revision. */
    VERDICT_DONE,
    VERDICT_REPLACED, /* A later release has come before the rollout's end. */
    VERDICT_RUNNING,
    VERDICT_PAUSED, /* By a user, or after the canary step. */
    VERDICT_FAILED,
    VERDICT_ROLLED_BACK, /* Automatically. */
    VERDICT_COUNT,
};

struct release_outcome {
    enum release_verdict verdict;
    const char *unit;   /* The first unit with this verdict; NULL with VERDICT_UNKNOWN. */
    const char *reason; /* Of that unit's rollout. Both are borrowed until the next command. */
};

struct release_outcome release_judge(const struct registry *registry, const struct registry_release *release);
const char *release_verdict_to_string(enum release_verdict verdict);

/* Whether the leader has rolled back the unit file that came with this revision. */
bool release_was_rolled_back(const struct registry_unit *unit, const struct registry_revision *revision);

/* Whether the revision was rolled back only because it had waited for another unit, or has its image. Its
 * list 'failed' then names that unit, instead of its own instances. */
bool release_took_along(const struct registry_unit *unit, const struct registry_revision *revision);

/* The release that was the latest in effect after the one with this number: that one itself, unless it is the
 * rollback of the application. NULL: there is none, or the record has forgotten it. */
const struct registry_release *release_in_effect(const struct release_list *list, unsigned number);

/* The release whose files run after a rollback with these numbers (undo.h). If it undoes one release, that is
 * the last one before it that was not rolled back automatically. */
unsigned release_restored_by(const struct registry *registry, const struct release_list *list,
                             unsigned undoes, unsigned returns_to);

/* The rollback of the application that has undone the release; NULL: the release is in effect, or the leader
 * had rolled it back before. */
const struct registry_release *release_undone_by(const struct registry *registry,
                                                 const struct release_list *list,
                                                 const struct registry_release *release);
