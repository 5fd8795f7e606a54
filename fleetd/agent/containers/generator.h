/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the step that runs the host's Quadlet generator (state.h).
 *
 * The generator orders some arguments at random, and a new version of Podman writes other ones. Neither may
 * restart a container. So the files of each run are kept under the key of their input (input.h) while a unit
 * uses them, and the same input is never translated again. */
#pragma once

#include "fleetd/agent/containers/state.h"

enum prepare_result container_generate(struct preparation *p, struct container_state *state);

/* Reads a service that the generator has made of the state's input. The caller owns *ret. */
int container_read_generated(const struct preparation *p, const struct container_state *state,
                             const char *service, struct unit_file **ret, struct err *err);

/* 'used' has the tokens of the step. */
void container_collect_generated(struct agent *agent, const struct strlist *used);
