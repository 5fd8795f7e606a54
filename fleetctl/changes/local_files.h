/* SPDX-License-Identifier: Apache-2.0 */
/* Unit files on this computer's disk. */
#pragma once

#include <jansson.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "base/str.h"
#include "fleetctl/files/local_tree.h"
#include "units/file.h"
#include "units/warnings.h"

/* In options and warnings, line L of part N (from 1) has the number N * LOCAL_FILE_PART_LINES + L. */
#define LOCAL_FILE_PART_LINES (UNIT_FILE_SIZE_MAX + 2u)
#define LOCAL_FILE_PARTS_MAX  1000

/* "IMAGE@DIGEST" in [X-Fleet-Quadlet]: a new unit with this Image= gets the digest. It is not stored. */
#define FIRST_IMAGE_OPTION "FirstImage"

struct local_file {
    char *path;
    struct unit_file *file;
    struct unit_warnings notes;      /* Of unit_file_read(). */
    struct strlist parts;            /* The paths of its drop-ins (dropin_files.h). */
    struct strlist directories;      /* The paths of the directories that belong to it. */
    struct strlist companion_paths;  /* Of the Quadlet files that travel with it, and of their directories. */
    struct local_tree tree;          /* The files that it names (fleetctl/files/attach.h). */
    const struct image_files *image; /* NULL: it is not built (fleetctl/builds/builds.h). Borrowed. */
    struct strlist orders;           /* The images that it still lacks; each has a placeholder. */
    char *first_image;               /* FIRST_IMAGE_OPTION of a Quadlet file, or NULL. */
    char hash[UNIT_HASH_SIZE];
};

/* Reads and parses the file, which is the unit file 'unit_path' or one of its drop-ins. The caller owns *ret.
 * Fails with -ENOENT if there is no such file; all other errors have a text ("line N: why"). */
int local_file_read(const char *path, const char *unit_path, struct local_file **ret, struct err *err);

/* Call it after a change of 'file'. */
void local_file_update_hash(struct local_file *s);

/* Checks whether the server will accept the file as the unit 'name': the rules of [X-Fleet], and whether
 * JSON can carry the text. */
int local_file_check(const struct local_file *s, const char *name, struct err *err);

/* Whether the file has Replicas=. */
bool local_file_has_replicas(const struct local_file *s);

void local_file_free(struct local_file *s);
DEFINE_FREEP(struct local_file, local_file)

/* The last component of a path. Borrowed. */
const char *local_file_name(const char *path);

/* Returns the path of the template 'template_name' in the directory of 'path'. The caller owns it. */
char *local_file_template_path(const char *path, const char *template_name);

/* For a missing file: returns ": job.unit is there, but ..." if there is a file without the ".service"
 * that was appended to its name; otherwise "". The caller owns it. */
char *local_file_misnamed(const char *path);
