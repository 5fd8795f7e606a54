/* SPDX-License-Identifier: Apache-2.0 */
/* Objects to an edit unless each place of data keeps its writers, each writer finds it as before, and its
 * protections stay. It compares units, so it holds for any edit that has such an effect. */
#pragma once

#include "fleetctl/compose/state.h"

/* Comes after compose_find_application() and compose_keep(). */
void compose_guard(struct compose *c);
