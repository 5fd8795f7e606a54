/* SPDX-License-Identifier: Apache-2.0 */
/* Shares: the messages that tell each machine which units to run, and which to let go of. The first share of
 * a session names all units of the machine; the following ones name what has changed. A unit that the machine
 * is to run is left out until nothing is in its way; scheduler_holder() and the functions below say what is.
 */
#pragma once

#include "fleetd/scheduler/state.h"

/* A session was opened: sends the first share, or holds it back until a decision has been made. */
void scheduler_begin_shares(struct scheduler *scheduler, struct host *host, struct effects *out);
/* Sends the first shares that were held back, except those whose decision is still in flight. */
void scheduler_send_held_shares(struct scheduler *scheduler, struct effects *out);
/* Sends each host what has changed for the marked units. */
void scheduler_update_shares(struct scheduler *scheduler, struct effects *out);

/* Marks the units that the host is to have and that are not assigned to it yet. */
void scheduler_mark_unassigned(struct scheduler *scheduler, struct host *host);

/* ---- what a unit waits for that is not on its host yet ---- */

/* The unit from its MachineOf that must be assigned to the host first, so that systemd there knows what the
 * unit requires; NULL: none. */
const char *scheduler_awaited_peer(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit);

/* A unit that names this one in its MachineOf, is to be on the host, too, and that *ret_holder must let go of
 * first; or such a follower of a follower. Both are assigned together, for the unit may need its follower to
 * start, as a timer needs its service. NULL: none, or nobody knows when the holder will let go. */
const char *scheduler_awaited_follower(const struct scheduler *scheduler, const struct host *host,
                                       const struct registry_unit *unit, const struct host **ret_holder);

/* A unit that the host still stops, and that conflicts with this one or has its port; NULL: none. */
const char *scheduler_awaited_conflict(const struct host *host, const struct registry_unit *unit);
