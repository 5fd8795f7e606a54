/* SPDX-License-Identifier: Apache-2.0 */
/* The units that "apply", "diff" and "verify" are given: files, and directories as systemd reads them
 * (docs/design/rollouts.md). */
#pragma once

#include "base/str.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/apply_source.h"
#include "fleetctl/ctl.h"
#include "units/directory/starts.h"

struct apply_file {
    char *name;    /* The unit's. */
    int directory; /* Its index in 'directories'; -1: the file is an argument itself. */
    struct local_file *local;
    struct strlist links; /* The names of the links to it, which are its aliases. */
    struct starts_unit start;
};

struct apply_files {
    bool may_repeat; /* Set by the caller: a second file for a unit is checked, and is no error. */
    bool prunes;     /* Set by the caller: the unit of a file that is left out would be destroyed. */
    const char *as;  /* Set by the caller: the name of --as, if the units are to get it. */
    struct apply_source *source; /* Borrowed. */
    struct apply_file *items;    /* By name, once they are built. */
    size_t count, capacity;
    struct strlist directories; /* The names of the directories among the arguments. */
    struct strlist origins;     /* For each directory: "HOST:PATH". */
    struct strlist real_paths;  /* For each directory: a path in its git checkout, if it has one. */
    struct strlist shipped;     /* The temporary directories of add-ons and of a Compose file. */
    struct starts *starts;
    struct apply_reader *reader; /* Between reading and building. */
};

/* Reads and checks all files, and starts no program. Prints every error, and returns -EINVAL if there are
 * any. With 'prunes', returns -E2BIG without a message as soon as there are more units than one request
 * takes. */
int apply_files_read(struct apply_files *files, struct apply_source *source, const struct strlist *args);

/* Makes the units as the cluster is to get them: with their images, and with the names of 'as'. Warns about
 * mistakes in the files, and about everything in a directory that looks like a unit or a part of one and is
 * left out; a reading that fails does that itself. Prints every error, and returns -EINVAL if there are any.
 */
int apply_files_build(struct apply_files *files, enum builds_mode mode);

/* After this, no file can be read or uploaded. A signal in a long wait then leaves nothing behind. */
void apply_files_close(struct apply_files *files);
void apply_files_done(struct apply_files *files);

/* Completes the files by starts_place(), and warns about its problems. */
void apply_files_place(struct apply_files *files, bool may_add);

/* NULL: there is no such unit among the files. */
struct apply_file *apply_files_find(const struct apply_files *files, const char *name);
