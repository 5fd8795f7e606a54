/* SPDX-License-Identifier: Apache-2.0 */
/* The step that keeps a sticky unit from starting without its state. systemd would create the missing
 * directory, and the unit would begin with no data (docs/design/local-state.md). */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step state_check_step;
