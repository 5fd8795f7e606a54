/* SPDX-License-Identifier: Apache-2.0 */
/* Finds mistakes in the files of a unit that would show only on its machine, after the old revision has
 * stopped. */
#pragma once

#include "fleetctl/changes/local_files.h"

/* Refuses a program that is not executable: -EINVAL. Adds warnings to the unit's notes. After
 * local_tree_read(). */
int tree_check(struct local_file *unit, struct err *err);
