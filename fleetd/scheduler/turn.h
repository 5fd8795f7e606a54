/* SPDX-License-Identifier: Apache-2.0 */
/* A turn is the handling of one input to the scheduler: a report, a tick, a change of the registry. It begins
 * with the time, and ends with all decisions that have become possible. */
#pragma once

#include "fleetd/scheduler/state.h"

/* 'late_ms': how late a timer has fired; 0 for other inputs. If this host stood still (a frozen process, a
 * suspended host), the machines are excused: their messages from that time are still to be read. */
void scheduler_begin_turn(struct scheduler *scheduler, uint64_t now_ms, uint64_t late_ms);

void scheduler_end_turn(struct scheduler *scheduler, uint64_t now_ms, struct effects *out);

/* Each calls the member of that name in all rows of the table of controllers. */
void controllers_init(struct scheduler *scheduler);
void controllers_lead(struct scheduler *scheduler);
void controllers_done(struct scheduler *scheduler);
