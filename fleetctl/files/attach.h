/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a local unit as "start", "submit" and "apply" send it, with the files that it names. */
#pragma once

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* Reads the unit 'name' like dropin_files_read_unit(), reads the files that it names into its tree, sets its
 * manifest and hash, and checks it. If only the first step succeeds, the caller still gets and owns *ret.
 *
 * Versions without files accepted any use of %Y. So an error of local_tree_read() is only a warning if the
 * cluster has stored the unit in that way, or cannot have files yet. */
int files_read_unit(struct ctl *ctl, const char *path, const char *name, const struct strlist *links,
                    struct local_file **ret, struct err *err);
