/* SPDX-License-Identifier: Apache-2.0 */
/* Finds files that are probably secret among those that a unit sends. Every viewer of the cluster, and every
 * user of the unit's hosts, can read what is sent. */
#pragma once

#include "fleetctl/changes/local_files.h"

/* Adds warnings to the unit's notes. After local_tree_read(). */
void private_files_check(struct local_file *unit);

/* Whether the text has a private key in the format PEM. */
bool private_files_has_key(const char *text);

/* .env and .env.production, but not their samples. */
bool private_files_is_dotenv(const char *name);
