/* SPDX-License-Identifier: Apache-2.0 */
/* Updates in one stop: their verdicts, their returns, and what a snapshot or a new history leaves of them. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/releases/verdict.h"
#include "raftstore/registry/restore_points/failures.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/unit/scheduler/mirror-world.h"

#define SITE  "web.service"
#define EXTRA "extra.service"
#define TASK  "job.service"

#define NUMBER(n)   "[Service]\nEnvironment=VERSION=" #n "\n"
#define WATCH       "[X-Fleet]\nUpdateWatchSec=1s\n"
#define PLAIN_AT(n) PLAIN NUMBER(n) WATCH
#define SITE_AT(n)  PLAIN_AT(n) "RollbackWithState=yes\n"
#define JOB_AT(n)   JOB NUMBER(n)
#define UPDATE_MS   30000u

/* Applies pairs of a name and a file as one application. The file NULL removes the unit. */
static void release(const char *name, ...)
{
    Fleet__UnitChange changes[4], *list[ARRAY_SIZE(changes)];
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__ReleaseNote note = FLEET__RELEASE_NOTE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    va_list ap;

    va_start(ap, name);
    for (; name != NULL; name = va_arg(ap, const char *)) {
        const char *text = va_arg(ap, const char *);
        Fleet__UnitChange *change = list[body.n_changes] = &changes[body.n_changes];

        body.n_changes++;
        fleet__unit_change__init(change);
        change->name = (char *)name;
        change->destroy = text == NULL;
        if (change->destroy)
            continue;
        change->has_text = change->was_healthy = true;
        change->text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
        change->desired = LAUNCHED;
        change->roll = !streq(name, TASK);
        change->file_replicas = strstr(text, "Replicas=1") != NULL ? 2 : 0; /* It counts from 1. */
        change->set = 1;
        change->directory = (char *)"/shop";
        change->begins_point = streq(name, SITE) && registry_unit(w->registry, SITE) != NULL;
    }
    va_end(ap);
    body.changes = list;
    body.release = &note;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

static const struct registry_point *point(void)
{
    return registry_points(w->registry)->prev;
}

static void begin_shop(void)
{
    begin(MANUAL WATCH);
    lab.tells_starts = true;
    release(DB, MANUAL WATCH, SITE, SITE_AT(1), NULL);
    pass(5000);
}

static void reach(enum point_phase phase)
{
    for (const uint64_t end_ms = w->now_ms + UPDATE_MS; point()->phase != phase; pass(STEP_MS))
        if (w->now_ms > end_ms)
            fail_msg("it stays %s: %s", point_phase_to_string(point()->phase),
                     point_doing(w->scheduler, point()));
}

/* The first unit that fails decides the trial. */
static void fails_in_trial(const char *unit)
{
    reach(POINT_TRYING);
    lab.is_slow_to_start = true;
    pass(STEP_MS);
    start_fails(w, placed_on(w, unit), unit);
    lab.is_slow_to_start = false;
}

static void user_returns(bool may_discard)
{
    Fleet__ChangePoint body;
    Fleet__Command command = FLEET__COMMAND__INIT;

    assert_int_equal(point_plan_return(w->registry, point(), may_discard, false, &body, NULL), 0);
    command.body_case = FLEET__COMMAND__BODY_CHANGE_POINT;
    command.change_point = &body;
    applies(w, &command);
}

/* 0: the unit is not launched. */
static int version_of(const char *name)
{
    const struct registry_unit *unit = registry_unit(w->registry, name);

    return unit != NULL && unit->desired == UNIT_STATE_LAUNCHED
               ? (int)strtol(strstr(unit->content->text, "VERSION=") + strlen("VERSION="), NULL, 10)
               : 0;
}

/* ---- the verdict ---- */

static void web_fails(void)
{
    fails_in_trial(SITE);
}

static void unchanged_database_fails(void)
{
    fails_in_trial(DB);
}

static void job_succeeds(void)
{
    reach(POINT_TRYING);
    pass(10000);
    assert_int_equal(point()->phase, POINT_TRYING);
    job_ends(w, placed_on(w, TASK), TASK, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED);
}

static void job_fails(void)
{
    reach(POINT_TRYING);
    pass(10000);
    job_ends(w, placed_on(w, TASK), TASK, FLEET__RUN_RESULT__RUN_RESULT_FAILED);
}

/* The rules for a private port are prepared. */
static void is_prepared(void)
{
    pass(STEP_MS);
    prepares(w, placed_on(w, SITE), SITE, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
}

static void private_web_fails(void)
{
    is_prepared();
    web_fails();
}

/* The first report that names the leak is that of the failure. */
static void web_fails_in_a_foreign_network(void)
{
    reach(POINT_TRYING);
    pass(STEP_MS);
    item_of(machine_of(w, placed_on(w, SITE)), SITE)->leak = "is in the network of lan.network";
    web_fails();
}

static void machines_cannot_look_and_web_fails(void)
{
    w->contacts_error = "its kernel does not list the UDP sockets";
    pass(UPDATE_MS - 1000);
    assert_int_equal(point()->phase, POINT_COPYING); /* The routes stay open meanwhile. */
    web_fails();
}

static void sync_fails(void)
{
    host("a")->fails[MOVE_TASK_SYNC_POINT] = true;
}

static void client_appears_and_web_fails(void)
{
    is_prepared();
    reach(POINT_STOPPING);
    user_submits(w, "client.service", PLAIN "[X-Fleet]\nNeeds=web\n", LAUNCHED);
    web_fails();
}

static void nothing_starts(void)
{
    reach(POINT_TRYING);
    pass(60000);
    assert_int_equal(point()->phase, POINT_TRYING);
    pass(70000);
}

static void client_comes_and_goes(void)
{
    is_prepared();
    reach(POINT_TRYING);
    user_submits(w, "client.service", PLAIN "[X-Fleet]\nNeeds=web\n", LAUNCHED);
    user_destroys(w, "client.service");
    web_fails();
}

static void first_pass_fails(void)
{
    host("a")->fails[MOVE_TASK_COPY_POINT] = true;
}

static void last_pass_fails(void)
{
    host("a")->fails[MOVE_TASK_FINISH_POINT] = true;
}

static void home_is_lost_before_stop(void)
{
    loses_power(w, "a");
}

static void copy_is_gone_and_web_fails(void)
{
    host("a")->fails[MOVE_TASK_CHECK_POINT] = true;
    web_fails();
}

static void each_trial_gets_its_verdict(void **state)
{
    static const struct {
        const char *web, *job;
        void (*happens)(void);
        enum point_outcome outcome;
        int version;
    } rows[] = {
        {SITE_AT(2), NULL, NULL, POINT_DONE, 2},
        {SITE_AT(2), NULL, web_fails, POINT_RETURNED, 1},
        {SITE_AT(2) "UpdateOnFailure=rollback\n", NULL, web_fails, POINT_RETURNED, 1},
        {SITE_AT(2), NULL, unchanged_database_fails, POINT_RETURNED, 1},
        {SITE_AT(2), JOB_AT(2), job_succeeds, POINT_DONE, 2},
        {SITE_AT(2), JOB_AT(2), job_fails, POINT_RETURNED, 1},
        {SITE_AT(2) "Announce=80\n", NULL, web_fails, POINT_FAILED, 2},
        {SITE_AT(2) "Announce=80\nUpdateOnFailure=rollback\n", NULL, web_fails, POINT_FAILED, 2},
        {SITE_AT(2) "Announce=80\nPrivatePorts=yes\n", NULL, private_web_fails, POINT_RETURNED, 1},
        {SITE_AT(2), NULL, web_fails_in_a_foreign_network, POINT_FAILED, 2},
        {SITE_AT(2), NULL, machines_cannot_look_and_web_fails, POINT_FAILED, 2},
        {SITE_AT(2), NULL, sync_fails, POINT_RETURNED, 1},
        {SITE_AT(2) "Announce=80\nPrivatePorts=yes\n", NULL, client_appears_and_web_fails, POINT_FAILED, 2},
        {SITE_AT(2) "Announce=80\nPrivatePorts=yes\n", NULL, client_comes_and_goes, POINT_FAILED, 2},
        {SITE_AT(2) "Needs=nobody\n", NULL, nothing_starts, POINT_RETURNED, 1},
        {SITE_AT(2), NULL, copy_is_gone_and_web_fails, POINT_FAILED, 2},
        {SITE_AT(2), NULL, first_pass_fails, POINT_ABORTED, 1},
        {SITE_AT(2), NULL, last_pass_fails, POINT_ABORTED, 1},
        {SITE_AT(2), NULL, home_is_lost_before_stop, POINT_ABORTED, 1},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        if (i > 0)
            world_done(w);
        begin_shop();
        release(SITE, rows[i].web, rows[i].job != NULL ? TASK : NULL, rows[i].job, NULL);
        if (rows[i].happens != NULL)
            rows[i].happens();
        pass(UPDATE_MS);
        if (point_is_open(point()) || point()->outcome != rows[i].outcome ||
            version_of(SITE) != rows[i].version)
            fail_msg("row %zu: %s %s with version %d: %s", i, point_phase_to_string(point()->phase),
                     point_outcome_to_string(point()->outcome), version_of(SITE), point()->reason);
        assert_int_equal(host("a")->asked[MOVE_TASK_EXCHANGE_POINT], rows[i].outcome == POINT_RETURNED);
    }
}

enum moment {
    BEFORE_THE_STOP,
    IN_THE_TRIAL,
    AT_THE_FAILURE,
    DURING_THE_RETURN,
};

/* The release changes SITE, and adds EXTRA and TASK, which fails. */
static void fail_with_contact(const struct contact *contact, enum moment moment)
{
    begin_shop();
    cluster_sets(w, "service_network", "10.96.0.0/16");
    user_submits(w, "proxy.service", PLAIN, LAUNCHED);
    w->contact = moment == BEFORE_THE_STOP ? contact : NULL;
    release(SITE, SITE_AT(2), EXTRA, PLAIN_AT(2), TASK, JOB_AT(2), NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    reports(w, placed_on(w, TASK), TASK, "activating");
    w->contact = moment == IN_THE_TRIAL ? contact : NULL;
    pass(5000);
    w->contact = moment == AT_THE_FAILURE ? contact : NULL;
    lab.is_slow_to_start = true; /* So the units do not stop at once. */
    job_ends(w, placed_on(w, TASK), TASK, FLEET__RUN_RESULT__RUN_RESULT_FAILED);
    pass(1000);
    if (moment == DURING_THE_RETURN)
        assert_int_equal(point()->phase, POINT_RETURN_STOPPING);
    w->contact = moment == DURING_THE_RETURN ? contact : NULL;
    pass(1000);
    lab.is_slow_to_start = false;
    pass(UPDATE_MS);
}

#define OUTSIDE(unit)                               \
    {                                               \
        CONTACT_PEER, unit, "192.0.2.1", 443, false \
    }

static void each_contact_is_judged(void **state)
{
    static const struct {
        enum moment moment;
        struct contact contact;
        enum point_outcome outcome;
        const char *words; /* Of the leak, or of the doubt. */
    } rows[] = {
        {BEFORE_THE_STOP, {CONTACT_LISTENER, SITE, "", 8080, false}, POINT_FAILED, "on port 8080 of"},
        {IN_THE_TRIAL, {CONTACT_LISTENER, SITE, "", 40000, true}, POINT_FAILED, "on port 40000/udp of"},
        {IN_THE_TRIAL, {CONTACT_LISTENER, TASK, "", 8080, false}, POINT_RETURNED, ""},
        {BEFORE_THE_STOP, OUTSIDE(SITE), POINT_FAILED, "port 443 of 192.0.2.1, outside the cluster"},
        {BEFORE_THE_STOP,
         {CONTACT_PEER, DB, "2001:db8::1", 7844, true},
         POINT_FAILED,
         "7844/udp of 2001:db8::1"},
        {BEFORE_THE_STOP, {CONTACT_PEER, SITE, "10.96.0.7", 5432, false}, POINT_RETURNED, ""},
        {BEFORE_THE_STOP, {CONTACT_PEER, SITE, "no address\n", 443, false}, POINT_RETURNED, ""},
        {IN_THE_TRIAL, OUTSIDE(DB), POINT_RETURNED, DB " has connected to port 443 of 192.0.2.1"},
        {IN_THE_TRIAL, OUTSIDE(SITE), POINT_FAILED, SITE " is connected to"},
        {IN_THE_TRIAL, OUTSIDE(TASK), POINT_RETURNED, TASK " has connected to"},
        {IN_THE_TRIAL, OUTSIDE(EXTRA), POINT_FAILED, EXTRA " is connected to"},
        {AT_THE_FAILURE, OUTSIDE(EXTRA), POINT_FAILED, EXTRA " is connected to"},
        {DURING_THE_RETURN, OUTSIDE(EXTRA), POINT_FAILED, EXTRA " is connected to"},
        {DURING_THE_RETURN, OUTSIDE(DB), POINT_RETURNED, DB " has connected to"},
        {IN_THE_TRIAL,
         {CONTACT_NEIGHBOUR, SITE, "proxy.service", 0, false},
         POINT_FAILED,
         "proxy.service of"},
        {IN_THE_TRIAL,
         {CONTACT_NEIGHBOUR, SITE, "libpod-1.scope", 0, false},
         POINT_FAILED,
         "has not started"},
        {BEFORE_THE_STOP, {CONTACT_NEIGHBOUR, SITE, "", 0, false}, POINT_FAILED, "has not started"},
        {IN_THE_TRIAL, {CONTACT_NEIGHBOUR, SITE, EXTRA, 0, false}, POINT_RETURNED, ""},
        {BEFORE_THE_STOP, {CONTACT_HIDDEN, SITE, "", 0, false}, POINT_FAILED, "does not show"},
        {BEFORE_THE_STOP, {CONTACT_LOCAL_LISTENER, SITE, "", 3000, false}, POINT_FAILED, "3000 of localhost"},
        {IN_THE_TRIAL,
         {CONTACT_LOCAL_LISTENER, SITE, "/run/a\n", 0, false},
         POINT_FAILED,
         "listens on /run/a"},
        {IN_THE_TRIAL, {CONTACT_LOCAL_LISTENER, TASK, "", 3000, false}, POINT_RETURNED, ""},
        {IN_THE_TRIAL, {CONTACT_LOOSE_CONTAINER, SITE, "", 0, false}, POINT_FAILED, "may have started"},
        {IN_THE_TRIAL, {CONTACT_LOOSE_CONTAINER, TASK, "", 0, false}, POINT_RETURNED, ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *found = NULL;

        if (i > 0)
            world_done(w);
        fail_with_contact(&rows[i].contact, rows[i].moment);
        found = xasprintf("%s%s", point()->leak, point()->doubt);
        if (point()->outcome != rows[i].outcome || strstr(found, rows[i].words) == NULL ||
            (found[0] == '\0') != (rows[i].words[0] == '\0'))
            fail_msg("row %zu: %s: %s", i, point_outcome_to_string(point()->outcome), found);
        assert_int_equal(host("a")->asked[MOVE_TASK_EXCHANGE_POINT], rows[i].outcome != POINT_FAILED);
    }
}

static void a_way_in_from_the_host_counts_without_announce(void **state)
{
    static const struct {
        struct contact contact;
        enum point_outcome outcome;
    } rows[] = {
        {{CONTACT_LOCAL_LISTENER, SITE, "/run/web/socket", 0, false}, POINT_RETURNED},
        {{CONTACT_LOOSE_CONTAINER, SITE, "", 0, false}, POINT_RETURNED},
        {{CONTACT_LOCAL_LISTENER, DB, "", 3000, false}, POINT_FAILED},
        {{CONTACT_LOCAL_LISTENER, DB, "", 0, false}, POINT_FAILED},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        if (i > 0)
            world_done(w);
        begin_shop();
        w->contact = &rows[i].contact;
        release(SITE, SITE_AT(2) "Announce=80\nPrivatePorts=yes\n", NULL);
        private_web_fails();
        pass(UPDATE_MS);
        assert_int_equal(point()->outcome, rows[i].outcome);
    }
}

/* The routes must not open while the home is away, and its data must not be exchanged when it is back. */
static void a_late_leak_waits_for_a_lost_home(void **state)
{
    static const struct contact tunnel = OUTSIDE(EXTRA);

    begin_shop();
    release(SITE, SITE_AT(2), EXTRA, PLAIN_AT(2) "MachineID=bbbbbbbb\n", NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    lab.is_slow_to_start = true;
    user_returns(false);
    loses_power(w, "a");
    pass(LOST_MS);
    assert_int_equal(point()->phase, POINT_RETURN_STOPPING);
    w->contact = &tunnel;
    pass(1000);
    w->contact = NULL;
    lab.is_slow_to_start = false;
    pass(UPDATE_MS);
    assert_int_equal(point()->phase, POINT_TRYING);
    assert_non_null(strstr(point()->leak, "may be a tunnel"));
    opens_session(w, "a");
    pass(UPDATE_MS);
    assert_int_equal(point()->phase, POINT_KEPT);
    assert_int_equal(point()->outcome, POINT_FAILED); /* Although all units are healthy. */
    assert_int_equal(host("a")->asked[MOVE_TASK_EXCHANGE_POINT], 0);
}

#define PREPARED_ALONE "ExecPrepare=/bin/true\nConflicts=web*\n" /* It moves without a handover. */

/* Each request would replace the other one, and the leader would send them without end. */
static void test_an_update_leaves_a_move_its_preparation(void **state)
{
    const struct prepare_request *request;
    uint64_t number;

    begin(MANUAL WATCH);
    lab.tells_starts = true;
    release(DB, MANUAL WATCH, SITE, SITE_AT(1) PREPARED_ALONE, NULL);
    pass(5000);
    becomes(w, placed_on(w, SITE), FLEET__AVAILABILITY__AVAILABILITY_DRAINING);
    release(DB, MANUAL WATCH, SITE, SITE_AT(2) PREPARED_ALONE, NULL);
    request = prepare_request_find(w->scheduler, SITE, "");
    assert_non_null(request);
    assert_int_equal(request->since, 0);
    number = request->number;
    pass(1000);
    assert_int_equal(point()->phase, POINT_PREPARING);
    assert_int_equal(prepare_request_find(w->scheduler, SITE, "")->number, number);
}

/* ---- snapshots and new histories ---- */

static char *describe(const struct registry *registry)
{
    const struct registry_point *p = registry_points(registry);
    struct strbuf text = {0};

    strbuf_addf(&text, "%" PRIu64 " %" PRIu64 " %u %s %d %d [%s] [%s] [%s] [%s] [%s] %d%d %d", p->id, p->set,
                p->release, p->unit, p->phase, p->outcome, p->reason, p->remark, p->leak, p->doubt, p->user,
                p->is_forced, p->was_opened, registry_open_points(registry) == p);
    strbuf_addf(&text, " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, p->wall_ms,
                p->stop_wall_ms, p->verdict_wall_ms, p->verdict_version, p->work_id);
    NAME_MAP_FOREACH (const struct point_unit, u, &p->units)
        strbuf_addf(&text, " %s %s %u %d %d %d%d%d%d%d", name_map_name(u), u->hash, u->revision, u->state,
                    u->finished, u->is_changed, u->is_switched, u->is_removed, u->is_waiting, u->was_healthy);
    for (size_t i = 0; i < p->part_count; i++)
        strbuf_addf(&text, " %" PRIu64 " %" PRIu64, p->parts[i], point_part(registry, p, i)->mirror_id);
    return text.text;
}

static void compare_snapshot(void)
{
    struct registry *copy = registry_from_snapshot(w);
    _cleanup_(freep) char *before = describe(w->registry), *after = describe(copy);

    assert_string_equal(before, after);
    registry_free(copy);
}

/* Past the scheduler, which would not stop in each phase. */
static void step_to(enum point_phase to)
{
    Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    body.id = point()->id;
    body.from = point()->phase;
    body.to = to;
    body.may_discard = to == POINT_RETURN_PREPARING;
    body.reason = (char *)"why";
    body.healthy = (char *[]){(char *)SITE};
    body.n_healthy = 1;
    command.format = COMMAND_FORMAT;
    command.wall_ms = 1000 * (to + 1);
    command.body_case = FLEET__COMMAND__BODY_CHANGE_POINT;
    command.change_point = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    assert_int_equal(registry_apply(w->registry, bytes, size)->status, 0);
}

/* The machine does not prepare the revision, so the point stays in its first phase. */
static void begin_slow_update(void)
{
    begin_shop();
    release(SITE, SITE_AT(2) "ExecPrepare=/bin/true\n", EXTRA, PLAIN_AT(2), NULL);
    assert_int_equal(point()->phase, POINT_PREPARING);
}

static void a_snapshot_has_each_phase(void **state)
{
    begin_slow_update();
    compare_snapshot();
    for (enum point_phase phase = POINT_COPYING; phase < POINT_PHASE_COUNT; phase++) {
        step_to(phase);
        assert_int_equal(point()->phase, phase);
        compare_snapshot();
    }
}

/* The lost history may have opened the routes. */
static void a_new_history_returns_only_by_a_users_word(void **state)
{
    for (enum point_phase restored = POINT_PREPARING; restored <= POINT_TRYING; restored++) {
        if (restored > POINT_PREPARING)
            world_done(w);
        begin_slow_update();
        for (enum point_phase phase = POINT_COPYING; phase <= restored; phase++)
            step_to(phase);
        is_restored(w, "a");
        for (enum point_phase phase = restored + 1; phase <= POINT_TRYING && point_is_open(point()); phase++)
            step_to(phase);
        if (point_is_open(point()))
            step_to(POINT_RETURN_STOPPING);
        assert_false(point_is_open(point()));
        assert_true(point()->outcome == POINT_ABORTED || point()->outcome == POINT_FAILED);
    }
}

/* ---- returns ---- */

static void a_later_return_needs_the_users_word(void **state)
{
    Fleet__ChangePoint body;

    begin_shop();
    release(SITE, SITE_AT(2), NULL);
    reach(POINT_KEPT);
    assert_int_equal(point_plan_return(w->registry, point(), false, false, &body, NULL), -EPERM);
    user_returns(true);
    reach(POINT_ENDED);
    assert_int_equal(point()->outcome, POINT_UNDONE);
    assert_int_equal(version_of(SITE), 1);
    assert_true(move_has_kept_copy(registry_past_moves(w->registry)));
}

static void a_mirror_with_undone_data_is_not_taken(void **state)
{
    begin_shop();
    release(SITE, SITE_AT(2), NULL);
    reach(POINT_KEPT);
    pass(UPDATE_MS);
    w->wall_ms = scheduler_wall_ms(w->scheduler);
    user_returns(true);
    reach(POINT_EXCHANGING);
    lab.is_slow_to_start = true;
    reach(POINT_RESTARTING);
    assert_piece(failover_judge(w->scheduler, mirror(), NULL, true).why.text,
                 "still has the data of release 2");
    lab.is_slow_to_start = false;
    pass(10 * UPDATE_MS);
    assert_null(strstr(failover_judge(w->scheduler, mirror(), NULL, true).why.text, "still has the data"));
}

/* Its stored file is that of the failed release, which must not run on the data from before that. */
static void a_return_unloads_what_its_release_has_started(void **state)
{
    begin_shop();
    release(SITE, SITE_AT(2), EXTRA, PLAIN_AT(2), NULL);
    web_fails();
    reach(POINT_ENDED);
    assert_int_equal(version_of(EXTRA), 0);
    release(SITE, SITE_AT(3), EXTRA, PLAIN_AT(3), NULL);
    reach(POINT_KEPT);
    assert_int_equal(version_of(EXTRA), 3);
    user_returns(true);
    reach(POINT_ENDED);
    assert_int_equal(version_of(SITE), 1);
    assert_int_equal(version_of(EXTRA), 0);
}

static void only_a_release_starts_what_an_aborted_one_has_added(void **state)
{
    struct err err = {0};

    begin_shop();
    first_pass_fails();
    release(SITE, SITE_AT(2), EXTRA, PLAIN_AT(2), NULL);
    reach(POINT_ENDED);
    assert_int_equal(point()->outcome, POINT_ABORTED);
    assert_int_equal(point_check_start(w->registry, registry_unit(w->registry, EXTRA), &err), -EBUSY);
    assert_piece(err.text, "aborted");
    user_stops(w, DB);
    assert_int_equal(point_check_start(w->registry, registry_unit(w->registry, DB), &err), 0);
}

static void a_stop_waits_for_a_destroyed_unit(void **state)
{
    begin_shop();
    release(EXTRA, PLAIN_AT(1) "MachineID=cccccccc\n", NULL);
    pass(5000);
    release(SITE, SITE_AT(2), NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    falls_silent(w, "c");
    user_returns(false);
    user_destroys(w, EXTRA);
    pass(LOST_MS + UPDATE_MS);
    assert_int_equal(point()->phase, POINT_RETURN_STOPPING);
    assert_piece(point_doing(w->scheduler, point()), "may still run " EXTRA);
    is_confirmed_lost(w, "c");
    reach(POINT_ENDED);
    assert_int_equal(point()->outcome, POINT_RETURNED);
}

#define WITH_PORT(n) DATA("files") "Announce=81\n" NUMBER(n) WATCH

static void a_renamed_unit_with_a_port_stays_with_its_data(void **state)
{
    _cleanup_(freep) char *machine = NULL;

    begin_shop();
    release("old.service", WITH_PORT(1), NULL);
    pass(5000);
    machine = xstrdup(placed_on(w, "old.service"));
    release(SITE, SITE_AT(2), "new.service", WITH_PORT(1), "old.service", NULL, NULL);
    reach(POINT_KEPT);
    assert_int_equal(point()->outcome, POINT_DONE);
    assert_null(registry_unit(w->registry, "old.service"));
    assert_string_equal(placed_on(w, "new.service"), machine);
}

/* The world compares the leader's kept plan with a new one after each step. */
static void a_removal_binds_the_other_users_of_the_data(void **state)
{
    begin_shop();
    release("old.service", WITH_PORT(1), NULL);
    user_submits(w, TASK,
                 JOB "MachineOf=old.service\nMachineOf=absent.service\n[Service]\nStateDirectory=files\n",
                 LAUNCHED);
    pass(5000);
    assert_null(registry_binding(w->registry, registry_unit(w->registry, TASK)));
    first_pass_fails();
    release(SITE, SITE_AT(2), "old.service", NULL, NULL);
    pass(STEP_MS);
    assert_non_null(registry_binding(w->registry, registry_unit(w->registry, TASK)));
    reach(POINT_ENDED);
    pass(STEP_MS);
    assert_null(registry_binding(w->registry, registry_unit(w->registry, TASK)));
}

static void an_aborted_update_leads_no_job_away_from_its_data(void **state)
{
    _cleanup_(freep) char *machine = NULL;

    begin_shop();
    release("old.service", WITH_PORT(1), NULL);
    pass(5000);
    machine = xstrdup(placed_on(w, "old.service"));
    first_pass_fails();
    release(SITE, SITE_AT(2), "new.service", WITH_PORT(1), NULL);
    pass(STEP_MS);
    assert_string_not_equal(placed_on(w, "new.service"), machine);
    reach(POINT_ENDED);
    assert_int_equal(point()->outcome, POINT_ABORTED);
    user_submits(w, TASK, JOB "[Service]\nStateDirectory=files\n", LAUNCHED);
    pass(STEP_MS);
    assert_string_equal(placed_on(w, TASK), machine);
}

#define WORKER "worker@.service"

static void a_new_replica_gets_no_code_from_before_a_migration(void **state)
{
    begin_shop();
    release(WORKER, PLAIN_AT(1) "Replicas=1\n", NULL);
    pass(5000);
    release(SITE, SITE_AT(2) "Announce=80\n", WORKER, PLAIN_AT(2) "Replicas=1\n", NULL);
    fails_in_trial("worker@1.service");
    reach(POINT_KEPT);
    assert_int_equal(point()->outcome, POINT_FAILED);
    user_scales(w, WORKER, 2);
    assert_int_equal(version_of("worker@2.service"), 2);
}

static void no_remedy_names_a_return_that_is_refused(void **state)
{
    _cleanup_(freep) char *before = NULL, *after = NULL;

    begin_shop();
    release(SITE, SITE_AT(2) "Announce=80\n", NULL);
    web_fails();
    reach(POINT_KEPT);
    before = release_way_back_for_data(w->registry, registry_unit(w->registry, DB));
    assert_piece(before, "--with-state");
    user_destroys(w, SITE);
    release(SITE, SITE_AT(3), NULL);
    assert_int_equal(point()->phase, POINT_KEPT);
    after = release_way_back_for_data(w->registry, registry_unit(w->registry, DB));
    assert_null(after);
}

static void a_return_prepares_no_unit_that_it_unloads(void **state)
{
    begin_shop();
    release(SITE, SITE_AT(2), EXTRA, PLAIN_AT(2) "ExecPrepare=/bin/false\n", NULL);
    pass(STEP_MS);
    prepares(w, placed_on(w, EXTRA), EXTRA, FLEET__PREPARATION_STATE__PREPARATION_FAILED, "it has failed");
    reach(POINT_ENDED);
    assert_int_equal(point()->outcome, POINT_ABORTED);
    release(SITE, SITE_AT(3), EXTRA, PLAIN_AT(3), NULL);
    reach(POINT_KEPT);
    user_returns(true);
    reach(POINT_ENDED);
    assert_int_equal(point()->outcome, POINT_UNDONE);
    assert_int_equal(version_of(SITE), 1);
    assert_int_equal(version_of(EXTRA), 0);
}

/* The release has only started the job again, so it has no new revision. */
static void a_point_stays_while_an_unchanged_job_has_failed(void **state)
{
    begin_shop();
    release(SITE, SITE_AT(2), TASK, JOB_AT(1), NULL);
    job_succeeds();
    reach(POINT_KEPT);
    release(SITE, SITE_AT(3) "Announce=80\n", TASK, JOB_AT(1), NULL);
    job_fails();
    reach(POINT_KEPT);
    assert_int_equal(point()->outcome, POINT_FAILED);
    assert_ptr_equal(point_failed_unit(w->registry, point()), registry_unit(w->registry, TASK));
    assert_true(point_is_way_out(w->registry, point()));
}

static void the_record_names_the_culprit_and_the_release_that_runs(void **state)
{
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    begin_shop();
    release(DB, MANUAL WATCH "[Service]\nNice=1\n", SITE, SITE_AT(2), NULL);
    web_fails();
    pass(UPDATE_MS);
    release(SITE, SITE_AT(3), NULL);
    pass(UPDATE_MS);
    registry_application_of(w->registry, SITE, id);
    list = registry_releases(w->registry, id);
    assert_string_equal(release_judge(w->registry, release_list_find(list, 2)).unit, SITE);
    assert_int_equal(release_restored_by(w->registry, list, 3, 2), 1);
    assert_int_equal(release_restored_by(w->registry, list, 0, 2), 2);
}

/* ---- problems ---- */

/* Each letter is a release: "g" is good, "f" fails and returns, and a user returns from "u". */
static void releases(const char *story)
{
    for (size_t i = 0; story[i] != '\0'; i++) {
        _cleanup_(freep) char *text = xasprintf(SITE_AT(2) "[Service]\nEnvironment=RELEASE=%zu\n", i + 2);

        release(SITE, text, NULL);
        if (story[i] == 'f')
            web_fails();
        else
            reach(POINT_KEPT);
        if (story[i] == 'u')
            user_returns(true);
        pass(UPDATE_MS);
    }
}

#define PUBLISHED "Announce=http:80\nPublish=https://shop.test\n"

static void site_responds(unsigned status)
{
    item_of(machine_of(w, placed_on(w, SITE)), SITE)->url_status = status;
    reports(w, placed_on(w, SITE), SITE, "active");
    pass(UPDATE_MS);
}

/* The open port is a leak, so the data does not return by itself. */
static void a_url_that_failed_before_leaves_a_problem_until_it_serves(void **state)
{
    begin_shop();
    cluster_sets(w, "service_network", "10.96.0.0/16");
    release(SITE, SITE_AT(2) PUBLISHED, NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    site_responds(200);
    site_responds(500);
    release(SITE, SITE_AT(3) PUBLISHED, NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    site_responds(500);
    pass(20 * UPDATE_MS); /* The rollout waits for a repair. */
    assert_int_equal(point()->outcome, POINT_FAILED);
    assert_piece(problem(PROBLEM_ROLLOUT_STUCK), "does not serve its URL");
    assert_string_equal(scheduler_problems(w->scheduler, PROBLEM_ROLLOUT_STUCK)->advice,
                        "fleetctl rollback --with-state shop/");
    site_responds(200);
    assert_null(scheduler_problems(w->scheduler, PROBLEM_ROLLOUT_STUCK));
}

static void the_routes_open_after_a_return_when_the_url_serves(void **state)
{
    begin_shop();
    cluster_sets(w, "service_network", "10.96.0.0/16");
    release(SITE, SITE_AT(2) PUBLISHED, NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    site_responds(200);
    release(SITE, SITE_AT(3) PUBLISHED, NULL);
    reach(POINT_TRYING);
    pass(STEP_MS);
    site_responds(200);
    w->wall_ms = scheduler_wall_ms(w->scheduler);
    user_returns(true);
    reach(POINT_EXCHANGING);
    lab.is_slow_to_start = true;
    reach(POINT_RESTARTING);
    pass(STEP_MS);
    site_responds(500);
    lab.is_slow_to_start = false;
    pass(UPDATE_MS);
    assert_int_equal(point()->phase, POINT_RESTARTING);
    site_responds(200);
    assert_int_equal(point()->phase, POINT_ENDED);
}

static void user_ends_point(void)
{
    Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.id = point()->id;
    body.from = POINT_KEPT;
    body.to = POINT_ENDED;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_POINT;
    command.change_point = &body;
    applies(w, &command);
    pass(5000);
}

/* The open port is a leak, so the release stays as failed. A later update is aborted, or there is none. */
static void no_unit_goes_back_by_itself_after_its_point_has_ended(void **state)
{
    for (unsigned aborts = 0; aborts < 3; aborts++) {
        if (aborts > 0)
            world_done(w);
        begin_shop();
        release(DB, MANUAL "UpdateWatchSec=1h\nUpdateOnFailure=rollback\n" NUMBER(2), SITE,
                SITE_AT(2) "Announce=80\n", NULL);
        web_fails();
        reach(POINT_KEPT);
        assert_int_equal(point()->outcome, POINT_FAILED);
        user_ends_point();
        for (unsigned i = 0; i < aborts; i++) {
            release(SITE, SITE_AT(3), NULL);
            user_returns(false);
            pass(5000);
            assert_int_equal(point()->outcome, POINT_ABORTED);
        }
        lab.is_slow_to_start = true;
        fails(w, placed_on(w, DB), DB, "exit-code");
        pass(UPDATE_MS);
        assert_piece(registry_unit(w->registry, DB)->content->text, "VERSION=2");
        assert_piece(registry_rollout(registry_unit(w->registry, DB))->reason, "the restore point has ended");
    }
}

static void a_failed_release_stops_no_file_that_a_user_has_chosen_again(void **state)
{
    begin_shop();
    release(SITE, SITE_AT(2) "Announce=80\n", NULL);
    web_fails();
    reach(POINT_KEPT);
    user_ends_point();
    user_changes_rollout(w, SITE, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    pass(UPDATE_MS);
    assert_int_equal(version_of(SITE), 1);
    release(SITE, SITE_AT(3), NULL);
    assert_int_equal(point()->phase, POINT_COPYING);
    assert_null(registry_holding_point(w->registry, registry_unit(w->registry, SITE), NULL));
}

/* The revision of the return needs an hour to be healthy, so the last healthy one is that of the release. */
static void undo_a_healthy_release(const char *first, const char *second)
{
    begin_shop();
    release(EXTRA, first, NULL);
    pass(2 * 3600 * 1000);
    release(SITE, SITE_AT(2), EXTRA, second, NULL);
    reach(POINT_KEPT);
    user_returns(true);
    pass(UPDATE_MS);
    assert_int_equal(point()->outcome, POINT_UNDONE);
    assert_int_equal(version_of(EXTRA), 1);
}

#define SLOW_AT(n) PLAIN NUMBER(n) "[X-Fleet]\nUpdateWatchSec=1h\n"

static void no_unit_goes_back_by_itself_to_a_release_that_was_undone(void **state)
{
    undo_a_healthy_release(SLOW_AT(1), PLAIN_AT(2));
    lab.is_slow_to_start = true;
    release(EXTRA, PLAIN_AT(3) "UpdateOnFailure=rollback\n", NULL);
    pass(STEP_MS);
    start_fails(w, placed_on(w, EXTRA), EXTRA);
    pass(UPDATE_MS);
    assert_int_equal(version_of(EXTRA), 3);
    assert_piece(registry_rollout(registry_unit(w->registry, EXTRA))->reason, "may migrate that data again");
}

static void no_later_point_returns_to_a_release_that_was_undone(void **state)
{
    undo_a_healthy_release(SLOW_AT(1) "Global=yes\n", PLAIN_AT(2) "Global=yes\n");
    release(EXTRA, SLOW_AT(3) "Global=yes\n", NULL);
    pass(5000);
    release(SITE, SITE_AT(4), NULL);
    fails_in_trial(SITE);
    pass(UPDATE_MS);
    assert_int_equal(point()->outcome, POINT_RETURNED);
    assert_int_equal(version_of(EXTRA), 3);
}

/* Each part is an alert. */
static void failed_data_is_a_warning_without_parts(void **state)
{
    static const struct {
        const char *story, *what, *said;
        size_t part_count;
        bool names_point;
    } rows[] = {
        {"f", "failed", "the data of the failed release 2", 0, false},
        {"gff", "failed", "clean deletes all 2 copies", 0, false},
        {"u", "moved", "the writes since release 2", 1, false},
        {"ufg", "moved", "the writes since release 2", 1, true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *advice = xasprintf("fleetctl clean --what=%s " DB, rows[i].what);
        const struct problem *kept;

        if (i > 0)
            world_done(w);
        begin_shop();
        releases(rows[i].story);
        kept = scheduler_problems(w->scheduler, PROBLEM_OLD_DATA_KEPT);
        assert_piece(problem(PROBLEM_OLD_DATA_KEPT), rows[i].said);
        assert_string_equal(kept->advice, advice);
        assert_int_equal(kept->parts.count, rows[i].part_count);
        assert_int_equal(strstr(kept->reason, "(a restore point)") != NULL, rows[i].names_point);
    }
}

static void a_return_advises_no_second_rollback(void **state)
{
    begin_shop();
    release(SITE, SITE_AT(2) "Announce=80\n", NULL);
    web_fails();
    pass(UPDATE_MS);
    assert_string_equal(scheduler_problems(w->scheduler, PROBLEM_ROLLOUT_STUCK)->advice,
                        "fleetctl rollback --with-state shop/");
    user_returns(true);
    host("a")->fails[MOVE_TASK_EXCHANGE_POINT] = true;
    for (unsigned steps = 0; steps < 40; steps++) {
        if (steps == 20) /* It knows only the kind and the reason of the problem. */
            gets_new_leader("abc");
        pass(STEP_MS);
        assert_string_equal(scheduler_problems(w->scheduler, PROBLEM_ROLLOUT_STUCK)->advice,
                            "fleetctl status shop/");
    }
    assert_int_equal(point()->phase, POINT_EXCHANGING);
}

/* ---- the record ---- */

static void an_outcome_lasts_as_long_as_its_release(void **state)
{
    static const struct {
        const char *story, *outcomes;
    } rows[] = {
        {"gggg", "3 done; 4 done; 5 done; "},
        {"ffgg", "2 returned; 3 returned; 4 done; 5 done; "},
        {"ugggg", "2 undone; 4 done; 5 done; 6 done; "},
        {"fgggggggggggggggggggggggggggggggg", "32 done; 33 done; 34 done; "},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strbuf_done) struct strbuf text = {0};

        if (i > 0)
            world_done(w);
        begin_shop();
        releases(rows[i].story);
        for (const struct registry_point *p = registry_points(w->registry); p != NULL; p = p->next)
            strbuf_addf(&text, "%u %s; ", p->release, point_outcome_to_string(p->outcome));
        assert_string_equal(text.text, rows[i].outcomes);
    }
}

static void a_return_is_known_as_long_as_the_revisions_that_it_took_back(void **state)
{
    const struct registry_unit *extra;

    undo_a_healthy_release(PLAIN_AT(1), PLAIN_AT(2));
    releases("gggggggggggggggggggggggggggggggg");
    extra = registry_unit(w->registry, EXTRA);
    assert_piece(registry_revision_before(extra)->content->text, "VERSION=2");
    assert_true(registry_was_taken_back(w->registry, extra, registry_revision_before(extra)));
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_trial_gets_its_verdict),
        TEST(each_contact_is_judged),
        TEST(a_way_in_from_the_host_counts_without_announce),
        TEST(a_late_leak_waits_for_a_lost_home),
        TEST(a_snapshot_has_each_phase),
        TEST(a_new_history_returns_only_by_a_users_word),
        TEST(a_later_return_needs_the_users_word),
        TEST(a_mirror_with_undone_data_is_not_taken),
        TEST(a_return_unloads_what_its_release_has_started),
        TEST(only_a_release_starts_what_an_aborted_one_has_added),
        TEST(a_stop_waits_for_a_destroyed_unit),
        TEST(a_renamed_unit_with_a_port_stays_with_its_data),
        TEST(a_removal_binds_the_other_users_of_the_data),
        TEST(an_aborted_update_leads_no_job_away_from_its_data),
        TEST(a_new_replica_gets_no_code_from_before_a_migration),
        TEST(no_remedy_names_a_return_that_is_refused),
        TEST(a_return_prepares_no_unit_that_it_unloads),
        TEST(a_point_stays_while_an_unchanged_job_has_failed),
        TEST(the_record_names_the_culprit_and_the_release_that_runs),
        TEST(a_url_that_failed_before_leaves_a_problem_until_it_serves),
        TEST(the_routes_open_after_a_return_when_the_url_serves),
        TEST(no_unit_goes_back_by_itself_after_its_point_has_ended),
        TEST(a_failed_release_stops_no_file_that_a_user_has_chosen_again),
        TEST(no_unit_goes_back_by_itself_to_a_release_that_was_undone),
        TEST(no_later_point_returns_to_a_release_that_was_undone),
        TEST(failed_data_is_a_warning_without_parts),
        TEST(a_return_advises_no_second_rollback),
        TEST(an_outcome_lasts_as_long_as_its_release),
        TEST(a_return_is_known_as_long_as_the_revisions_that_it_took_back),
        cmocka_unit_test_teardown(test_an_update_leaves_a_move_its_preparation, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
