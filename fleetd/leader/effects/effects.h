/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out what the scheduler decides: commands to the registry, messages to hosts, lines in the journal.
 */
#pragma once

#include "fleetd/leader/leader.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/store.h"

void leader_carry_out(struct leader *leader, struct effects *effects); /* Empties 'effects'. */

/* Like store_propose(), for a Schedule command that a user has asked for. */
void leader_propose_schedule(struct leader *leader, const Fleet__Command *command, store_done *done,
                             void *done_data);

/* Gives the scheduler what has changed in the registry, and carries out its answer. */
void leader_apply_changes(struct leader *leader);
