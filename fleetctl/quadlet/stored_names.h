/* SPDX-License-Identifier: Apache-2.0 */
/* From the name of a Quadlet file to the stored unit. */
#pragma once

#include "fleetctl/ctl.h"

/* The unit that an argument names. Like unit_name_mangle(), but "web.container" and "shop.pod" mean the units
 * of these files. Only for such an argument, the cluster is asked. The caller owns the name. */
char *stored_names_unit(struct ctl *ctl, const char *arg);
