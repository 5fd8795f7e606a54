/* SPDX-License-Identifier: Apache-2.0 */
/* The private files that the agent keeps for Podman. They are small, and are not synced. */
#pragma once

#include <stddef.h>

#include <uv.h>

#include "base/err.h"
#include "base/str.h"

#define PODMAN_FILE_SIZE_MAX (16u * 1024 * 1024)

/* NULL, with errno, if the file cannot be read or is too large. The caller owns the text. */
char *podman_file_read(const char *directory, const char *name);

/* Creates the directory and its parent if they are missing. Only root can enter them. */
int podman_directory_make(const char *directory, struct err *err);
int podman_file_write(const char *directory, const char *name, const void *bytes, size_t size,
                      struct err *err);

/* Has a thread sync a written file, its directory and the parent of that. The loop runs until it is done. */
void podman_file_sync(uv_loop_t *loop, const char *directory, const char *name);

/* Removes a file, or a directory that has only files. */
void podman_file_remove(const char *directory, const char *name);
