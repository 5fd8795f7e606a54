/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the project's application in the cluster. Its directory there is FILE/PROJECT or
 * FILE/PROJECT/PREVIEW. */
#pragma once

#include "fleetctl/compose/state.h"

/* The part of an application's directory behind its Compose file; NULL: it is from a directory of units. */
const char *compose_suffix_of(const char *directory);

/* Marks the stored units of the project. Adds a claim to the edit if they are another application's, and a
 * twin if the project was renamed. */
void compose_find_application(struct compose *c);
