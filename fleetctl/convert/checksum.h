/* SPDX-License-Identifier: Apache-2.0 */
/* The checksum of a service's input. Units store it, so the hashed text must never change
 * (docs/design/compose.md). It has no secret value, no path of this computer, and no line of a unit. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Sets the service's 'checksum'. Comes after its keys are converted. */
void checksum_compute(struct draft *d);
