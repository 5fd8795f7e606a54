/* SPDX-License-Identifier: Apache-2.0 */
/* The step that fetches the files of a revision, and those of the templates that it needs
 * (docs/design/files.md). */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_files_step;

/* Returns whether the files of the unit's revision are missing on this host, and then fetches them again. */
bool prepare_files_restore(struct agent *agent, const struct local_unit *unit);
