/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the notes of ended runs (run_files.h) in a thread, one after the other: a slow disk must not stop
 * the event loop. Errors are logged. */
#pragma once

#include "fleetd/agent/state.h"

void run_disk_write(struct agent *agent, const struct agent_run *run);
void run_disk_sync(struct agent *agent, const char *invocation);
void run_disk_remove(struct agent *agent, const char *invocation);

/* Whether the thread has work. Then agent_close() waits for agent_part_closed(). */
bool run_disk_is_busy(const struct agent *agent);
