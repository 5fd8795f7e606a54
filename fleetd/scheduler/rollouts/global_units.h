/* SPDX-License-Identifier: Apache-2.0 */
/* Global units have one content in the registry, and their rollout goes from machine to machine. So a machine
 * that the rollout has not reached is held back: it keeps the content that it has. Its generation is then the
 * one before the unit's, which differs from all that it was told, and from what it is told later. */
#pragma once

#include "fleetd/scheduler/state.h"

bool scheduler_holds_back(const struct host *host, const struct registry_unit *unit);

/* The generation that the host is to have of the unit. */
uint64_t scheduler_generation_on(const struct host *host, const struct registry_unit *unit);
