/* SPDX-License-Identifier: Apache-2.0 */
/* The watcher (data/watch-fleet-state@.service) runs while any unit that writes some mirrored data does. It
 * judges the data before the first unit can write, and takes its inventories after the last one has stopped.
 * In between, its heartbeat records until when units have run, in case the power fails. */
#pragma once

#include "base/err.h"

#define WATCHER_OPTION "--watch" /* With a state_watch_key(). */
#define WATCHER_END_OPTION \
    "--end-watch" /* With the last heartbeat. Standard input is the locked directory. */

/* The process exits when the units may start, and a child goes on. That one ends as 'program'. */
int watcher_run(const char *program, const char *key, struct err *err);
int watcher_end(const char *heartbeat, struct err *err);

/* For units that were started before their data had a mirror. If none runs, systemd stops it at once. */
void watcher_start(const char *key);
void watcher_kill(const char *key);
