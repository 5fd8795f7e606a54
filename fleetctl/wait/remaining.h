/* SPDX-License-Identifier: Apache-2.0 */
/* Before a template is scaled down, the replicas that remain must be active. */
#pragma once

#include "fleetctl/changes/change.h"
#include "fleetctl/ctl.h"

/* Whether the last request was refused because they are not. */
bool remaining_are_down(const struct ctl *ctl);

/* Starts the replicas that this refusal of 'request' names, and watches them for their UpdateWatchSec=.
 * Prints what fails. Returns an enum ctl_exit: CTL_EXIT_DONE if the request can be repeated. */
int remaining_start(struct ctl *ctl, const struct change_request *request);
