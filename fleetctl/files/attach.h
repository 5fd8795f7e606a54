/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the files that a local unit file names a part of it. */
#pragma once

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* Reads the files into unit->tree, and sets the unit's manifest and hash. 'name' is the unit's.
 *
 * Versions without files accepted any use of %Y. So an error is only a warning if the cluster has stored the
 * unit in that way, or cannot have files yet. Otherwise this fails like local_tree_read(). */
int files_attach(struct ctl *ctl, struct local_file *unit, const char *name, struct err *err);
