/* SPDX-License-Identifier: Apache-2.0 */
/* The step of the prepare phase for DynamicPort=yes (docs/design/discovery.md). A unit keeps its ports
 * while it is on this host, also over updates. */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_ports_step;

/* Within a step: gives each announced port that 'map' lacks a free port, and names all as tokens. */
enum prepare_result ports_complete(struct preparation *p, struct agent_ports *map);
