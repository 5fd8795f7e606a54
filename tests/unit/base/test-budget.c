/* SPDX-License-Identifier: Apache-2.0 */
/* The token bucket. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/budget.h"

static const struct budget_rate rate = {.burst = 10, .refill_ms = 1000};

static unsigned take_all(struct budget *budget, uint64_t now_ms)
{
    unsigned count = 0;

    while (count < 1000 && budget_take(budget, rate, 1, now_ms))
        count++;
    return count;
}

static void test_gives_a_burst_and_then_the_rate(void **state)
{
    struct budget budget = {0};

    (void)state;
    assert_int_equal(take_all(&budget, 0), 10);
    assert_int_equal(budget_ready_ms(&budget, rate, 1), 100);
    assert_int_equal(take_all(&budget, 99), 0);
    assert_int_equal(take_all(&budget, 350), 3);
    assert_false(budget_is_full(&budget, 1299));
    assert_true(budget_is_full(&budget, 1300));
    assert_int_equal(take_all(&budget, 1000000), 10);
}

static void test_a_refusal_costs_nothing(void **state)
{
    struct budget budget = {0};

    (void)state;
    assert_false(budget_take(&budget, rate, 11, 5000));
    assert_true(budget_ready_ms(&budget, rate, 11) == UINT64_MAX);
    assert_true(budget_take(&budget, rate, 7, 5000));
    assert_false(budget_take(&budget, rate, 4, 5000));
    assert_int_equal(take_all(&budget, 5000), 3);
}

static void test_debt_is_at_most_one_burst(void **state)
{
    struct budget budget = {0};

    (void)state;
    budget_charge(&budget, rate, 15, 5000);
    assert_int_equal(budget_ready_ms(&budget, rate, 1), 5600);
    budget_charge(&budget, rate, UINT32_MAX, 5000);
    assert_int_equal(budget_ready_ms(&budget, rate, 1), 6100);
}

static void test_a_full_charge_has_no_such_limit(void **state)
{
    struct budget budget = {0};

    budget_charge_in_full(&budget, rate, 50, 5000);
    assert_int_equal(budget_ready_ms(&budget, rate, 1), 9100);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gives_a_burst_and_then_the_rate),
        cmocka_unit_test(test_a_refusal_costs_nothing),
        cmocka_unit_test(test_debt_is_at_most_one_burst),
        cmocka_unit_test(test_a_full_charge_has_no_such_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
