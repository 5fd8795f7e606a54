/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a local unit as "start", "submit" and "apply" send it, with the files that it names. */
#pragma once

#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* Reads the unit 'name' like dropin_files_read_unit(), reads the files that it names into its tree, sets its
 * manifest and hash, and checks it. Messages about it have the 'notation'. If only the first step succeeds,
 * the caller still gets and owns *ret.
 *
 * Versions without files accepted any use of %Y. So an error of local_tree_read() is only a warning if the
 * cluster has stored the unit in that way, or cannot have files yet.
 *
 * Starts no program: an image that is to be built has a placeholder, and is in the unit's 'orders'. */
int files_read_unit(struct ctl *ctl, const char *path, const char *name, const struct strlist *links,
                    const struct notation *notation, struct local_file **ret, struct err *err);

/* Gets the images that the unit has ordered, and replaces it by a new reading, which has them. 'mode' and
 * 'as' are for builds_fill(). *unit is valid also after an error. */
int files_build_unit(struct ctl *ctl, const char *name, const struct strlist *links, enum builds_mode mode,
                     const char *as, struct local_file **unit, struct err *err);

/* Both steps, for the commands that take single files. */
int files_read_and_build(struct ctl *ctl, const char *path, const char *name, enum builds_mode mode,
                         struct local_file **ret, struct err *err);
