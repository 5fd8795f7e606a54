/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of the prepare phase for DynamicPort=yes and AllPorts=yes (docs/design/discovery.md). A unit
 * keeps its ports while it is on this host, also over updates. */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_ports_step;
/* Comes after the container's step, which knows the image. Its tokens are those of PORTS_STEP, too. */
extern const struct prepare_step prepare_all_ports_step;

/* Within a step: gives each announced port that 'map' lacks a free port, and names all as tokens. */
enum prepare_result ports_complete(struct preparation *p, struct agent_ports *map);

/* The same for the ports that AllPorts=yes needs, if the unit has that option. */
enum prepare_result ports_complete_unannounced(struct preparation *p, struct agent_ports *map);
