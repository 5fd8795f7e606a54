/* SPDX-License-Identifier: Apache-2.0 */
/* Mirrors on ordinary days: releases, shutdowns, a home with bad data, and a new home that cannot run the
 * unit. */
#include <config.h>

#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/mirrors/switchover.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "tests/unit/scheduler/mirror-world.h"

#define DELAYED MANUAL "FailoverMaxLossSec=2min\n"
#define SITE    "site.service"
#define UPDATE  "[Service]\nNice=1\n"

static const struct registry_move *last_move(void)
{
    return (registry_open_moves(w->registry) ?: registry_past_moves(w->registry))->prev;
}

static const char *advice(enum problem_kind kind)
{
    return scheduler_problems(w->scheduler, kind) != NULL ? scheduler_problems(w->scheduler, kind)->advice
                                                          : NULL;
}

static void begin_with_site(const char *text)
{
    begin(text);
    user_applies(w, SITE, ON_C);
    joins_application(DB);
    joins_application(SITE);
    pass(20000);
}

static void home_dies(bool was_leader)
{
    loses_power(w, "a");
    if (was_leader)
        gets_new_leader("bc");
}

/* Runs the story with a home that follows, and with one that leads. */
static void in_both_roles(void (*story)(bool is_leader))
{
    story(false);
    world_done(w);
    story(true);
}

/* ---- one verdict ---- */

static void site_begins_update(void)
{
    lab.is_slow_to_start = true;
    user_applies(w, SITE, ON_C UPDATE "TimeoutStartSec=1h\n");
    pass(1000);
    begins(w, "c", SITE);
}

static void site_pauses_its_start(void)
{
    site_begins_update();
    user_changes_rollout(w, SITE, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    pass(120000);
}

static void begin_with_paused_start(void)
{
    begin_with_site(AUTOMATIC);
    site_pauses_its_start();
}

static void paused_rollout(bool is_leader)
{
    begin_with_paused_start();
    assert_true(would_fail_over());
    assert_null(problem(PROBLEM_FAILOVER_BLOCKED));
    home_dies(is_leader);
    pass(3000);
    start_fails(w, "c", SITE);
    pass(LOST_MS);
    assert_int_equal(home(), 'b');
    assert_piece(last_move()->remark, "repeat any migration");
}

static void test_a_paused_rollout_blocks_nothing(void **state)
{
    in_both_roles(paused_rollout);
}

/* The copy is from before the first start. A second start in the same rollout brings that copy's tag back. */
static void test_a_repeated_start_hides_no_migration(void **state)
{
    begin_with_site(AUTOMATIC);
    lab.is_slow_to_start = true;
    user_applies(w, SITE, ON_C "UpdateWatchSec=1h\n" UPDATE);
    pass(12000);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    lab.is_slow_to_start = false;
    pass(2000);
    lab.is_slow_to_start = true;
    user_restarts(w, SITE);
    pass(2000);
    home_dies(false);
    pass(LOST_MS);
    assert_waits("may lack a migration");
}

static void leading_home_dies_with_a_slow_mirror(void)
{
    host("b")->delay_ms[MOVE_TASK_LOOK] = 1000;
    home_dies(true);
    pass(500);
}

static void assert_fails_over_with_a_warning(void)
{
    lab.is_slow_to_start = false;
    pass(2 * LOST_MS);
    assert_int_equal(home(), 'b');
    assert_piece(last_move()->remark, "repeat any migration");
}

static void test_a_paused_rollout_may_end_before_a_new_leader_knows_the_copy(void **state)
{
    begin_with_paused_start();
    leading_home_dies_with_a_slow_mirror();
    user_applies(w, SITE, ON_C "[Service]\nNice=2\n");
    assert_fails_over_with_a_warning();
    for (int i = 0; i < 2; i++) {
        world_done(w);
        begin_with_paused_start();
        leading_home_dies_with_a_slow_mirror();
        user_changes_rollout(w, SITE,
                             i == 0 ? FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK
                                    : FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
        pass(1000);
        assert_fails_over_with_a_warning();
    }
}

static void test_a_start_that_has_ended_before_the_election_blocks(void **state)
{
    begin_with_paused_start();
    reports(w, "c", SITE, "active");
    leading_home_dies_with_a_slow_mirror();
    user_applies(w, SITE, ON_C "[Service]\nNice=2\n");
    pass(2 * LOST_MS);
    assert_waits("may lack a migration");
}

static void learns_the_copy_before_the_start(bool has_ended, uint64_t before_ms)
{
    begin_with_site(DELAYED);
    site_pauses_its_start();
    if (has_ended)
        reports(w, "c", SITE, "active");
    loses_power(w, "a");
    gets_new_leader("b");
    accepts_probes(w, "c", true);
    pass(before_ms);
    opens_session(w, "c");
    pass(1000);
    reports(w, "c", SITE, "active");
    pass(60000);
}

static void test_the_first_report_shows_whether_a_start_has_ended(void **state)
{
    for (uint64_t before_ms = 2000; before_ms < 60000; before_ms += LOST_MS) {
        learns_the_copy_before_the_start(true, before_ms);
        assert_waits("may lack a migration");
        world_done(w);
    }
    learns_the_copy_before_the_start(false, 2000);
    assert_fails_over_with_a_warning();
}

static void test_a_stop_does_not_count_as_the_end_of_a_start(void **state)
{
    begin_with_paused_start();
    loses_power(w, "a");
    gets_new_leader("b");
    pass(2000);
    user_stops(w, SITE);
    pass(1000);
    opens_session(w, "c");
    assert_fails_over_with_a_warning();
}

/* The new leader cannot ask the home, so only the copy's tag shows that the start is over. */
static void test_a_release_replaces_a_watched_revision_on_the_lost_home(void **state)
{
    begin(AUTOMATIC);
    user_applies(w, DB, AUTOMATIC "UpdateWatchSec=1min\n" UPDATE);
    pass(5000);
    leading_home_dies_with_a_slow_mirror();
    user_submits(w, DB, AUTOMATIC "[Service]\nNice=2\n", LAUNCHED);
    assert_fails_over_with_a_warning();
}

static void test_a_long_first_start_is_a_problem_and_blocks_as_forecast(void **state)
{
    begin_with_site(AUTOMATIC);
    site_begins_update();
    pass(60000);
    assert_false(would_fail_over());
    assert_null(problem(PROBLEM_FAILOVER_BLOCKED));
    pass(40000);
    assert_piece(problem(PROBLEM_FAILOVER_BLOCKED), "may lack a migration");
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("may lack a migration");
}

/* The copy is younger than the limit, but the lease and the stop time count, too. */
static void test_a_loss_beyond_the_limit_is_a_problem(void **state)
{
    begin(DATA("db") "MirrorIntervalSec=60s\n" FAILS_OVER "[Service]\nTimeoutStopSec=40\n");
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    pass(90000);
    assert_false(would_fail_over());
    assert_piece(problem(PROBLEM_FAILOVER_BLOCKED), "exceeds FailoverMaxLossSec=2min");
    host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
    pass(60000);
    assert_true(would_fail_over());
    assert_null(problem(PROBLEM_FAILOVER_BLOCKED));
}

static void test_instances_without_a_lease_are_a_problem_and_block(void **state)
{
    begin(AUTOMATIC);
    user_submits(w, "drop@.service", PLAIN "ReadWritePaths=/var/lib/db\n", INACTIVE);
    user_applies(w, "drop.socket", "[Socket]\nListenStream=99\nAccept=yes\n[X-Fleet]\n" WITH_DB);
    pass(40000);
    assert_piece(problem(PROBLEM_FAILOVER_BLOCKED), "drop@.service can write to the data");
    falls_silent(w, "a");
    pass(2 * LOST_MS);
    assert_waits("drop@.service may still run");
}

static void release_in_the_outage(bool is_leader)
{
    begin_with_site(DELAYED);
    home_dies(is_leader);
    pass(2000);
    user_applies(w, SITE, ON_C UPDATE);
    user_applies(w, DB, DELAYED UPDATE);
    pass(65000);
    assert_int_equal(home(), 'b');
    assert_piece(last_move()->remark, "repeat any migration");
}

static void test_a_release_during_the_outage_only_warns(void **state)
{
    in_both_roles(release_in_the_outage);
}

static void releases_under_two_leaders(bool is_leader)
{
    begin_with_site(DELAYED);
    home_dies(is_leader);
    pass(2000);
    user_applies(w, SITE, ON_C UPDATE);
    pass(2 * TTL_MS);
    user_applies(w, DB, DELAYED "[Service]\nStateDirectory=more\n");
    gets_new_leader("bc");
    is_confirmed_lost(w, "a");
    pass(60000 + LOST_MS);
    assert_int_equal(home(), 'b');
    assert_piece(last_move()->remark, "lacks /var/lib/more");
}

static void test_a_release_during_the_outage_outlasts_its_leader(void **state)
{
    in_both_roles(releases_under_two_leaders);
}

static void test_an_earlier_outage_excuses_no_migration(void **state)
{
    begin_with_site(DELAYED);
    falls_silent(w, "a");
    pass(2 * TTL_MS);
    assert_int_not_equal(mirror()->outage_tag, 0);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    opens_session(w, "a");
    user_applies(w, SITE, ON_C UPDATE);
    pass(3000);
    home_dies(true);
    pass(60000 + LOST_MS);
    assert_waits("may lack a migration");
}

/* The failure detector does not count the leader's standstill as silence. */
static void standstill_after_the_release(bool is_leader)
{
    begin_with_site(AUTOMATIC);
    home_dies(is_leader);
    pass(is_leader ? STEP_MS : 500);
    user_applies(w, SITE, ON_C UPDATE);
    pass(500);
    scheduler_excuse_silence(w->scheduler, TTL_MS);
    assert_fails_over_with_a_warning();
}

static void test_a_slow_leader_does_not_date_a_release_before_the_outage(void **state)
{
    in_both_roles(standstill_after_the_release);
}

static void test_a_revision_that_has_not_started_blocks_nothing(void **state)
{
    begin(AUTOMATIC);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = lab.is_slow_to_start = true;
    user_applies(w, DB, AUTOMATIC UPDATE);
    pass(3000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_int_equal(home(), 'b');
}

static void test_the_late_start_of_a_replaced_unit_blocks(void **state)
{
    begin(AUTOMATIC);
    lab.is_slow_to_start = true;
    user_submits(w, DB, AUTOMATIC UPDATE, LAUNCHED);
    loses_power(w, "a");
    gets_new_leader("abc");
    pass(5000);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    lab.is_slow_to_start = false;
    pass(3000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("may lack a migration");
}

static void job_begins_in_the_outage(uint64_t after_ms)
{
    begin_with_site(DELAYED);
    loses_power(w, "a");
    pass(after_ms);
    user_submits(w, "job.service", JOB "MachineID=cccccccc\n", LAUNCHED);
    joins_application("job.service");
    begins(w, "c", "job.service");
    pass(40000 - after_ms);
    job_ends(w, "c", "job.service", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    pass(LOST_MS);
}

static void test_a_job_blocks_only_if_it_began_within_the_lease(void **state)
{
    job_begins_in_the_outage(TTL_MS / 2);
    assert_waits("may lack a migration");
    world_done(w);
    job_begins_in_the_outage(2 * TTL_MS);
    assert_int_equal(home(), 'b');
}

static void test_a_removed_home_is_lost(void **state)
{
    begin(MANUAL);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_piece(reason_of(w, DB), "; start that machine again, or use the mirror");
    is_removed(w, "a");
    pass(LOST_MS);
    assert_piece(reason_of(w, DB), "; use the mirror");
    assert_int_equal(scheduler_machine_state(w->scheduler, mirror()->from), MACHINE_LOST);
    assert_int_equal(failover_judge(w->scheduler, mirror(), NULL, true).verdict, FAILOVER_POSSIBLE);
}

/* ---- a planned act loses nothing ---- */

static bool may_go_down(void)
{
    const struct host *a = host_find(w->scheduler->hosts, machine_of(w, "a")->id);

    return a->is_stopping ? !a->awaits_last_rounds : a->shutdown == SHUTDOWN_READY;
}

static void assert_switches_over(void)
{
    const uint64_t id = mirror()->id;
    uint64_t stopped_ms;

    lab.is_slow_to_start = true;
    pass(15000);
    assert_true(home() == 'a' && !is_assigned(w, "a", DB) && !may_go_down());
    lets_go(w, "a", DB);
    stopped_ms = w->now_ms;
    pass(3000);
    assert_true(is_assigned(w, "b", DB) && !may_go_down());
    lab.is_slow_to_start = false;
    pass(2000);
    assert_true(copy_on("b", id)->moment_ms >= stopped_ms);
    assert_true(is_assigned(w, "b", DB) && may_go_down());
    assert_string_equal(records(), "ma");
    assert_int_equal(host("a")->asked[MOVE_TASK_BECOME_MIRROR], 0);
    loses_power(w, "a");
    machine_of(w, "a")->shuts_down = false;
    pass(LOST_MS);
    opens_session(w, "a");
    pass(15000);
    assert_int_equal(host("a")->asked[MOVE_TASK_BECOME_MIRROR], 1);
    assert_true(mirror()->id == id && would_fail_over());
    assert_null(problem(PROBLEM_OLD_DATA_KEPT));
}

static void test_a_shutdown_waits_for_a_round_after_the_stop(void **state)
{
    begin(AUTOMATIC);
    is_shut_down(w, "a", true);
    assert_switches_over();
}

static void systemd_stops(void)
{
    struct effects effects = {0};

    machine_of(w, "a")->shuts_down = true;
    scheduler_session_stopping(w->scheduler, machine_of(w, "a")->id, machine_of(w, "a")->session, w->now_ms,
                               &effects);
    carry_out(w, &effects);
}

static void test_a_shutdown_without_logind_switches_over(void **state)
{
    begin(AUTOMATIC);
    systemd_stops();
    assert_switches_over();
}

static void test_a_cancelled_shutdown_does_not_use_up_the_switchover(void **state)
{
    begin(AUTOMATIC);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    is_shut_down(w, "a", true);
    pass(10000);
    is_shut_down(w, "a", false);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
    pass(60000);
    is_shut_down(w, "a", true);
    assert_switches_over();
}

static void test_a_unit_that_cannot_move_gets_its_last_round(void **state)
{
    uint64_t stopped_ms;

    begin(AUTOMATIC);
    becomes(w, "b", CORDONED);
    assert_true(switchover_round_is_ordinary(w->scheduler, mirror()));
    systemd_stops();
    pass(2000);
    assert_false(may_go_down());
    reports(w, "a", DB, "inactive");
    stopped_ms = w->now_ms;
    while (!may_go_down() && w->now_ms < stopped_ms + 2000) {
        assert_false(switchover_round_is_ordinary(w->scheduler, mirror()));
        pass(STEP_MS);
    }
    assert_true(w->now_ms > stopped_ms);
    assert_true(may_go_down() && home() == 'a' && copy_on("b", mirror()->id)->moment_ms >= stopped_ms);
}

static void test_an_earlier_round_does_not_fail_as_the_last_one(void **state)
{
    const unsigned *const sent = &host("a")->asked[MOVE_TASK_SEND_ROUND];
    uint64_t stopped_ms;

    begin(AUTOMATIC);
    becomes(w, "b", CORDONED);
    host("a")->delay_ms[MOVE_TASK_SEND_ROUND] = host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 4000;
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    pass(1000);
    for (const unsigned before = *sent; *sent == before;)
        pass(STEP_MS);
    systemd_stops();
    reports(w, "a", DB, "inactive");
    stopped_ms = w->now_ms;
    pass(5000);
    assert_false(may_go_down());
    host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
    pass(5000);
    assert_true(may_go_down() && copy_on("b", mirror()->id)->moment_ms >= stopped_ms);
}

static void test_a_kept_mirror_is_trimmed_on_both_machines(void **state)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    unsigned asked;

    begin(MANUAL);
    assert_int_equal(host("a")->asked[MOVE_TASK_TRIM] + host("b")->asked[MOVE_TASK_TRIM], 0);
    host("b")->fails[MOVE_TASK_TRIM] = true;
    body.id = mirror()->id;
    body.phase = MOVE_KEPT;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    applies(w, &command);
    pass(1000);
    assert_int_equal(host("a")->asked[MOVE_TASK_TRIM], 1);
    assert_int_equal(host("b")->asked[MOVE_TASK_TRIM], 1);
    host("b")->fails[MOVE_TASK_TRIM] = false;
    pass(10000);
    asked = host("b")->asked[MOVE_TASK_TRIM];
    assert_int_equal(asked, 2);
    pass(60000);
    assert_int_equal(host("b")->asked[MOVE_TASK_TRIM], asked);
    assert_int_equal(registry_move(w->registry, body.id)->phase, MOVE_KEPT);
}

static void claims(const char *name, bool claims_spares)
{
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;

    health.claims_spares = claims_spares;
    scheduler_set_health(w->scheduler, machine_of(w, name)->id, &health);
}

static void test_a_claim_starts_a_round_at_most_twice_a_minute(void **state)
{
    unsigned before;

    begin(DATA("db") "MirrorIntervalSec=10min\n");
    before = rounds();
    claims("c", true);
    pass(5000);
    assert_int_equal(rounds(), before);
    claims("b", true);
    pass(2000);
    assert_int_equal(rounds(), before + 1);
    pass(27000);
    assert_int_equal(rounds(), before + 1);
    claims("b", false);
    claims("a", true);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true; /* Its shadow yields. */
    before = host("a")->asked[MOVE_TASK_SEND_ROUND];
    pass(5000);
    claims("a", false);
    pass(20000);
    assert_int_equal(host("a")->asked[MOVE_TASK_SEND_ROUND], before + 1);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
    before = rounds();
    pass(60000);
    assert_int_equal(rounds(), before + 1);
}

static void test_a_write_after_the_last_round_is_kept(void **state)
{
    begin(AUTOMATIC);
    is_shut_down(w, "a", true);
    pass(3000);
    host("a")->writes++;
    is_shut_down(w, "a", false);
    pass(20000);
    assert_int_equal(host("a")->asked[MOVE_TASK_BECOME_MIRROR], 0);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "with the writes that the mirror lacked");
    assert_true(home() == 'b' && would_fail_over());
}

static void failed_last_round(bool is_leader)
{
    begin(AUTOMATIC);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    is_shut_down(w, "a", true);
    pass(8000);
    assert_true(may_go_down());
    home_dies(is_leader);
    pass(REBOOT_SETTLE_MS - LOST_MS);
    assert_waits("has 15min to return with all data");
    pass(2 * LOST_MS);
    assert_int_equal(home(), 'b');
}

static void test_a_home_without_a_last_round_is_awaited(void **state)
{
    in_both_roles(failed_last_round);
}

static void test_a_stopped_fleetd_is_awaited_until_its_loss_is_confirmed(void **state)
{
    begin(AUTOMATIC);
    is_stopped(w, "a");
    pass(2 * LOST_MS);
    assert_waits("to return with all data");
    is_confirmed_lost(w, "a");
    pass(3000);
    assert_int_equal(home(), 'b');
}

static void test_an_earlier_shutdown_delays_no_failover(void **state)
{
    begin(AUTOMATIC);
    is_stopped(w, "a");
    pass(LOST_MS);
    opens_session(w, "a");
    pass(15000);
    home_dies(true);
    pass(LOST_MS);
    assert_int_equal(home(), 'b');
}

/* ---- the newest data is never overwritten ---- */

static void home_boots_with(enum data_condition condition, bool can_start)
{
    loses_power(w, "a");
    pass(5000);
    host("a")->condition = condition;
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    host("a")->cannot_start = !can_start;
    opens_session(w, "a");
    pass(30000);
}

static void test_a_unit_that_cannot_run_on_bad_data_fails_over(void **state)
{
    for (enum data_condition condition = DATA_SOUND; condition < DATA_CONDITION_COUNT; condition++) {
        if (condition != DATA_SOUND)
            world_done(w);
        begin(DELAYED);
        home_boots_with(condition, false);
        assert_int_equal(home(), condition == DATA_SOUND ? 'a' : 'b');
    }
}

static void test_bad_data_does_not_fail_over_to_a_damaged_copy(void **state)
{
    begin(DATA("db") "MirrorIntervalSec=1min\n" FAILS_OVER);
    copy_on("b", mirror()->id)->moment_ms = 0;
    host("a")->condition = DATA_MISSING;
    host("a")->cannot_start = true;
    reports(w, "a", DB, "failed");
    pass(30000);
    assert_int_equal(home(), 'a');
    assert_piece(failover_judge(w->scheduler, mirror(), NULL, false).why.text, "the age of the copy");
}

static void test_the_loss_does_not_grow_while_nothing_runs(void **state)
{
    begin(MANUAL);
    home_boots_with(DATA_MISSING, false);
    pass(300000);
    assert_string_equal(advice(PROBLEM_MIRROR_BEHIND), "fleetctl move db.service --mirror");
    assert_in_range(failover_judge(w->scheduler, mirror(), NULL, true).loss_ms, 5000, 15000);
}

static void user_reverts(uint64_t kept_id)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.kept_id = kept_id;
    body.unit = (char *)DB;
    body.to = machine_of(w, "b")->id;
    body.kind = MOVE_REVERT;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    applies(w, &command);
}

static void test_older_data_runs_and_the_newer_copy_can_be_taken(void **state)
{
    uint64_t kept_id;

    begin(AUTOMATIC);
    kept_id = mirror()->id;
    home_boots_with(DATA_OLDER, true);
    assert_int_equal(home(), 'a');
    assert_string_equal(records(), "kb mc");
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "fleetctl clean --what=moved db.service");
    assert_piece(advice(PROBLEM_OLD_DATA_KEPT), "fleetctl move db.service --kept=");
    user_reverts(kept_id);
    pass(15000);
    assert_true(is_assigned(w, "b", DB));
    assert_null(registry_move(w->registry, kept_id));
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "host-a keeps the data that a kept copy has replaced");
}

static void test_a_revert_keeps_the_copy_of_a_unit_that_has_left_the_group(void **state)
{
    uint64_t kept_id;

    begin(AUTOMATIC);
    user_applies(w, "files.service", DATA("files") EVERY_10S WITH_DB);
    pass(25000);
    kept_id = mirror()->id;
    home_boots_with(DATA_OLDER, true);
    user_applies(w, "files.service", DATA("files") EVERY_10S);
    pass(25000);
    user_reverts(kept_id);
    pass(15000);
    assert_true(is_assigned(w, "b", DB) && is_assigned(w, "a", "files.service"));
    assert_non_null(registry_move(w->registry, kept_id));
    assert_string_equal(move_unit(registry_move(w->registry, kept_id)), "files.service");
}

static void test_the_advice_names_the_first_of_two_newer_copies(void **state)
{
    _cleanup_(freep) char *first = NULL;

    begin(AUTOMATIC);
    first = xasprintf("fleetctl move db.service --kept=%" PRIu64, mirror()->id);
    home_boots_with(DATA_OLDER, true);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
    pass(60000);
    home_boots_with(DATA_OLDER, true);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "all 2 copies");
    assert_string_equal(advice(PROBLEM_OLD_DATA_KEPT), first);
}

static void user_restores(uint64_t id, uint64_t undone_id)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.kind = MOVE_RESTORE;
    body.unit = (char *)DB;
    body.to = (char *)registry_recorded_home(w->registry, DB)->machine_id;
    body.restore_id = id;
    body.kept_id = undone_id;
    body.directories = (char *[]){(char *)"db"};
    body.n_directories = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    applies(w, &command);
}

static void test_a_restore_keeps_the_mirror_and_outdates_its_copy(void **state)
{
    unsigned before;

    begin(AUTOMATIC);
    before = rounds();
    user_restores(1800000000000, 0);
    assert_false(would_fail_over());
    pass(2000);
    assert_string_equal(records(), "mb");
    assert_int_equal(rounds(), before + 1);
    assert_true(would_fail_over());
}

/* The home's last message is older than the record. */
static void home_dies_with_its_restore(bool was_leader)
{
    begin(AUTOMATIC);
    loses_power(w, "a");
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    pass(1000);
    user_restores(1800000000000, 0);
    if (was_leader)
        gets_new_leader("bc");
    pass(2 * LOST_MS);
    assert_waits("from before the latest update, job or restore");
}

static void test_no_failover_undoes_a_restore(void **state)
{
    in_both_roles(home_dies_with_its_restore);
}

static void test_the_warning_lists_all_that_clean_deletes(void **state)
{
    _cleanup_(freep) char *of_move = NULL;

    begin(AUTOMATIC);
    user_restores(1800000000000, 0);
    pass(2000);
    assert_piece(
        problem(PROBLEM_OLD_DATA_KEPT),
        "host-a keeps the data that a restore has replaced, in /var/lib/.fleet-move-1800000000000-db; ");
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "fleetctl restore db.service --undo=1800000000000");
    assert_null(strstr(problem(PROBLEM_OLD_DATA_KEPT), "copies"));

    user_moves(MOVE_PLAIN, "c");
    pass(15000);
    of_move =
        xasprintf("all 2 copies (--dry-run lists them), so look also at .fleet-move-%" PRIu64 "-* on host-a",
                  last_move()->id);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), of_move);

    user_restores(1800000000001, 0);
    pass(15000);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "all 3 copies");
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "1800000000000-* on host-a (from before a restore)");
    user_restores(1800000000002, 1800000000001);
    pass(15000);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "all 3 copies");
    assert_null(strstr(problem(PROBLEM_OLD_DATA_KEPT), "1800000000001"));

    for (uint64_t id = 1800000000003; id <= 1800000000007; id++)
        user_restores(id, 0);
    pass(15000);
    assert_true(str_has_prefix(
        problem(PROBLEM_OLD_DATA_KEPT),
        "clean deletes all 8 copies (to list them: fleetctl clean --what=moved --dry-run db.service); "));
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "--undo=1800000000007");
}

static void test_the_warning_has_the_path_of_the_copy(void **state)
{
    /* The options, and the texts before and after the copy's ID. */
    static const char *const rows[][3] = {
        {"DynamicUser=yes", "in /var/lib/private/.fleet-move-", "-db; "},
        {"StateDirectory=\nStateDirectory=shop/db", "in /var/lib/shop/.fleet-move-", "-db; "},
        {"StateDirectory=log", "-db and in .fleet-move-", "-* beside the unit's other data; "},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *text = xasprintf(AUTOMATIC "[Service]\n%s\n", rows[i][0]), *place = NULL;

        if (i > 0)
            world_done(w);
        begin(text);
        home_dies(false);
        pass(LOST_MS);
        opens_session(w, "a");
        pass(30000);
        place = xasprintf("%s%" PRIu64 "%s", rows[i][1], last_move()->id, rows[i][2]);
        assert_piece(problem(PROBLEM_OLD_DATA_KEPT), place);
    }
}

static void test_a_copy_on_a_lost_machine_is_not_for_clean(void **state)
{
    begin(AUTOMATIC);
    user_restores(1800000000000, 0);
    user_moves(MOVE_PLAIN, "b");
    pass(15000);
    loses_power(w, "a");
    pass(2 * LOST_MS);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT),
                 "if it will not return, run: fleetctl remove-machine host-a");
    assert_string_equal(advice(PROBLEM_OLD_DATA_KEPT), "fleetctl list-machines");
}

/* The user may be in the middle of a restore. */
static void test_the_mirror_of_a_stopped_unit_stays_beside_a_timer(void **state)
{
    begin(AUTOMATIC);
    user_submits(w, "clean.service", JOB WITH_DB, LOADED);
    user_applies(w, "clean.timer", "[Timer]\nOnCalendar=daily\n");
    user_loads(w, DB);
    pass(15000);
    assert_true(strlist_has(&mirror()->group.units, "clean.timer"));
    home_boots_with(DATA_OLDER, true);
    assert_string_equal(records(), "mb");
}

/* A user mounts the forgotten disk, and starts the unit at once. */
static void test_data_that_returns_just_before_the_start_keeps_its_mirror(void **state)
{
    for (uint64_t delay_ms = 0; delay_ms < 5000; delay_ms += 1000) {
        if (delay_ms > 0)
            world_done(w);
        begin(AUTOMATIC "UpdateWatchSec=1s\n");
        user_loads(w, DB);
        home_boots_with(DATA_OLDER, true);
        pass(delay_ms);
        host("a")->condition = DATA_SOUND;
        host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
        user_starts(w, DB);
        pass(30000);
        assert_true(is_assigned(w, "a", DB));
        assert_string_equal(records(), "mb");
    }
}

static void test_the_first_copy_of_a_move_does_not_join_the_rounds(void **state)
{
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    begin(MANUAL);
    user_moves(MOVE_PLAIN, "c");
    task.kind = MOVE_TASK_SEND;
    registry_fill_move_query(w->registry, last_move(), &task, &query);
    assert_int_equal(task.mirror_id, 0);
}

static void test_a_replaced_copy_outlasts_a_new_mirror_of_older_data(void **state)
{
    begin(AUTOMATIC);
    is_being_replaced();
    host("a")->condition = DATA_OLDER;
    host("c")->fails[MOVE_TASK_RECEIVE_ROUND] = false;
    pass(60000);
    assert_string_equal(records(), "kb mc");
}

static void test_a_copy_of_unknown_generation_stays_until_it_is_compared(void **state)
{
    begin(AUTOMATIC);
    loses_power(w, "b");
    gets_new_leader("ac");
    pass(90000);
    assert_string_equal(records(), "rb mc");
    opens_session(w, "b");
    pass(20000);
    assert_string_equal(records(), "mc");
}

/* ---- the return ---- */

static void restarts_after_move(uint64_t for_ms)
{
    begin(MANUAL);
    user_moves(MOVE_PLAIN, "b");
    pass(2000);
    for (const uint64_t until_ms = w->now_ms + for_ms; w->now_ms < until_ms && is_assigned(w, "b", DB);
         pass(2000)) {
        reports_sub(w, "b", DB, "activating", "auto-restart");
        item_of(machine_of(w, "b"), DB)->restarts++;
        reports(w, "b", DB, "active");
    }
    pass(20000);
}

static void test_only_restarts_that_go_on_fail_a_trial(void **state)
{
    restarts_after_move(12000);
    assert_int_equal(home(), 'b');
    world_done(w);
    restarts_after_move(40000);
    assert_int_equal(home(), 'a');
}

static void test_a_failed_move_returns_to_a_drained_home_under_a_new_leader(void **state)
{
    begin(AUTOMATIC);
    becomes(w, "a", DRAINING);
    host("b")->cannot_start = true;
    user_moves(MOVE_PLAIN, "b");
    for (unsigned i = 0; i < 100 && home() == 'a'; i++)
        pass(STEP_MS);
    assert_int_equal(home(), 'b');
    gets_new_leader("abc");
    pass(20000);
    if (!is_assigned(w, "a", DB))
        fail_msg("%s", reason_of(w, DB));
    assert_int_equal(host("b")->asked[MOVE_TASK_SEND_REST], 1);
    assert_piece(last_move()->remark, "db.service has failed on host-b");
    pass(90000);
    assert_string_equal(records(), "mc");
}

static void test_a_unit_returns_only_once(void **state)
{
    begin(MANUAL);
    host("a")->cannot_start = host("c")->cannot_start = true;
    user_moves(MOVE_PLAIN, "c");
    pass(60000);
    assert_int_equal(home(), 'a');
    assert_int_equal(host("c")->asked[MOVE_TASK_INSTALL], 1);
}

static void test_a_unit_that_was_down_or_has_become_healthy_stays(void **state)
{
    begin(MANUAL);
    user_moves(MOVE_PLAIN, "c");
    pass(30000);
    fails(w, "c", DB, "exit-code");
    pass(30000);
    assert_int_equal(home(), 'c');
    host("b")->cannot_start = true;
    user_moves(MOVE_PLAIN, "b");
    pass(30000);
    assert_int_equal(home(), 'b');
}

static void failover_fails(bool is_leader)
{
    begin(AUTOMATIC);
    host("b")->cannot_start = true;
    home_dies(is_leader);
    pass(2 * LOST_MS);
    assert_int_equal(home(), 'b');
}

/* A second move would be refused, also if the return begins first. The return needs the kept copy. */
static void pass_with_a_return(unsigned total_ms)
{
    for (unsigned ms = 0; ms < total_ms; ms += STEP_MS) {
        pass(STEP_MS);
        if ((registry_move_of(w->registry, DB) != NULL || host("b")->asked[MOVE_TASK_DIGEST] == 0) &&
            problem(PROBLEM_OLD_DATA_KEPT) != NULL)
            assert_string_equal(advice(PROBLEM_OLD_DATA_KEPT), "fleetctl status db.service");
    }
}

static void home_returns(bool was_leader)
{
    failover_fails(was_leader);
    lab.is_slow_to_start = true;
    opens_session(w, "a");
    pass_with_a_return(10000);
    assert_int_equal(home(), 'b'); /* That machine has not reported the stop. */
    lab.is_slow_to_start = false;
    host("b")->delay_ms[MOVE_TASK_DIGEST] = 10000;
    pass_with_a_return(15000);
    assert_true(is_assigned(w, "a", DB));
    assert_int_equal(last_move()->kind, MOVE_REVERT);
}

static void test_a_failed_failover_returns_to_the_data_of_its_home(void **state)
{
    in_both_roles(home_returns);
}

static void test_a_failed_failover_that_has_written_needs_a_person(void **state)
{
    failover_fails(false);
    host("b")->writes++;
    lab.is_slow_to_start = true; /* A stop would not end. */
    host("b")->delay_ms[MOVE_TASK_DIGEST] = 10000;
    opens_session(w, "a");
    pass_with_a_return(60000);
    assert_int_equal(home(), 'b');
    assert_int_equal(host("b")->asked[MOVE_TASK_DIGEST], 1);
    assert_true(is_assigned(w, "b", DB));
    assert_piece(advice(PROBLEM_OLD_DATA_KEPT), "fleetctl move db.service --kept=");
}

static void test_no_unit_returns_to_an_empty_disk(void **state)
{
    failover_fails(false);
    host("a")->has_lost_kept_copy = true;
    opens_session(w, "a");
    pass(20000);
    assert_int_equal(home(), 'b');
    assert_piece(last_move()->reason, "the kept copy is missing");
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_paused_rollout_blocks_nothing),
        TEST(test_a_repeated_start_hides_no_migration),
        TEST(test_a_paused_rollout_may_end_before_a_new_leader_knows_the_copy),
        TEST(test_a_release_replaces_a_watched_revision_on_the_lost_home),
        TEST(test_a_start_that_has_ended_before_the_election_blocks),
        TEST(test_the_first_report_shows_whether_a_start_has_ended),
        TEST(test_a_stop_does_not_count_as_the_end_of_a_start),
        TEST(test_a_long_first_start_is_a_problem_and_blocks_as_forecast),
        TEST(test_a_loss_beyond_the_limit_is_a_problem),
        TEST(test_instances_without_a_lease_are_a_problem_and_block),
        TEST(test_a_release_during_the_outage_only_warns),
        TEST(test_a_release_during_the_outage_outlasts_its_leader),
        TEST(test_an_earlier_outage_excuses_no_migration),
        TEST(test_a_slow_leader_does_not_date_a_release_before_the_outage),
        TEST(test_a_revision_that_has_not_started_blocks_nothing),
        TEST(test_the_late_start_of_a_replaced_unit_blocks),
        TEST(test_a_job_blocks_only_if_it_began_within_the_lease),
        TEST(test_a_removed_home_is_lost),
        TEST(test_a_shutdown_waits_for_a_round_after_the_stop),
        TEST(test_a_shutdown_without_logind_switches_over),
        TEST(test_a_cancelled_shutdown_does_not_use_up_the_switchover),
        TEST(test_a_unit_that_cannot_move_gets_its_last_round),
        TEST(test_an_earlier_round_does_not_fail_as_the_last_one),
        TEST(test_a_kept_mirror_is_trimmed_on_both_machines),
        TEST(test_a_claim_starts_a_round_at_most_twice_a_minute),
        TEST(test_a_write_after_the_last_round_is_kept),
        TEST(test_a_home_without_a_last_round_is_awaited),
        TEST(test_a_stopped_fleetd_is_awaited_until_its_loss_is_confirmed),
        TEST(test_an_earlier_shutdown_delays_no_failover),
        TEST(test_a_unit_that_cannot_run_on_bad_data_fails_over),
        TEST(test_bad_data_does_not_fail_over_to_a_damaged_copy),
        TEST(test_the_loss_does_not_grow_while_nothing_runs),
        TEST(test_older_data_runs_and_the_newer_copy_can_be_taken),
        TEST(test_a_revert_keeps_the_copy_of_a_unit_that_has_left_the_group),
        TEST(test_the_advice_names_the_first_of_two_newer_copies),
        TEST(test_a_restore_keeps_the_mirror_and_outdates_its_copy),
        TEST(test_no_failover_undoes_a_restore),
        TEST(test_the_warning_lists_all_that_clean_deletes),
        TEST(test_the_warning_has_the_path_of_the_copy),
        TEST(test_a_copy_on_a_lost_machine_is_not_for_clean),
        TEST(test_the_mirror_of_a_stopped_unit_stays_beside_a_timer),
        TEST(test_data_that_returns_just_before_the_start_keeps_its_mirror),
        TEST(test_the_first_copy_of_a_move_does_not_join_the_rounds),
        TEST(test_a_replaced_copy_outlasts_a_new_mirror_of_older_data),
        TEST(test_a_copy_of_unknown_generation_stays_until_it_is_compared),
        TEST(test_only_restarts_that_go_on_fail_a_trial),
        TEST(test_a_failed_move_returns_to_a_drained_home_under_a_new_leader),
        TEST(test_a_unit_returns_only_once),
        TEST(test_a_unit_that_was_down_or_has_become_healthy_stays),
        TEST(test_a_failed_failover_returns_to_the_data_of_its_home),
        TEST(test_a_failed_failover_that_has_written_needs_a_person),
        TEST(test_no_unit_returns_to_an_empty_disk),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
