/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a Compose file into the files of a unit directory (docs/design/containers.md). It reads only through
 * the project's function, and writes nothing. */
#pragma once

#include "fleetctl/convert/project.h"

/* Fills the project's results. 'file_name' is in the project's directory. */
void compose_convert(struct project *p, const char *file_name);
void compose_done(struct project *p);
