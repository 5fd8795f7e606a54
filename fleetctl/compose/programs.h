/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the database in an image, and its major version: by the tag of a pulled image, and by the variables
 * and labels that a built one inherits. The project only keeps the texts. Pure. */
#pragma once

#include "fleetctl/compose/edit.h"
#include "fleetctl/convert/project.h"

/* Whether a variable or flag with this name sets a program's data directory, as PGDATA does. */
bool programs_names_data(struct project *p, const char *name);

/* Records the database and the data directories of a built image in its unit. 'settings' is the image's
 * "Config". */
void programs_record_image(struct project *p, const json_t *settings, struct unit_file *unit);

/* The program of a container, with its major version: "postgres:17". */
const char *programs_of_unit(struct project *p, const struct compose_unit *unit);

/* Whether another major version of the program may not read its data. */
bool programs_is_database(const char *program);
