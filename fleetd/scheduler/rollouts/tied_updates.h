/* SPDX-License-Identifier: Apache-2.0 */
/* Units that share a machine (MachineOf=) are updated together if one request has begun, or resumed, their
 * rollouts. The rollout of the unit that the others name decides when. The next machine's units follow when
 * all of them are healthy. If one of the rollouts is paused, the others pause, too. */
#pragma once

#include "fleetd/scheduler/rollouts/step.h"
#include "fleetd/scheduler/state.h"

/* Why the instance cannot be updated before others; the caller owns it. NULL: it can be. 'ret_halted': the
 * others wait for a user. */
char *scheduler_tied_wait(const struct scheduler *scheduler, const struct registry_unit *unit,
                          bool *ret_halted);

/* The next unit that must be updated in the same step, because it comes with this one; NULL behind the last.
 * 'index' begins at 0. 'ret_rollout': that of this other unit, which belongs to 'ret_root'. */
const struct registry_unit *scheduler_tied_follower(const struct scheduler *scheduler,
                                                    const struct registry_unit *unit, size_t *index,
                                                    const struct registry_unit **ret_root,
                                                    const struct registry_revision **ret_rollout);

/* Sets 'partly_away' and 'parallel' of the unit's instance from these followers. */
void scheduler_tied_review_followers(const struct scheduler *scheduler, const struct registry_unit *unit,
                                     struct rollout_instance *instance);

/* Appends the instances whose rollouts are directly tied to that of this instance. */
void scheduler_tied_units(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct strlist *ret);

/* The state of the first unit that comes with this healthy one, and is not healthy with its own new content.
 * INSTANCE_GOOD: there is none. The caller owns 'ret_why'. */
enum instance_state scheduler_tied_state(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         char **ret_why);

/* A rollout that passes over failures must not outrun one that a failure would stop. Returns what the
 * instance waits for; the caller owns it. NULL: nothing. */
char *scheduler_tied_verdict_wait(const struct scheduler *scheduler, const struct registry_unit *unit);
