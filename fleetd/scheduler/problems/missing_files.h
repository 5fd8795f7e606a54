/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "file-missing": no host of the file store has a large file of a unit, as after a restore. */
#pragma once

#include "base/name_set.h"
#include "fleetd/scheduler/problems/findings.h"

struct scheduler;

/* Takes over the hashes of the needed files that the store lacks. */
void scheduler_set_missing_files(struct scheduler *scheduler, struct name_set *hashes);

/* The path of one such file of the unit; NULL: it has none. Borrowed. */
const char *scheduler_missing_file(const struct scheduler *scheduler, const char *name);

void problems_find_missing_file(const struct scheduler *scheduler, const char *name, struct findings *out);
