/* SPDX-License-Identifier: Apache-2.0 */
/* The step for ExecPrepare=. The commands run once on each machine for each revision, in a helper. */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_command_step;
