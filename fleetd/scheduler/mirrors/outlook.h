/* SPDX-License-Identifier: Apache-2.0 */
/* A sticky unit's mirror, and what the loss of its home would cost now: for lists, metrics and plans.
 * failover.h has the verdict. */
#pragma once

#include "fleetd/scheduler/move/attempt.h"
#include "raftstore/registry/move/moves.h"

enum outlook_kind {
    OUTLOOK_NONE,      /* No mirror has a copy: the unit waits for its home. */
    OUTLOOK_MANUAL,    /* It waits for its home, or for "fleetctl move --mirror". */
    OUTLOOK_AUTOMATIC, /* It fails over. */
};

struct mirror_outlook {
    const char *state;                   /* As in list-mirrors: "ready". Static. */
    const char *mirror_id, *mirror_name; /* Borrowed; "": the unit has no mirror. */
    bool has_copy, has_age, is_copy_unknown;
    uint64_t age_ms, pause_ms;
    struct move_progress progress;
    struct err fault; /* Why the mirror does not work. */

    enum outlook_kind kind;
    uint64_t loss_ms; /* Of an automatic failover; otherwise MOVE_LOSS_UNKNOWN. */
    struct err why;   /* Why the unit waits. */
};

struct mirror_outlook mirror_outlook_of(const struct scheduler *scheduler, const char *unit);

/* Whether a reboot of the home would move the mirror's units there. */
bool mirror_outlook_carries(const struct scheduler *scheduler, const struct registry_move *mirror);

static inline const char *outlook_kind_to_string(enum outlook_kind kind)
{
    return kind == OUTLOOK_AUTOMATIC ? "automatic" : kind == OUTLOOK_MANUAL ? "manual" : "none";
}

/* The unit whose mirror is about to get a copy with the latest update of 'unit'; NULL: none is. */
const char *mirror_awaited_by(const struct scheduler *scheduler, const char *unit);
