/* SPDX-License-Identifier: Apache-2.0 */
/* Machines that are being shut down: their units leave first, as from a machine that is drained (drain.h),
 * while the machine delays its shutdown. EFFECT_SHUTDOWN_READY tells it that it need not wait any longer. The
 * states are in machines.h. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The host says whether it is being shut down, and how much longer it waits (0: unknown). */
void scheduler_shutdown_set(struct scheduler *scheduler, struct host *host, bool begins, uint64_t wait_ms);
/* The host says that systemd is stopping all units. Only switchovers (mirrors/switchover.h) delay it now. */
void scheduler_shutdown_set_stopping(struct scheduler *scheduler, struct host *host);
/* Before decisions are made: moves hosts from BEGUN to MOVING, and checks whether most machines are being
 * shut down. */
void scheduler_shutdown_update(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_shutdown_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
/* After decisions were made: adds an EFFECT_SHUTDOWN_READY for each host that nothing more can leave. */
void scheduler_shutdown_release(struct scheduler *scheduler, struct effects *out);
