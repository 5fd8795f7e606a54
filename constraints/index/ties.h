/* SPDX-License-Identifier: Apache-2.0 */
/* The ties between units: each unit's peers (MachineOf=) and followers, and each timer's service. Units whose
 * ties change are added to the cluster's 'affected'. Internal to constraints/.
 *
 * A timer goes where the unit is that it starts, as if it had that in its MachineOf. But no user has asked
 * for this tie, so it gives way: a timer that does not fit there goes elsewhere, and one that has a
 * MachineOf, or is in one, has no such tie. While that unit has no machine, the timer gets none. */
#pragma once

#include "constraints/cluster.h"

/* The ties that the unit's own options make. */
void ties_add_unit(struct cluster *c, uint32_t unit);
void ties_remove_unit(struct cluster *c, uint32_t unit);
/* Renews the ties of the units that name this one, because it has come, gone or changed. */
void ties_renew(struct cluster *c, const char *name);
void ties_done(struct cluster *c);
