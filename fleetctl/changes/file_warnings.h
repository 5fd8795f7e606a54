/* SPDX-License-Identifier: Apache-2.0 */
/* The warnings about one file of "apply", "diff" or "verify", including those that depend on its timer or
 * service. */
#pragma once

#include <jansson.h>

#include "fleetctl/changes/apply_files.h"

/* The name of the timer's service, or of the service's timer; NULL: the unit is neither. The caller owns it.
 */
char *file_warnings_neighbour(const struct apply_file *file);

/* 'neighbour': the given file of that name; NULL: none. 'said' is as for local_file_warn(). */
void file_warnings_print(const struct apply_file *file, const struct apply_file *neighbour, json_t *said);
