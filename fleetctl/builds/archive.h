/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the output of "docker save" or "podman save" apart, into the files of Podman's transport "dir:".
 * These are the image's configuration and its uncompressed layers, each named by its SHA-256, and
 * manifest.json. They depend only on the image, and not on the builder or the time. */
#pragma once

#include "fleetctl/files/image_files.h"

/* Reads 'fd' to its end. Layers among 'held' get no temporary file. The paths in 'ret' have no directory, and
 * the caller owns it even after an error. The file store verifies the layers' hashes. -ENODATA: the archive
 * ends too early. */
int archive_read(int fd, const struct manifest *held, struct image_files *ret,
                 char ret_id[static FILE_HASH_SIZE], struct err *err);
