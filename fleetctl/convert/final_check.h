/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster's own check has the last word on a service, so that exit status 0 means that it accepts the
 * file. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Checks the file 'name' that draft_write() has made. If the cluster would refuse it, adds a blocker at the
 * key that is the cause, and returns false. */
bool final_check(struct draft *d, const char *name);
