/* SPDX-License-Identifier: Apache-2.0 */
/* The unit files that "apply" and "diff" are given: files, and all unit files of folders. */
#pragma once

#include "base/str.h"
#include "fleetctl/changes/local_files.h"

struct apply_file {
    char *name; /* The unit's. */
    int folder; /* Its index in 'folders'; -1: the file is an argument itself. */
    struct local_file *local;
};

struct apply_files {
    struct apply_file *items; /* By name. */
    size_t count, capacity;
    struct strlist folders; /* The names of the folders among the arguments. */
    struct strlist origins; /* For each folder: "HOST:PATH". */
};

/* Reads and checks all files. Prints every error, and returns -EINVAL if there are any. In a folder, hidden
 * files and those that do not end in a unit's type are left out. */
int apply_files_read(struct apply_files *files, const struct strlist *args);
void apply_files_done(struct apply_files *files);

/* The timer or path unit among the files that starts this unit, so that nothing else is to do so; or NULL. */
const char *apply_files_trigger(const struct apply_files *files, const char *name);
