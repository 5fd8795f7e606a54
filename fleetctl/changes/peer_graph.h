/* SPDX-License-Identifier: Apache-2.0 */
/* The MachineOf= lines of a command's files, and those that its warnings have advised. */
#pragma once

#include "base/name_map.h"
#include "fleetctl/changes/apply_files.h"

struct peer_graph {
    struct name_map peers; /* A strlist for each unit. */
};

struct peer_graph peer_graph_of(const struct apply_files *files);
void peer_graph_done(struct peer_graph *graph);

/* -EINVAL if the units form a cycle. */
int peer_graph_check(struct peer_graph *graph, struct err *err);

/* Adds an advised line, unless it closes a cycle: then other lines tie the two units already. */
bool peer_graph_advise(struct peer_graph *graph, const char *unit, const char *peer);
