/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a built image. They are among the files of its unit, but not in the unit's directory. */
#pragma once

#include "base/name_map.h"
#include "units/files/images.h"
#include "units/files/manifest.h"

/* All zero is an empty one. */
struct image_files {
    char *name; /* For people; NULL: this command has not built the image. */
    struct manifest manifest;
    struct name_map descriptors; /* Hash -> int: a temporary file. Only the cluster has the other files. */
    const struct image_files *source; /* If not NULL, its descriptors count instead. Borrowed. */
};

void image_files_done(void *image);

/* Appends a copy of the entry, and takes over 'fd', which may be -1. */
void image_files_add(struct image_files *image, const struct manifest_entry *entry, int fd);

/* The descriptor of the file with this hash; -1: there is none. Borrowed. */
int image_files_descriptor(const struct image_files *image, const char *hash);

/* Whether the path is that of one of the files, or of their directory. The entries must be sorted. 'image'
 * may be NULL. */
bool image_files_have(const struct image_files *image, const char *path);
