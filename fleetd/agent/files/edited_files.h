/* SPDX-License-Identifier: Apache-2.0 */
/* Unit files that somebody on this host has changed. The host runs what the cluster stores, so the cluster's
 * content is written again. Files are compared after each reload of systemd and before a start. Running
 * processes are left alone, except one that was started while systemd had loaded the changed file: it counts
 * as a process of an older content, and is restarted. */
#pragma once

#include "fleetd/agent/state.h"

/* Writes the unit's file and drop-in again if they were changed. Returns 1 if one was written, 0 if both were
 * intact, or a negative errno. */
int agent_edit_undo(struct agent *agent, struct local_unit *unit, struct err *err);

/* Calls agent_edit_undo() once after each reload of systemd, and logs an error. Marks a unit for a restart if
 * it runs without the drop-in of its lease. */
void agent_edit_check(struct agent *agent, struct local_unit *unit);

/* Logs that the file of the unit or template 'name' was changed, and what to do instead. 'verb' is the
 * command of fleetctl that changes it; 'more' is appended to the first sentence. */
void agent_edit_log(const struct agent *agent, const char *name, const char *verb, const char *more);
void agent_edit_log_unit(const struct agent *agent, const struct local_unit *unit, const char *more);

/* systemd reports the state 'active', which the unit does not have yet. If the unit starts while systemd has
 * loaded a changed file, it needs a restart later. */
void agent_edit_note_start(struct agent *agent, struct local_unit *unit, enum active_state active);
