/* SPDX-License-Identifier: Apache-2.0 */
/* GET and POST /file-store: the state of the file store, and reservations for uploads. The bytes do not come
 * here (fleetd/filestore/uploads.h). */
#pragma once

#include <jansson.h>

#include "raftstore/registry/registry.h"

/* Adds "filesLeftOut" to the description of a backup, if units need large files. */
void api_file_store_add_left_out(const struct registry *registry, json_t *backup);
