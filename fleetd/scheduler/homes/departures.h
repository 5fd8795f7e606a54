/* SPDX-License-Identifier: Apache-2.0 */
/* A machine may start a unit on an empty home at any time, for example when a preparation succeeds at last.
 * So a unit leaves such a home in two steps: the machine removes it, and only then it gets another machine.
 * If the machine reports a process in between, the home binds the unit (uses.h), and it stays.
 *
 * A departure is the time between these steps. Only the leader's memory has it, because a new leader that
 * assigns the unit again has to begin with the first step, too. */
#pragma once

#include "fleetd/scheduler/state.h"

/* A slow machine must not hold up the decisions about other units for longer. Then the departure is overdue,
 * and the home binds the unit until the machine has removed it. */
#define DEPARTURE_MAX_MS 2000u

/* Call this for each unit that a decision is about to move. Returns whether the decision must wait. */
bool departures_review(struct scheduler *scheduler, const char *name);
/* Ends each departure that this decision has not reviewed, unless it is overdue. */
void departures_end_decision(struct scheduler *scheduler);
void departures_forget(struct scheduler *scheduler);

bool departures_is_overdue(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the host is to remove the unit, although it is placed there. */
bool departures_withdraw(const struct scheduler *scheduler, const struct host *host,
                         const struct registry_unit *unit);
