/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the database in a container's image, and its major version: by the tag of a pulled image, and by the
 * record of a built one (compose_lines.h). Pure. */
#pragma once

#include "units/quadlet/quadlet.h"

/* "postgres:17" for docker.io/library/postgres:17.2-alpine. A tag such as 0.8-pg17 has the version behind
 * "pg". An image without a version keeps its tag and digest, because any other one may be newer. The caller
 * owns the text. */
char *quadlet_major_version(const char *image);

/* The program of a container, with its major version. The caller owns the text. */
char *quadlet_program(const struct unit_file *file, const struct quadlet *quadlet);

/* Whether another major version of the program may not read its data. */
bool quadlet_is_database(const char *program);

/* Whether the image is a database, and its tag can move to another major version: postgres:latest, mysql:8.
 */
bool quadlet_tag_spans_majors(const char *image);

/* Whether a variable or flag with this name sets a program's data directory, as PGDATA does. */
bool quadlet_names_data(const char *name);
