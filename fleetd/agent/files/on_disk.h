/* SPDX-License-Identifier: Apache-2.0 */
/* Adopts, writes and removes the files of a unit on this host: its unit file and its drop-ins. */
#pragma once

#include "fleetd/agent/state.h"

/* Adds a unit that was on this host before fleetd started. 'text' is NULL if its file is missing. */
void agent_unit_adopt(struct agent *agent, const char *name, const char *text, size_t size);

/* Writes the wanted revisions and the drop-ins. Overwrites the array. */
void agent_units_write(struct agent *agent, struct local_unit **units, size_t count);

/* Writes the unit's drop-in again, with the values that it had. */
void agent_unit_renew_dropin(struct agent *agent, struct local_unit *unit);

/* Writes the variables that the leader has sent, or removes older ones. */
void agent_unit_write_environment(struct agent *agent, struct local_unit *unit);

/* Writes the unit's file again if it was removed. Returns false if the file is there, or its text is
 * unknown. */
bool agent_unit_repair(struct agent *agent, struct local_unit *unit);

/* systemd has disabled the unit: removes its files, unless the unit is wanted again. */
void agent_unit_removed(struct agent *agent, struct local_unit *unit);
