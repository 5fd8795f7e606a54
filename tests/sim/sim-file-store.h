/* SPDX-License-Identifier: Apache-2.0 */
/* Large files. Between sim_files_begin() and sim_files_end(), each fleetd has its real file store, in a
 * temporary directory. In all other runs it has none, and no unit has a large file. */
#pragma once

#include "fleetd/filestore/catalog/file_id.h"
#include "tests/sim/sim.h"

void sim_files_begin(void); /* Before the first fleetd starts. */
void sim_files_end(void);   /* Also after a run that has failed. */

/* Whether the host's file store has this file on its disk, with the right bytes. */
bool sim_stores_file(const struct sim_host *host, const struct file_id *id);
/* Whether the host's agent has fetched the file with this hash for its units. */
bool sim_has_fetched(const struct sim_host *host, const char *hash);
