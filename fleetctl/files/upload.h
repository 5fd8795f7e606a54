/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the files of a command's units to the cluster, before the request that stores the units. */
#pragma once

#include <stdbool.h>

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* Whether the upload may take long. Then the command tries its change first, so that a refusal comes early.
 */
bool files_are_large(const struct local_file *const *units, size_t count);

/* Sends the manifests and files that the cluster lacks. A dry run makes the same checks, and sends nothing.
 * Fails like ctl_api_call(), but never with -ENOENT or -EEXIST. */
int files_upload(struct ctl *ctl, const struct local_file *const *units, size_t count, bool dry_run,
                 struct err *err);
