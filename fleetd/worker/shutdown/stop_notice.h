/* SPDX-License-Identifier: Apache-2.0 */
/* When fleetd is stopped and its host runs on, it tells the leader. The leader then leaves the units alone as
 * long as the host is there (MACHINE_HUNG in fleetd/scheduler/machine_state.h). If the whole host goes down,
 * fleetd sends nothing, and the machine is lost like one that dies.
 *
 *      begin --> ask systemd whether the host stops --no--> tell the leader --noted--> done
 *                  \-- yes, or no answer --> done             \-- no session, or timeout --> done */
#pragma once

struct worker;

#define STOP_NOTICE_MS 2000u /* The time for all of it: fleetd should stop quickly. */

/* 'done' is called once, perhaps inside this call. */
void stop_notice_begin(struct worker *worker, void (*done)(void *data), void *data);

/* The leader has noted the stop, or the session has ended. */
void stop_notice_answered(struct worker *worker);
