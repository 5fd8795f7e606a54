/* SPDX-License-Identifier: Apache-2.0 */
/* Where this host gets the files of its units from. */
#pragma once

#include "fleetd/agent/trees/trees.h"

/* Its data is the struct worker. */
extern const struct trees_source worker_trees_source;
