/* SPDX-License-Identifier: Apache-2.0 */
/* Planned moves: which units leave a machine that is being drained or shut down, or where they keep failing
 * (failure_limit.h), and where they go. A second plan is made as if those machines were lost; handover.h says
 * how a unit then changes its machine.
 *
 * Units that belong together (MachineOf) leave together or not at all. Units that fit nowhere else stay. A
 * machine that does not answer keeps its units until it does, and a unit that is just being changed stays
 * until that is done.
 *
 * If many units are to leave, the plan is incomplete: it is made for the first machines only. */
#pragma once

#include "fleetd/scheduler/state.h"

/* All planned moves; NULL: none is needed. Borrowed until anything changes. */
const struct drain *scheduler_drain(const struct scheduler *scheduler);

/* None of these moves can be made now. An incomplete plan is made again for more machines. After a large
 * complete one, decisions leave planned moves out for a moment. */
void scheduler_drain_is_stuck(struct scheduler *scheduler);

/* Cancels moves that would separate units that belong together, until none does. */
void drain_keep_together(const struct scheduler *scheduler, struct drain *drain);

/* The moves that there would be if the machine were drained, too, and no unit were busy. The caller frees
 * them with scheduler_free_drain(). */
struct drain *scheduler_try_drain(const struct scheduler *scheduler, const struct registry_machine *machine);

/* The unit's move, if it can be made; otherwise NULL. 'drain' may be NULL. */
const struct plan_change *drain_find_move(const struct drain *drain, const char *unit);

/* The unit's planned move; NULL: the unit stays. Borrowed until anything changes. */
const struct plan_change *scheduler_drain_move(const struct scheduler *scheduler, const char *unit);

/* Whether the unit has a planned move, or may get one when the plan is complete. */
bool scheduler_may_leave(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether a unit is about to leave the machine, or will be when it is not being changed any more. */
bool scheduler_drain_goes_on(const struct scheduler *scheduler, const char *machine_id);

/* Why the unit makes this move: the plan's reason, after the unit's failures if those are the cause. The
 * caller owns it. */
char *scheduler_leave_reason(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const struct plan_change *change);
