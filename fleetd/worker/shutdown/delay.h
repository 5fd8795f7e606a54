/* SPDX-License-Identifier: Apache-2.0 */
/* When this host is shut down or rebooted through systemd-logind, its units move first. The shutdown waits
 * (logind.h) until the leader has moved all units that fit elsewhere (fleetd/scheduler/drains/shutdown.c), or
 * until logind's timeout.
 *
 *      UP --logind: shutdown begins--> WAITING --ready, no leader, timeout--> LET_GO
 *       ^------------------- logind: cancelled -----'---------------------------'
 *
 * If logind does not wait, the state is LET_GO at once. While the state is not UP, the leader gives this host
 * no new units. The state is not stored: each session begins with it, and a reboot resets it. A leader that
 * is shut down leads on while it waits, since another leader could not move its units sooner. */
#pragma once

#include <stdbool.h>

struct worker;
struct shutdown_delay;

/* Reads the option "drain_on_shutdown", as does shutdown_delay_configure() after a change. */
struct shutdown_delay *shutdown_delay_new(struct worker *worker);
void shutdown_delay_configure(struct shutdown_delay *down);

/* Returns what a new session must tell the leader: whether this host is being shut down. */
bool shutdown_delay_opening(struct shutdown_delay *down);
/* Events of the session: it was accepted ('moves': the leader moves units off hosts that are shut down), it
 * has ended, and the leader says that nothing is left here that can move. */
void shutdown_delay_accepted(struct shutdown_delay *down, bool moves);
void shutdown_delay_session_lost(struct shutdown_delay *down);
void shutdown_delay_ready(struct shutdown_delay *down);

/* Lets the shutdown go on. Frees itself later, from the loop. */
void shutdown_delay_close(struct shutdown_delay *down);
