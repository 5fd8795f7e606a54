/* SPDX-License-Identifier: Apache-2.0 */
/* The remarks and warnings of the conversion. "apply" prints one when it is new: when the application's last
 * change did not have it. Each unit that a change writes records the notes of the whole file, so the rule
 * holds on every computer (docs/design/compose.md). */
#pragma once

#include "fleetctl/compose/state.h"

/* Prints the notes: all of them, unless the source wants only new ones. */
void compose_notes_print(struct compose *c);

/* Adds RECORD_NOTES to a unit that the command writes. To be called after compose_notes_print(). */
void compose_notes_record(const struct compose *c, struct unit_file *unit);
