/* SPDX-License-Identifier: Apache-2.0 */
/* The table of the steps of the prepare phase. */
#pragma once

#include "fleetd/agent/prepare/step.h"

/* In the order in which they run; NULL after the last one. */
const struct prepare_step *prepare_step_at(size_t index);
