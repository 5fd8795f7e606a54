/* SPDX-License-Identifier: Apache-2.0 */
/* How long a leader waits for machines while all of them reconnect. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fleetd/leader/sessions/reconnects.h"

#define BEGIN_MS 100000u

/* The excused time in a minute, in which the port is busy for some seconds, and the number of sessions
 * follows 'sessions'. */
static uint64_t excused_ms(size_t machines, unsigned busy_s, size_t (*sessions)(unsigned second))
{
    struct reconnects reconnects;
    uint64_t sum_ms = 0;

    reconnects_begin(&reconnects, machines, reconnects_spread_ms(machines, 10000), BEGIN_MS);
    for (unsigned second = 1; second <= 60; second++)
        sum_ms += reconnects_excused_ms(&reconnects, second <= busy_s, sessions(second),
                                        BEGIN_MS + second * 1000ull);
    return sum_ms;
}

static size_t growing(unsigned second)
{
    return (size_t)second * 100;
}

static size_t flapping(unsigned second)
{
    return 2 + second % 2;
}

static void test_an_idle_leader_excuses_only_the_spread(void **state)
{
    assert_int_equal(excused_ms(3, 0, flapping), 3);
    assert_int_equal(excused_ms(100, 0, growing), 100);
    assert_int_equal(excused_ms(10000, 0, flapping), 5000);
}

static void test_machines_are_excused_while_others_get_in(void **state)
{
    assert_int_equal(excused_ms(4000, 40, growing), 40000);
    assert_int_equal(excused_ms(4000, 0, growing), 39000);
}

static void test_a_starved_leader_waits_for_a_limited_time(void **state)
{
    assert_int_equal(excused_ms(5000, 50, flapping), 50000);
    assert_int_equal(excused_ms(200, 60, flapping), 19000);
}

static void test_a_flood_hides_no_dead_machine(void **state)
{
    assert_int_equal(excused_ms(4, 60, flapping), 3000);
}

/* Eight times: 'leaving' of 100 sessions end while the port is calm, and open again while it is busy. */
static uint64_t excused_for_returns_ms(size_t leaving)
{
    struct reconnects reconnects;
    uint64_t now_ms = BEGIN_MS, sum_ms = 0;

    reconnects_begin(&reconnects, 100, 0, now_ms);
    reconnects_excused_ms(&reconnects, false, 100, now_ms += 1000);
    for (unsigned i = 0; i < 8; i++) {
        sum_ms += reconnects_excused_ms(&reconnects, false, 100 - leaving, now_ms += 1000);
        sum_ms += reconnects_excused_ms(&reconnects, true, 100, now_ms += 1000);
    }
    return sum_ms;
}

static void test_a_machine_that_comes_and_goes_excuses_no_time(void **state)
{
    assert_int_equal(excused_for_returns_ms(1), 0);
    assert_int_equal(excused_for_returns_ms(10), 0);
}

static void test_machines_are_excused_after_a_partition(void **state)
{
    assert_int_equal(excused_for_returns_ms(60), 8000);
}

static void test_rebooted_hosts_do_not_prolong_their_own_wait(void **state)
{
    struct reconnects reconnects;
    uint64_t now_ms = BEGIN_MS, sum_ms = 0;

    reconnects_begin(&reconnects, 5000, 5000, now_ms);
    for (unsigned second = 0; second < 60; second++) {
        reconnects.refused_ms = now_ms;
        sum_ms += reconnects_excused_ms(&reconnects, true, 4500, now_ms += 1000);
    }
    assert_int_equal(sum_ms, 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_idle_leader_excuses_only_the_spread),
        cmocka_unit_test(test_machines_are_excused_while_others_get_in),
        cmocka_unit_test(test_a_starved_leader_waits_for_a_limited_time),
        cmocka_unit_test(test_a_flood_hides_no_dead_machine),
        cmocka_unit_test(test_a_machine_that_comes_and_goes_excuses_no_time),
        cmocka_unit_test(test_machines_are_excused_after_a_partition),
        cmocka_unit_test(test_rebooted_hosts_do_not_prolong_their_own_wait),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
