/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about Podman networks that keep containers from reaching each other in a cluster. */
#pragma once

#include "fleetctl/changes/peer_graph.h"

void networks_warn(const struct apply_files *files, struct peer_graph *graph);
