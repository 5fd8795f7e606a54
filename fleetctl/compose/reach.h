/* SPDX-License-Identifier: Apache-2.0 */
/* Compares whom the stored units reach with what the file's networks say. A container gets its names at its
 * start, so a unit that is kept (keep.h) may differ from the file. */
#pragma once

#include "fleetctl/compose/state.h"

/* Whether an edit has taken a service of the file out of the unit's reach. A unit without AllPorts= does not
 * count: an earlier version, which ignored the networks, may have written it. */
bool reach_is_withdrawn(struct compose *c, const struct compose_unit *old, const struct compose_unit *new);

/* Names the reach that a service loses, and that which a kept one lacks or has in excess. Comes before the
 * kept units get their stored files. */
void reach_explain(struct compose *c, bool is_edited);
