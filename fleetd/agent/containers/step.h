/* SPDX-License-Identifier: Apache-2.0 */
/* The step of the prepare phase for .container and .pod files (docs/design/containers.md). */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_container_step;

void containers_start(struct agent *agent, const struct agent_config *config);

/* Does what is due apart from the preparations. Returns when more is due at the latest; UINT64_MAX: never. */
uint64_t containers_advance(struct agent *agent);

/* Call it when no preparation is left. Tasks keep running for the next fleetd. */
void containers_close(struct agent *agent);
