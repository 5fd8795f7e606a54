/* SPDX-License-Identifier: Apache-2.0 */
/* The handover of a unit in a planned move: the old machine runs the unit until it is active on the new one.
 *
 *      runs on A --placed on B, handover--> A runs it, B starts it --active on B--> A stops it
 *                                                |
 *                                                '-- fails on B, or B is lost: A runs it on
 *
 * If the unit is placed on C before it is active on B, A still runs it, and B stops it at once. If it fails
 * on B, it avoids B, and goes to C or back to A.
 *
 * If the copy on A has an older revision and must leave A while the new one does not work, the unit falls
 * back: the copy on A is the current one again, and moves like any other.
 *
 * "Active" means with its ports, for a second (start_result.h), and in a rollout for UpdateWatchSec=.
 *
 * There is no handover, and the old machine lets go of the unit first, as in every other move, if the unit is
 * not active there, conflicts with itself (its Conflicts= matches its own name), has OnDisconnect=stop, or is
 * a job or a timer. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the unit can be started on a new machine before it is stopped on its present one. */
bool scheduler_may_hand_over(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the unit's Conflicts= matches its own name, and so those of other instances. */
bool scheduler_conflicts_with_itself(const struct registry_unit *unit);

/* The host of the copy that is being replaced; NULL: there is none, or that host is lost. */
const struct host *scheduler_keeper(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the host is to run the unit on for now, although the unit is placed on another machine. */
bool scheduler_hands_over(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit);

/* Whether a previous machine runs the unit until it is up on its new one. */
bool scheduler_is_handed_over(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the unit can be started on its new machine before this host has stopped it: the host, or another
 * one, hands it over. */
bool scheduler_may_start_beside(const struct scheduler *scheduler, const struct host *host,
                                const struct registry_unit *unit);

/* Whether the unit is up on its new machine: the old one is not needed any more. */
bool scheduler_handover_is_done(const struct scheduler *scheduler, const struct registry_unit *unit);
/* The machine that runs the unit until it is up elsewhere, as the unit is wanted now; NULL: none does. */
const struct host *scheduler_home(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether the course of the unit's handover may change without a mark of the unit or a time in
 * moves.handovers: it depends on a lease, on all silent machines, or on the other units of a pod. */
bool scheduler_handover_is_unsteady(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Marks the units whose old machine may have waited for a time or a rollout. */
void scheduler_review_handovers(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_handovers_deadline_ms(const struct scheduler *scheduler);
/* Whether the unit has failed on its new machine, while it still runs on the old one and could go back. It
 * does not avoid the new one yet. */
bool scheduler_cannot_take_over(const struct scheduler *scheduler, const struct registry_unit *unit);

/* ---- falling back ---- */

/* Whether the registry has a kept copy that lacks the unit's revision, or its latest restart. */
bool scheduler_keeps_old_revision(const struct registry_unit *unit);

/* The same, if the new revision comes by the steps of a rollout. A change of all instances at once would be
 * lost by a fallback, because no step repeats it. */
bool scheduler_has_fallback(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether such a copy could become the current one again, and whether it must. */
bool scheduler_may_fall_back(const struct scheduler *scheduler, const struct registry_unit *unit);
bool scheduler_must_fall_back(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Why the kept copy cannot stay on its machine: "is lost", "is being drained"; NULL: it can. Static. */
const char *scheduler_kept_copy_threat(const struct scheduler *scheduler, const struct registry_unit *unit);
