/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the step that concern Podman's volumes and networks (state.h). */
#pragma once

#include "fleetd/agent/containers/state.h"

/* Podman would create a missing volume, so a sticky unit would start without its data. */
enum prepare_result container_check_volumes(struct preparation *p, struct container_state *state);

/* Runs the services of the unit's .network and .volume files. They change nothing that exists. */
enum prepare_result container_make_resources(struct preparation *p, struct container_state *state);
