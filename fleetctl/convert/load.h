/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a Compose file of this computer. */
#pragma once

#include "fleetctl/convert/compose.h"

/* Sets the project's members for the input, and converts it. The caller may have set 'urls' and 'output'.
 * The result has what Docker knows of the project and of the computer's proxy. */
void compose_load(struct project *p, const char *path);

/* Writes all results or none into 'directory', which ends in a slash. Prints its error. */
bool compose_write(struct project *p, const char *directory);
