/* SPDX-License-Identifier: Apache-2.0 */
/* The option --revision, and the unit files of earlier revisions. */
#pragma once

#include "fleetctl/ctl.h"

#define REVISION_NEWEST 0u

/* Reads "N", or with 'count' 2 also "N..M" and the option given twice. A missing second number is
 * REVISION_NEWEST. Returns CTL_EXIT_DONE, or prints an error. */
int revisions_parse(const struct ctl_options *o, unsigned *ret, size_t count);

/* Reads the unit file of a revision; of a replica, that of its template. *number becomes the real number. The
 * caller owns *ret. Returns an enum ctl_exit, and prints errors. */
int revisions_read(struct ctl *ctl, const char *name, unsigned *number, char **ret);
