/* SPDX-License-Identifier: Apache-2.0 */
/* The paths below %Y/ that a unit file names (docs/design/files.md). Pure.
 *
 * A value does not always say where a path ends: "%Y/a b:c" may name "a", "a b" or "a b:c". So the longest
 * reading that exists counts. fleetctl asks the disk for that, and the API asks the manifest. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/str.h"
#include "units/file.h"
#include "units/files/manifest.h"

#define NAMED_PATHS_MAX 1024u

/* Whether there is a file or directory with this path. With 'is_pattern': one that matches it (glob(7)). */
typedef bool named_path_exists(const char *path, bool is_pattern, void *data);

/* Appends the paths and patterns that the unit names, without "%Y/". Fails with -EINVAL if one is missing and
 * not optional, leaves the directory, has a specifier, is the directory itself, or would be written to. */
int named_paths_find(const struct unit_file *file, named_path_exists *exists, void *data, struct strlist *ret,
                     struct err *err);

/* Does the same for the files of a manifest, which may be empty. */
int named_paths_check(const struct unit_file *file, const struct manifest *manifest, struct err *err);

/* Whether the unit uses %Y as only versions without files have accepted it. Such a unit stays valid. */
bool named_paths_predate_files(const struct unit_file *file);

/* Whether the option has a %Y that begins no path, as in "date +%Y". */
bool named_paths_has_stray(const struct unit_option *option);
