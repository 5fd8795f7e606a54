/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the database in an image, and its major version: by the tag of a pulled image, and by the variables
 * and labels that a built one inherits. */
#pragma once

#include "fleetctl/compose/state.h"

/* Whether a variable or flag with this name sets a program's data directory, as PGDATA does. */
bool compose_names_data(struct project *p, const char *name);

/* Records the database and the data directories of a built image in its unit. */
void compose_record_image(struct compose *c, const struct compose_unit *new);

/* Objects if the new unit's program may not read the data of the old one. */
void compose_check_program(struct compose *c, const struct compose_unit *old, const struct compose_unit *new);
