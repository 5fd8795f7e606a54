/* SPDX-License-Identifier: Apache-2.0 */
/* What "apply" means for one unit of POST /units: the unit is compared with the cluster, and only a
 * difference changes anything (docs/api). */
#pragma once

#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/registry.h"

enum apply_action {
    APPLY_NOTHING, /* It is as wanted, or on the way there. */
    APPLY_CREATE,
    APPLY_START,  /* The content is the same, and the unit was not wanted to run. */
    APPLY_CHANGE, /* The new content is rolled out, or stored if the unit is stopped. */
    APPLY_ACTION_COUNT,
};

const char *apply_action_word(enum apply_action action); /* "unchanged", "created", "started", "changed". */

/* 'before' may be NULL; the rest is of the new content. 'job': the unit is one now. *desired is the state
 * that the client asks for. A unit that a user has stopped stays stopped, and a job that has finished does
 * not run again if its command would see no difference: then *desired becomes DESIRED_UNCHANGED. */
enum apply_action apply_compare(const struct registry_unit *before, const char *text, size_t size,
                                const char *hash, bool job, Fleet__DesiredState *desired);

/* Refuses the change if a user has given the unit other content after this version of the registry. 'unit'
 * may be NULL. -ESTALE. */
int apply_check_version(const struct registry_unit *unit, uint64_t version, struct err *err);

/* Whether all instances of the unit are as wanted now, so that a rollback may return to this content. */
bool apply_is_healthy(const struct registry *registry, const struct scheduler *scheduler,
                      const struct registry_unit *unit);

/* Names the first instance that is to run and has failed, was skipped or fits on no machine, and says why;
 * NULL: there is none. Sets *waiting, which must be NULL, in the same way for an instance that has not
 * settled. The caller owns both texts. */
char *apply_failure(const struct registry *registry, const struct scheduler *scheduler,
                    const struct registry_unit *unit, char **waiting);
