/* SPDX-License-Identifier: Apache-2.0 */
/* A pass updates a shadow by its roster. It visits only the items that are stale or unsure, their other
 * names, and the directories above them. */
#pragma once

#include "transfer/rounds/roster.h"

/* An item stays stale if its path has got another inode since the last look. Sets *has_links if the pass has
 * touched a file with several names in a known shadow. The errors are those of local_copy.h. */
int roster_copy(struct roster *roster, int data, int copy, bool *has_links, struct err *err);
