/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of members that several verbs need. */
#pragma once

#include <stdint.h>

#include "fleetctl/ctl.h"

/* Takes a machine that will leave the cluster out of consensus, and waits until that is done. 'leaves'
 * false: takes this back, without waiting. Returns an enum ctl_exit. */
int members_retire(struct ctl *ctl, const char *machine_id, bool leaves, uint64_t wait_ms);
