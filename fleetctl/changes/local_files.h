/* SPDX-License-Identifier: Apache-2.0 */
/* Unit files on this computer's disk. */
#pragma once

#include "base/cleanup.h"
#include "base/err.h"
#include "units/file.h"
#include "units/warnings.h"

struct local_file {
    char *path;
    struct unit_file *file;
    struct unit_warnings notes; /* Of unit_file_read(). */
    char hash[UNIT_HASH_SIZE];
};

/* Reads and parses the file. The caller owns *ret. Fails with -ENOENT if there is no such file; all other
 * errors have a text ("line N: why"). */
int local_file_read(const char *path, struct local_file **ret, struct err *err);

/* Checks whether the server will accept the file as the unit 'name': the rules of [X-Fleet], and whether
 * JSON can carry the text. */
int local_file_check(const struct local_file *s, const char *name, struct err *err);

/* Warns on standard error about options that most likely do not mean what their author wants
 * (units/warnings.h). 'subject' begins each line; 'name' is the unit's. */
void local_file_warn(const struct local_file *s, const char *subject, const char *name);

/* Prints warnings like local_file_warn(). */
void local_file_print_warnings(const struct unit_warnings *warnings, const char *subject);

void local_file_free(struct local_file *s);
DEFINE_FREEP(struct local_file, local_file)

/* Returns the path of the template 'template_name' in the directory of 'path'. The caller owns it. */
char *local_file_template_path(const char *path, const char *template_name);

/* For a missing file: returns ": job.unit is there, but ..." if there is a file without the ".service"
 * that was appended to its name; otherwise "". The caller owns it. */
char *local_file_misnamed(const char *path);
