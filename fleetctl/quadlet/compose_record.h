/* SPDX-License-Identifier: Apache-2.0 */
/* What a unit remembers of its Compose file: a stored format (docs/design/compose.md). The lines are in
 * [X-Fleet], where the cluster ignores them, and where a change restarts nothing. */
#pragma once

#include "units/file.h"
#include "units/xfleet.h"

#define RECORD_CHECKSUM  "X-ComposeChecksum"
#define RECORD_DATABASE  "X-ComposeDatabase" /* That of a built image: "postgres:17". */
#define RECORD_DATA_PATH "X-ComposeDataPath" /* A variable of a built image: "PGDATA=/data". */
#define RECORD_GIVEN     "X-ComposeGiven"    /* A variable or optional env_file that was present. */
#define RECORD_IMPLIED   "X-ComposeImplied"  /* The target of a volume that the file does not name. */
#define RECORD_MERGED    "X-ComposeMerged"   /* A further file of the command. */
#define RECORD_SECRET    "X-ComposeSecret"   /* The hash of a credential's name and outline. */

/* 'unit' may be NULL. With 'value' NULL, any line of that name counts. */
bool record_has(const struct unit_file *unit, const char *name, const char *value);

/* Adds a line, unless the unit has it. */
void record_add(struct unit_file *unit, const char *name, const char *value);

/* Adds the lines with this name of 'from', which may be NULL. */
void record_copy(struct unit_file *unit, const char *name, const struct unit_file *from);

void record_remove(struct unit_file *unit);
