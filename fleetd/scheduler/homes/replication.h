/* SPDX-License-Identifier: Apache-2.0 */
/* What remains of data with ReplicatedState=yes without the home of one instance. Lists, plans, drains,
 * reboots and remedies all ask here. Pure. */
#pragma once

#include "base/name_set.h"
#include "fleetd/scheduler/scheduler.h"

struct replication {
    unsigned count;    /* The instances that are loaded or have a home; 0: the unit is not replicated. */
    unsigned keeping;  /* Those whose data is on a remaining machine. */
    unsigned serving;  /* Those among them that are active. */
    bool is_available; /* They are a majority. */
};

/* The machines in 'gone' do not remain either. It and 'unit' may be NULL. */
struct replication replication_without(const struct scheduler *scheduler, const struct registry *registry,
                                       const struct registry_unit *unit, const struct name_set *gone);

/* The same for a drain of the home. No drained machine remains, because it may be switched off at any time.
 */
struct replication replication_after_drain(const struct scheduler *scheduler, const struct registry *registry,
                                           const struct registry_unit *unit, const struct name_set *gone);

/* "its replicated data stays available (2 of 3 instances ...)". The caller owns the text. */
char *replication_describe(struct replication replication);

/* How to run any sticky unit again if its home will not return. The caller owns the text. */
char *replication_remedy(const struct scheduler *scheduler, const struct registry *registry,
                         const struct registry_home *home);
