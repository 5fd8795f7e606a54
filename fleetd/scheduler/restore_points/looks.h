/* SPDX-License-Identifier: Apache-2.0 */
/* The leaks of a restore point that only a machine can see (docs/design/restore-points.md). A look is a query
 * for the contacts (protocol/contacts.h) of the application's units on one machine. Each machine gets one
 * before the stop, and one after another for as long as the new revisions may run behind closed routes. */
#pragma once

#include "base/name_map.h"
#include "fleetd/scheduler/scheduler.h"
#include "protocol/contacts.h"
#include "raftstore/registry/restore_points/points.h"

/* Those of one phase. {0} has not begun. */
struct looks {
    struct name_map machines; /* By id. */
    struct err leak, doubt;   /* The first ones that were found, as in struct registry_point. */
    uint64_t wanted_ms;       /* A reply counts if its query is from this time or later. */
};

/* Sends the queries that are due. Returns whether each machine with a running copy has given a reply that
 * counts, or a leak is known. A machine that does not reply in time is a leak. */
bool looks_review(struct scheduler *scheduler, const struct registry_point *point, struct looks *looks,
                  struct effects *out);
/* Returns whether the request was one of these. The other arguments are as in points_take_contacts(). */
bool looks_take_reply(const struct scheduler *scheduler, const struct registry_point *point,
                      struct looks *looks, uint64_t request, const char *error,
                      const struct contact *contacts, size_t count);
void looks_done(struct looks *looks);
