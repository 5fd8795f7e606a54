/* SPDX-License-Identifier: Apache-2.0 */
/* Quadlet files are written for one host. This warns about containers that rely on that. */
#pragma once

#include "fleetctl/changes/peer_graph.h"

/* What decides the unit's machine: a MachineID=, or the unit at the end of its MachineOf=. NULL: it is on all
 * machines. The caller owns it. */
char *neighbours_anchor(const struct apply_files *files, const struct apply_file *file);

/* Warns about units that share a volume or depend on each other, and may be placed on different machines. */
void neighbours_warn(const struct apply_files *files, struct peer_graph *graph);
