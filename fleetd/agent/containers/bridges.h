/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the step that asks Podman for the names of its bridges (state.h). The rules for private ports
 * tell this host's containers from other hosts by these names. */
#pragma once

#include "fleetd/agent/containers/state.h"

enum prepare_result container_find_bridges(struct preparation *p, struct container_state *state);
