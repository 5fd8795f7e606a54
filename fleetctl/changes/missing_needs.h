/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the Needs= of local unit files with the services and jobs that these files provide. */
#pragma once

#include <stdbool.h>

#include "fleetctl/changes/apply_files.h"

/* Whether a file has a need that none of the files provides. */
bool missing_needs_exist(const struct apply_files *files);

/* Prints an error, and returns false, if a Needs= names one of the files and that is no job. With 'warns',
 * also warns of each need that no file provides. A cluster does that itself, because it knows the stored
 * units. */
bool missing_needs_check(const struct apply_files *files, bool warns);
