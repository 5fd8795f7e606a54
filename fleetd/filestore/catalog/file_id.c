/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/catalog/file_id.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/str.h"

bool file_id_make(const char *hash, uint64_t size, struct file_id *ret)
{
    if (!file_hash_is_valid(hash) || size > MANIFEST_FILE_SIZE_MAX)
        return false;
    *ret = (struct file_id){.size = size};
    snprintf(ret->name, sizeof ret->name, "%.64s-%" PRIu32, hash, (uint32_t)size);
    return true;
}

bool file_id_parse(const char *name, struct file_id *ret)
{
    char hash[FILE_HASH_SIZE] = "";
    struct file_id id;

    if (strnlen(name, FILE_HASH_SIZE) < FILE_HASH_SIZE)
        return false;
    memcpy(hash, name, FILE_HASH_SIZE - 1);
    if (!file_id_make(hash, strtoull(name + FILE_HASH_SIZE, NULL, 10), &id) || !streq(id.name, name))
        return false;
    *ret = id;
    return true;
}
