/* SPDX-License-Identifier: Apache-2.0 */
/* The arguments of "fleetctl rollback" in a message for people. The caller owns each result. Pure. */
#pragma once

#include "raftstore/registry/releases/releases.h"

/* "shop/". It is the ID with a slash if the name is ambiguous, or if a shell would change it. */
char *release_application_argument(const struct registry *registry, const struct registry_release *release);

/* What takes the unit's newest file back: its application, if that file came with the newest release, and
 * otherwise the unit's name. The rollback of the application would then undo something else. It is also the
 * unit's name unless that rollback is known to pass. */
char *release_rollback_argument(const struct registry *registry, const struct registry_unit *unit);

/* If the unit's data may be why its rollout fails: the command that takes the data back. Otherwise NULL. The
 * caller owns it. */
char *release_way_back_for_data(const struct registry *registry, const struct registry_unit *unit);

/* The reason for the pause of the unit's rollout. That of a failed rollback beside data says what may help.
 * The caller owns it. */
char *release_explain_failure(const struct registry *registry, const struct registry_unit *unit,
                              const char *failure);
