/* SPDX-License-Identifier: Apache-2.0 */
/* Which revisions have legacy rules (units/legacy.h). Pure.
 *
 * Below FEATURE_LEVEL_SANDBOX, all of them do. When the cluster rises from there to FEATURE_LEVEL_LEGACY, the
 * stored revisions are marked. A level in between marks nothing, because its hosts would lose the marks.
 * All revisions get LEGACY_HOST_FILE when the cluster rises to FEATURE_LEVEL_HOST_FILES.
 *
 * A new revision has no marks, unless no machine would try it without them: a restart, a rollback, or a file
 * that the unit still runs. LEGACY_FILES also passes to a revision that restarts nothing. */
#pragma once

#include "raftstore/registry/registry.h"
#include "units/legacy.h"

/* The rules of the unit where it has this content. 0 if 'content' is NULL. */
unsigned registry_legacy(const struct registry *registry, const struct registry_unit *unit,
                         const struct registry_content *content);

/* Whether the content must not start where systemd prefers a file of the host. */
bool registry_refuses_host_file(const struct registry *registry, const struct registry_unit *unit,
                                const struct registry_content *content);

/* For the leader: sets the rules that the change's text inherits. */
void registry_legacy_describe(const struct registry *registry, Fleet__UnitChange *change);

/* The level has risen from 'before'. */
void registry_legacy_mark(struct registry *registry, unsigned before);
