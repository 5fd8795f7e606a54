/* SPDX-License-Identifier: Apache-2.0 */
/* The names in the x-fleet of a preview. They get the prefix by the rules for a directory (units/prefix/), so
 * a preview joins no service of its original, and sets none of its credentials. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Whether a service of the file announces this name in its x-fleet. */
bool preview_owns_service(struct project *p, const char *name);

/* The value of the option as the preview has it; outside of a preview, the same value. */
const char *preview_rename(struct draft *d, const char *option, const char *value);
