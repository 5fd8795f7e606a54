/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the registry that a sticky unit has started on its machine. From then on its state directories must
 * exist there, and a unit that was only loaded has a home (docs/design/local-state.md). */
#pragma once

#include "fleetd/scheduler/state.h"

/* systemd reports a service as active before it has created the directories, and may fail before that. */
#define HOME_USE_MS 1000u

void scheduler_record_home_uses(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_home_uses_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_home_uses(struct scheduler *scheduler);
