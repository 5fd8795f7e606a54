/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the start of a container as timed out, while the container runs on (checks.h). The result becomes
 * "done" if the container passes its check later. */
#pragma once

#include "fleetd/agent/state.h"

/* Whether systemd waits without a limit for the check of this written unit. 'file' may be NULL. */
bool late_start_applies(const struct unit_file *file);

/* "is not healthy after 2min, ...". The caller owns the text. */
char *late_start_text(uint64_t limit_ms);

/* The unit's state or its job may have changed. */
void late_start_review(struct agent *agent, struct local_unit *unit);

/* Returns when the next start is late; UINT64_MAX: none is under way. */
uint64_t late_starts_advance(struct agent *agent);
