/* SPDX-License-Identifier: Apache-2.0 */
/* Podman cannot change a volume that exists. */
#pragma once

#include "fleetctl/compose/state.h"

/* Adds the stored volumes to the edit. Gives each its stored file, whose owner may be from an import, unless
 * it gets other driver_opts. Comes before the results are written. */
void compose_keep_volumes(struct compose *c);
