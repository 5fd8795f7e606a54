/* SPDX-License-Identifier: Apache-2.0 */
/* The list of the files that travel with a unit (docs/design/files.md). Pure.
 *
 * A manifest has one encoding, and is named by the SHA-256 of that. The stored unit file ends with this name,
 * so the unit's hash covers its files:
 *
 *     [X-Fleet-Files]
 *     Manifest=HASH
 *
 * Small files and manifests are in the registry. Large files are in the file store. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "units/file.h"

#define MANIFEST_SECTION "X-Fleet-Files"
#define MANIFEST_OPTION  "Manifest"

#define FILE_HASH_SIZE 65 /* 64 hex digits of SHA-256 and a NUL. */

#define MANIFEST_ENTRIES_MAX     4096u
#define MANIFEST_PATH_MAX        1024u /* Bytes. */
#define MANIFEST_DEPTH_MAX       32u   /* Components of a path. */
#define MANIFEST_FILE_SIZE_MAX   ((uint64_t)8 << 30)
#define MANIFEST_OLD_FILE_MAX    ((uint64_t)1 << 30)  /* The same below FEATURE_LEVEL_IMAGES. */
#define MANIFEST_SMALL_COUNT_MAX 256u                 /* Small files of one manifest. */
#define MANIFEST_SMALL_BYTES_MAX ((size_t)512 * 1024) /* Their bytes together. */
#define MANIFEST_SIZE_MAX        ((size_t)768 * 1024) /* Bytes of an encoded manifest. */

enum manifest_kind {
    MANIFEST_FILE,
    MANIFEST_PROGRAM,   /* A file with the executable bit. */
    MANIFEST_DIRECTORY, /* An empty directory. The paths imply all others. */
};

struct manifest_entry {
    char *path; /* Relative to the unit's directory. */
    enum manifest_kind kind;
    bool is_large; /* Its bytes are in the file store. */
    uint64_t size;
    char hash[FILE_HASH_SIZE]; /* "" for a directory. */
};

/* All zero is an empty one. */
struct manifest {
    struct manifest_entry *entries; /* By path, after manifest_finish() or manifest_parse(). */
    size_t count, capacity;
};

void manifest_done(struct manifest *manifest);

/* The SHA-256 of the bytes, in lower-case hex. It names files and manifests. */
void file_hash(const void *bytes, size_t size, char ret[static FILE_HASH_SIZE]);
bool file_hash_is_valid(const char *text);

/* Refuses a path that is absolute, has an empty component, "." or "..", or exceeds a limit: -EINVAL. */
int manifest_check_path(const char *path, struct err *err);

/* Appends a copy of the entry. */
void manifest_add(struct manifest *manifest, const struct manifest_entry *entry);

/* Sorts the entries, drops repeated paths, and sets 'is_large': the smallest files are small, as many as the
 * limits allow, unless they are marked as large already. Fails like manifest_parse(). */
int manifest_finish(struct manifest *manifest, struct err *err);

/* The caller owns the bytes. */
char *manifest_encode(const struct manifest *manifest, size_t *ret_size);

/* Accepts only what manifest_encode() writes for a valid manifest: -EINVAL, or -E2BIG beyond a limit. */
int manifest_parse(const void *bytes, size_t size, struct manifest *ret, struct err *err);

/* Whether the bytes of the entry are in the registry. */
bool manifest_entry_is_small(const struct manifest_entry *entry);

/* NULL: there is no entry with this path. */
const struct manifest_entry *manifest_find(const struct manifest *manifest, const char *path);

/* Whether the path is that of an entry, or of a directory above one. */
bool manifest_has(const struct manifest *manifest, const char *path);

/* The hash of the unit's manifest; NULL: the unit has no files. Borrowed, and not checked. */
const char *manifest_of_unit(const struct unit_file *file);

/* The same for a serialised unit file, without parsing it. False: it names no valid hash. */
bool manifest_of_text(const char *text, size_t size, char ret[static FILE_HASH_SIZE]);

/* Makes the unit name this manifest and no other. NULL: none. */
void manifest_set_in_unit(struct unit_file *file, const char *hash);
