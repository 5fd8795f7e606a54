/* SPDX-License-Identifier: Apache-2.0 */
/* The name of a file in the file store, on disks and in messages: "SHA256-SIZE". Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "units/files/manifest.h"

#define FILE_NAME_SIZE (FILE_HASH_SIZE + 11) /* With a dash and up to ten digits. */

struct file_id {
    char name[FILE_NAME_SIZE];
    uint64_t size;
};

/* False: the hash is invalid, or the size is beyond MANIFEST_FILE_SIZE_MAX. */
bool file_id_make(const char *hash, uint64_t size, struct file_id *ret);

/* Accepts only the names that file_id_make() writes. So an accepted name is safe in a path. */
bool file_id_parse(const char *name, struct file_id *ret);
