/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for the files of a unit that a client wants to store. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "raftstore/registry/registry.h"
#include "units/file.h"

/* Refuses the unit if its manifest is invalid, lacks a path that the unit names, or has a file that the
 * cluster lacks: -EINVAL. A dry run uploads nothing, so for it the cluster may lack files. */
int api_files_check(const struct registry *registry, const char *name, const struct unit_file *file,
                    bool dry_run, struct err *err);
