/* SPDX-License-Identifier: Apache-2.0 */
/* Warns if Docker's containers were created from other input than the conversion has read: other files, as
 * with "docker compose --file" and "--env-file", variables of a shell, or files that have changed since. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Compares the Compose and environment files, and names the variables that have their defaults. 'top' takes
 * the notes. */
void drift_check_project(struct project *p, struct draft *top);

/* Compares the service's image, user, command, variables and mounts. Comes after keys_convert_volume(). */
void drift_check_service(struct draft *d);
