/* SPDX-License-Identifier: Apache-2.0 */
/* Completes the edit: asks the cluster all that the guards need to know, and judges nothing. */
#pragma once

#include "fleetctl/compose/state.h"

/* Comes after the units are built. Replaces the unchanged ones by the stored ones. A request that fails sets
 * 'result', and the edit is then incomplete. */
void compose_survey(struct compose *c);
