/* SPDX-License-Identifier: Apache-2.0 */
/* Elections that begin because the leader's connections have closed or its disk hangs, in virtual time. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/support/raft-cluster.h"

static struct cluster c;

/* Server 0 leads, and all have applied "a". No election timer expires during a test. */
static void begin(unsigned count)
{
    raft_cluster_init(&c, count, true);
    assert_true(cluster_elect(&c, 0));
    cluster_apply(&c, 0, 'a');
    for (unsigned i = 0; i < count; i++) {
        assert_true(cluster_run_until_applied(&c, i, "a"));
        raft_set_pre_vote(cluster_raft(&c, i), true);
    }
}

static void notice_gone(unsigned i, unsigned gone)
{
    guard_server_gone(&c.servers[i].guard, cluster_raft(&c, gone)->id);
}

/* Runs for one election timeout, before which no ordinary election can begin. */
static void run(void)
{
    const raft_time end = raft_fixture_time(&c.fixture) + cluster_raft(&c, 0)->election_timeout;

    while (raft_fixture_time(&c.fixture) < end) {
        for (unsigned i = 0; i < c.count; i++)
            guard_step_failover(&c.servers[i].guard);
        cluster_run(&c, GUARD_FAILOVER_STEP_MS);
    }
}

static void test_the_first_voter_takes_over(void **state)
{
    raft_term term;

    begin(5);
    term = cluster_term(&c, 0);
    cluster_isolate(&c, 0);
    cluster_run(&c, 50);
    for (unsigned i = 1; i < 5; i++)
        notice_gone(i, 0);
    run();
    assert_true(cluster_leads(&c, 1));
    assert_int_equal(cluster_term(&c, 1), term + 1);
    raft_cluster_done(&c);
}

static void test_a_voter_with_a_shorter_log_gives_way(void **state)
{
    begin(3);
    cluster_cut(&c, 0, 1);
    cluster_apply(&c, 0, 'b');
    assert_true(cluster_run_until_applied(&c, 2, "ab"));
    cluster_isolate(&c, 0);
    cluster_run(&c, 50);
    notice_gone(1, 0);
    notice_gone(2, 0);
    run();
    assert_true(cluster_leads(&c, 2));
    assert_true(cluster_run_until_applied(&c, 1, "ab"));
    raft_cluster_done(&c);
}

static void test_one_broken_connection_deposes_no_leader(void **state)
{
    raft_term term;

    begin(3);
    term = cluster_term(&c, 0);
    cluster_cut(&c, 0, 1);
    cluster_run(&c, 50);
    notice_gone(1, 0);
    run();
    assert_int_equal(cluster_fired(&c, 1, GUARD_RULE_LEADER_GONE), 1);
    cluster_heal(&c, 0, 1);
    assert_true(cluster_run_until_follows(&c, 1, 0));
    assert_int_equal(cluster_term(&c, 1), term);
    raft_cluster_done(&c);
}

static void test_the_loss_of_a_follower_is_no_signal(void **state)
{
    begin(3);
    cluster_isolate(&c, 2);
    notice_gone(0, 2);
    notice_gone(1, 2);
    assert_false(guard_step_failover(&c.servers[0].guard));
    assert_false(guard_step_failover(&c.servers[1].guard));
    raft_cluster_done(&c);
}

/* The leader's disk does not finish the write of "b". */
static void hang_leaders_disk(void)
{
    cluster_catch_writes(&c, 0);
    cluster_apply(&c, 0, 'b');
    cluster_run(&c, GUARD_STUCK_MS - 100);
    assert_true(cluster_leads(&c, 0));
    cluster_run(&c, 5 * cluster_raft(&c, 0)->election_timeout);
}

static void test_a_leader_whose_disk_hangs_is_replaced(void **state)
{
    begin(3);
    hang_leaders_disk();
    assert_false(cluster_leads(&c, 0));
    assert_true(cluster_elect(&c, 1));
    assert_true(cluster_run_until_applied(&c, 1, "ab"));
    cluster_answer_writes(&c, 0, 0);
    assert_true(cluster_run_until_applied(&c, 0, "ab"));
    raft_cluster_done(&c);
}

static void test_a_leader_whose_disk_hangs_stays_if_it_is_needed(void **state)
{
    begin(3);
    cluster_kill(&c, 2);
    hang_leaders_disk();
    assert_true(cluster_leads(&c, 0));
    cluster_answer_writes(&c, 0, 0);
    assert_true(cluster_run_until_applied(&c, 0, "ab"));
    raft_cluster_done(&c);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_first_voter_takes_over),
        cmocka_unit_test(test_a_voter_with_a_shorter_log_gives_way),
        cmocka_unit_test(test_one_broken_connection_deposes_no_leader),
        cmocka_unit_test(test_the_loss_of_a_follower_is_no_signal),
        cmocka_unit_test(test_a_leader_whose_disk_hangs_is_replaced),
        cmocka_unit_test(test_a_leader_whose_disk_hangs_stays_if_it_is_needed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
