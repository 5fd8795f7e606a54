/* SPDX-License-Identifier: Apache-2.0 */
/* The guard during changes of the membership, and with a single voter. test-guard-chaos found these cases.
 * Each one also runs without the guard, and must fail there. test-guard.c has more of them. */
#include <config.h>

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/unit/support/raft-cluster.h"

static struct cluster c;

/* Whether the scenario kills the process without the guard. */
static bool dies(void (*scenario)(bool guarded))
{
    const struct rlimit none = {0};
    pid_t pid = fork();
    int status;

    assert_true(pid >= 0);
    if (pid == 0) {
        setrlimit(RLIMIT_CORE, &none);
        signal(SIGSEGV, SIG_DFL);
        signal(SIGABRT, SIG_DFL);
        if (freopen("/dev/null", "w", stderr) != NULL)
            scenario(false);
        _exit(0);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status != 0;
}

/* ---- the only voter ---- */

/* S1 is the only voter. It sends X to S2, and crashes before X is on its own disk. Then it leads again, and
 * writes Y at the same index. */
static void only_voter_crashes(bool guarded)
{
    cluster_init_voters(&c, 2, 1, guarded);
    c.anybody = true;
    cluster_run(&c, 300);
    cluster_catch_writes(&c, 0);
    cluster_apply(&c, 0, 'X');
    cluster_run(&c, 300);
    cluster_kill(&c, 0);
    cluster_answer_writes(&c, 0, 0); /* The disk reports success, although nothing was written. */
    cluster_restart(&c, 0);
    if (guarded)
        assert_int_equal(cluster_fired(&c, 0, GUARD_RULE_TERM_BEGUN), 1);
    cluster_run(&c, 300);
    cluster_apply(&c, 0, 'Y');
    cluster_run(&c, 100);
    cluster_heal(&c, 0, 1);
    cluster_run(&c, 3000);
    assert_string_equal(cluster_applied(&c, 0), "Y");
}

static void guarded_only_voter_crashes(void **state)
{
    only_voter_crashes(true);
    assert_string_equal(cluster_applied(&c, 1), "Y");
    raft_cluster_done(&c);
}

static void bare_only_voter_crashes(void **state)
{
    only_voter_crashes(false);
    assert_string_equal(cluster_applied(&c, 1), "X"); /* There are two histories. */
    raft_cluster_done(&c);
}

/* S1 leads and makes itself a standby, so S2 is the only voter. S2 hears no more of S1, which continues to
 * lead until it has an answer. */
static void leader_leaves_alone(bool guarded)
{
    raft_cluster_init(&c, 2, guarded);
    c.anybody = true;
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    assert_int_equal(cluster_assign(&c, 0, 0, RAFT_STANDBY), 0);
    while (cluster_leads(&c, 0) && cluster_role(&c, 1, 0) == RAFT_VOTER)
        cluster_run(&c, 1);
    cluster_cut(&c, 0, 1);
    assert_true(cluster_leads(&c, 0));
}

static void leader_leaves(bool guarded)
{
    leader_leaves_alone(guarded);
    assert_true(cluster_run_until_state(&c, 1, RAFT_LEADER));
}

static void guarded_leader_leaves(void **state)
{
    leader_leaves(true);
    assert_true(cluster_term(&c, 1) > cluster_term(&c, 0));
    assert_int_equal(raft_fixture_voted_for(&c.fixture, 1), 2);
    raft_cluster_done(&c);
}

/* There are two leaders in one term, and the fixture aborts. */
static void bare_leader_leaves(void **state)
{
    assert_true(dies(leader_leaves));
}

/* If S2 obeyed TimeoutNow, it would also lead in the old term. It leads on its own when it hears nothing
 * more. */
static void test_only_voter_told(void **state)
{
    struct raft_message message = {.type = RAFT_IO_TIMEOUT_NOW};

    leader_leaves_alone(true);
    message.timeout_now.term = cluster_term(&c, 1);
    message.timeout_now.last_log_index = raft_last_index(cluster_raft(&c, 1));
    message.timeout_now.last_log_term = cluster_term(&c, 1);
    cluster_receive(&c, 0, 1, &message);
    assert_int_equal(raft_state(cluster_raft(&c, 1)), RAFT_FOLLOWER);
    assert_int_equal(cluster_fired(&c, 1, GUARD_RULE_TIMEOUT_NOW_HELD), 1);
    assert_true(cluster_run_until_state(&c, 1, RAFT_LEADER));
    assert_true(cluster_term(&c, 1) > cluster_term(&c, 0));
    raft_cluster_done(&c);
}

/* The term is on the disk before the server leads, and no other server gets its vote in that term. */
static void test_own_term(void **state)
{
    raft_term term;

    cluster_init_voters(&c, 2, 1, true);
    cluster_run(&c, 300);
    term = cluster_term(&c, 0);
    cluster_restart(&c, 0);
    assert_true(cluster_leads(&c, 0));
    assert_int_equal(cluster_term(&c, 0), term + 1);
    assert_int_equal(raft_fixture_voted_for(&c.fixture, 0), 1);
    raft_cluster_done(&c);
}

/* ---- a change that is removed from the log ---- */

/* S1 leads without any connection, and makes S3 a standby. The change is only on its own disk and never
 * committed. S2 is elected. */
static void change_lost(void)
{
    cluster_isolate(&c, 0);
    assert_int_equal(cluster_assign(&c, 0, 2, RAFT_STANDBY), 0);
    cluster_run(&c, 100);
    assert_int_equal(cluster_role(&c, 0, 2), RAFT_STANDBY);
}

static void elect_other(void)
{
    assert_true(cluster_elect(&c, 1));
    cluster_apply(&c, 1, 'Y');
    cluster_run(&c, 300);
    cluster_heal(&c, 0, 1);
    cluster_heal(&c, 0, 2);
}

/* S1 was restarted in between, and libraft believes that the change in its log is committed. */
static void change_lost_restart(bool guarded)
{
    raft_cluster_init(&c, 3, guarded);
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    change_lost();
    cluster_restart(&c, 0);
    assert_int_equal(cluster_role(&c, 0, 2), RAFT_STANDBY);
    elect_other();
    assert_true(cluster_run_until_applied(&c, 0, "Y"));
}

static void guarded_change_lost_restart(void **state)
{
    change_lost_restart(true);
    assert_int_equal(cluster_role(&c, 0, 2), RAFT_VOTER);
    assert_true(cluster_has_held(&c, 0, GUARD_RULE_MEMBERS_RESTORED));
    raft_cluster_done(&c);
}

static void bare_change_lost_restart(void **state)
{
    change_lost_restart(false);
    assert_int_equal(cluster_role(&c, 0, 2), RAFT_STANDBY); /* No other server knows this change. */
    raft_cluster_done(&c);
}

/* The entry of the earlier configuration is in a snapshot. */
static void change_lost_snapshot(bool guarded)
{
    raft_cluster_init(&c, 3, guarded);
    raft_set_snapshot_threshold(cluster_raft(&c, 0), 3);
    raft_set_snapshot_trailing(cluster_raft(&c, 0), 1);
    assert_true(cluster_elect(&c, 0));
    for (const char *p = "ABCDEF"; *p != '\0'; p++) {
        cluster_apply(&c, 0, *p);
        cluster_run(&c, 300);
    }
    change_lost();
    elect_other();
    cluster_run(&c, 3000);
}

static void guarded_change_lost_snapshot(void **state)
{
    change_lost_snapshot(true);
    assert_string_equal(cluster_applied(&c, 0), "ABCDEFY");
    assert_int_equal(cluster_role(&c, 0, 2), RAFT_VOTER);
    raft_cluster_done(&c);
}

static void bare_change_lost_snapshot(void **state)
{
    assert_true(dies(change_lost_snapshot));
}

/* ---- an uncommitted change and a snapshot ---- */

/* S1 makes S3 a standby, then applies X, and takes a snapshot up to X. */
static void change_in_snapshot(bool guarded)
{
    raft_cluster_init(&c, 3, guarded);
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    raft_set_snapshot_threshold(cluster_raft(&c, 0), 1);
    raft_set_snapshot_trailing(cluster_raft(&c, 0), 100);
    cluster_apply(&c, 0, 'X');
    cluster_run(&c, 15);
    raft_fixture_set_disk_latency(&c.fixture, 0, 300);
    assert_int_equal(cluster_assign(&c, 0, 2, RAFT_STANDBY), 0);
    assert_true(cluster_run_until_applied(&c, 0, "X"));
}

static void guarded_change_in_snapshot(void **state)
{
    change_in_snapshot(true);
    assert_true(c.servers[0].snapshots == 0 || c.servers[0].snapshot_roles[2] == RAFT_VOTER);
    assert_true(cluster_has_held(&c, 0, GUARD_RULE_SNAPSHOT_UNCOMMITTED));
    cluster_run(&c, 1000);
    cluster_apply(&c, 0, 'Y');
    cluster_run(&c, 1000);
    assert_true(c.servers[0].snapshots > 0); /* The snapshot is taken when the change is committed. */
    assert_int_equal(c.servers[0].snapshot_roles[2], RAFT_STANDBY);
    raft_cluster_done(&c);
}

static void bare_change_in_snapshot(void **state)
{
    change_in_snapshot(false);
    assert_true(c.servers[0].snapshots > 0);
    assert_int_equal(c.servers[0].snapshot_roles[2], RAFT_STANDBY);
    raft_cluster_done(&c);
}

/* S2 has an uncommitted change, and the leader's snapshot replaces it. Then S2 leads and must be able to
 * change the membership. */
static void change_and_install(bool guarded)
{
    struct raft_message message;

    raft_cluster_init(&c, 3, guarded);
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    cluster_cut(&c, 0, 2);
    assert_int_equal(cluster_assign(&c, 0, 2, RAFT_STANDBY), 0);
    while (cluster_role(&c, 1, 2) == RAFT_VOTER)
        cluster_run(&c, 1);
    cluster_kill(&c, 0);
    message = cluster_snapshot_message(&c, cluster_term(&c, 1) + 1, 10, cluster_term(&c, 1) + 1, "ABC");
    cluster_receive(&c, 2, 1, &message);
    cluster_run(&c, 300);
    assert_string_equal(cluster_applied(&c, 1), "ABC");
    assert_int_equal(cluster_role(&c, 1, 2), RAFT_VOTER);
    assert_true(cluster_elect(&c, 1));
}

static void guarded_change_and_install(void **state)
{
    change_and_install(true);
    assert_int_equal(cluster_assign(&c, 1, 0, RAFT_STANDBY), 0);
    raft_cluster_done(&c);
}

static void bare_change_and_install(void **state)
{
    change_and_install(false);
    assert_int_equal(cluster_assign(&c, 1, 0, RAFT_STANDBY), RAFT_CANTCHANGE); /* This lasts for ever. */
    raft_cluster_done(&c);
}

/* ---- a change behind other entries of one message ---- */

/* S3 receives X, and the change that makes S4 a spare, in one message after both are committed. */
static void change_behind_command(bool guarded)
{
    cluster_init_voters(&c, 4, 3, guarded);
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    cluster_cut(&c, 0, 2);
    cluster_apply(&c, 0, 'X');
    cluster_run(&c, 300);
    assert_int_equal(cluster_assign(&c, 0, 3, RAFT_SPARE), 0);
    cluster_run(&c, 300);
    cluster_heal(&c, 0, 2);
    assert_true(cluster_run_until_applied(&c, 2, "X"));
    cluster_run(&c, 500);
    assert_int_equal(cluster_role(&c, 2, 3), RAFT_SPARE);

    raft_set_snapshot_threshold(cluster_raft(&c, 2), 1);
    raft_set_snapshot_trailing(cluster_raft(&c, 2), 100);
    cluster_apply(&c, 0, 'Y');
    assert_true(cluster_run_until_applied(&c, 2, "XY"));
    cluster_run(&c, 100);
    assert_true(c.servers[2].snapshots > 0);
    cluster_kill(&c, 0);
    assert_true(cluster_elect(&c, 2));
    cluster_run(&c, 500);
}

static void guarded_change_behind_command(void **state)
{
    change_behind_command(true);
    assert_int_equal(c.servers[2].snapshot_roles[3], RAFT_SPARE);
    assert_int_equal(cluster_assign(&c, 2, 3, RAFT_STANDBY), 0);
    raft_cluster_done(&c);
}

static void bare_change_behind_command(void **state)
{
    change_behind_command(false);
    if (!RAFT_COMPAT_IS_015) {
        /* This role is outdated. */
        assert_int_equal(c.servers[2].snapshot_roles[3], RAFT_STANDBY);
        assert_int_equal(cluster_assign(&c, 2, 3, RAFT_STANDBY), RAFT_CANTCHANGE); /* This lasts for ever. */
    }
    raft_cluster_done(&c);
}

/* ---- pre-vote ---- */

/* S2 is several terms ahead, and S1 has the longer log. So S1 must lead. */
static void pre_vote_behind(bool guarded)
{
    raft_cluster_init(&c, 2, guarded);
    c.anybody = true;
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    raft_set_pre_vote(cluster_raft(&c, 0), true);
    cluster_cut(&c, 0, 1);
    cluster_apply(&c, 0, 'X');
    cluster_run(&c, 8000);
    assert_true(cluster_term(&c, 1) > cluster_term(&c, 0) + 1);
    c.asks_first = true;
    cluster_restart(&c, 1);
    cluster_heal(&c, 0, 1);
}

static void guarded_pre_vote_behind(void **state)
{
    pre_vote_behind(true);
    assert_true(cluster_run_until_state(&c, 0, RAFT_LEADER));
    assert_true(cluster_fired(&c, 1, GUARD_RULE_TERM_TOLD) > 0);
    assert_true(cluster_run_until_applied(&c, 1, "X"));
    raft_cluster_done(&c);
}

static void bare_pre_vote_behind(void **state)
{
    pre_vote_behind(false);
    assert_false(cluster_run_until_state(&c, 0, RAFT_LEADER));
    raft_cluster_done(&c);
}

/* S1 leads and makes S4 (S3 of three) a standby. Only S4 would receive the change, and S1 is lost for ever.
 * The other servers are a majority, and must be able to elect a leader. */
static void demotion_reaches_one(unsigned count)
{
    unsigned demoted = count - 1;

    raft_cluster_init(&c, count, true);
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    for (unsigned i = 1; i < demoted; i++)
        cluster_cut(&c, 0, i);
    assert_int_equal(cluster_assign(&c, 0, demoted, RAFT_STANDBY), 0);
    cluster_run(&c, 600);
    assert_int_equal(cluster_role(&c, demoted, demoted), RAFT_VOTER);
    assert_true(cluster_has_held(&c, 0, GUARD_RULE_CHANGE_HELD));
    cluster_kill(&c, 0);
    assert_true(cluster_elect(&c, 1));
    cluster_apply(&c, 1, 'X');
    assert_true(cluster_run_until_applied(&c, demoted, "X"));
    raft_cluster_done(&c);
}

static void test_demotion_reaches_one_of_four(void **state)
{
    demotion_reaches_one(4);
}

static void test_demotion_reaches_one_of_three(void **state)
{
    demotion_reaches_one(3);
}

/* When the change is committed, the demoted server receives it, too. */
static void test_demotion_arrives(void **state)
{
    raft_cluster_init(&c, 3, true);
    assert_true(cluster_elect(&c, 0));
    cluster_run(&c, 300);
    assert_int_equal(cluster_assign(&c, 0, 2, RAFT_STANDBY), 0);
    cluster_apply(&c, 0, 'X');
    assert_true(cluster_run_until_applied(&c, 2, "X"));
    assert_int_equal(cluster_role(&c, 2, 2), RAFT_STANDBY);
    raft_cluster_done(&c);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        TWINS(only_voter_crashes),
        cmocka_unit_test(test_demotion_reaches_one_of_four),
        cmocka_unit_test(test_demotion_reaches_one_of_three),
        cmocka_unit_test(test_demotion_arrives),
        TWINS(leader_leaves),
        cmocka_unit_test(test_only_voter_told),
        cmocka_unit_test(test_own_term),
        TWINS_015(change_lost_restart),
        TWINS_015(change_lost_snapshot),
        TWINS_015(change_in_snapshot),
        TWINS_015(change_and_install),
        TWINS(change_behind_command),
        TWINS(pre_vote_behind),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
