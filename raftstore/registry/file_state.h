/* SPDX-License-Identifier: Apache-2.0 */
/* What files.c offers to the other sources of the registry. */
#pragma once

#include "raftstore/registry/files.h"

int registry_apply_store_files(struct registry *registry, const Fleet__StoreFiles *command);

/* Returns a reference to the manifest that the unit file names; NULL if it names none, or none that is
 * complete. registry_manifest_put() releases it, and accepts NULL. */
struct registry_file *registry_manifest_get(struct registry *registry, const void *text, size_t size);
void registry_manifest_put(struct registry *registry, struct registry_file *file);

/* Refuses a command with a unit whose files are not stored. Otherwise it keeps them until
 * registry_files_end_command(), even if an earlier change of the command removes their last unit. */
int registry_files_begin_command(struct registry *registry, const Fleet__ChangeUnits *command);
void registry_files_end_command(struct registry *registry, const Fleet__ChangeUnits *command);

/* Each restored file is an upload until a unit uses it. The header has the times, and is read last. */
int registry_restore_file(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err);
int registry_restore_uploads(struct registry *registry, const Fleet__SnapshotHeader *header, struct err *err);

void registry_file_unpin(struct registry_file *file);
void registry_uploads_clear(struct registry *registry);
