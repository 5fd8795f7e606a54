/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a command name only large files that a majority of the voters has. Pure. */
#pragma once

#include "fleetd/filestore/catalog/catalog.h"

/* Checks the new unit files of a command, and the revisions that it brings back. Then pins their files, so
 * the command must be proposed in this turn of the loop. Fails with a text. -EAGAIN: a file is being copied,
 * or the voters have not reported yet; -ESTALE: the store does not have it. */
int catalog_admit_command(struct catalog *catalog, const struct catalog_view *view,
                          const Fleet__Command *command, struct err *err);

/* The same without a pin, and only for a rollback: the client of any other dry run uploads no files. */
int catalog_check_dry_run(const struct catalog *catalog, const struct catalog_view *view,
                          const Fleet__Command *command, struct err *err);
