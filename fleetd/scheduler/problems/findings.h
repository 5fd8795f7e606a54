/* SPDX-License-Identifier: Apache-2.0 */
/* A finding is something that is wrong with one subject at this moment: with a unit (units.h), a machine or
 * the cluster (machines.h). Findings are a pure function of the leader's state. The tracker (tracker.h) turns
 * those that last into problems. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "fleetd/scheduler/problems/kinds.h"

#define PROBLEM_REASON_MAX 512u /* Bytes. */

struct finding {
    enum problem_kind kind;
    const char *machine_id; /* "": none. Borrowed until the next change. */
    /* NULL: the leader cannot tell. Then an open problem stays open, and none begins. */
    char *reason;
    char *advice;           /* NULL: that of the kind. */
    struct strlist parts;   /* As in struct problem. */
    bool yields_to_probe;   /* As in struct problem. */
    uint64_t grace_ms;      /* It is a problem when it has lasted this long. */
    uint64_t since_wall_ms; /* When it began, if the registry knows that; otherwise 0. */
};

struct findings {
    struct finding *items;
    size_t count, capacity;
    /* The unit suffers only from the absence of this machine, whose problem lists it; NULL: it does not. */
    const char *absent_machine;
    bool is_suspended;        /* The unit is part of a planned stop, so no problem of it ends. */
    bool depends_on_time;     /* A later search may find more, although nothing has changed. */
    size_t machines_examined; /* What the search has cost. */
};

/* Takes over 'reason'. The finding is borrowed until the next one is added. */
struct finding *findings_add(struct findings *findings, enum problem_kind kind, const char *machine_id,
                             char *reason);
void findings_add_unknown(struct findings *findings, enum problem_kind kind, const char *machine_id);
void findings_done(struct findings *findings);
