/* SPDX-License-Identifier: Apache-2.0 */
/* "fleetctl status" without a unit: the status of the cluster. */
#pragma once

#include "fleetctl/ctl.h"

/* Prints it as text or JSON. Returns an enum ctl_exit. */
int overview_print(struct ctl *ctl);
