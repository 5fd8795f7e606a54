/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether the cluster's unit may use its name on this host (fleet.unit(5), UNITS OF THE HOST). It may
 * not if the host uses a unit of its own with that name (host_unit.h), unless both have the same content or
 * the cluster's [X-Fleet] says OverrideHostUnit=yes. That is decided before the unit's file is written for
 * the first time. If the host's unit was running, it is started again when the cluster's unit is removed.
 *
 * A file that systemd prefers, as in /etc, is in the way even if the host does not use it, and at each write
 * and start. Only a revision with LEGACY_HOST_FILE (units/legacy.h) runs from such a file. */
#pragma once

#include "fleetd/agent/state.h"

/* Whether the unit's file may be written now. If not, the unit has an error, or systemd must be asked first
 * for the state of the host's unit. */
bool agent_claim(struct agent *agent, struct local_unit *unit);

/* Whether the unit may be started. If not, it has an error, and a run that goes on is left alone. */
bool agent_claim_start(struct agent *agent, struct local_unit *unit);
