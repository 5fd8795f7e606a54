/* SPDX-License-Identifier: Apache-2.0 */
/* The survey behind the problem no-spare-room (docs/design/placement.md). After a change, the leader tries
 * the loss of one machine after the other, until a unit would lack memory or CPU.
 *
 *      idle --a change--> due --5 s later, and a minute after the last run--> running --a verdict--> idle
 *                          ^                                                    |
 *                          '------------ 10 s are over, or another change ------'
 *
 * A turn makes one plan at most. Without a change, nothing is done. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"

struct scheduler;

/* {0} is that of a new leader. */
struct spare_room {
    uint64_t due_ms;       /* Of the next step; 0: the survey is idle. */
    uint64_t run_since_ms; /* When the present or last run began; 0: none has needed more than a glance. */
    bool is_running;
    uint64_t version; /* Of the registry, as last seen. */
    bool has_changed; /* Since the survey began. */
    size_t left;      /* The machines that it has yet to try; 0: it has not begun. */
    size_t next;      /* An index of registry_machines(). It stays at a machine that has failed. */

    bool is_known;
    char shortage[PROBLEM_REASON_MAX]; /* The reason of the problem; "": there is none. */
};

/* The free memory of a machine has changed. The survey sees changes of the registry by itself. */
void spare_room_note_change(struct scheduler *scheduler);
/* Called at the end of each turn. */
void spare_room_review(struct scheduler *scheduler);
uint64_t spare_room_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
