/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files in the conf.d/ of examples/publish that its proxy does not read. */
#pragma once

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* Adds a warning for each to the notes of the unit that configures the proxy. After local_tree_read(). */
void proxy_snippets_check(struct ctl *ctl, struct local_file *unit);
