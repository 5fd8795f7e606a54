/* SPDX-License-Identifier: Apache-2.0 */
/* New content without a reload of systemd. systemd forgets a stopped unit to which nothing refers, and reads
 * the unit's file again when it is started (systemd.unit(5), "Unit garbage collection"). A reload reads the
 * files of all units of the host instead. So a running service with new content is stopped and started, if
 * that does what a reload and a restart would do:
 *
 * 1. No unit would stop, start or stay down because this one stops: none requires it, triggers it, or is
 *    named by it. Nor does the service keep anything over a restart, such as file descriptors.
 * 2. systemd can load the new content, and a start of it needs no other unit. Otherwise a restart would be
 *    refused, and the old process would run on. To find out, systemd loads the content under another name.
 * 3. No other file on this host adds to the unit or replaces it.
 *
 * Between the stop and the start the unit's record is "halfway" (state_file.h). If fleetd ends there, the
 * next one starts the unit, even without a leader. */
#pragma once

#include "fleetd/agent/state.h"

/* The name under which systemd tries the unit's new content; NULL: the unit's name is invalid. The caller
 * owns it. */
char *systemd_trial_name(const char *unit);

/* Finds out whether the unit may be unloaded, and sets its 'unload'. */
void systemd_examine_unit(struct agent *agent, struct local_unit *unit);

/* Stops the unit, to start it with its new content. */
void systemd_unload_unit(struct agent *agent, struct local_unit *unit);

/* fleetd ends: systemd starts the units that are halfway. */
void systemd_start_halfway(struct agent *agent);
