/* SPDX-License-Identifier: Apache-2.0 */
/* What a unit remembers of its Compose file: a stored format (docs/design/compose.md). The lines are in
 * [X-Fleet], where the cluster ignores them, and where a change restarts nothing. */
#pragma once

#include "units/file.h"
#include "units/xfleet.h"

#define RECORD_CHECKSUM "X-ComposeChecksum"
#define RECORD_GIVEN                                                                       \
    "X-ComposeGiven" /* A variable that had a value, or an optional env_file that existed. \
                      */
#define RECORD_IMPLIED "X-ComposeImplied" /* The target of a volume that the file does not name. */
#define RECORD_MERGED  "X-ComposeMerged"  /* A further file of the command. */
#define RECORD_SECRET                                                                     \
    "X-ComposeSecret" /* The hash of a credential's name and outline (convert/secrets.h). \
                       */

/* 'unit' may be NULL. With 'value' NULL, any line of that name counts. */
bool record_has(const struct unit_file *unit, const char *name, const char *value);

void record_remove(struct unit_file *unit);
