/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether the cluster's unit may use its name on this host. It may not if the host uses a unit of its
 * own with that name (host_unit.h), unless both have the same content or the cluster's [X-Fleet] says
 * OverrideHostUnit=yes. A file in /etc, which systemd prefers, is an administrator's version of the cluster's
 * unit if the host does not use it (fleet.unit(5), REPLACING). The question is asked before the unit's file
 * is written for the first time, and never for a unit that is already here. If the host's unit was running,
 * that is recorded: it is started again when the cluster's unit is removed. */
#pragma once

#include "fleetd/agent/state.h"

/* Whether the unit's file may be written now. If not, the unit has an error, or systemd must be asked first
 * for the state of the host's unit. */
bool agent_claim(struct agent *agent, struct local_unit *unit);
