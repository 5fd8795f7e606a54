/* SPDX-License-Identifier: Apache-2.0 */
/* One budget for each machine pays for all that the machine can turn into a proposal, a journal line or a new
 * plan. Work is paid for when it is done. While the budget is in debt, the machine's further messages wait
 * (fleetd/leader/sessions/inbox.h). The budget outlasts the machine's sessions, and begins full with each
 * leader. */
#pragma once

#include <stdint.h>

#define MACHINE_BUDGET_BURST      1000u
#define MACHINE_BUDGET_PER_SECOND 50u

struct scheduler;

/* In tokens. */
enum machine_cost {
    /* Any number of reports that are handled together, a command with runs, or a barrier for a lease. */
    MACHINE_COST_ROUTINE = 1,
    MACHINE_COST_CAPACITY = 5,
    /* What a host does rarely: a new session, registration or shutdown, a clock that is set, and so on. */
    MACHINE_COST_RARE = 25,
};

void machine_budget_charge(struct scheduler *scheduler, const char *machine_id, enum machine_cost cost,
                           uint64_t now_ms);

/* From when on the machine may cause more work. It may be in the past. */
uint64_t machine_budget_ready_ms(const struct scheduler *scheduler, const char *machine_id);
