/* SPDX-License-Identifier: Apache-2.0 */
/* systemd's signals: ends of jobs, changes of state, reloads. A signal stores a fact about one of our units,
 * and does nothing else. Signals about the host's other units are dropped once their name is read. */
#pragma once

#include "fleetd/agent/state.h"

/* Subscribes to the signals on a new connection. Returns a negative errno on failure. */
int systemd_signals_match(struct agent *agent, sd_bus *sd);

/* Asks how a failed service has ended, if the agent has missed the signal: fleetd was not running then. */
void systemd_recall_exit(struct agent *agent, const struct local_unit *unit);
