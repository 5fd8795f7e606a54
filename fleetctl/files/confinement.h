/* SPDX-License-Identifier: Apache-2.0 */
/* Which files of this computer a Compose file or a unit may make fleetctl read. It never gets the environment
 * of a process, which may have the key of a CI job. "diff --no-build" is for untrusted branches, and its
 * output shows the files that it reads. So that command may read only the files in the checkout.
 *
 * Like an overlay, the confinement holds for the whole process. */
#pragma once

#include <stdbool.h>

#include "base/str.h"

/* No file reads such a variable, and no builder gets it. */
#define OWN_VARIABLES_PREFIX "FLEETCTL_"
#define OWN_VARIABLE_REFUSAL "belongs to fleetctl, and no file may read it: use a variable with another name"

/* Confines the process to the checkouts of these files and directories. Outside git, that is the directory
 * itself, or the one that has the file. */
void confinement_begin(const struct strlist *args);

/* Adds a directory that fleetctl has written itself. */
void confinement_allow(const char *directory);

/* Why the file may not be read, with a remedy; NULL: it may. 'real' has no links. Static. */
const char *confinement_refusal(const char *real);
