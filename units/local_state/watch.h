/* SPDX-License-Identifier: Apache-2.0 */
/* The names on which the agent, fleet-move and data/watch-fleet-state@.service agree. Pure. */
#pragma once

#include "units/local_state/rules.h"
#include "units/restart.h"

#define STATE_WATCH       "watch-" STATE_GUARD /* So no version restarts a unit that gains or loses it. */
#define STATE_INVENTORIES STATE_ROOT ".fleet-inventories/"

/* For a name of data: the instance of its watcher, and its directory in STATE_INVENTORIES. The caller owns
 * it.
 */
char *state_watch_key(const char *name);
