/* SPDX-License-Identifier: Apache-2.0 */
/* The prepare phase (docs/design/rollouts.md). An assignment whose revision needs a step waits here until all
 * steps are done. Meanwhile the unit keeps its previous desired state, so the rest of the agent treats it as
 * if nothing had changed. The leader can also ask for a revision ahead of its assignment. */
#pragma once

#include "fleetd/agent/state.h"

/* How long a revision that was prepared ahead is kept without a request: its assignment or a new leader's
 * request may follow. */
#define PREPARE_KEEP_MS 60000u

/* Makes an assignment the unit's desired state. */
typedef void prepare_apply(struct agent *agent, const Fleet__ShareUnit *assignment);

void prepare_start(struct agent *agent);
/* Cancels all preparations, but leaves their temporary services running for the next fleetd. Returns the
 * number of calls of agent_part_closed() that will follow. */
int prepare_close(struct agent *agent);

/* Takes the assignments of one batch, and applies those that need not wait. */
void prepare_accept(struct agent *agent, const Fleet__ShareUnit *wanted, size_t count, prepare_apply *apply);

/* The unit is no longer assigned. */
void prepare_cancel(struct local_unit *unit);

/* The batch had all assignments of this host. The requests of earlier sessions end. */
void prepare_note_complete(struct agent *agent);

/* A request to prepare a revision ahead, and its end. */
void prepare_ahead(struct agent *agent, const Fleet__ShareUnit *wanted);
void prepare_end_ahead(struct agent *agent, const char *name);

/* Runs the steps that are due, and applies the assignments that are ready as one new batch. Returns whether
 * there were any. */
bool prepare_advance(struct agent *agent, prepare_apply *apply);

/* Lets the steps remove what no revision needs any more. */
void prepare_collect(struct agent *agent);
