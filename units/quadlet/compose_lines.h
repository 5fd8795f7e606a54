/* SPDX-License-Identifier: Apache-2.0 */
/* What a unit remembers of its Compose file: a stored format (docs/design/compose.md). The lines are in
 * [X-Fleet], where a change restarts nothing. The leader reads some of them before a rollback. */
#pragma once

#include <string.h>

#include "units/file.h"
#include "units/xfleet.h"

#define RECORD_CHECKSUM  "X-ComposeChecksum"
#define RECORD_DATABASE  "X-ComposeDatabase" /* That of a built image: "postgres:17". */
#define RECORD_DATA_PATH "X-ComposeDataPath" /* A variable of a built image: "PGDATA=/data". */
#define RECORD_GIVEN     "X-ComposeGiven"    /* A variable or optional env_file that was present. */
#define RECORD_IMPLIED   "X-ComposeImplied"  /* The target of a volume that the file does not name. */
#define RECORD_MERGED    "X-ComposeMerged"   /* A further file of the command. */
#define RECORD_NOTES     "X-ComposeNotes" /* The notes that the user has seen (fleetctl/compose/notes.h). */
#define RECORD_PATH      "X-ComposePath"  /* A path of data that a private variable names. */
#define RECORD_SCHEDULED "X-ComposeScheduled" /* It has OnCalendar, and so a timer. */
#define RECORD_SECRET    "X-ComposeSecret"    /* The hash of a credential's name and outline. */

static inline bool unit_file_is_from_compose(const struct unit_file *file)
{
    return unit_file_get(file, XFLEET_SECTION, RECORD_CHECKSUM) != NULL;
}

/* Looks for a line of the record in the text of a stored unit, without parsing it. */
static inline bool unit_text_has_record(const char *text, size_t size, const char *name)
{
    const char *end = text + size;
    const size_t length = strlen(name);

    for (const char *line = text; (line = memchr(line, '\n', (size_t)(end - line))) != NULL;) {
        line++;
        if ((size_t)(end - line) > length && memcmp(line, name, length) == 0 && line[length] == '=')
            return true;
    }
    return false;
}
