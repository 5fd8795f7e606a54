/* SPDX-License-Identifier: Apache-2.0 */
/* Unit files and their directories as the source of a command. The files are the units, so it has nothing to
 * compare or to store, and a place is a path with a line. */
#pragma once

#include "fleetctl/changes/apply_source.h"

/* The caller frees it with apply_source_free(). */
struct apply_source *directory_source_new(struct ctl *ctl);
