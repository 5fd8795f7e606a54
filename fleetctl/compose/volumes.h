/* SPDX-License-Identifier: Apache-2.0 */
/* Podman cannot change a volume that exists. */
#pragma once

#include "fleetctl/compose/state.h"

/* Gives each volume its stored file, whose owner may be from an import. Objects to other driver_opts. Comes
 * before the results are written. */
void compose_keep_volumes(struct compose *c);
