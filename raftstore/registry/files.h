/* SPDX-License-Identifier: Apache-2.0 */
/* Manifests and small files (units/files/manifest.h), each stored once by its hash.
 *
 * A unit file that names a manifest keeps it, and the manifest keeps its small files. The command StoreFiles
 * adds files before any unit names them. Such an upload is kept until a unit uses it, or for
 * REGISTRY_UPLOAD_MS. All replicas have the same files, whatever snapshots are being written. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "raftstore/registry/registry.h"
#include "units/files/manifest.h"

#define REGISTRY_UPLOAD_MS       ((uint64_t)60 * 60 * 1000)
#define REGISTRY_FILES_BYTES_MAX ((uint64_t)256 * 1024 * 1024) /* Of all files together. */

struct registry_file {
    char hash[FILE_HASH_SIZE];
    const uint8_t *bytes; /* Within 'record'. */
    size_t size;
    uint8_t *record; /* The file as a snapshot record, with the record's length before it. */
    size_t record_size;
    unsigned uses;            /* By the entries of manifests, and as a manifest. */
    unsigned units;           /* The unit files that name it as their manifest. */
    struct manifest manifest; /* Parsed while 'units' is above 0. */
    bool is_upload;
    uint64_t upload_wall_ms;
    unsigned pins;                     /* By snapshots that are being written. They keep only the memory. */
    struct registry_file *prev, *next; /* Among the uploads. */
    UT_hash_handle hh;
};

/* NULL: there is no such file. */
const struct registry_file *registry_file(const struct registry *registry, const char *hash);

/* The files of a revision; NULL: it has none. */
const struct manifest *registry_manifest_of(const struct registry_content *content);

/* Parses the manifest with this hash, and checks that its small files are stored: -ENODATA if one is not. */
int registry_read_manifest(const struct registry *registry, const char *hash, struct manifest *ret,
                           struct err *err);
