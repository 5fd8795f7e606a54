/* SPDX-License-Identifier: Apache-2.0 */
/* Links that lead out of a unit's directory. Directories may share unit files and drop-ins by such links. But
 * git stores links, too, so the author of a directory could name any file of the user who runs fleetctl. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* Whether links lead from 'path' to a file outside the directory of the unit file 'unit_path', or to a hidden
 * one in it, such as .git/config. */
bool linked_file_is_foreign(const char *path, const char *unit_path);

/* Whether the text is a valid unit file, drop-in or Quadlet file, and has nothing else. */
bool linked_file_is_unit(const char *text, size_t size);
