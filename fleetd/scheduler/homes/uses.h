/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the registry that a sticky unit has started on its machine. From then on its state directories must
 * exist there, and a unit that was only loaded has a home (docs/design/local-state.md). */
#pragma once

#include "fleetd/scheduler/state.h"

/* systemd reports a service as active before it has created the directories, and may fail before that. */
#define HOME_USE_MS 1000u

extern const struct unit_batch home_uses_batch;
