/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the step that give credentials to a container as Podman secrets (state.h).
 *
 * Each value of each unit is a secret of its own, with the driver "shell": Podman stores only a command that
 * prints the credential's file in /run (credentials/values.h). So no secret is ever replaced, and a running
 * container keeps its value. */
#pragma once

#include "fleetd/agent/containers/state.h"

/* Sets the state's 'secrets' from the result of the step "credentials". */
enum prepare_result container_name_secrets(struct preparation *p, struct container_state *state);

/* Makes them, and checks that Podman has the unit's other secrets. */
enum prepare_result container_make_secrets(struct preparation *p, struct container_state *state);
