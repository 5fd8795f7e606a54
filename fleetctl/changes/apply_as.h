/* SPDX-License-Identifier: Apache-2.0 */
/* "apply --as=NAME DIR" makes a separate application of a directory (docs/design/rollouts.md). */
#pragma once

#include "fleetctl/changes/apply_files.h"
#include "units/prefix/names.h"
#include "units/prefix/shared.h"

/* All zero before apply_as_begin(). */
struct apply_as {
    struct ctl *ctl;
    struct prefix_names names;
    struct name_set credentials; /* Those that the original names. */
    struct name_set resources;   /* Of the original (units/prefix/leaks.h). */
    struct name_set seen;        /* Files that were searched, and lines that were printed. */
    struct shared_view view;     /* Of the unit that is being renamed. */
    bool needs_cluster;
    bool has_failed;
};

/* Refuses a value of --as that cannot be a prefix: -EINVAL. */
int apply_as_check_name(const char *name, struct err *err);

/* Checks the arguments, reads the original, and begins the overlay. 'needs_cluster': if it does not tell its
 * DNS domain, that is an error. */
int apply_as_begin(struct apply_as *as, struct ctl *ctl, const struct strlist *args, bool needs_cluster,
                   struct err *err);

/* Renames the units that were read since. Prints all that would reach the original, and then returns -EINVAL.
 */
int apply_as_rename(struct apply_as *as, struct apply_files *files);

/* The overlay stays, for the upload. */
void apply_as_done(struct apply_as *as);
