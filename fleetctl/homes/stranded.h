/* SPDX-License-Identifier: Apache-2.0 */
/* Names the sticky units that a machine takes with it. */
#pragma once

#include "fleetctl/ctl.h"

/* Prints the command for each unit whose home is this lost or removed machine. Prints nothing if the cluster
 * cannot tell. */
void stranded_print(struct ctl *ctl, const char *machine_id);
