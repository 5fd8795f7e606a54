/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the values of a service's env_file with those of its stored unit. They are in no checksum, and no
 * message shows one. */
#pragma once

#include "fleetctl/compose/state.h"

/* Whether the stored unit was made from the same input, also by a version that has kept no value private. */
bool private_values_match(const struct compose_unit *old, const struct compose_unit *new);

/* Adds to a renewed unit what the guards of its data must know of these values. */
void private_values_record(const struct compose_unit *new);

/* Names the variables that change, and the services whose values are still public. Comes when 'is_kept' is
 * final. */
void private_values_explain(struct compose *c);

/* Names the values that a preview's unit shares with its original. It may make a request. */
void private_values_compare_original(struct compose *c, const struct compose_unit *new);
