/* SPDX-License-Identifier: Apache-2.0 */
/* The jobs without a machine, in the order in which they were launched, then by name: job@2 before job@10.
 * The first one gets the next room. Where it finds too little, later ones may pass it, but not for ever: one
 * machine is kept for the first job that waits for memory or CPU, the one where it lacks least. No later job
 * that reserves something goes there. So what is missing there only shrinks, and is nothing at the latest
 * when the jobs there have ended. The rule is stateless, so a new leader continues it. Other units may go
 * there.
 *
 * Internal to constraints/. */
#pragma once

#include "constraints/index/prospect.h"
#include "constraints/planner_state.h"

/* The queue is gone through from its beginning: no machine is kept. */
void queue_begin(struct planner *p);

/* The job has found nothing. Called at once, when planner_mark() still holds for it. 'prospect' is that of
 * its class, and is updated. */
void queue_add_waiting(struct planner *p, uint32_t id, struct prospect *prospect);

/* Whether the job for which a machine is kept cannot go there any more, because of a later one that was
 * placed since (MaxPer=). Then the queue must be gone through again. */
bool queue_keeps_in_vain(struct planner *p);

/* Whether the job has room somewhere as soon as other jobs have ended. */
bool queue_room_comes(struct planner *p, uint32_t id);
