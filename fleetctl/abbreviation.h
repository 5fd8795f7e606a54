/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the command or the long option that a prefix stands for. Of several names with that prefix, the
 * oldest one is meant. So a new name breaks no script. */
#pragma once

#include <stdbool.h>

/* Set 'prefix', and then offer all names. Options have their two dashes. */
struct abbreviation {
    const char *prefix;
    const void *meant; /* NULL: no name has the prefix, or several of the same era have it. */
    unsigned era;      /* Of the best name so far; 0: there is none. */
};

/* Several names may have the same 'meaning'. */
void abbreviation_offer(struct abbreviation *abbreviation, const char *name, const void *meaning);

/* Whether the first fleet had this verb. */
bool abbreviation_is_of_first_fleet(const char *verb);
