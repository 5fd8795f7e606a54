/* SPDX-License-Identifier: Apache-2.0 */
/* Rolling reboots: the queue in the registry, and the leader's decisions about it. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define X       "x.service"
#define JOB     "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"
#define WALL_MS UINT64_C(1700000000000)
#define BOOT_MS (3 * TTL_MS) /* Long enough for the machine to be lost meanwhile. */
#define NEVER   UINT64_MAX

#define QUEUE  FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE
#define RESUME FLEET__REBOOT_ACTION__REBOOT_ACTION_RESUME
#define CANCEL FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL

/* The scheduler's world with hosts that obey orders to reboot. "a" leads at first. */
struct lab {
    struct world w;
    size_t count, voters, leader;
    struct lab_host {
        uint64_t boot_ms, back_ms;
        unsigned boots;
        enum reboot_answer answer;
        bool lags;          /* As a voter. */
        bool lost_systemd;  /* It says so in its heartbeats. */
        bool keeps_flag;    /* It has /run/reboot-required after every boot. */
        const char *broken; /* This unit fails there. */
    } hosts[MACHINES_ALL];
    char orders[64]; /* The hosts that have rebooted, and '>' for each handover. */
    size_t most_down;
    bool had_problem;
};

static const char *const names[MACHINES_ALL] = {"a", "b", "c", "d", "e", "f"};

/* ---- the hosts ---- */

static void boots(struct lab *lab, size_t i)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *host = xasprintf("host-%s", names[i]),
                          *boot_id = xasprintf("%032x", ++lab->hosts[i].boots);

    body.machine_id = lab->w.machines[i].id;
    body.hostname = host;
    body.server_id = 1 + (uint64_t)names[i][0];
    body.boot_id = boot_id;
    body.level = lab->w.level;
    command.wall_ms = WALL_MS + lab->w.now_ms;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    applies(&lab->w, &command);
    opens_session(&lab->w, names[i]);
}

static void works(struct lab *lab, size_t i)
{
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;
    struct machine *m = &lab->w.machines[i];

    health.reboot_required = lab->hosts[i].keeps_flag;
    health.systemd_lost = lab->hosts[i].lost_systemd;
    scheduler_set_health(lab->w.scheduler, m->id, &health);
    for (size_t k = m->count; k-- > 0;) {
        _cleanup_(freep) char *unit = xstrdup(m->items[k].unit);

        if (m->items[k].wanted == 0)
            lets_go(&lab->w, names[i], unit);
        else if (m->items[k].wanted == m->items[k].carried_out || streq(m->items[k].active, "activating"))
            continue;
        else if (lab->hosts[i].broken != NULL && streq(lab->hosts[i].broken, unit))
            start_fails(&lab->w, names[i], unit);
        else
            reports(&lab->w, names[i], unit, "active");
    }
}

static void elects(struct lab *lab, size_t leader)
{
    lab->leader = leader;
    leads(&lab->w);
    for (size_t i = 0; i < lab->count; i++)
        if (!lab->w.machines[i].off && !lab->w.machines[i].dead)
            opens_session(&lab->w, names[i]);
}

static void obeys(struct lab *lab, const char *id)
{
    const size_t i = (size_t)(id[0] - 'a');
    struct lab_host *host = &lab->hosts[i];

    scheduler_reboot_answered(lab->w.scheduler, id, registry_reboot(lab->w.registry, id)->version,
                              host->answer, "not now");
    if (host->answer != REBOOT_ACCEPTED)
        return;
    assert_int_not_equal(i, lab->leader);
    lab->orders[strlen(lab->orders)] = id[0];
    host->back_ms = host->boot_ms == NEVER ? NEVER : lab->w.now_ms + host->boot_ms;
    loses_power(&lab->w, names[i]);
    session_ends(&lab->w, names[i]);
}

static void leader_decides(struct lab *lab)
{
    struct reboot_consensus consensus = {
        .voter_count = lab->voters, .leader = lab->w.machines[lab->leader].id, .has_heir = lab->voters > 1};
    struct reboot_orders orders;
    struct effects effects = {0};

    for (size_t i = 0; i < lab->voters; i++)
        consensus.voters[i] =
            (struct reboot_voter){lab->w.machines[i].id, !lab->w.machines[i].off && !lab->hosts[i].lags};
    scheduler_drive_reboots(lab->w.scheduler, &consensus, lab->w.now_ms, &orders, &effects);
    for (size_t i = 0; i < effects.count; i++)
        if (effects.items[i].command != NULL)
            effects.items[i].command->wall_ms = WALL_MS + lab->w.now_ms;
    carry_out(&lab->w, &effects);
    for (size_t i = 0; i < orders.machine_ids.count; i++)
        obeys(lab, orders.machine_ids.items[i]);
    strlist_done(&orders.machine_ids);
    if (orders.hand_over) {
        lab->orders[strlen(lab->orders)] = '>';
        elects(lab, (lab->leader + 1) % lab->voters);
    }
}

static void passes(struct lab *lab, uint64_t ms)
{
    for (const uint64_t end_ms = lab->w.now_ms + ms; lab->w.now_ms < end_ms;) {
        size_t down = 0;

        advance(&lab->w, 1000);
        for (size_t i = 0; i < lab->count; i++) {
            if (lab->w.machines[i].off && lab->w.now_ms >= lab->hosts[i].back_ms)
                boots(lab, i);
            if (lab->w.machines[i].off)
                down++;
            else
                works(lab, i);
        }
        lab->most_down = down > lab->most_down ? down : lab->most_down;
        for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
            lab->had_problem = lab->had_problem || scheduler_problems(lab->w.scheduler, kind) != NULL;
        leader_decides(lab);
    }
}

static void begin(struct lab *lab, size_t count, size_t voters)
{
    *lab = (struct lab){.count = count, .voters = voters};
    world_init(&lab->w);
    for (size_t i = 0; i < count; i++) {
        lab->hosts[i] = (struct lab_host){.boot_ms = BOOT_MS, .back_ms = NEVER};
        registers(&lab->w, names[i], NULL);
    }
    scheduler_set_wall_clock(lab->w.scheduler, WALL_MS + lab->w.now_ms, lab->w.now_ms);
    elects(lab, 0);
    raise_level(&lab->w);
}

static void runs(struct lab *lab, const char *unit, const char *text)
{
    if (streq(unit, WEB))
        user_applies(&lab->w, unit, text);
    else
        user_submits(&lab->w, unit, text, LAUNCHED);
    passes(lab, 2 * TTL_MS);
}

/* ---- requests and results ---- */

/* 'machines': "bc". */
static void user_sends(struct lab *lab, Fleet__RebootAction action, const char *machines,
                       Fleet__ChangeReboots options)
{
    Fleet__ChangeReboots body = FLEET__CHANGE_REBOOTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    char *ids[MACHINES_ALL];

    for (; *machines != '\0'; machines++)
        ids[body.n_machine_ids++] = lab->w.machines[*machines - 'a'].id;
    body.machine_ids = ids;
    body.action = action;
    body.parallel = options.parallel > 0 ? options.parallel : 1;
    body.window_ms = options.window_ms;
    body.allow_downtime = options.allow_downtime;
    command.wall_ms = WALL_MS + lab->w.now_ms;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_REBOOTS;
    command.change_reboots = &body;
    applies(&lab->w, &command);
}

#define user_queues(lab, machines, ...) user_sends(lab, QUEUE, machines, (Fleet__ChangeReboots){__VA_ARGS__})
#define user_resumes(lab)               user_sends(lab, RESUME, "", (Fleet__ChangeReboots){0})
#define user_cancels(lab, machines)     user_sends(lab, CANCEL, machines, (Fleet__ChangeReboots){0})

static const struct registry_reboot *entry(const struct lab *lab, char name)
{
    return registry_reboot(lab->w.registry, lab->w.machines[name - 'a'].id);
}

static void reaches(struct lab *lab, char name, enum reboot_state state)
{
    for (unsigned i = 0; i < 2 * REBOOT_STALL_MS / 1000 && entry(lab, name)->state != state; i++)
        passes(lab, 1000);
    assert_int_equal(entry(lab, name)->state, state);
}

static void ends(struct lab *lab)
{
    REBOOT_FOREACH (reboot, lab->w.registry)
        if (reboot_is_open(reboot))
            reaches(lab, reboot->machine_id[0], REBOOT_DONE);
}

#define assert_entry(lab, name, expected, text)                                                    \
    do {                                                                                           \
        const char *said = scheduler_reboot_reason((lab)->w.scheduler, entry(lab, name));          \
        if (entry(lab, name)->state != (expected) || strstr(said, text) == NULL)                   \
            fail_msg("%c is %s: %s", name, reboot_state_to_string(entry(lab, name)->state), said); \
    } while (0)

static bool has_problem(const struct lab *lab, enum problem_kind kind)
{
    return scheduler_problems(lab->w.scheduler, kind) != NULL;
}

static enum machine_availability availability(const struct lab *lab, char name)
{
    return machine_availability_in_effect(registry_machine(lab->w.registry, lab->w.machines[name - 'a'].id));
}

/* ---- the registry ---- */

static void test_only_a_boot_ends_rebooting_well(void **state)
{
    const enum reboot_cause any = REBOOT_BY_LEADER | REBOOT_BY_USER | REBOOT_BY_BOOT | REBOOT_BY_LOSS;

    for (enum reboot_state s = 0; s < REBOOT_STATE_COUNT; s++) {
        assert_false(reboot_may_move(REBOOT_DONE, s, any) || reboot_may_move(REBOOT_CANCELLED, s, any));
        assert_int_equal(reboot_may_move(s, REBOOT_REBOOTING, any), s == REBOOT_DRAINING);
        assert_int_equal(reboot_may_move(s, REBOOT_DONE, any), s == REBOOT_SETTLING);
        assert_false(reboot_may_move(s, REBOOT_SETTLING, REBOOT_BY_LEADER));
        assert_false(reboot_may_move(REBOOT_REBOOTING, s, REBOOT_BY_USER));
        assert_false(reboot_may_move(REBOOT_FAILED, s, REBOOT_BY_LEADER));
    }
    assert_false(reboot_may_move(REBOOT_QUEUED, REBOOT_STATE_COUNT, any));
}

static void test_a_late_step_changes_nothing(void **state)
{
    Fleet__RebootStep step = FLEET__REBOOT_STEP__INIT, *steps[] = {&step};
    Fleet__ChangeReboots body = FLEET__CHANGE_REBOOTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    struct lab lab;
    size_t size;

    begin(&lab, 3, 3);
    user_queues(&lab, "b", 0);
    step.machine_id = lab.w.machines[1].id;
    step.if_version = entry(&lab, 'b')->version;
    step.to = FLEET__REBOOT_STATE__REBOOT_STATE_DRAINING;
    user_cancels(&lab, "");
    user_queues(&lab, "b", 0);
    body.steps = steps;
    body.n_steps = 1;
    command.format = COMMAND_FORMAT;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_REBOOTS;
    command.change_reboots = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    registry_apply(lab.w.registry, bytes, size);
    assert_int_equal(entry(&lab, 'b')->state, REBOOT_QUEUED);
    world_done(&lab.w);
}

static void test_a_snapshot_keeps_the_queue_and_a_backup_cancels_it(void **state)
{
    struct registry *copy;
    const struct registry_reboot *first;
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, GLOBAL);
    user_queues(&lab, "cb", .parallel = 2, .window_ms = 600000);
    reaches(&lab, 'c', REBOOT_REBOOTING);
    copy = registry_from_snapshot(&lab.w);
    first = registry_first_reboot(copy);
    assert_true(machine_has_reboot_mark(registry_machine(copy, lab.w.machines[2].id)));
    assert_string_equal(first->boot_id, BOOT);
    assert_true(strlist_has(&first->units, X) && first->parallel == 2);
    assert_int_equal(first->until_wall_ms, entry(&lab, 'c')->until_wall_ms);
    assert_int_equal(first->version, entry(&lab, 'c')->version);
    assert_true(registry_reboots_open(copy) == 2 && registry_reboots_active(copy) == 1);
    registry_free(copy);

    is_restored(&lab.w, "a");
    assert_int_equal(registry_reboots_open(lab.w.registry), 0);
    assert_int_equal(availability(&lab, 'c'), MACHINE_ACTIVE);
    world_done(&lab.w);
}

/* ---- the order ---- */

static void test_all_reboot_once_and_the_leader_last(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, WEB, FIRST);
    runs(&lab, X, GLOBAL);
    user_queues(&lab, "abc", .parallel = 3); /* Voters go alone all the same. */
    ends(&lab);
    assert_string_equal(lab.orders, "bc>a");
    assert_int_equal(lab.most_down, 1);
    assert_false(lab.had_problem);
    for (const char *name = "abc"; *name != '\0'; name++)
        assert_int_equal(availability(&lab, *name), MACHINE_ACTIVE);
    world_done(&lab.w);
}

static void test_a_new_leader_in_each_state_goes_on(void **state)
{
    for (enum reboot_state s = REBOOT_QUEUED; s <= REBOOT_SETTLING; s++) {
        struct lab lab;

        begin(&lab, 4, 3);
        runs(&lab, X, GLOBAL);
        runs(&lab, WEB, PLAIN "[X-Fleet]\nReplicas=4\n");
        user_queues(&lab, "d", 0);
        reaches(&lab, 'd', s);
        elects(&lab, 1);
        passes(&lab, 2000);
        elects(&lab, 2);
        ends(&lab);
        assert_string_equal(lab.orders, "d");
        assert_false(lab.had_problem);
        world_done(&lab.w);
    }
}

static void test_parallel_reboots_do_not_engage_the_brake(void **state)
{
    struct lab lab;

    begin(&lab, 6, 3);
    runs(&lab, X, ON_A);
    user_queues(&lab, "def", .parallel = 3);
    reaches(&lab, 'f', REBOOT_REBOOTING);
    passes(&lab, 2 * TTL_MS);
    assert_int_equal(lab.most_down, 3);
    assert_int_equal(state_of(&lab.w, "f"), MACHINE_LOST);
    loses_power(&lab.w, "c"); /* A real loss is still handled. */
    passes(&lab, TTL_MS + 2000);
    assert_int_equal(state_of(&lab.w, "c"), MACHINE_LOST);
    assert_true(has_problem(&lab, PROBLEM_MACHINE_LOST));
    assert_false(has_problem(&lab, PROBLEM_MACHINE_MISSING));
    world_done(&lab.w);
}

static void test_units_prefer_machines_that_are_done(void **state)
{
    struct lab lab;

    begin(&lab, 4, 3);
    user_queues(&lab, "d", 0);
    ends(&lab);
    for (unsigned i = 0; i < 8; i++) {
        _cleanup_(freep) char *unit = xasprintf("u%u.service", i);

        user_starts(&lab.w, unit);
    }
    passes(&lab, TTL_MS);
    world_forget(&lab.w);
    user_queues(&lab, "abc", 0);
    ends(&lab);
    assert_int_equal(lab.w.moves, 6); /* Each unit of those three, once. */
    world_done(&lab.w);
}

/* ---- what a machine waits for ---- */

static void test_nothing_begins_while_a_machine_or_voter_is_away(void **state)
{
    struct lab lab;

    begin(&lab, 5, 3);
    lab.hosts[2].lags = true;
    user_queues(&lab, "b", 0);
    passes(&lab, 5000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "the voter host-c has not caught up");
    loses_power(&lab.w, "e");
    passes(&lab, 2 * TTL_MS);
    lab.hosts[2].lags = false;
    passes(&lab, 5000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "host-e");
    loses_power(&lab.w, "c");
    passes(&lab, 2 * TTL_MS);
    is_confirmed_lost(&lab.w, "e");
    is_confirmed_lost(&lab.w, "c");
    user_queues(&lab, "b", .allow_downtime = true);
    passes(&lab, 5000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "1 of 3 voters would respond");
    lab.hosts[2].back_ms = 0;
    ends(&lab);
    world_done(&lab.w);
}

static void test_a_worker_holds_the_queue_until_it_is_removed(void **state)
{
    struct lab lab;

    begin(&lab, 4, 3);
    lab.hosts[3].lost_systemd = true;
    user_queues(&lab, "b", 0);
    passes(&lab, 10 * TTL_MS);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "systemd is unreachable on host-d");
    is_removed(&lab.w, "d");
    ends(&lab);
    assert_string_equal(lab.orders, "b");
    world_done(&lab.w);
}

static void test_the_order_is_checked_again(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    user_queues(&lab, "b", 0);
    reaches(&lab, 'b', REBOOT_REBOOTING);
    loses_power(&lab.w, "c");
    passes(&lab, 60000);
    assert_string_equal(lab.orders, "");
    lab.hosts[2].back_ms = 0;
    ends(&lab);
    assert_string_equal(lab.orders, "b");
    world_done(&lab.w);
}

static void test_a_machine_with_a_job_is_passed_over(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    user_submits(&lab.w, X, JOB "MachineID=bbbbbbbb\n", LAUNCHED);
    begins(&lab.w, "b", X);
    user_queues(&lab, "bc", 0);
    reaches(&lab, 'c', REBOOT_DONE);
    passes(&lab, 2000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "the job x.service is running");
    assert_int_equal(availability(&lab, 'b'), MACHINE_ACTIVE);
    job_ends(&lab.w, "b", X, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
    ends(&lab);
    assert_string_equal(lab.orders, "cb");
    world_done(&lab.w);
}

static void test_a_rollout_goes_first(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, WEB, FIRST);
    user_applies(&lab.w, WEB, SECOND);
    user_queues(&lab, "b", 0);
    passes(&lab, 2000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "the rollout of web@.service");
    ends(&lab);
    assert_int_equal(count_updated(&lab.w), 3);
    world_done(&lab.w);
}

static void test_replicas_that_cannot_move_keep_the_budget(void **state)
{
    static const char text[] = PLAIN "[X-Fleet]\nReplicas=6\nConflicts=web@*\n";
    struct lab lab;

    begin(&lab, 6, 1);
    runs(&lab, WEB, text);
    user_queues(&lab, "bcd", .parallel = 3);
    ends(&lab);
    assert_int_equal(lab.most_down, 1);

    fails(&lab.w, "e", lab.w.machines[4].items[0].unit, "failed");
    user_queues(&lab, "f", .allow_downtime = true);
    passes(&lab, 5000);
    assert_entry(&lab, 'f', REBOOT_QUEUED, "UpdateParallel= allows only 1");
    world_done(&lab.w);
}

static void test_downtime_needs_permission(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    user_queues(&lab, "b", 0);
    user_submits(&lab.w, X, ON_B, LAUNCHED); /* After the request has looked. */
    reports(&lab.w, "b", X, "active");
    passes(&lab, 5000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "x.service would be down");
    user_queues(&lab, "b", .allow_downtime = true);
    ends(&lab);
    assert_string_equal(outcome_of(&lab.w, X), "active");
    world_done(&lab.w);
}

static void test_an_old_revision_beside_a_failed_one_is_not_stopped(void **state)
{
    struct item *item;
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, ON_B);
    user_submits(&lab.w, X, ON_B "ExecPrepare=/bin/false\n", LAUNCHED);
    item = item_of(machine_of(&lab.w, "b"), X);
    item->carried_out = item->wanted;
    strcpy(item->result, "error");
    send_report(&lab.w, machine_of(&lab.w, "b"), item, false);
    user_queues(&lab, "b", .allow_downtime = true);
    passes(&lab, 5000);
    assert_entry(&lab, 'b', REBOOT_QUEUED, "fleetctl rollback x.service");
    user_submits(&lab.w, X, ON_B, LAUNCHED);
    ends(&lab);
    assert_string_equal(lab.orders, "b");
    world_done(&lab.w);
}

static void test_the_window_ends_only_what_has_not_begun(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    user_queues(&lab, "bc", .window_ms = BOOT_MS / 2);
    reaches(&lab, 'b', REBOOT_DONE);
    passes(&lab, 5000);
    assert_int_equal(entry(&lab, 'c')->state, REBOOT_CANCELLED);
    assert_string_equal(lab.orders, "b");
    assert_false(lab.had_problem);
    world_done(&lab.w);
}

/* ---- what users do meanwhile ---- */

static void test_a_cordon_is_neither_lifted_nor_left(void **state)
{
    struct lab lab;

    begin(&lab, 4, 3);
    becomes(&lab.w, "b", CORDONED);
    user_queues(&lab, "bcd", 0);
    reaches(&lab, 'c', REBOOT_DRAINING);
    becomes(&lab.w, "c", CORDONED);
    reaches(&lab, 'd', REBOOT_DRAINING);
    becomes(&lab.w, "d", ACTIVE);
    assert_int_equal(availability(&lab, 'd'), MACHINE_DRAINING);
    user_cancels(&lab, "");
    assert_int_equal(availability(&lab, 'b'), MACHINE_CORDONED);
    assert_int_equal(availability(&lab, 'c'), MACHINE_CORDONED);
    assert_int_equal(availability(&lab, 'd'), MACHINE_ACTIVE);
    passes(&lab, 5000);
    assert_string_equal(lab.orders, "bc");
    world_done(&lab.w);
}

static void test_a_removed_machine_does_not_hold_the_queue(void **state)
{
    struct lab lab;

    begin(&lab, 5, 3);
    lab.hosts[3].boot_ms = NEVER;
    user_queues(&lab, "de", 0);
    passes(&lab, BOOT_MS);
    is_removed(&lab.w, "d");
    assert_entry(&lab, 'd', REBOOT_CANCELLED, "removed");
    ends(&lab);
    assert_string_equal(lab.orders, "de");
    world_done(&lab.w);
}

static void test_a_repeated_request_or_another_boot_adds_no_reboot(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, GLOBAL);
    lab.hosts[1].keeps_flag = true;
    user_queues(&lab, "bc", 0);
    reaches(&lab, 'b', REBOOT_SETTLING);
    user_queues(&lab, "bc", 0);
    loses_power(&lab.w, "c");
    boots(&lab, 2);
    ends(&lab);
    assert_string_equal(lab.orders, "b");
    assert_true(entry(&lab, 'b')->still_required && !entry(&lab, 'c')->still_required);
    world_done(&lab.w);
}

/* ---- failures ---- */

static void test_a_machine_that_does_not_return_halts_the_queue(void **state)
{
    _cleanup_(strlist_done) struct strlist ids = {0};
    struct err err = {0};
    struct lab lab;

    begin(&lab, 3, 3);
    lab.hosts[1].boot_ms = NEVER;
    user_queues(&lab, "bc", 0);
    passes(&lab, REBOOT_SETTLE_MS / 2);
    elects(&lab, 2); /* The time limit is not granted again. */
    passes(&lab, REBOOT_SETTLE_MS / 2 - 5000);
    assert_false(lab.had_problem);
    passes(&lab, 15000);
    assert_entry(&lab, 'b', REBOOT_FAILED, "it has not booted within 15min");
    assert_true(has_problem(&lab, PROBLEM_REBOOT_FAILED) && has_problem(&lab, PROBLEM_MACHINE_LOST));
    strlist_add(&ids, lab.w.machines[0].id);
    assert_int_equal(registry_may_queue_reboots(lab.w.registry, &ids, &err), -EBUSY);

    lab.hosts[1].back_ms = 0;
    passes(&lab, 60000);
    assert_entry(&lab, 'c', REBOOT_QUEUED, "the queue is halted");
    user_resumes(&lab);
    ends(&lab);
    assert_string_equal(lab.orders, "b>c");
    assert_false(has_problem(&lab, PROBLEM_REBOOT_FAILED));
    world_done(&lab.w);
}

static void test_a_unit_that_fails_after_the_boot_halts_the_queue(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, GLOBAL);
    lab.hosts[1].broken = X;
    user_queues(&lab, "bc", 0);
    reaches(&lab, 'b', REBOOT_FAILED);
    assert_entry(&lab, 'b', REBOOT_FAILED, "x.service has failed on host-b");
    user_cancels(&lab, "b");
    ends(&lab);
    assert_string_equal(lab.orders, "bc");
    world_done(&lab.w);
}

static void test_a_resume_before_the_boot_still_checks_the_units(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, GLOBAL);
    lab.hosts[1].boot_ms = NEVER;
    lab.hosts[1].broken = X;
    user_queues(&lab, "bc", 0);
    reaches(&lab, 'b', REBOOT_FAILED);
    user_resumes(&lab);
    lab.hosts[1].back_ms = 0;
    passes(&lab, REBOOT_SETTLE_MS / 2);
    assert_entry(&lab, 'b', REBOOT_FAILED, "x.service has failed on host-b");
    assert_string_equal(lab.orders, "b");
    world_done(&lab.w);
}

static void test_a_unit_that_fails_elsewhere_prevents_the_reboot(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, PLAIN);
    elects(&lab, 1);
    lab.hosts[1].broken = lab.hosts[2].broken = X;
    user_queues(&lab, "a", 0);
    reaches(&lab, 'a', REBOOT_FAILED);
    assert_entry(&lab, 'a', REBOOT_FAILED, X);
    assert_string_equal(lab.orders, "");
    assert_int_equal(availability(&lab, 'a'), MACHINE_ACTIVE);
    world_done(&lab.w);
}

static void test_an_inhibitor_delays_and_a_refusal_fails(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    lab.hosts[1].answer = REBOOT_INHIBITED;
    user_queues(&lab, "b", 0);
    passes(&lab, 60000);
    assert_entry(&lab, 'b', REBOOT_REBOOTING, "not now");
    lab.hosts[1].answer = REBOOT_REFUSED;
    passes(&lab, (REBOOT_REFUSALS + 2) * REBOOT_RETRY_MS);
    assert_entry(&lab, 'b', REBOOT_FAILED, "not now");
    lab.hosts[1].answer = REBOOT_ACCEPTED;
    user_resumes(&lab);
    ends(&lab);
    assert_string_equal(lab.orders, "b");
    world_done(&lab.w);
}

static void test_a_halt_withholds_a_delayed_order(void **state)
{
    struct lab lab;

    begin(&lab, 5, 3);
    lab.hosts[3].answer = lab.hosts[4].answer = REBOOT_INHIBITED;
    user_queues(&lab, "de", .parallel = 2);
    reaches(&lab, 'e', REBOOT_REBOOTING);
    lab.hosts[3].answer = REBOOT_REFUSED;
    reaches(&lab, 'd', REBOOT_FAILED);
    lab.hosts[3].answer = lab.hosts[4].answer = REBOOT_ACCEPTED;
    passes(&lab, REBOOT_PASS_OVER_MS / 2);
    assert_entry(&lab, 'e', REBOOT_REBOOTING, "the queue is halted");
    passes(&lab, REBOOT_PASS_OVER_MS);
    assert_entry(&lab, 'e', REBOOT_FAILED, "the queue is halted");
    assert_int_equal(availability(&lab, 'e'), MACHINE_ACTIVE);
    assert_string_equal(lab.orders, "");
    user_resumes(&lab);
    ends(&lab);
    assert_string_equal(lab.orders, "de");
    world_done(&lab.w);
}

static void test_a_queue_that_cannot_begin_fails(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    user_submits(&lab.w, X, JOB "MachineID=bbbbbbbb\n", LAUNCHED);
    begins(&lab.w, "b", X);
    user_queues(&lab, "ab", 0);
    reaches(&lab, 'a', REBOOT_DONE); /* The leader does not wait for ever. */
    reaches(&lab, 'b', REBOOT_FAILED);
    assert_entry(&lab, 'b', REBOOT_FAILED, "it could not begin within 1h: the job x.service");
    world_done(&lab.w);
}

/* The new leader's count ends after the time limit of the drain. */
static void test_a_unit_delays_the_reboot(void **state)
{
    struct lab lab;

    begin(&lab, 3, 3);
    runs(&lab, X, "[Service]\nExecStart=/bin/true\n[X-Fleet]\nGlobal=yes\nRebootDelaySec=1h\n");
    user_queues(&lab, "c", .parallel = 1);
    passes(&lab, REBOOT_DELAY_MAX_MS - TTL_MS);
    elects(&lab, 1);
    passes(&lab, REBOOT_DELAY_MAX_MS - TTL_MS);
    assert_entry(&lab, 'c', REBOOT_DRAINING, "RebootDelaySec= of " X);
    passes(&lab, 2 * TTL_MS);
    assert_string_equal(lab.orders, "c");
    world_done(&lab.w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_boot_ends_rebooting_well),
        cmocka_unit_test(test_a_unit_delays_the_reboot),
        cmocka_unit_test(test_a_late_step_changes_nothing),
        cmocka_unit_test(test_a_snapshot_keeps_the_queue_and_a_backup_cancels_it),
        cmocka_unit_test(test_all_reboot_once_and_the_leader_last),
        cmocka_unit_test(test_a_new_leader_in_each_state_goes_on),
        cmocka_unit_test(test_parallel_reboots_do_not_engage_the_brake),
        cmocka_unit_test(test_units_prefer_machines_that_are_done),
        cmocka_unit_test(test_nothing_begins_while_a_machine_or_voter_is_away),
        cmocka_unit_test(test_a_worker_holds_the_queue_until_it_is_removed),
        cmocka_unit_test(test_the_order_is_checked_again),
        cmocka_unit_test(test_a_machine_with_a_job_is_passed_over),
        cmocka_unit_test(test_a_rollout_goes_first),
        cmocka_unit_test(test_replicas_that_cannot_move_keep_the_budget),
        cmocka_unit_test(test_downtime_needs_permission),
        cmocka_unit_test(test_an_old_revision_beside_a_failed_one_is_not_stopped),
        cmocka_unit_test(test_the_window_ends_only_what_has_not_begun),
        cmocka_unit_test(test_a_cordon_is_neither_lifted_nor_left),
        cmocka_unit_test(test_a_removed_machine_does_not_hold_the_queue),
        cmocka_unit_test(test_a_repeated_request_or_another_boot_adds_no_reboot),
        cmocka_unit_test(test_a_machine_that_does_not_return_halts_the_queue),
        cmocka_unit_test(test_a_unit_that_fails_after_the_boot_halts_the_queue),
        cmocka_unit_test(test_a_resume_before_the_boot_still_checks_the_units),
        cmocka_unit_test(test_a_unit_that_fails_elsewhere_prevents_the_reboot),
        cmocka_unit_test(test_an_inhibitor_delays_and_a_refusal_fails),
        cmocka_unit_test(test_a_halt_withholds_a_delayed_order),
        cmocka_unit_test(test_a_queue_that_cannot_begin_fails),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
