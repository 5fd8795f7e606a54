/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the step that gets the unit's image (state.h).
 *
 * If the image has a tag and the leader has sent no digest, the host pulls the tag, reports the digest, and
 * waits. It runs only a digest that the leader has sent, because another host may have reported first. */
#pragma once

#include "fleetd/agent/containers/state.h"

enum prepare_result container_get_image(struct preparation *p, struct container_state *state);
