/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the health checker (checker.c) to the written unit. Pure. */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step health_step;
