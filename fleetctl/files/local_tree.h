/* SPDX-License-Identifier: Apache-2.0 */
/* The files on this computer's disk that a unit names below %Y/ (docs/design/files.md). */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "base/str.h"
#include "fleetctl/files/image_files.h"
#include "fleetctl/files/read_meter.h"
#include "units/file.h"
#include "units/files/manifest.h"

/* All zero is an empty one. */
struct local_tree {
    char *directory;          /* The real path of the unit file's directory. */
    struct manifest manifest; /* Empty: the unit names no file. */
    char hash[FILE_HASH_SIZE];
    json_t *texts; /* Path -> text, of the files that fleetctl has made; NULL: there are none. */
    const struct image_files *image; /* Borrowed; NULL: the unit has no built image. */
};

/* Finds and hashes the files that the unit file at 'path' names. Links are followed, but not out of its
 * directory. All units of a command share the 'meter'.
 * 'texts' and 'image' have further files, which are not read from the disk; both may be NULL.
 *
 * If the unit names a manifest and none of its files is there, the tree is empty and there is no error: that
 * is the output of "fleetctl cat". Fails with -EINVAL or -E2BIG and a text. */
int local_tree_read(const char *path, const struct unit_file *file, struct read_meter *meter, json_t *texts,
                    const struct image_files *image, struct local_tree *ret, struct err *err);

void local_tree_done(struct local_tree *tree);

/* The caller owns the path. */
char *local_tree_path(const struct local_tree *tree, const struct manifest_entry *entry);

/* Appends the bytes of a file to 'ret'. Fails if the file has changed since local_tree_read(). */
int local_tree_load(const struct local_tree *tree, const struct manifest_entry *entry, struct strbuf *ret,
                    struct err *err);

/* The same for checks of the text. Returns false for an empty or large file, and if the file cannot
 * be read: the upload reports that. */
bool local_tree_load_small(const struct local_tree *tree, const struct manifest_entry *entry,
                           struct strbuf *ret);

/* The real path of the directory that has the name 'path'; NULL with errno. Not the directory to which a link
 * at 'path' leads: a link must not open other directories to a unit. The caller owns it. */
char *local_tree_directory_of(const char *path);

/* For two real paths: the rest of 'path' below 'directory', with its slash. NULL: it is elsewhere. */
const char *local_tree_below(const char *path, const char *directory);

/* 'real' is no link, and must have this size. 'ret_bytes' may be NULL. */
int local_tree_hash_file(const char *real, uint64_t size, char ret_hash[static FILE_HASH_SIZE],
                         struct strbuf *ret_bytes, struct err *err);
