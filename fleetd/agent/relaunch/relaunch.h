/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a launched service again that systemd's Restart= has left down (rules.h). It needs no leader.
 *
 *      up --the service exits--> survey --no cause--> stays down until a user starts it
 *       ^                          | a cause
 *       |                          v
 *       '--start-- survey <---- pause, each twice as long --a stop on the host--> stays down
 *                    '--a requirement is away--^
 *
 * The backoff is reset when the service has been active for RELAUNCH_STEADY_MS. */
#pragma once

#include "fleetd/agent/state.h"

#define RELAUNCH_STEADY_MS 10000u

/* Takes the unit's next step. Call it before the unit is planned. */
void relaunch_review(struct agent *agent, struct local_unit *unit);

/* The text for UnitReport.relaunch. The caller owns it. */
char *relaunch_text(const struct local_unit *unit);

/* ---- events ---- */

/* systemd has signalled the states that the unit has now. 'began_us': when it has left "inactive" or
 * "failed". */
void relaunch_note_states(struct agent *agent, struct local_unit *unit, uint64_t began_us, bool has_job);
/* Any job of the unit has ended. */
void relaunch_note_job(struct agent *agent, struct local_unit *unit, const char *result);
/* Any unit of the host is active. */
void relaunch_note_active(struct agent *agent, const char *name);
/* The agent is about to request a start. */
void relaunch_note_request(struct agent *agent, struct local_unit *unit);
/* systemd has accepted that. The caller saves the record. */
void relaunch_note_start(struct local_unit *unit);
void relaunch_connection_lost(struct local_unit *unit);
