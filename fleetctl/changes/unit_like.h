/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises files that look like a unit or a drop-in although their name or place says otherwise, so that
 * they are not left out silently. READMEs, scripts and configuration files do not. */
#pragma once

#include <stdbool.h>

/* Whether the name ends in a misspelled type ("cache.servcie"), or the text begins with a section of a unit.
 */
bool unit_like_file(const char *path);

/* Whether the directory, or one below it, has such a file or a unit file. The search is limited. */
bool unit_like_directory(const char *path);

/* The type that a misspelled name most likely means (".service"), or NULL. Static. */
const char *unit_like_type(const char *name);
