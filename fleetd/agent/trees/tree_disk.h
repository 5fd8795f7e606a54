/* SPDX-License-Identifier: Apache-2.0 */
/* The directory that has the files of this host's units (docs/design/files.md):
 *
 *     HASH/             the tree of the manifest HASH; it has this name only while it is complete
 *     .new/             the tree that is being built
 *     .part             the file that is being written
 *     .old-*            trees that are being deleted
 *     .large/NAME       each large file once; the trees have hard links to it
 *
 * Only root can write anywhere in it, and enter .large/ and the private directories of a tree
 * (units/files/private_paths.h). Functions marked "slow" must not run on the loop. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "base/str.h"
#include "protocol/fleet.pb-c.h"
#include "units/files/manifest.h"

#define LARGE_NAME ".large"

bool tree_disk_has(const char *directory, const char *hash);

/* A number that changes if one of the tree's files is written, replaced, removed or given away. Reads no
 * bytes. */
uint64_t tree_disk_stamp(const char *directory, const char *hash, const struct manifest *manifest);

/* Slow. Writes the tree, syncs it, and gives it its name. If it exists, replaces the files that differ.
 * 'small' has the bytes of each small file, in the manifest's order. The host must have all large files. */
int tree_disk_build(const char *directory, const char *hash, const struct manifest *manifest,
                    const ProtobufCBinaryData *small, struct err *err);

/* Appends the hashes of all trees. */
void tree_disk_list(const char *directory, struct strlist *ret);

/* Slow. Closes .large/ and the built images, which versions before 3.3 have left open. */
void tree_disk_close_private(const char *directory);

/* Takes the tree's name away. tree_disk_sweep() deletes it. */
void tree_disk_discard(const char *directory, const char *hash);

/* Slow. Deletes the discarded trees, and the large files that no tree has and 'keep' does not name. */
void tree_disk_sweep(const char *directory, const struct strlist *keep);

/* 'name' is a large file's hash, with ".x" if it is executable: hard links share the mode. */
bool tree_disk_has_large(const char *directory, const char *name);

/* Slow. Verifies a large file that the host has, and removes it if it has changed: a unit that runs as root
 * can write to it through its tree. Returns whether the host still has the file. */
bool tree_disk_verify_large(const char *directory, const char *name, const struct manifest_entry *entry);

/* Returns the descriptor of an empty file for the bytes. The caller closes it by tree_disk_end_large(), which
 * gives the file its name if it is complete, and otherwise removes it. */
int tree_disk_begin_large(const char *directory, const char *name, struct err *err);
int tree_disk_end_large(const char *directory, const char *name, int fd, bool is_complete, struct err *err);
