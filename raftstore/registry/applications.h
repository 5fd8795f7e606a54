/* SPDX-License-Identifier: Apache-2.0 */
/* An application is the set of units that were last applied from one directory, together with the instances
 * of its templates. It exists as long as it has a unit. Its ID is the key of INDEX_SET; its name is the last
 * part of the directory, and need not be unique (docs/design/rollouts.md). Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* Bytes. Each unit of a command has the directory, and the largest request must still fit into one. */
#define APPLICATION_DIRECTORY_MAX 160u

/* A unit stores "MARKS\nDIRECTORY" (units/directory/repository.h), or only the directory. A long directory
 * loses its beginning. The caller owns the result. */
char *application_store_directory(const char *directory, const char *marks);
const char *application_directory(const char *stored); /* NULL for NULL. */
const char *application_name(const char *directory);
/* Whether two paths have the same last name. 'is_prefixed': that is the NAME of "apply --as", which any
 * directory may use, so the name before it counts, too. */
bool application_names_agree(const char *directory, const char *other, bool is_prefixed);
/* Whether two stored directories may be checkouts of one application. */
bool application_may_be_same(const char *stored, const char *other, bool is_prefixed);

/* The unit whose 'set' and 'directory' count for this name: the unit itself, or the template of an instance
 * that was not applied by itself. NULL: neither exists. */
const struct registry_unit *registry_application_member(const struct registry *registry, const char *unit);
/* Writes the ID of the unit's application; "": it has none. An instance need not exist. */
void registry_application_of(const struct registry *registry, const char *unit,
                             char ret[REGISTRY_SET_KEY_SIZE]);
bool registry_application_has(const struct registry *registry, const char *id, const char *unit);

/* Whether 'pattern' is "ID/" for the unit's application. */
bool registry_application_matches(const struct registry *registry, const char *pattern, const char *unit);

/* NULL: there is no such application, or it was last applied below FEATURE_LEVEL_APPLICATION_NAMES. */
const char *registry_application_directory(const struct registry *registry, const char *id);

/* The marks of its repository, or "". The caller owns them. */
char *registry_application_marks(const struct registry *registry, const char *id);

void registry_application_add_units(const struct registry *registry, const char *id, struct strlist *to);

/* Adds the units that "apply" does not start, because an event or another unit does. Parses all files. */
void registry_application_add_triggered(const struct registry *registry, const char *id, struct strlist *to);
