/* SPDX-License-Identifier: Apache-2.0 */
/* A token bucket. It holds at most 'burst' tokens, and refills evenly: an empty one is full again after
 * 'refill_ms'. The caller passes the time, which is monotonic. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Both numbers are at least 1, and a token takes at least a microsecond. */
struct budget_rate {
    uint32_t burst;
    uint32_t refill_ms;
};

/* {0} is a full one. Every call on one budget passes the same rate. */
struct budget {
    uint64_t full_us; /* When it is full again. */
};

/* Takes 'cost' tokens if the budget has them. Otherwise it takes none, and returns false. */
bool budget_take(struct budget *budget, struct budget_rate rate, uint32_t cost, uint64_t now_ms);

/* Takes 'cost' tokens for work that is done already. The budget may go into debt, by at most one burst. */
void budget_charge(struct budget *budget, struct budget_rate rate, uint32_t cost, uint64_t now_ms);

/* The same with any debt, for one piece of work that may exceed the burst many times. */
void budget_charge_in_full(struct budget *budget, struct budget_rate rate, uint32_t cost, uint64_t now_ms);

/* The earliest time at which budget_take() succeeds with 'cost'. It may be in the past. UINT64_MAX: never,
 * because 'cost' exceeds the burst. */
uint64_t budget_ready_ms(const struct budget *budget, struct budget_rate rate, uint32_t cost);

/* Whether the budget is the same as a new one, so that its owner may forget it. */
bool budget_is_full(const struct budget *budget, uint64_t now_ms);
