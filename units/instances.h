/* SPDX-License-Identifier: Apache-2.0 */
/* The instances that systemd makes from templates for a unit: those that it starts with the unit, after
 * it, or because of it, as the unit's file names them (systemd.unit(5), .timer, .path, .socket). Pure. */
#pragma once

#include "base/str.h"
#include "units/file.h"

/* For one unit. Further ones are left out. */
#define INSTANCES_MAX 64

/* Appends the full names of the instances, each once. For a socket with Accept=yes, whose instances get
 * their names when somebody connects, appends the name of the template. Names with a specifier that only
 * the host can replace (%H) are left out. */
void instances_find(const struct unit_file *file, const char *name, struct strlist *ret);

/* Appends the unit names in the value of a dependency of the unit 'name', with its specifiers replaced. */
void instances_split_names(const char *name, const char *value, struct strlist *ret);

/* Appends the names of the unit's Alias= in [Install]. */
void instances_find_aliases(const struct unit_file *file, const char *name, struct strlist *ret);

/* The unit that a timer, path or socket unit activates; NULL for other types. The caller owns it. */
char *instances_activated(const struct unit_file *file, const char *name);

/* Returns the template of one of these names, which may be a template itself. The caller owns it. */
char *instances_template(const char *instance);

/* Whether 'name' is an instance, and requirements_new() is sure to have the same result for
 * all other instances of its template with this file. instances_find() then finds nothing. */
bool instances_are_alike(const struct unit_file *file, const char *name);
