/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the files of a command's units to the cluster, before the request that stores the units. */
#pragma once

#include <stdbool.h>

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

struct files_to_send {
    struct ctl *ctl;
    const struct local_file *const *units;
    size_t count;
    const struct strlist *places; /* For each unit: where it was written. NULL: at its path. */
                                  /* files_upload() sets these. */
    bool exist;                   /* One of the units has files. */
    bool were_missing;            /* The cluster lacked a manifest or a small file. */
};

/* Whether the upload may take long. Then the command tries its change first, so that a refusal comes early.
 */
bool files_are_large(const struct local_file *const *units, size_t count);

/* Sends the manifests and files that the cluster lacks. A dry run makes the same checks, and sends nothing.
 * Fails like ctl_api_call(), but never with -ENOENT or -EEXIST. */
int files_upload(struct files_to_send *files, bool dry_run, struct err *err);

/* ctl_api_expect() for the first request of files_upload(). */
void files_expect_upload(const struct files_to_send *files);
