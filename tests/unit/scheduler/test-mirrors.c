/* SPDX-License-Identifier: Apache-2.0 */
/* Mirrors: the leader's rounds and failovers, and the registry's records. The tests answer the tasks. */
#include <config.h>

#include "tests/unit/scheduler/mirror-world.h"
#include "units/quadlet/names.h"

#include "fleetd/scheduler/mirrors/rounds.h"
#include "protocol/disk_uses.h"

/* ---- never two writers ---- */

static void test_a_failover_waits_for_the_longest_stop_of_the_group(void **state)
{
    begin(AUTOMATIC);
    user_applies(w, "web.service", PLAIN "TimeoutStopSec=40\n[X-Fleet]\n" WITH_DB);
    pass(15000);
    assert_int_equal(item_of(machine_of(w, "a"), "web.service")->stop_ms, 40000);
    falls_silent(w, "a");
    while (home() == 'a' && w->now_ms < machine_of(w, "a")->lease_until_ms + 60000)
        pass(STEP_MS);
    assert_int_equal(home(), 'b');
    assert_true(w->now_ms > machine_of(w, "a")->lease_until_ms + 40000);
    pass(2000);
    assert_true(is_assigned(w, "b", DB) && is_assigned(w, "b", "web.service"));
}

static void test_a_takeover_needs_a_stop_or_a_confirmed_loss(void **state)
{
    begin(MANUAL);
    assert_piece(failover_judge(w->scheduler, mirror(), NULL, true).why.text, "stop it first");
    falls_silent(w, "a");
    pass(LOST_MS);
    assert_waits("it has no FailoverMaxLossSec=");
    assert_piece(failover_judge(w->scheduler, mirror(), NULL, true).why.text, "fleetctl confirm-lost host-a");
    user_moves(MOVE_TAKEOVER, "b"); /* The API has seen an earlier state. */
    pass(2000);
    assert_int_equal(home(), 'a');
    assert_null(registry_open_moves(w->registry));
    is_confirmed_lost(w, "a");
    user_moves(MOVE_TAKEOVER, "b");
    pass(2000);
    assert_true(is_assigned(w, "b", DB));
}

static void test_a_home_that_returns_within_the_delay_stays(void **state)
{
    begin(MANUAL "FailoverMaxLossSec=2min\n");
    loses_power(w, "a");
    pass(55000);
    assert_waits("FailoverDelaySec=");
    opens_session(w, "a");
    pass(60000);
    assert_true(is_assigned(w, "a", DB));
}

/* ---- never report too little ---- */

static void test_the_loss_counts_from_before_the_round_until_after_the_lease(void **state)
{
    uint64_t moment_ms;

    begin(AUTOMATIC);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 8000;
    pass(19000);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    moment_ms = copy_on("b", mirror()->id)->moment_ms;
    assert_true(mirror_status_of(w->scheduler, DB).age_ms + 1000 >= w->now_ms - moment_ms);
    pass(30000);
    falls_silent(w, "a");
    pass(LOST_MS);
    assert_int_equal(home(), 'b');
    /* The mirror's clock may be slower by a tenth. */
    assert_true(registry_open_moves(w->registry)->loss_ms >=
                (machine_of(w, "a")->lease_until_ms + 3000 - moment_ms) * 11 / 10);
}

static void test_an_unknown_or_large_loss_needs_a_person(void **state)
{
    begin(AUTOMATIC);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    pass(110000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("exceeds FailoverMaxLossSec=2min");
    copy_on("b", mirror()->id)->moment_ms = 0;
    session_ends(w, "b");
    opens_session(w, "b");
    pass(2000);
    assert_waits("the age of the copy on host-b is unknown");
    user_moves(MOVE_TAKEOVER, "b");
    pass(2000);
    assert_int_equal(home(), 'b');
    assert_true(registry_open_moves(w->registry)->loss_ms == MOVE_LOSS_UNKNOWN);
}

/* ---- migrations ---- */

static void test_a_rollout_waits_for_a_round_after_the_first_start(void **state)
{
    unsigned before;

    begin(AUTOMATIC);
    lab.is_slow_to_start = true;
    user_applies(w, DB, AUTOMATIC "UpdateWatchSec=1\n[Service]\nNice=1\n");
    pass(1000);
    begins(w, "a", DB);
    pass(12000);
    assert_false(would_fail_over());
    before = rounds();
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 4000;
    lab.is_slow_to_start = false;
    pass(3500);
    assert_non_null(registry_rollout(registry_unit(w->registry, DB)));
    pass(3000);
    assert_int_equal(rounds(), before + 1);
    assert_null(registry_rollout(registry_unit(w->registry, DB)));
    assert_true(would_fail_over());
}

static void test_a_copy_from_before_an_update_needs_a_person(void **state)
{
    begin(AUTOMATIC);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    user_applies(w, DB, AUTOMATIC "[Service]\nNice=1\n");
    pass(2000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("may lack a migration");
    assert_piece(failover_judge(w->scheduler, mirror(), NULL, true).warning.text, "repeat any migration");
}

/* The other replicas run, but only the updated one migrates the data. */
static void test_a_copy_from_before_the_start_of_a_paused_update_needs_a_person(void **state)
{
    begin(AUTOMATIC);
    user_applies(w, WEB, FIRST);
    joins_application(DB);
    joins_application(WEB);
    pass(20000);
    lab.is_slow_to_start = true;
    user_applies(w, WEB, SECOND);
    pass(1000);
    assert_int_equal(count_updated(w), 1);
    begins(w, placed_on(w, "web@1.service"), "web@1.service");
    user_changes_rollout(w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    pass(12000);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    lab.is_slow_to_start = false;
    pass(2000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("may lack a migration");
}

static void job_succeeds_on(const char *name)
{
    user_submits(w, "job.service", JOB WITH_DB, LAUNCHED);
    begins(w, name, "job.service");
    job_ends(w, name, "job.service", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    pass(1500);
}

static void test_a_copy_from_before_a_removed_job_needs_a_person(void **state)
{
    begin(AUTOMATIC);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    job_succeeds_on("a");
    user_destroys(w, "job.service");
    pass(5000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("may lack a migration");
}

static void test_a_round_follows_a_job_at_once(void **state)
{
    unsigned before;

    begin(AUTOMATIC);
    before = rounds();
    job_succeeds_on("a");
    assert_true(rounds() > before);
    loses_power(w, "a");
    user_destroys(w, "job.service");
    pass(LOST_MS);
    assert_int_equal(home(), 'b');
}

static void test_a_copy_that_lacks_a_directory_needs_a_person(void **state)
{
    begin(AUTOMATIC);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 60000;
    pass(11000);
    user_applies(w, "files.service", DATA("files") WITH_DB);
    pass(3000);
    loses_power(w, "a");
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 0;
    pass(LOST_MS);
    assert_waits("lacks /var/lib/files");
    assert_int_equal(registry_recorded_home(w->registry, "files.service")->directories.count, 1);
    lab.is_slow_to_start = true;
    user_moves(MOVE_TAKEOVER, "b");
    pass(2000);
    assert_int_equal(registry_recorded_home(w->registry, "files.service")->directories.count, 0);
    assert_int_equal(registry_recorded_home(w->registry, DB)->directories.count, 1);
}

static void test_a_unit_that_shares_a_mirror_awaits_a_new_one_in_a_failover(void **state)
{
    begin(AUTOMATIC);
    user_applies(w, "files.service", DATA("files") WITH_DB);
    pass(25000);
    host("b")->delay_ms[MOVE_TASK_TAKE_OVER] = 2 * LOST_MS;
    loses_power(w, "a");
    pass(LOST_MS);
    assert_string_equal(records(), "ob");
    assert_string_equal(mirror_outlook_of(w->scheduler, "files.service").state, "copying");
}

/* ---- a mirror that cannot keep up ---- */

static void test_failed_rounds_back_off_and_are_a_problem(void **state)
{
    begin(MANUAL);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    host("a")->asked[MOVE_TASK_SEND_ROUND] = 0;
    pass(200000);
    assert_in_range(host("a")->asked[MOVE_TASK_SEND_ROUND], 5, 6);
    assert_piece(problem(PROBLEM_MIRROR_BEHIND), "the last round has failed: host-a: it has failed");
    assert_true(is_assigned(w, "a", DB));
    host("a")->fails[MOVE_TASK_SEND_ROUND] = false;
    pass(200000);
    assert_null(problem(PROBLEM_MIRROR_BEHIND));
}

static void is_full(const char *name, bool full)
{
    host(name)->lacks_space = host(name)->fails[MOVE_TASK_RECEIVE_ROUND] = full;
}

static void test_a_mirror_without_space_moves_and_keeps_its_copy_meanwhile(void **state)
{
    begin(AUTOMATIC);
    is_full("b", true);
    host("c")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 20000;
    pass(65000);
    assert_string_equal(records(), "mb");
    pass(15000);
    assert_string_equal(records(), "rb mc");
    pass(45000);
    assert_string_equal(records(), "mc");
    assert_true(would_fail_over());
    assert_int_equal(host("b")->rounds_for_both_slots, 0);
    assert_int_equal(host("c")->rounds_for_both_slots, 1);
}

static void trust(const char *name)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT;

    change.machine_id = machine_of(w, name)->id;
    change.trusted = true;
    change_machine(w, &change);
}

static void test_a_full_disk_sends_no_data_to_a_less_trusted_machine(void **state)
{
    begin(MANUAL);
    cluster_sets(w, "host_role", "none");
    trust("a");
    trust("b");
    is_full("b", true);
    pass(300000);
    assert_string_equal(records(), "mb");
    trust("c");
    pass(30000);
    assert_string_equal(records(), "mc");
}

static void test_a_long_round_after_a_lack_of_space_keeps_its_mirror(void **state)
{
    begin(MANUAL);
    is_full("b", true);
    pass(20000);
    is_full("b", false);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 120000;
    pass(200000);
    assert_string_equal(records(), "mb");
}

static void test_a_mirror_stays_for_other_failures_and_avoids_a_low_disk(void **state)
{
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;

    begin(MANUAL);
    host("b")->fails[MOVE_TASK_RECEIVE_ROUND] = true;
    pass(100000);
    assert_string_equal(records(), "mb");
    health.disk_low = true;
    scheduler_set_health(w->scheduler, machine_of(w, "c")->id, &health);
    is_full("b", true);
    pass(300000);
    assert_string_equal(records(), "mb");
    scheduler_set_health(w->scheduler, machine_of(w, "c")->id, NULL);
    pass(15000);
    assert_string_equal(records(), "mc");
}

static void test_a_mirror_returns_if_the_other_machine_is_full_too(void **state)
{
    begin(MANUAL);
    is_full("b", true);
    is_full("c", true);
    pass(300000);
    assert_string_equal(records(), "rb mc");
    is_full("b", false);
    pass(450000);
    assert_string_equal(records(), "mb");
    assert_null(problem(PROBLEM_MIRROR_BEHIND));
}

static const struct problem *tells_use(const char *name, unsigned kind, const char *unit)
{
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;
    Fleet__DiskUse store = {.kind = DISK_USE_FILE_STORE, .unit = "", .bytes = 900 << 20},
                   use = {.kind = kind, .unit = (char *)unit, .bytes = 300 << 20};

    health.disk_low = true;
    health.disk_uses = (Fleet__DiskUse *[]){&store, &use};
    health.n_disk_uses = 2;
    scheduler_set_health(w->scheduler, machine_of(w, name)->id, &health);
    pass(2000);
    return scheduler_problems(w->scheduler, PROBLEM_DISK_LOW);
}

static void test_a_low_disk_names_its_uses_and_a_remedy(void **state)
{
    static const struct {
        unsigned kind;
        const char *unit, *end, *advice;
    } rows[] = {
        {DISK_USE_DATA, DB, ", 300M for the data of " DB,
         "fleetctl drain --with-state host-a && fleetctl clean --what=moved " DB},
        {DISK_USE_JOURNAL, "", ", 300M for the journal",
         "fleetctl ssh host-a -- journalctl --vacuum-size=100M"},
        {DISK_USE_DATA, "x; reboot", "", "fleetctl set file_store_size=450M"},
        {DISK_USE_KEPT, "", ", 300M for old data that is kept", "fleetctl set file_store_size=450M"},
        {DISK_USE_KIND_COUNT, "", "", "fleetctl set file_store_size=450M"},
    };
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;

    begin(MANUAL);
    health.disk_low = health.disk_uses_pending = true;
    scheduler_set_health(w->scheduler, machine_of(w, "a")->id, &health);
    pass(10000);
    assert_null(scheduler_problems(w->scheduler, PROBLEM_DISK_LOW));
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct problem *found = tells_use("a", rows[i].kind, rows[i].unit);
        _cleanup_(freep) char *end = xasprintf("; that disk uses 900M for the file store%s", rows[i].end);

        assert_true(str_has_suffix(found->reason, end));
        assert_string_equal(found->advice, rows[i].advice);
    }
    is_being_replaced();
    host("c")->has_empty_copies = true;
    host("c")->fails[MOVE_TASK_RECEIVE_ROUND] = false;
    scheduler_set_health(w->scheduler, machine_of(w, "a")->id, NULL);
    pass(40000);
    assert_string_equal(tells_use("b", DISK_USE_KEPT, "")->advice,
                        "fleetctl clean --what=moved --dry-run " DB);
}

static void test_slow_rounds_are_one_problem(void **state)
{
    begin(MANUAL);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 20000;
    pass(60000);
    for (size_t i = 0; i < 60; i++, pass(1000))
        assert_non_null(problem(PROBLEM_MIRROR_BEHIND));
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 0;
    pass(40000);
    assert_null(problem(PROBLEM_MIRROR_BEHIND));
}

static void test_a_reboot_waits_for_a_round(void **state)
{
    _cleanup_(freep) char *progress = NULL;

    begin(MANUAL);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 4000;
    session_ends(w, "b");
    opens_session(w, "b");
    pass(2000);
    progress = mirror_settle_progress(w->scheduler, machine_of(w, "b")->id);
    assert_piece(progress, "has not finished a round yet");
    pass(4000);
    assert_null(mirror_settle_progress(w->scheduler, machine_of(w, "b")->id));
}

static void test_a_planned_reboot_puts_no_mirror_behind(void **state)
{
    Fleet__RebootStep step = FLEET__REBOOT_STEP__INIT;
    Fleet__ChangeReboots body = FLEET__CHANGE_REBOOTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    begin(MANUAL);
    body.action = FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE;
    body.machine_ids = (char *[]){machine_of(w, "a")->id};
    body.n_machine_ids = body.parallel = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_REBOOTS;
    command.change_reboots = &body;
    host("b")->delay_ms[MOVE_TASK_RECEIVE] = 60000;
    applies(w, &command);
    fleet__change_reboots__init(&body);
    step.machine_id = machine_of(w, "a")->id;
    step.if_version = registry_reboot(w->registry, step.machine_id)->version;
    step.to = FLEET__REBOOT_STATE__REBOOT_STATE_DRAINING;
    body.steps = (Fleet__RebootStep *[]){&step};
    body.n_steps = 1;
    applies(w, &command);
    pass(50000);
    assert_non_null(registry_move_of(w->registry, DB));
    assert_null(problem(PROBLEM_MIRROR_BEHIND));
}

static void test_busy_mirrors_let_the_others_have_rounds(void **state)
{
    begin(MANUAL);
    becomes(w, "c", DRAINING);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 3000;
    for (unsigned i = 0; i < 7; i++) {
        _cleanup_(freep) char *name = xasprintf("busy-%u.service", i),
                              *text = xasprintf(DATA("%u") "MirrorIntervalSec=1s\n", i);

        user_applies(w, name, text);
    }
    pass(60000);
    for (const struct registry_move *m = registry_mirrors(w->registry); m != NULL; m = m->next)
        assert_true(copy_on(m->to, m->id)->rounds > 0 &&
                    w->now_ms - copy_on(m->to, m->id)->moment_ms < 25000);
}

static void test_quick_rounds_gather_and_are_never_late(void **state)
{
    static const struct {
        uint64_t round_ms, interval_ms;
        bool was_quick;
        size_t mirror_count;
        uint64_t next_ms;
    } rows[] = {
        {61000, 30000, true, 100, 90000},
        {64999, 30000, true, 100, 90000},
        {65000, 30000, true, 100, 95000},
        {90300, 30000, true, 100, 120000}, /* It has waited for its turn. */
        {61000, 30000, false, 100, 91000},
        {61000, 30000, true, 4, 91000},
        {61000, 30000, true, 5, 90000},
        {61100, 1000, true, 100, 62100},
        {14000, 3600000, true, 100, 3610000},
        {71200, 7000, true, 100, 78166},
        {78200, 7000, true, 100, 85166},
        {61000, 0, true, 100, 61000},
    };

    begin(MANUAL);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        assert_int_equal(mirror_next_round_ms(rows[i].round_ms, rows[i].interval_ms, rows[i].was_quick,
                                              rows[i].mirror_count),
                         rows[i].next_ms);
}

/* Twelve rounds of 200 ms are due at once, and the two machines take four at a time. */
static void test_a_waiting_round_begins_when_another_one_ends(void **state)
{
    uint64_t oldest_ms = 0;

    begin(MANUAL);
    becomes(w, "c", DRAINING);
    for (unsigned i = 0; i < 11; i++) {
        _cleanup_(freep) char *name = xasprintf("idle-%u.service", i),
                              *text = xasprintf(DATA("%u") "MirrorIntervalSec=30s\n", i);

        user_applies(w, name, text);
    }
    pass(60000);
    gets_new_leader("abc");
    pass(60000);
    for (unsigned step = 0; step < 90000 / STEP_MS; step++) {
        pass(STEP_MS);
        for (const struct registry_move *m = registry_mirrors(w->registry); m != NULL; m = m->next)
            oldest_ms = later_ms(oldest_ms, w->now_ms - copy_on(m->to, m->id)->moment_ms);
    }
    assert_in_range(oldest_ms, 30000, 30500);
}

/* ---- the machine of a mirror ---- */

static void test_the_old_home_keeps_its_data_and_gets_a_new_mirror(void **state)
{
    uint64_t first;

    begin(AUTOMATIC);
    first = mirror()->id;
    becomes(w, "c", DRAINING);
    loses_power(w, "a");
    pass(LOST_MS);
    host("a")->delay_ms[MOVE_TASK_RETIRE] = 20000;
    opens_session(w, "a");
    pass(15000);
    assert_null(mirror());
    pass(20000);
    assert_string_equal(records(), "ma");
    assert_true(mirror()->id != first && host("a")->asked[MOVE_TASK_BECOME_MIRROR] == 0);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "host-a keeps the data from before the failover");

    user_stops(w, DB);
    pass(5000);
    user_cleans(w, DB, "b");
    pass(60000);
    assert_null(registry_recorded_home(w->registry, DB));
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "host-a keeps the data from before the failover");

    is_removed(w, "a");
    pass(60000);
    assert_null(problem(PROBLEM_OLD_DATA_KEPT));
    registers(w, "a", NULL);
    pass(60000);
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "host-a keeps");
}

static void test_a_round_refuses_privileged_files_of_an_untrusted_home(void **state)
{
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    begin(MANUAL);
    is_removed(w, "a");
    task.kind = MOVE_TASK_RECEIVE_ROUND;
    registry_fill_move_query(w->registry, mirror(), &task, &query);
    assert_true(task.refuses_setuid);
}

static void test_a_move_to_the_mirror_swaps_the_machines(void **state)
{
    begin(AUTOMATIC);
    user_moves(MOVE_PLAIN, "b");
    pass(5000);
    assert_true(is_assigned(w, "b", DB));
    assert_string_equal(records(), "ma");
    assert_int_equal(host("a")->asked[MOVE_TASK_BECOME_MIRROR], 1);
    assert_true(would_fail_over());
}

static void test_the_old_home_has_a_minute_to_become_the_mirror(void **state)
{
    begin(AUTOMATIC);
    host("a")->delay_ms[MOVE_TASK_BECOME_MIRROR] = 300000;
    user_moves(MOVE_PLAIN, "b");
    pass(5000);
    becomes(w, "a", DRAINING);
    pass(30000);
    assert_string_equal(records(), "ma");
    pass(40000);
    assert_int_equal(mirror()->to[0], 'c');
}

static void test_a_replaced_mirror_serves_until_the_next_one_has_a_copy(void **state)
{
    begin(AUTOMATIC);
    is_being_replaced();
    loses_power(w, "a");
    pass(LOST_MS);
    assert_int_equal(home(), 'b');
}

static void test_an_empty_copy_replaces_no_other(void **state)
{
    begin(MANUAL);
    is_being_replaced();
    host("c")->has_empty_copies = true;
    host("c")->fails[MOVE_TASK_RECEIVE_ROUND] = false;
    pass(40000);
    assert_string_equal(records(), "kb mc");
}

static void test_the_mirror_of_a_lost_home_outlasts_its_options(void **state)
{
    begin(MANUAL);
    loses_power(w, "a");
    pass(LOST_MS);
    user_submits(w, DB, DATA("db"), LAUNCHED);
    pass(3000);
    assert_string_equal(records(), "mb");
}

static void begin_with_removed_credential(void)
{
    Fleet__SetCredential set = FLEET__SET_CREDENTIAL__INIT;
    Fleet__RemoveCredential removal = FLEET__REMOVE_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    begin(AUTOMATIC "[Service]\nLoadCredential=key\n");
    set.name = removal.name = (char *)"key";
    set.value = (ProtobufCBinaryData){1, (uint8_t *)"1"};
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &set;
    applies(w, &command);
    pass(3000);
    command.body_case = FLEET__COMMAND__BODY_REMOVE_CREDENTIAL;
    command.remove_credential = &removal;
    applies(w, &command);
}

static void test_a_move_does_not_wait_for_a_removed_credential(void **state)
{
    begin_with_removed_credential();
    pass(20000);
    user_moves(MOVE_PLAIN, "c");
    pass(6000);
    assert_null(registry_open_moves(w->registry));
    assert_int_equal(home(), 'a');
}

static void test_a_unit_without_its_credential_does_not_fail_over(void **state)
{
    begin_with_removed_credential();
    pass(6000);
    assert_false(would_fail_over());
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("credential key");
}

static void test_a_round_that_hangs_holds_up_no_rollout(void **state)
{
    begin(MANUAL);
    host("b")->delay_ms[MOVE_TASK_RECEIVE_ROUND] = 3600000;
    user_applies(w, DB, MANUAL "[Service]\nNice=1\n");
    pass(60000);
    assert_non_null(mirror_awaited_by(w->scheduler, DB));
    pass(600000);
    assert_null(mirror_awaited_by(w->scheduler, DB));
}

static void test_a_slow_reply_does_not_bring_an_older_copy_back(void **state)
{
    begin(MANUAL);
    is_being_replaced();
    loses_power(w, "a");
    *copy_on("c", mirror()->id) = (struct lab_copy){mirror()->id, w->now_ms, .rounds = 1};
    host("c")->delay_ms[MOVE_TASK_LOOK] = 1000;
    gets_new_leader("bc");
    pass(LOST_MS);
    assert_string_equal(records(), "rb mc");
}

static void test_a_mirror_with_a_former_directory_is_not_chosen_again(void **state)
{
    begin(DATA("db old") EVERY_10S FAILS_OVER);
    host("b")->fails[MOVE_TASK_RECEIVE_ROUND] = true;
    user_submits(w, DB, AUTOMATIC, LAUNCHED);
    user_submits(w, "other.service", DATA("old") "MachineID=aaaaaaaa\n", LAUNCHED);
    pass(15000);
    assert_string_equal(records(), "rb mb");
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("is lost");
}

static void test_a_failover_names_other_data_on_its_mirror(void **state)
{
    begin(AUTOMATIC);
    user_submits(w, "other.service", DATA("db") "MachineID=bbbbbbbb\n", LAUNCHED);
    pass(2000);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_waits("other.service uses state of the same name on host-b");
}

static void test_a_lost_session_is_no_failed_check(void **state)
{
    begin(MANUAL);
    host("b")->delay_ms[MOVE_TASK_CHECK_TARGET] = 2000;
    gets_new_leader("abc");
    pass(1000);
    while (lab.open_count > 0) /* The leader ends the open queries before the session. */
        replies(&lab.open[--lab.open_count], "the session has ended");
    session_ends(w, "b");
    pass(2000);
    opens_session(w, "b");
    pass(20000);
    assert_string_equal(records(), "mb");
}

static void test_an_unwanted_mirror_goes_only_after_a_good_round(void **state)
{
    begin(MANUAL);
    user_submits(w, DB, DATA("db"), LAUNCHED);
    pass(3000);
    assert_string_equal(records(), "");
    user_submits(w, DB, MANUAL, LAUNCHED);
    pass(5000);
    host("a")->fails[MOVE_TASK_SEND_ROUND] = true;
    pass(12000);
    user_submits(w, DB, DATA("db"), LAUNCHED);
    pass(3000);
    assert_string_equal(records(), "kb");
}

static void test_a_replaced_mirror_is_not_deleted_with_its_successor(void **state)
{
    begin(MANUAL);
    is_being_replaced();
    user_submits(w, DB, DATA("db"), LAUNCHED);
    pass(20000);
    assert_string_equal(records(), "kb");
    assert_piece(problem(PROBLEM_OLD_DATA_KEPT), "host-b");
}

static void test_a_replaced_mirror_without_a_successor_is_kept(void **state)
{
    begin(MANUAL);
    is_being_replaced();
    user_destroys(w, DB);
    pass(2000);
    user_submits(w, "other.service", DATA("db") "MachineID=aaaaaaaa\n", LAUNCHED);
    user_submits(w, DB, DATA("new") EVERY_10S, LAUNCHED);
    pass(20000);
    assert_null(strchr(records(), 'r'));
}

static void test_a_renamed_unit_continues_the_mirror_of_its_group(void **state)
{
    uint64_t first;

    begin(MANUAL);
    user_submits(w, "web.service", PLAIN "[X-Fleet]\n" WITH_DB, LAUNCHED);
    pass(12000);
    first = mirror()->id;
    user_destroys(w, DB);
    user_submits(w, "new.service", MANUAL, LAUNCHED);
    pass(12000);
    assert_int_equal(registry_mirror_of(w->registry, "new.service")->id, first);
}

static void test_a_unit_that_is_no_longer_sticky_stops_no_rounds_of_its_group(void **state)
{
    unsigned before;

    begin(MANUAL);
    cluster_sets(w, "sticky_state", "yes");
    user_applies(w, "files.service", DATA("files") EVERY_10S WITH_DB);
    pass(40000);
    user_applies(w, DB, PLAIN "StateDirectory=db\n[X-Fleet]\n" EVERY_10S);
    pass(40000);
    assert_string_equal(mirror()->group.units.items[0], DB);
    cluster_sets(w, "sticky_state", "no");
    pass(40000);
    before = rounds();
    pass(40000);
    assert_true(rounds() > before);
    assert_true(
        mirror_works(mirror_run_find(w->scheduler, registry_mirror_of(w->registry, "files.service"))));
}

static void test_a_machine_that_has_failed_a_check_is_the_last_choice(void **state)
{
    begin(MANUAL);
    host("b")->fails[MOVE_TASK_CHECK_TARGET] = true;
    gets_new_leader("abc");
    pass(10000);
    assert_string_equal(records(), "mc");
    host("b")->fails[MOVE_TASK_CHECK_TARGET] = false;
    becomes(w, "c", DRAINING);
    pass(15000);
    assert_string_equal(records(), "mb");
}

static void test_a_mirror_leaves_a_machine_that_lacks_a_global_peer(void **state)
{
    begin(MANUAL);
    user_submits(w, "agent.service", GLOBAL, LAUNCHED);
    has_no_room(w, "b", "agent.service");
    user_applies(w, DB, MANUAL "MachineOf=agent.service\n");
    pass(40000);
    assert_piece(problem(PROBLEM_MIRROR_BEHIND), "host-b cannot prepare agent.service");
    pass(40000);
    assert_string_equal(records(), "mc");
}

static void test_a_new_leader_keeps_the_problem_of_a_mirror(void **state)
{
    uint64_t version;

    begin(MANUAL);
    becomes(w, "b", DRAINING);
    becomes(w, "c", DRAINING);
    pass(20000);
    assert_piece(problem(PROBLEM_MIRROR_BEHIND), "a failover would fail");
    version = registry_last_event_number(w->registry);
    gets_new_leader("");
    pass(3000);
    opens_session(w, "a");
    opens_session(w, "b");
    opens_session(w, "c");
    pass(20000);
    assert_int_equal(registry_last_event_number(w->registry), version);
}

/* ---- the registry ---- */

static void test_a_snapshot_has_mirrors_and_tied_leases(void **state)
{
    struct registry *copy;

    begin(AUTOMATIC);
    user_applies(w, "web.service", PLAIN "[X-Fleet]\n" WITH_DB);
    pass(12000);
    loses_power(w, "a");
    pass(LOST_MS + TTL_MS);
    assert_string_equal(records(), "ob mc");
    job_succeeds_on("b");
    assert_true(str_has_prefix(mirror()->reason, "job.service has succeeded in version "));
    assert_int_equal(strspn(strrchr(mirror()->reason, ' '), " 0123456789"),
                     strlen(mirror()->reason) - strlen("job.service has succeeded in version"));
    copy = registry_from_snapshot(w);
    assert_int_equal(registry_mirrors(copy)->phase, MOVE_OBSOLETE);
    assert_true(mirror_tag_needed(copy, registry_mirror_of(copy, "web.service")) ==
                mirror_tag_needed(w->registry, mirror()));
    assert_int_equal(registry_open_moves(copy)->kind, MOVE_FAILOVER);
    assert_int_equal(registry_open_moves(copy)->mirror_id, registry_mirrors(copy)->id);
    assert_int_equal(registry_open_moves(copy)->loss_ms, registry_open_moves(w->registry)->loss_ms);
    assert_int_equal(registry_unit(copy, "web.service")->requirements->stop_ms, REQUIREMENTS_STOP_DEFAULT_MS);
    registry_free(copy);
    user_submits(w, DB, MANUAL, LAUNCHED);
    assert_int_equal(registry_unit(w->registry, "web.service")->requirements->stop_ms, 0);
}

static void test_no_copy_from_before_a_restore_is_trusted(void **state)
{
    uint64_t before;

    begin(AUTOMATIC);
    before = mirror_tag_needed(w->registry, mirror());
    is_restored(w, "b");
    assert_true(mirror_tag_needed(w->registry, mirror()) != before);
}

static void test_a_reboot_moves_no_disputed_home(void **state)
{
    Fleet__DataUse *use = &(Fleet__DataUse){.name = DB};

    begin(MANUAL);
    use->generation = registry_version(w->registry) + 1;
    is_restored(w, "a");
    registers(w, "b", NULL);
    registers(w, "c", NULL);
    gets_new_leader("abc");
    pass(60000);
    assert_true(mirror_can_carry(w->scheduler, mirror()));
    registers(w, "d", NULL);
    scheduler_take_data_uses(w->scheduler, machine_of(w, "d")->id,
                             &(Fleet__SessionOpen){.data_uses = &use, .n_data_uses = 1});
    assert_false(mirror_can_carry(w->scheduler, mirror()));
}

static void test_a_disputed_home_holds_up_no_unit_that_has_parted_from_it(void **state)
{
    Fleet__DataUse *use = &(Fleet__DataUse){.name = DB};
    const struct registry_move *own;
    uint64_t shared;

    begin(MANUAL);
    user_applies(w, "files.service", DATA("files") EVERY_10S WITH_DB);
    pass(25000);
    shared = mirror()->id;
    assert_int_equal(registry_mirror_of(w->registry, "files.service")->id, shared);
    use->generation = registry_version(w->registry) + 1;
    is_restored(w, "a");
    registers(w, "b", NULL);
    registers(w, "c", NULL);
    gets_new_leader("ab");
    scheduler_take_data_uses(w->scheduler, machine_of(w, "c")->id,
                             &(Fleet__SessionOpen){.data_uses = &use, .n_data_uses = 1});
    opens_session(w, "c");
    pass(25000);
    assert_int_equal(registry_recorded_home(w->registry, DB)->rival_id[0], 'c');
    user_applies(w, "files.service", DATA("files") EVERY_10S);
    pass(60000);
    own = registry_mirror_of(w->registry, "files.service");
    assert_true(own->id != shared && copy_on(own->to, own->id)->rounds > 0);
    assert_non_null(registry_move(w->registry, shared)); /* It has the only copy of DB. */
    assert_int_equal(registry_move(w->registry, shared)->phase, MOVE_REPLACED);
}

static void test_a_shared_copy_stays_for_a_part_that_gets_no_mirror(void **state)
{
    const struct registry_move *own;
    uint64_t shared;

    begin(MANUAL);
    user_applies(w, "files.service", DATA("files") EVERY_10S WITH_DB);
    pass(25000);
    shared = mirror()->id;
    user_submits(w, "on-b.service", PLAIN "[X-Fleet]\nMachineID=bbbbbbbb\nConflicts=files.service\n",
                 LAUNCHED);
    user_submits(w, "on-c.service", PLAIN "[X-Fleet]\nMachineID=cccccccc\nConflicts=files.service\n",
                 LAUNCHED);
    user_applies(w, "files.service", DATA("files") EVERY_10S);
    pass(60000);
    own = registry_mirror_of(w->registry, DB);
    assert_true(own->id != shared && copy_on(own->to, own->id)->rounds > 0);
    assert_null(registry_mirror_of(w->registry, "files.service"));
    assert_non_null(registry_move(w->registry, shared));
    user_applies(w, "on-c.service", PLAIN "[X-Fleet]\nMachineID=cccccccc\n");
    pass(60000);
    assert_non_null(registry_mirror_of(w->registry, "files.service"));
    assert_null(registry_move(w->registry, shared));
}

/* The new unit has not started, and so is in no group. */
static void test_no_replaced_copy_stays_for_data_that_has_a_mirror(void **state)
{
    begin(MANUAL);
    user_submits(w, "new.service", MANUAL, INACTIVE);
    falls_silent(w, "b");
    pass(120000);
    opens_session(w, "b");
    pass(30000);
    assert_null(registry_mirror_of(w->registry, "new.service"));
    assert_string_equal(records(), "mc");
}

static void test_a_failover_keeps_the_copy_of_a_unit_that_has_left_the_group(void **state)
{
    uint64_t shared;

    begin(MANUAL);
    user_applies(w, "files.service", DATA("files") EVERY_10S WITH_DB);
    pass(25000);
    shared = mirror()->id;
    falls_silent(w, "a");
    pass(LOST_MS);
    user_destroys(w, "files.service");
    user_submits(w, "files.service", DATA("files") EVERY_10S, LAUNCHED);
    is_confirmed_lost(w, "a");
    user_moves(MOVE_TAKEOVER, "b");
    pass(60000);
    assert_true(is_assigned(w, "b", DB));
    assert_string_equal(records(), "kb mc");
    assert_string_equal(move_unit(registry_move(w->registry, shared)), "files.service");
}

static void test_two_groups_do_not_take_turns_with_one_mirror(void **state)
{
    begin(MANUAL);
    user_submits(w, DB, MANUAL "Scheduler=packer\n", LAUNCHED);
    user_submits(w, "twin.service", MANUAL "Scheduler=packer\n", LAUNCHED);
    packer_places(w, registry_version(w->registry), "twin.service", "host-a");
    for (unsigned i = 0; i < 120; i++) {
        pass(1000);
        assert_non_null(registry_mirror_of(w->registry, DB));
    }
    assert_piece(problem(PROBLEM_MIRROR_BEHIND), "db.service has the mirror of the same data");
}

/* DB has stopped, and its verdict would let the other unit run twice. */
static void test_a_takeover_judges_the_writers_of_the_part_that_moves(void **state)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    begin(MANUAL "OnDisconnect=stop\n");
    user_applies(w, "files.service", DATA("files") EVERY_10S WITH_DB);
    pass(25000);
    falls_silent(w, "a");
    pass(LOST_MS);
    user_destroys(w, "files.service");
    user_submits(w, "files.service", DATA("files") EVERY_10S, LAUNCHED);
    body.unit = (char *)"files.service";
    body.to = machine_of(w, "b")->id;
    body.kind = MOVE_TAKEOVER;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    applies(w, &command);
    pass(5000);
    assert_false(is_assigned(w, "b", "files.service"));
    assert_piece(registry_past_moves(w->registry)->reason, "fleetctl confirm-lost host-a");
    is_confirmed_lost(w, "a");
    applies(w, &command);
    pass(5000);
    assert_true(is_assigned(w, "b", "files.service"));
}

static void test_a_new_leader_does_not_deny_the_copy_of_a_lost_mirror(void **state)
{
    begin(AUTOMATIC);
    falls_silent(w, "b");
    pass(LOST_MS);
    assert_true(mirror_outlook_of(w->scheduler, DB).has_copy);
    assert_false(mirror_outlook_of(w->scheduler, DB).is_copy_unknown);
    gets_new_leader("a");
    pass(LOST_MS);
    assert_true(mirror_outlook_of(w->scheduler, DB).is_copy_unknown);
    assert_piece(mirror_outlook_of(w->scheduler, DB).why.text, "host-b, does not respond");
    opens_session(w, "b");
    pass(2000);
    assert_true(mirror_outlook_of(w->scheduler, DB).has_copy);
    assert_false(mirror_outlook_of(w->scheduler, DB).is_copy_unknown);
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

static void test_a_cluster_that_apply_would_refuse_is_a_problem(void **state)
{
    const char *other;

    begin(AUTOMATIC);
    assert_int_equal(scheduler_problem_count(w->scheduler, PROBLEM_CLUSTER_UNFIT), 0);
    cluster_sets(w, "service_network", "10.96.0.0/16");
    assert_int_equal(scheduler_problem_count(w->scheduler, PROBLEM_CLUSTER_UNFIT), 0);
    other = home() == 'c' ? "b" : "c";
    is_removed(w, other);
    assert_piece(problem(PROBLEM_CLUSTER_UNFIT), "needs three voters");
    leads(w);
    assert_piece(problem(PROBLEM_CLUSTER_UNFIT), "needs three voters");
    registers(w, "d", NULL);
    assert_int_equal(scheduler_problem_count(w->scheduler, PROBLEM_CLUSTER_UNFIT), 0);
    scheduler_set_ttl(w->scheduler, 300000, w->now_ms);
    registers(w, "e", NULL); /* Any input begins a turn. */
    assert_piece(problem(PROBLEM_CLUSTER_UNFIT), "cannot be kept");
}

#define VOLUME(name)                                          \
    "[" QUADLET_SECTION "]\n" QUADLET_FILE_OPTION "=" name    \
    "@.container\n[Container]\nImage=registry.example/db:1\n" \
    "Volume=" name "-%i:/data\n[X-Fleet]\nSticky=yes\nReplicas=1\n" EVERY_10S

/* Only an instance has a name for a volume with %i. */
static void test_a_mirror_can_copy_the_volumes_of_a_tied_template(void **state)
{
    begin(MANUAL);
    user_applies(w, "rows@.service", VOLUME("rows"));
    user_applies(w, "index@.service", VOLUME("index") "MachineOf=rows@%i.service\n");
    leads(w);
    assert_piece(problem(PROBLEM_CLUSTER_UNFIT), "two machines that fit"); /* None has Podman. */
    for (const struct problem *unfit = scheduler_problems(w->scheduler, PROBLEM_CLUSTER_UNFIT); unfit != NULL;
         unfit = unfit->next)
        assert_null(strstr(unfit->reason, "cannot tell"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_failover_waits_for_the_longest_stop_of_the_group),
        TEST(test_a_takeover_needs_a_stop_or_a_confirmed_loss),
        TEST(test_a_home_that_returns_within_the_delay_stays),
        TEST(test_the_loss_counts_from_before_the_round_until_after_the_lease),
        TEST(test_an_unknown_or_large_loss_needs_a_person),
        TEST(test_a_rollout_waits_for_a_round_after_the_first_start),
        TEST(test_a_copy_from_before_an_update_needs_a_person),
        TEST(test_a_copy_from_before_the_start_of_a_paused_update_needs_a_person),
        TEST(test_a_copy_from_before_a_removed_job_needs_a_person),
        TEST(test_a_round_follows_a_job_at_once),
        TEST(test_a_copy_that_lacks_a_directory_needs_a_person),
        TEST(test_a_unit_that_shares_a_mirror_awaits_a_new_one_in_a_failover),
        TEST(test_failed_rounds_back_off_and_are_a_problem),
        TEST(test_a_mirror_without_space_moves_and_keeps_its_copy_meanwhile),
        TEST(test_a_mirror_stays_for_other_failures_and_avoids_a_low_disk),
        TEST(test_a_full_disk_sends_no_data_to_a_less_trusted_machine),
        TEST(test_a_long_round_after_a_lack_of_space_keeps_its_mirror),
        TEST(test_a_mirror_returns_if_the_other_machine_is_full_too),
        TEST(test_a_low_disk_names_its_uses_and_a_remedy),
        TEST(test_slow_rounds_are_one_problem),
        TEST(test_a_reboot_moves_no_disputed_home),
        TEST(test_a_disputed_home_holds_up_no_unit_that_has_parted_from_it),
        TEST(test_a_shared_copy_stays_for_a_part_that_gets_no_mirror),
        TEST(test_no_replaced_copy_stays_for_data_that_has_a_mirror),
        TEST(test_a_failover_keeps_the_copy_of_a_unit_that_has_left_the_group),
        TEST(test_two_groups_do_not_take_turns_with_one_mirror),
        TEST(test_a_takeover_judges_the_writers_of_the_part_that_moves),
        TEST(test_a_new_leader_does_not_deny_the_copy_of_a_lost_mirror),
        TEST(test_a_reboot_waits_for_a_round),
        TEST(test_a_planned_reboot_puts_no_mirror_behind),
        TEST(test_busy_mirrors_let_the_others_have_rounds),
        TEST(test_quick_rounds_gather_and_are_never_late),
        TEST(test_a_waiting_round_begins_when_another_one_ends),
        TEST(test_the_old_home_keeps_its_data_and_gets_a_new_mirror),
        TEST(test_a_round_refuses_privileged_files_of_an_untrusted_home),
        TEST(test_a_move_to_the_mirror_swaps_the_machines),
        TEST(test_the_old_home_has_a_minute_to_become_the_mirror),
        TEST(test_a_replaced_mirror_serves_until_the_next_one_has_a_copy),
        TEST(test_an_empty_copy_replaces_no_other),
        TEST(test_the_mirror_of_a_lost_home_outlasts_its_options),
        TEST(test_a_round_that_hangs_holds_up_no_rollout),
        TEST(test_a_unit_without_its_credential_does_not_fail_over),
        TEST(test_a_move_does_not_wait_for_a_removed_credential),
        TEST(test_a_slow_reply_does_not_bring_an_older_copy_back),
        TEST(test_a_mirror_with_a_former_directory_is_not_chosen_again),
        TEST(test_a_failover_names_other_data_on_its_mirror),
        TEST(test_a_lost_session_is_no_failed_check),
        TEST(test_an_unwanted_mirror_goes_only_after_a_good_round),
        TEST(test_a_replaced_mirror_is_not_deleted_with_its_successor),
        TEST(test_a_replaced_mirror_without_a_successor_is_kept),
        TEST(test_a_renamed_unit_continues_the_mirror_of_its_group),
        TEST(test_a_unit_that_is_no_longer_sticky_stops_no_rounds_of_its_group),
        TEST(test_a_machine_that_has_failed_a_check_is_the_last_choice),
        TEST(test_a_mirror_leaves_a_machine_that_lacks_a_global_peer),
        TEST(test_a_new_leader_keeps_the_problem_of_a_mirror),
        TEST(test_a_snapshot_has_mirrors_and_tied_leases),
        TEST(test_no_copy_from_before_a_restore_is_trusted),
        cmocka_unit_test_teardown(test_a_cluster_that_apply_would_refuse_is_a_problem, teardown),
        TEST(test_a_mirror_can_copy_the_volumes_of_a_tied_template),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
