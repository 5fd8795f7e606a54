/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/budget.h"

#include <assert.h>

/* How long 'tokens' take to come back. */
static uint64_t refill_us(struct budget_rate rate, uint64_t tokens)
{
    uint64_t whole_us = (uint64_t)rate.refill_ms * 1000;

    assert(rate.burst > 0 && whole_us >= rate.burst);
    return whole_us / rate.burst * tokens;
}

uint64_t budget_ready_ms(const struct budget *budget, struct budget_rate rate, uint32_t cost)
{
    uint64_t spare_us;

    if (cost > rate.burst)
        return UINT64_MAX;
    spare_us = refill_us(rate, rate.burst - cost);
    return budget->full_us > spare_us ? (budget->full_us - spare_us + 999) / 1000 : 0;
}

void budget_charge_in_full(struct budget *budget, struct budget_rate rate, uint32_t cost, uint64_t now_ms)
{
    uint64_t now_us = now_ms * 1000;

    budget->full_us = (budget->full_us > now_us ? budget->full_us : now_us) + refill_us(rate, cost);
}

void budget_charge(struct budget *budget, struct budget_rate rate, uint32_t cost, uint64_t now_ms)
{
    uint64_t most = 2 * (uint64_t)rate.burst, latest_us = now_ms * 1000 + refill_us(rate, most);

    budget_charge_in_full(budget, rate, cost < most ? cost : (uint32_t)most, now_ms);
    if (budget->full_us > latest_us)
        budget->full_us = latest_us;
}

bool budget_take(struct budget *budget, struct budget_rate rate, uint32_t cost, uint64_t now_ms)
{
    if (budget_ready_ms(budget, rate, cost) > now_ms)
        return false;
    budget_charge(budget, rate, cost, now_ms);
    return true;
}

bool budget_is_full(const struct budget *budget, uint64_t now_ms)
{
    return budget->full_us <= now_ms * 1000;
}
