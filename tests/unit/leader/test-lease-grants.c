/* SPDX-License-Identifier: Apache-2.0 */
/* When a lease is granted, and on which connection. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fleetd/leader/state.h"

#define MACHINE "0123456789abcdef0123456789abcdef"

static store_done *end_barrier;
static unsigned in_session, invited;

void store_barrier(struct store *store, store_done *done, void *data)
{
    end_barrier = done;
}

uint64_t scheduler_lease_grant(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                               uint64_t heard_ms)
{
    return 9000;
}

bool downlink_send(struct downlink *downlink, const char *machine_id, const Fleet__SessionDown *message)
{
    in_session++;
    return true;
}

bool downlink_send_invited(struct downlink *downlink, const char *machine_id, uint64_t by_ms,
                           const Fleet__SessionDown *message)
{
    invited++;
    return true;
}

static void ask(uint64_t session_id, enum store_outcome outcome)
{
    static const struct config config = {.agent_ttl_ms = 10000};
    struct leader leader = {.config = &config};
    struct lease_grants *grants = lease_grants_new(&leader);

    in_session = invited = 0;
    lease_grants_request(grants, MACHINE, session_id, 1, true);
    lease_grants_step(grants);
    assert_int_equal(in_session + invited, 0);
    end_barrier(outcome, NULL, "", grants);
    lease_grants_free(grants);
}

static void test_a_grant_takes_the_way_of_its_request(void **state)
{
    ask(7, STORE_APPLIED);
    assert_true(in_session == 1 && invited == 0);
    ask(0, STORE_APPLIED);
    assert_true(in_session == 0 && invited == 1);
}

static void test_a_deposed_leader_extends_no_lease(void **state)
{
    ask(0, STORE_REFUSED);
    assert_int_equal(in_session + invited, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_grant_takes_the_way_of_its_request),
        cmocka_unit_test(test_a_deposed_leader_extends_no_lease),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
