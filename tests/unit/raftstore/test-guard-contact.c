/* SPDX-License-Identifier: Apache-2.0 */
/* When a leader takes its followers for unreachable, in virtual time. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raftstore/raft/compat.h"
#include "tests/unit/support/raft-cluster.h"

#define COMMIT_MS    40 /* Two messages and a write. */
#define PAUSE_MAX_MS 2500
#define PAUSE_ADD_MS 110
#define STALL_MS     1500

static struct cluster c;

/* Returns how long it took. */
static raft_time commit(void)
{
    const raft_time begin_ms = raft_fixture_time(&c.fixture);
    const unsigned done = c.servers[0].applies_done;

    assert_int_equal(cluster_apply(&c, 0, 'a'), 0);
    for (unsigned i = 0; i < 1000 && c.servers[0].applies_done == done; i++)
        cluster_run(&c, 1);
    assert_int_equal(c.servers[0].applies_done, done + 1);
    assert_int_equal(c.servers[0].apply_status, 0);
    return raft_fixture_time(&c.fixture) - begin_ms;
}

static void begin(bool guarded)
{
    raft_cluster_init(&c, 3, guarded);
    assert_true(cluster_elect(&c, 0));
    commit();
}

static raft_time slowest_commit_after_a_pause(bool guarded)
{
    raft_time slowest_ms = 0;

    begin(guarded);
    for (unsigned pause_ms = PAUSE_ADD_MS; pause_ms < PAUSE_MAX_MS; pause_ms += PAUSE_ADD_MS) {
        raft_time took_ms;

        cluster_run(&c, pause_ms);
        took_ms = commit();
        if (took_ms > slowest_ms)
            slowest_ms = took_ms;
    }
    raft_cluster_done(&c);
    return slowest_ms;
}

static void guarded_write_after_a_pause(void **state)
{
    assert_int_equal(slowest_commit_after_a_pause(true), COMMIT_MS);
}

static void bare_write_after_a_pause(void **state)
{
    assert_int_equal(slowest_commit_after_a_pause(false) > COMMIT_MS, !RAFT_COMPAT_IS_015);
}

/* 0.15 looks only once in each election timeout. */
static raft_time latest_step_down_ms(const struct raft *raft)
{
    return raft->election_timeout + (RAFT_COMPAT_IS_015 ? raft->election_timeout : raft->heartbeat_timeout);
}

static void test_an_isolated_leader_steps_down_after_an_election_timeout(void **state)
{
    for (unsigned pause_ms = 0; pause_ms < PAUSE_MAX_MS; pause_ms += PAUSE_ADD_MS) {
        raft_time heard_ms, timeout_ms, latest_ms;

        begin(true);
        timeout_ms = cluster_raft(&c, 0)->election_timeout;
        latest_ms = latest_step_down_ms(cluster_raft(&c, 0));
        cluster_run(&c, pause_ms);
        commit();
        heard_ms = raft_fixture_time(&c.fixture);
        cluster_isolate(&c, 0);
        assert_true(cluster_run_until_state(&c, 0, RAFT_FOLLOWER));
        assert_in_range(raft_fixture_time(&c.fixture) - heard_ms, timeout_ms, latest_ms);
        raft_cluster_done(&c);
    }
}

static void test_a_stall_of_the_leader_counts_as_one_tick(void **state)
{
    for (unsigned pause_ms = 0; pause_ms < PAUSE_MAX_MS; pause_ms += PAUSE_ADD_MS) {
        const struct raft *leader;
        raft_time resumed_ms;

        begin(true);
        leader = cluster_raft(&c, 0);
        cluster_run(&c, pause_ms);
        commit();
        cluster_kill(&c, 0);
        cluster_run(&c, STALL_MS);
        cluster_revive(&c, 0);
        resumed_ms = raft_fixture_time(&c.fixture);
        assert_true(cluster_run_until_state(&c, 0, RAFT_FOLLOWER));
        assert_int_equal(cluster_fired(&c, 0, GUARD_RULE_TICK_LATE), 1);
        assert_in_range(raft_fixture_time(&c.fixture) - resumed_ms,
                        leader->election_timeout - leader->heartbeat_timeout, latest_step_down_ms(leader));
        raft_cluster_done(&c);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        TWINS(write_after_a_pause),
        cmocka_unit_test(test_an_isolated_leader_steps_down_after_an_election_timeout),
        cmocka_unit_test(test_a_stall_of_the_leader_counts_as_one_tick),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
