/* SPDX-License-Identifier: Apache-2.0 */
/* The converter and the checks of units speak of unit files. The user of a Compose file has none. */
#pragma once

#include "fleetctl/convert/project.h"

/* The caller owns the result. A message about a generated file gets the line and the name of the
 * service instead, and has keys of x-fleet instead of options. */
char *compose_reword(const char *message, struct project *p);
