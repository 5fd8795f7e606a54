/* SPDX-License-Identifier: Apache-2.0 */
/* The warnings about one file of "apply", "diff" or "verify", including those that depend on its timer or
 * service. */
#pragma once

#include <jansson.h>

#include "fleetctl/changes/apply_files.h"

/* 'said' is as for local_file_warn(). */
void file_warnings_print(const struct apply_files *files, const struct apply_file *file, json_t *said);
