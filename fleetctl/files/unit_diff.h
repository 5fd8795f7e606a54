/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the differences of two revisions of a unit: of the unit file, and of the files below %Y/. */
#pragma once

#include "fleetctl/ctl.h"
#include "fleetctl/files/local_tree.h"

#define DIFF_SAME   0 /* The exit codes of diff(1). */
#define DIFF_OTHER  1
#define DIFF_FAILED 2

struct diff_side {
    const char *label;             /* Of the unit file. */
    const char *text;              /* The serialised unit file; "": there is none. */
    const struct local_tree *tree; /* NULL or empty: the files are in the cluster. */
};

/* Returns an exit code of diff(1). */
int unit_diff_print(struct ctl *ctl, const struct diff_side *before, const struct diff_side *after);
