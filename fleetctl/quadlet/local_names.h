/* SPDX-License-Identifier: Apache-2.0 */
/* From arguments and local Quadlet files to the names of units. */
#pragma once

#include "base/err.h"
#include "units/file.h"

/* The path of the local file that an argument means, which may not exist. Like unit_name_mangle_path(), but
 * it knows Quadlet files, and "web" or "web.service" means web.container if only that exists. The caller owns
 * it. */
char *local_names_path(const char *arg);

/* The unit of the file at such a path. For a Quadlet file, this reads ServiceName=, from the template if the
 * path is that of an instance without a file. The caller owns it. */
char *local_names_unit(const char *path);

/* The path of the template of the instance at such a path; NULL: it is none. The caller owns it. */
char *local_names_template_path(const char *path);

/* Whether the path is that of a .network or .volume file. Those are no units. */
bool local_names_is_companion(const char *path);

/* Refuses a path that names a Compose file, or a kind of Quadlet file that fleet does not run: -EINVAL. */
int local_names_check(const char *path, struct err *err);

/* Where the file at 'path' names a Quadlet file as a unit (MachineOf=db.container), writes its service.
 * Also calls volume_files_link(). */
void local_names_translate(struct unit_file *file, const char *path);

/* Whether the file exists, or that of its template. */
bool local_names_has_file(const char *path);
