/* SPDX-License-Identifier: Apache-2.0 */
/* The lines of a unit that give its container access to its machine. The key that warns of such a line also
 * marks it, so the guard of "apply" objects to exactly what "convert" warns of. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Marks the lines that the draft has got since the section had 'first' ones. 'what' is the key or the path
 * that the user has written. */
void access_mark(struct draft *d, enum draft_section section, size_t first, struct position at,
                 const char *what);

/* Marks the service's mounts of the volumes that have a marked line. Comes after the keys of the volumes. */
void access_mark_volumes(struct draft *d);
