/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a machine gets a manifest and its small files (docs/design/files.md). It gets those of the
 * revisions that it is assigned or is to prepare, and of their templates. */
#pragma once

#include "raftstore/registry/files.h"

struct scheduler;

enum files_verdict {
    FILES_GRANTED,
    FILES_REFUSED,
    FILES_UNDECIDED, /* The session's first assignments are yet to be sent. */
};

/* 'file' is a manifest that a unit names. If it is granted, the machine pays for the bytes. */
enum files_verdict scheduler_grant_files(struct scheduler *scheduler, const char *machine_id,
                                         const struct registry_file *file, uint64_t now_ms);
