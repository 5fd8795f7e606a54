/* SPDX-License-Identifier: Apache-2.0 */
/* --cursor-file: remembers from one run to the next which events were delivered. */
#pragma once

#include "base/err.h"

struct cursor_file {
    const char *path; /* NULL: there is no such file. */
    int directory_fd;
    char *saved; /* What the file has; "": nothing. */
};

/* Reads the file if it exists. Fails with a text, also if it could not be written later: then events would be
 * delivered again. 'path' may be NULL, and is borrowed. Call cursor_file_done() in any case. */
int cursor_file_open(struct cursor_file *file, const char *path, struct err *err);
void cursor_file_done(struct cursor_file *file);

/* Replaces the file atomically, unless it has this cursor. */
int cursor_file_save(struct cursor_file *file, const char *cursor, struct err *err);
