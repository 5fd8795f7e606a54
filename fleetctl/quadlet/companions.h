/* SPDX-License-Identifier: Apache-2.0 */
/* The other Quadlet files that the generator needs for a local .container or .pod file: its networks and
 * volumes, and all files of its pod. They become files of the unit (docs/design/containers.md). */
#pragma once

#include <jansson.h>

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* Completes the unit's file to its stored form, and adds file name -> text to 'texts'. 'name' is the unit's.
 * Orders images by builds_order(). Does nothing for other units. Fails with a text. */
int companions_read(struct local_file *unit, const char *name, struct ctl *ctl, json_t *texts,
                    struct err *err);
