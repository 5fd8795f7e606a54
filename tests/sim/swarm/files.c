/* SPDX-License-Identifier: Apache-2.0 */
/* The files that the swarm's units name below %Y/. A version is a number from 1 on, which stands for one file
 * and its manifest. Apps with the same version share both. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/base64.h"
#include "tests/sim/swarm/swarm.h"
#include "units/files/manifest.h"

#define FILE_NAME "work.conf"

static char *text_of(unsigned version)
{
    return xasprintf("version=%u\n", version);
}

static char *manifest_of(unsigned version, size_t *ret_size)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    _cleanup_(freep) char *text = text_of(version);
    struct manifest_entry entry = {.path = FILE_NAME, .size = strlen(text)};

    file_hash(text, entry.size, entry.hash);
    manifest_add(&manifest, &entry);
    return manifest_encode(&manifest, ret_size);
}

json_t *swarm_files_upload(unsigned version)
{
    size_t size;
    _cleanup_(freep) char *text = text_of(version), *manifest = manifest_of(version, &size),
                          *first = base64_from_bytes(text, strlen(text)),
                          *second = base64_from_bytes(manifest, size);

    return json_pack("{s:[s, s]}", "files", first, second);
}

void swarm_files_add(struct unit_file *file, unsigned version)
{
    size_t size;
    _cleanup_(freep) char *manifest = manifest_of(version, &size);
    char hash[FILE_HASH_SIZE];

    file_hash(manifest, size, hash);
    unit_file_add(file, "Service", "EnvironmentFile", "%Y/" FILE_NAME);
    manifest_set_in_unit(file, hash);
}
