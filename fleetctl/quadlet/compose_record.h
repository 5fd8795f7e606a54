/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes what a unit remembers of its Compose file. */
#pragma once

#include "units/quadlet/compose_lines.h"

/* 'unit' may be NULL. With 'value' NULL, any line of that name counts. */
bool record_has(const struct unit_file *unit, const char *name, const char *value);

/* Adds a line, unless the unit has it. */
void record_add(struct unit_file *unit, const char *name, const char *value);

/* Adds the lines with this name of 'from', which may be NULL. */
void record_copy(struct unit_file *unit, const char *name, const struct unit_file *from);

void record_remove(struct unit_file *unit);
