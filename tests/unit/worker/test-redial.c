/* SPDX-License-Identifier: Apache-2.0 */
/* The pauses of hosts that look for a leader. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fleetd/worker/redial.h"

#define HOSTS     5000u
#define SPREAD_MS 5000u
#define SECONDS   30u

static uint32_t next_random(void)
{
    static uint64_t state = 1;

    state = state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(state >> 33);
}

static uint64_t pause_ms(struct redial *redial, enum redial_cause cause)
{
    return redial_pause_ms(redial, cause, 0, next_random());
}

/* The leader dies, and the members keep naming it. Each call to a member costs that member a handshake. */
static void test_members_get_a_bounded_and_even_load(void **state)
{
    unsigned calls[SECONDS] = {0};

    for (unsigned i = 0; i < HOSTS; i++) {
        struct redial redial = {0};
        uint64_t now_ms;

        redial_set_spread(&redial, SPREAD_MS);
        now_ms = pause_ms(&redial, REDIAL_CLOSED);
        assert_true(now_ms <= REDIAL_MS_MIN); /* The leader itself may live. */
        for (now_ms += pause_ms(&redial, REDIAL_FAILED); now_ms < SECONDS * 1000ull;
             now_ms += pause_ms(&redial, REDIAL_FAILED)) {
            calls[now_ms / 1000]++;
            now_ms += pause_ms(&redial, REDIAL_REDIRECTED);
        }
    }
    assert_in_range(calls[0], HOSTS / 6, HOSTS / 4);
    for (unsigned second = 1; second < SECONDS; second++)
        assert_in_range(calls[second], HOSTS / 6, HOSTS / 2);
}

static void test_an_urgent_host_does_not_wait_for_the_others(void **state)
{
    struct redial redial = {.urgent = true};

    redial_set_spread(&redial, SPREAD_MS);
    assert_true(pause_ms(&redial, REDIAL_CLOSED) <= REDIAL_MS_MIN);
    assert_true(pause_ms(&redial, REDIAL_FAILED) <= REDIAL_MS_MIN);
    for (unsigned i = 0; i < 100; i++)
        assert_true(pause_ms(&redial, REDIAL_FAILED) <= REDIAL_MS_MAX);
}

static void test_a_busy_peer_sets_the_pause(void **state)
{
    struct redial redial = {0};

    assert_int_equal(redial_pause_ms(&redial, REDIAL_FAILED, 4096, 0), 1024);
    assert_int_equal(redial_pause_ms(&redial, REDIAL_FAILED, 4096, 3072), 4096);
}

static void test_patience_grows_until_a_session_opens(void **state)
{
    struct redial redial = {0};

    redial_set_spread(&redial, UINT32_MAX);
    pause_ms(&redial, REDIAL_FAILED);
    assert_int_equal(redial_patience_ms(&redial, 1000), 1000);
    for (unsigned i = 0; i < 100; i++)
        assert_true(pause_ms(&redial, REDIAL_TIMED_OUT) <= REDIAL_SPREAD_MS_MAX);
    assert_int_equal(redial_patience_ms(&redial, 1000), 4000);
    redial_succeeded(&redial);
    assert_int_equal(redial_patience_ms(&redial, 1000), 1000);
    assert_true(pause_ms(&redial, REDIAL_FAILED) <= REDIAL_MS_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_members_get_a_bounded_and_even_load),
        cmocka_unit_test(test_an_urgent_host_does_not_wait_for_the_others),
        cmocka_unit_test(test_a_busy_peer_sets_the_pause),
        cmocka_unit_test(test_patience_grows_until_a_session_opens),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
