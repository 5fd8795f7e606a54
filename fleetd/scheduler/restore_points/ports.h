/* SPDX-License-Identifier: Apache-2.0 */
/* The leaks of a restore point that only a machine can see (docs/design/restore-points.md): private ports
 * that it has not closed, networks that others can use, and ports on which a unit listens although
 * its file does not name them. */
#pragma once

#include "base/name_map.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/restore_points/points.h"

/* {0} has not begun. */
struct port_looks {
    struct name_map copies; /* By "UNIT MACHINE". */
    struct err leak;        /* The first one that was found. */
};

/* Asks for each copy that may listen in its host's network, once or again and again. Returns whether each has
 * had a reply. */
bool ports_look(struct scheduler *scheduler, const struct registry_point *point, struct port_looks *looks,
                bool repeats, struct effects *out);
/* Returns whether the request was one of these. 'port' is as in points_take_port(). */
bool ports_take_reply(const struct scheduler *scheduler, struct port_looks *looks, uint64_t request,
                      int port);
void ports_done(struct port_looks *looks);
