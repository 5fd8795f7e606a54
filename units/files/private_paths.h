/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a unit that only root can read on a host: its built image, and the values of its env_file
 * (docs/design/files.md). Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "units/file.h"

#define VARIABLES_DIRECTORY ".fleet-private" /* Below %Y/, with a file as in protocol/variables_file.h. */

/* For a path below %Y/: the size of its first part that names a private directory; 0: it is public. */
size_t private_directory_size(const char *path);

/* Whether the path is in VARIABLES_DIRECTORY. */
bool private_path_has_variables(const char *path);

/* The path below %Y/ of the container's file in that directory; NULL: it names none. Borrowed. 'unit' may be
 * NULL. */
const char *private_variables_path(const struct unit_file *unit);
