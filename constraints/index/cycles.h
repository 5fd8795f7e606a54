/* SPDX-License-Identifier: Apache-2.0 */
/* Circles of Replaces=. A unit drives away the units that it replaces, and those take their followers along.
 * If that leads back to the first unit, there would be no end to it, so Replaces does not count within such a
 * circle. Internal to constraints/. */
#pragma once

#include "constraints/cluster.h"

/* Sets 'circle' of the units with a Replaces=, and of those that these can drive away, and lists them in the
 * cluster's 'circled'. A unit that replaces another one gets a greater number, unless both are in a circle.
 */
void circles_find(struct cluster *c);
