/* SPDX-License-Identifier: Apache-2.0 */
/* The guards object to an edit unless each place of data keeps its writers, each writer finds it as before,
 * and its secrets and protections stay (docs/design/compose.md). They compare units, so they hold for any
 * edit that has such an effect. They ask nobody, and print nothing. Pure.
 *
 * A new guard needs a function, a row in guards.c, and rows in tests/unit/fleetctl/test-compose-guards.c. */
#pragma once

#include "fleetctl/changes/findings.h"
#include "fleetctl/compose/edit.h"

enum guards_phase {
    GUARDS_OF_FILE,  /* These need only the edit's secrets and volumes, so no build comes before them. */
    GUARDS_OF_UNITS, /* These need all of it. */
};

/* Appends the findings of the guards of this phase. */
void guards_judge(const struct edit *edit, enum guards_phase phase, struct findings *ret);

/* The name of each guard in turn, as in its findings; NULL: there are no more. */
const char *guards_name(size_t index);
