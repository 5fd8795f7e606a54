/* SPDX-License-Identifier: Apache-2.0 */
/* The files beside a unit file that are a part of the unit: NAME.d/, NAME.wants/ and the like. */
#pragma once

#include "fleetctl/changes/local_files.h"

/* Reads the file at 'path' as the unit 'name', like local_file_read(), and merges the drop-ins and dependency
 * directories that systemd would find in the same directory. 'links' are the names of symbolic links to the
 * unit, which become its Alias=; NULL: there are none. */
int dropin_files_read_unit(const char *path, const char *name, const struct strlist *links,
                           struct local_file **ret, struct err *err);

/* Reads a Quadlet file with the drop-ins that Podman would find for the file name 'name', which may be an
 * instance of it. dropin_files_read_unit() does this first for a .container or .pod file, and then marks it
 * as one (units/quadlet/names.h). */
int dropin_files_read_quadlet(const char *path, const char *name, struct local_file **ret, struct err *err);

/* Appends the names in a directory, sorted, without hidden files and backups of editors. Returns a negative
 * errno. */
int dropin_files_list(const char *directory, struct strlist *ret);

/* Whether systemd takes the file as masked: it is empty, or a link to /dev/null. */
bool dropin_files_is_masked(const char *path);
