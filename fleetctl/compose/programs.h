/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the database in a built image, by the variables and labels that the image inherits.
 * units/quadlet/databases.h reads the record. The project only keeps the texts. Pure. */
#pragma once

#include "fleetctl/compose/edit.h"
#include "fleetctl/convert/project.h"

/* Records the database and the data directories of a built image in its unit. 'settings' is the image's
 * "Config". */
void programs_record_image(struct project *p, const json_t *settings, struct unit_file *unit);
