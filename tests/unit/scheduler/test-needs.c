/* SPDX-License-Identifier: Apache-2.0 */
/* Units and rollouts that wait for jobs and services (docs/design/rollouts.md). */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/rollouts/deadline.h"
#include "fleetd/scheduler/rollouts/needs_gate.h"
#include "raftstore/registry/job_state.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define MIGRATE      "migrate.service"
#define APP          "app.service"
#define JOB(version) "[Service]\nType=oneshot\nExecStart=/bin/echo " #version "\n[X-Fleet]\nRunOnce=yes\n"
#define NEEDS_JOB    "[X-Fleet]\nNeeds=" MIGRATE "\n"
#define NEEDS_DB     "[X-Fleet]\nNeeds=db\n"
#define REQUIRES_JOB "[Unit]\nRequires=" MIGRATE "\nAfter=" MIGRATE "\n"
#define WITH_JOB     "[X-Fleet]\nMachineOf=" MIGRATE "\n"
#define ANNOUNCES    "[X-Fleet]\nAnnounce=5432\nMachineID=aaaaaaaa\nUpdateWatchSec=5\n"
#define SUCCEEDED    FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED
#define FAILED       FLEET__RUN_RESULT__RUN_RESULT_FAILED
#define WATCH_MS     10000u

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
}

static bool is_started(struct world *w, const char *unit)
{
    return placed_on(w, unit)[0] != '\0' && is_assigned(w, placed_on(w, unit), unit);
}

static void comes_up(struct world *w, const char *unit)
{
    reports(w, placed_on(w, unit), unit, "active");
}

static void starts_job(struct world *w, const char *text)
{
    user_submits(w, MIGRATE, text, LAUNCHED);
    begins(w, placed_on(w, MIGRATE), MIGRATE);
}

static void ends(struct world *w, const char *job, Fleet__RunResult result)
{
    const char machine[] = {placed_on(w, job)[0], '\0'};

    job_ends(w, machine, job, result);
    lets_go(w, machine, job);
}

static void runs_job(struct world *w, const char *text, Fleet__RunResult result)
{
    starts_job(w, text);
    ends(w, MIGRATE, result);
}

static void gets_new_leader(struct world *w)
{
    leads(w);
    opens_session(w, "a");
    opens_session(w, "b");
    opens_session(w, "c");
}

static void reboots(struct world *w, const char *machine)
{
    loses_power(w, machine);
    session_ends(w, machine);
    opens_session(w, machine);
    sends_heartbeat(w, machine);
}

static enum need_state need_of(const struct world *w, const char *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};

    need_cause_add_unit(w->scheduler, registry_unit(w->registry, unit), &cause);
    return cause.state;
}

static const char *waits_for(const struct world *w, const char *unit)
{
    struct scheduler_progress progress;

    assert_true(scheduler_rollout_progress(w->scheduler, unit, &progress));
    return progress.waits_for;
}

static const struct registry_revision *revision_of(const struct world *w, const char *unit)
{
    return registry_newest_revision(registry_unit(w->registry, unit));
}

static bool is_updated(const struct world *w, const char *unit)
{
    return registry_unit(w->registry, unit)->content == revision_of(w, unit)->content;
}

static void deploys(struct world *w, const char *unit, const char *text)
{
    user_applies(w, unit, text);
    comes_up(w, unit);
    advance(w, WATCH_MS);
    assert_true(revision_of(w, unit)->healthy);
}

/* ---- first starts ---- */

static void a_unit_starts_after_its_job(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, PLAIN NEEDS_JOB, LAUNCHED);
    watch(&w, APP);
    assert_string_equal(reason_of(&w, APP), "waiting for job migrate.service: no such unit exists");
    assert_int_equal(need_of(&w, APP), NEED_ABSENT);
    runs_job(&w, JOB(1), FAILED);
    assert_int_equal(need_of(&w, APP), NEED_FAILED);
    starts_job(&w, JOB(2));
    assert_int_equal(need_of(&w, APP), NEED_COMING);
    becomes(&w, placed_on(&w, APP), DRAINING);
    gets_new_leader(&w);
    advance(&w, 2 * NEEDS_MOVE_MS);
    assert_false(is_started(&w, APP));
    ends(&w, MIGRATE, SUCCEEDED);
    assert_true(is_started(&w, APP));
    world_done(&w);
}

static void the_success_of_an_older_revision_does_not_count(void **state)
{
    struct world w;

    begin(&w);
    runs_job(&w, JOB(1), SUCCEEDED);
    user_submits(&w, MIGRATE, JOB(2), INACTIVE);
    user_submits(&w, APP, PLAIN NEEDS_JOB, LAUNCHED);
    assert_string_equal(
        reason_of(&w, APP),
        "waiting for job migrate.service: it is not started (fleetctl start migrate.service)");
    world_done(&w);
}

static void a_chain_leads_to_the_failed_unit(void **state)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    struct world w;

    begin(&w);
    user_submits(&w, "db.service", PLAIN ANNOUNCES, LAUNCHED);
    user_submits(&w, MIGRATE, JOB(1) NEEDS_DB, LAUNCHED);
    user_submits(&w, "seed.service", JOB(1) NEEDS_JOB, LAUNCHED);
    user_submits(&w, APP, PLAIN "[X-Fleet]\nNeeds=seed.service\n", LAUNCHED);
    assert_int_equal(need_of(&w, APP), NEED_COMING);
    start_fails(&w, "a", "db.service");
    advance(&w, 2000);
    need_cause_add_unit(w.scheduler, registry_unit(w.registry, APP), &cause);
    assert_int_equal(cause.state, NEED_FAILED);
    assert_string_equal(cause.unit, "db.service");
    comes_up(&w, "db.service");
    advance(&w, 1);
    assert_string_equal(placed_on(&w, "seed.service"), "");
    ends(&w, MIGRATE, SUCCEEDED);
    assert_false(is_started(&w, APP));
    ends(&w, "seed.service", SUCCEEDED);
    assert_true(is_started(&w, APP));
    world_done(&w);
}

static void a_service_that_keeps_restarting_has_failed(void **state)
{
    struct world w;

    begin(&w);
    user_applies_both(&w, "db.service", PLAIN ANNOUNCES, APP, PLAIN NEEDS_DB);
    for (uint64_t run = 1; run <= 5; run++) {
        item_of(machine_of(&w, "a"), "db.service")->run = run;
        reports_sub(&w, "a", "db.service", "activating", "auto-restart");
        advance(&w, 1000);
    }
    assert_int_equal(need_of(&w, APP), NEED_FAILED);
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static void a_success_outlives_the_job(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, PLAIN NEEDS_JOB, INACTIVE);
    runs_job(&w, JOB(1), SUCCEEDED);
    user_destroys(&w, MIGRATE);
    user_starts(&w, APP);
    assert_true(is_started(&w, APP));
    /* A job that is destroyed while it runs has not succeeded. */
    starts_job(&w, JOB(2));
    user_destroys(&w, MIGRATE);
    assert_int_equal(registry_job_state(w.registry, MIGRATE), JOB_MISSING);
    world_done(&w);
}

static void a_success_that_no_unit_needs_is_forgotten(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, PLAIN NEEDS_JOB, INACTIVE);
    runs_job(&w, JOB(1), SUCCEEDED);
    user_destroys(&w, MIGRATE);
    user_destroys(&w, APP);
    assert_int_equal(registry_job_state(w.registry, MIGRATE), JOB_MISSING);
    world_done(&w);
}

static void a_loaded_unit_does_not_start_with_its_variables(void **state)
{
    struct world w;
    uint64_t loaded;

    begin(&w);
    user_submits(&w, APP, PLAIN NEEDS_DB "MachineID=bbbbbbbb\n", LOADED);
    loaded = item_of(machine_of(&w, "b"), APP)->wanted;
    user_starts(&w, APP);
    user_submits(&w, "db.service", PLAIN ANNOUNCES, LAUNCHED);
    assert_int_equal(item_of(machine_of(&w, "b"), APP)->wanted, loaded);
    world_done(&w);
}

/* Returns the generation. A timer may start such a unit. */
static uint64_t loads_on_b(struct world *w)
{
    begin(w);
    w->hashes = true;
    user_submits(w, APP, PLAIN "ImportCredential=key*\n" NEEDS_DB "MachineID=bbbbbbbb\n", LOADED);
    return item_of(machine_of(w, "b"), APP)->wanted;
}

static void reports_load(struct world *w)
{
    struct item *item = item_of(machine_of(w, "b"), APP);

    carry_out_item(item);
    item->launched = false;
    send_report(w, machine_of(w, "b"), item, false);
}

static void assert_loaded(struct world *w, uint64_t generation)
{
    struct scheduler_part part;

    assert_int_equal(item_of(machine_of(w, "b"), APP)->wanted, generation);
    scheduler_part(w->scheduler, machine_of(w, "b")->id, registry_unit(w->registry, APP), &part);
    assert_int_equal(part.desired, UNIT_STATE_LOADED);
    assert_int_equal(part.generation, generation);
}

static void a_machine_that_reports_no_file_is_sent_one(void **state)
{
    struct scheduler_part part;
    struct world w;
    const uint64_t loaded = loads_on_b(&w);
    struct item *item = item_of(machine_of(&w, "b"), APP);

    reports_load(&w);
    item->hash[0] = '\0';
    send_report(&w, machine_of(&w, "b"), item, false);
    user_starts(&w, APP);
    assert_loaded(&w, loaded);
    assert_string_equal(scheduler_report(w.scheduler, machine_of(&w, "b")->id, APP)->hash, "");
    scheduler_part(w.scheduler, machine_of(&w, "b")->id, registry_unit(w.registry, APP), &part);
    assert_ptr_equal(part.content, registry_unit(w.registry, APP)->content);
    assert_string_equal(part.hash, registry_unit(w.registry, APP)->content->hash);
    world_done(&w);
}

static void a_loaded_unit_gets_a_credential_while_its_start_waits(void **state)
{
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    body.name = (char *)"key";
    body.value = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"x"};
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    for (unsigned reports_late = 0; reports_late < 2; reports_late++) {
        const uint64_t loaded = loads_on_b(&w);

        if (!reports_late)
            reports_load(&w);
        user_starts(&w, APP);
        world_forget(&w);
        applies(&w, &command);
        reports_load(&w);
        assert_int_equal(w.shares, 1);
        assert_loaded(&w, loaded);
        world_done(&w);
    }
}

static void a_new_session_keeps_a_loaded_unit_whose_start_waits(void **state)
{
    struct world w;
    const uint64_t loaded = loads_on_b(&w);

    reports_load(&w);
    user_starts(&w, APP);
    gets_new_leader(&w);
    assert_loaded(&w, loaded);
    session_ends(&w, "b");
    opens_session(&w, "b");
    assert_loaded(&w, loaded);
    user_submits(&w, "db.service", PLAIN ANNOUNCES, LAUNCHED);
    comes_up(&w, "db.service");
    assert_int_equal(item_of(machine_of(&w, "b"), APP)->wanted, registry_unit(w.registry, APP)->generation);
    world_done(&w);
}

/* Its fleetd has ended before systemd's response, and the new leader has not heard of the service yet. */
static void a_new_session_keeps_a_unit_whose_start_is_only_noted(void **state)
{
    struct world w;
    struct item *item;

    begin(&w);
    user_submits(&w, "db.service", PLAIN ANNOUNCES, LAUNCHED);
    comes_up(&w, "db.service");
    user_submits(&w, APP, PLAIN NEEDS_DB "MachineID=bbbbbbbb\n", LAUNCHED);
    item = item_of(machine_of(&w, "b"), APP);
    item->asked = item->wanted;
    item->launched = false;
    strcpy(item->active, "active");
    leads(&w);
    opens_session(&w, "b");
    assert_true(is_assigned(&w, "b", APP));
    world_done(&w);
}

static void the_time_limit_ends_with_the_last_need(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, PLAIN NEEDS_DB, LAUNCHED);
    user_submits(&w, APP, PLAIN, LAUNCHED);
    advance(&w, 2 * NEEDS_MOVE_MS);
    assert_true(scheduler_deadline_ms(w.scheduler) > w.now_ms);
    world_done(&w);
}

/* ---- units that have run ---- */

static void returns_after_a_reboot(const char *text, bool new_leader)
{
    struct world w;

    begin(&w);
    user_submits(&w, "db.service", PLAIN ANNOUNCES, LAUNCHED);
    comes_up(&w, "db.service");
    user_submits(&w, APP, text, LAUNCHED);
    reports(&w, "b", APP, "active");
    user_stops(&w, "db.service");
    lets_go(&w, "a", "db.service");
    if (new_leader) {
        loses_power(&w, "b");
        gets_new_leader(&w);
        sends_heartbeat(&w, "b");
    } else {
        reboots(&w, "b");
    }
    advance(&w, NEEDS_MOVE_MS - 1000);
    assert_false(is_assigned(&w, "b", APP));
    advance(&w, 1001);
    assert_true(is_assigned(&w, "b", APP));
    world_done(&w);
}

static void a_reboot_waits_for_a_service_only_for_a_while(void **state)
{
    for (int new_leader = 0; new_leader <= 1; new_leader++) {
        returns_after_a_reboot(PLAIN NEEDS_DB "MachineID=bbbbbbbb\n", new_leader);
        returns_after_a_reboot(PLAIN NEEDS_DB "Global=yes\n", new_leader);
    }
}

static void a_reboot_does_not_wait_for_the_next_job(void **state)
{
    struct world w;

    begin(&w);
    runs_job(&w, JOB(1), SUCCEEDED);
    user_submits(&w, APP, ON_B NEEDS_JOB, LAUNCHED);
    comes_up(&w, APP);
    runs_job(&w, JOB(2), FAILED);
    loses_power(&w, "b");
    gets_new_leader(&w);
    assert_true(is_assigned(&w, "b", APP));
    world_done(&w);
}

/* ---- rollouts ---- */

static void a_rollout_waits_for_an_added_service(void **state)
{
    struct world w;

    begin(&w);
    deploys(&w, APP, PLAIN);
    user_applies(&w, APP, OTHER NEEDS_DB);
    assert_string_equal(waits_for(&w, APP),
                        "waiting for service db (Needs=): no unit announces it (Announce=)");
    user_applies(&w, "db.service", PLAIN ANNOUNCES);
    gets_new_leader(&w);
    assert_false(is_updated(&w, APP));
    comes_up(&w, "db.service");
    assert_true(is_updated(&w, APP));
    world_done(&w);
}

static void a_rollout_waits_for_the_update_of_its_service(void **state)
{
    struct world w;

    begin(&w);
    deploys(&w, "db.service", PLAIN ANNOUNCES);
    deploys(&w, APP, PLAIN NEEDS_DB);
    user_applies_both(&w, APP, OTHER NEEDS_DB, "db.service", OTHER ANNOUNCES);
    assert_string_equal(waits_for(&w, APP), "waiting for service db (Needs=): db.service is being updated");
    assert_false(is_updated(&w, APP));
    advance(&w, 2000);
    comes_up(&w, "db.service");
    advance(&w, WATCH_MS);
    assert_true(is_updated(&w, APP));
    world_done(&w);
}

static void replicas_after_a_failed_job(struct world *w, const char *second)
{
    begin(w);
    runs_job(w, JOB(1), SUCCEEDED);
    user_applies(w, WEB, FIRST NEEDS_JOB);
    all_report(w, "active");
    advance(w, WATCH_MS);
    starts_job(w, JOB(2));
    user_applies(w, WEB, second);
    advance(w, 3 * ROLLOUT_STALL_MS); /* A job that runs is progress. */
    assert_int_equal(newest(w)->state, ROLLOUT_RUNNING);
    ends(w, MIGRATE, FAILED);
    assert_int_equal(newest(w)->state, ROLLOUT_PAUSED);
    assert_int_equal(count_updated(w), 0);
}

static void a_rollout_continues_after_a_fixed_job(void **state)
{
    struct world w;

    replicas_after_a_failed_job(&w, SECOND NEEDS_JOB "UpdateCanary=1\n");
    user_scales(&w, WEB, 4);
    assert_true(is_started(&w, "web@4.service"));
    comes_up(&w, "web@4.service");
    gets_new_leader(&w);
    starts_job(&w, JOB(3));
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    assert_int_equal(count_updated(&w), 0);
    ends(&w, MIGRATE, SUCCEEDED);
    assert_int_equal(count_updated(&w), 1);
    assert_false(newest(&w)->resumed); /* The canary is still to come. */
    world_done(&w);
}

static void a_snapshot_has_what_a_leader_needs(void **state)
{
    struct registry *restored;
    struct world w;

    replicas_after_a_failed_job(&w, SECOND NEEDS_JOB);
    user_submits(&w, APP, PLAIN "[X-Fleet]\nNeeds=seed.service\n", INACTIVE);
    user_submits(&w, "seed.service", JOB(1), LAUNCHED);
    ends(&w, "seed.service", SUCCEEDED);
    user_destroys(&w, "seed.service");
    restored = registry_from_snapshot(&w);
    assert_int_equal(registry_job_state(restored, "seed.service"), JOB_SUCCEEDED);
    assert_true(registry_unit(restored, "web@1.service")->has_run);
    assert_int_not_equal(registry_rollout(registry_unit(restored, WEB))->paused_for_needs, 0);
    registry_free(restored);
    world_done(&w);
}

static void only_the_job_releases_a_rollout(void **state)
{
    struct world w;

    replicas_after_a_failed_job(&w, SECOND NEEDS_JOB "UpdateOrder=start-first\n");
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_int_equal(count_updated(&w), 0);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    runs_job(&w, JOB(3), SUCCEEDED);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED); /* A user's pause stays. */
    world_done(&w);
}

static void a_rollback_does_not_wait(void **state)
{
    struct world w;

    begin(&w);
    runs_job(&w, JOB(1), SUCCEEDED);
    deploys(&w, APP, PLAIN NEEDS_JOB);
    deploys(&w, APP, OTHER NEEDS_JOB);
    runs_job(&w, JOB(2), FAILED);
    user_changes_rollout(&w, APP, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    advance(&w, 2000);
    assert_true(is_updated(&w, APP));
    world_done(&w);
}

static void a_rollout_without_its_service_pauses_and_continues(void **state)
{
    struct world w;

    begin(&w);
    deploys(&w, APP, PLAIN);
    user_applies_both(&w, APP, OTHER NEEDS_DB, "db.service", PLAIN ANNOUNCES);
    advance(&w, 2 * ROLLOUT_STALL_MS);
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_PAUSED);
    comes_up(&w, "db.service");
    assert_true(is_updated(&w, APP));
    world_done(&w);
}

static void an_instance_without_its_service_is_not_starting(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, APP, PLAIN NEEDS_DB);
    advance(&w, 11 * 60000);
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_PAUSED);
    assert_int_not_equal(revision_of(&w, APP)->paused_for_needs, 0);
    world_done(&w);
}

/* To the new leader, the failed service seems to wait for one that a user has restarted since the pause. */
static void an_election_continues_no_rollout(void **state)
{
    struct item *db;
    struct world w;

    begin(&w);
    deploys(&w, APP, PLAIN);
    deploys(&w, "cache.service", PLAIN "[X-Fleet]\nAnnounce=6379\n");
    user_submits(&w, "db.service", PLAIN ANNOUNCES "Needs=cache\n", LAUNCHED);
    db = item_of(machine_of(&w, "a"), "db.service"); /* It cannot be prepared, and has never been launched. */
    db->carried_out = db->wanted;
    strcpy(db->result, "error");
    send_report(&w, machine_of(&w, "a"), db, false);
    user_applies(&w, APP, OTHER NEEDS_DB);
    advance(&w, WATCH_MS);
    user_restarts(&w, "cache.service");
    comes_up(&w, "cache.service");
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_PAUSED);
    leads(&w);
    advance(&w, 1000);
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static void fails_to_prepare(struct world *w, const char *unit)
{
    struct machine *machine = machine_of(w, placed_on(w, unit));
    struct item *item = item_of(machine, unit);

    item->carried_out = item->wanted;
    strcpy(item->result, "error");
    send_report(w, machine, item, false);
}

static void assert_pause_text(const struct world *w, const char *unit, const char *expected)
{
    _cleanup_(freep) char *text = scheduler_pause_text(w->scheduler, unit, revision_of(w, unit)->reason);

    assert_string_equal(text, expected);
}

static void a_pause_for_needs_ends_with_its_cause(void **state)
{
    struct world w;

    begin(&w);
    deploys(&w, APP, PLAIN);
    user_submits(&w, MIGRATE, JOB(1), LAUNCHED); /* Its machine has yet to start it. */
    user_submits(&w, "db.service", PLAIN ANNOUNCES, LAUNCHED);
    user_submits(&w, "cache.service", PLAIN "[X-Fleet]\nAnnounce=6379\n", LAUNCHED);
    fails_to_prepare(&w, "db.service");
    fails_to_prepare(&w, "cache.service");
    user_applies(&w, APP, OTHER "[X-Fleet]\nNeeds=cache db " MIGRATE "\n");
    assert_pause_text(&w, APP, "waiting for service cache: cache.service has failed");
    comes_up(&w, "cache.service");
    assert_pause_text(&w, APP, "waiting for service db: db.service has failed");
    comes_up(&w, "db.service");
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_RUNNING);
    assert_false(is_updated(&w, APP));
    world_done(&w);
}

static void a_rollout_waits_for_the_preparation_of_its_job(void **state)
{
    struct machine *machine;
    struct world w;

    begin(&w);
    deploys(&w, APP, PLAIN);
    user_submits(&w, MIGRATE, JOB(1), LAUNCHED);
    machine = machine_of(&w, placed_on(&w, MIGRATE));
    item_of(machine, MIGRATE)->preparing = "pulling";
    send_report(&w, machine, item_of(machine, MIGRATE), false);
    user_applies(&w, APP, OTHER NEEDS_JOB);
    advance(&w, 2 * ROLLOUT_STALL_MS); /* PrepareTimeoutSec= limits the job. */
    assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_RUNNING);
    world_done(&w);
}

static void a_global_rollout_waits(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, APP, GLOBAL);
    all_report(&w, "active");
    advance(&w, WATCH_MS);
    starts_job(&w, JOB(1));
    user_applies(&w, APP, OTHER "[X-Fleet]\nGlobal=yes\n" NEEDS_JOB);
    advance(&w, WATCH_MS);
    assert_true(registry_is_held_back(registry_unit(w.registry, APP), machine_of(&w, "a")->id));
    reboots(&w, "c");
    assert_true(is_assigned(&w, "c", APP)); /* With the old revision. */
    reports(&w, "c", APP, "active");
    ends(&w, MIGRATE, SUCCEEDED);
    assert_false(registry_is_held_back(registry_unit(w.registry, APP), machine_of(&w, "a")->id));
    world_done(&w);
}

static void a_global_revision_that_never_ran_keeps_waiting(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, APP, GLOBAL NEEDS_JOB);
    user_applies(&w, APP, OTHER "[X-Fleet]\nGlobal=yes\n" NEEDS_JOB);
    assert_false(is_assigned(&w, "a", APP) || is_assigned(&w, "b", APP) || is_assigned(&w, "c", APP));
    runs_job(&w, JOB(1), SUCCEEDED);
    assert_true(is_assigned(&w, "a", APP));
    world_done(&w);
}

static void co_located_units_wait_together(void **state)
{
    struct world w;

    begin(&w);
    deploys(&w, APP, PLAIN);
    deploys(&w, "side.service", PLAIN "[X-Fleet]\nMachineOf=" APP "\n");
    runs_job(&w, JOB(1), FAILED);
    user_applies_both(&w, APP, OTHER, "side.service", OTHER NEEDS_JOB "MachineOf=" APP "\n");
    assert_false(is_updated(&w, APP) || is_updated(&w, "side.service"));
    runs_job(&w, JOB(2), SUCCEEDED);
    assert_true(is_updated(&w, APP) && is_updated(&w, "side.service"));
    world_done(&w);
}

/* ---- Requires=, Wants=, MachineOf= ---- */

static void requires_waits_for_a_success_and_wants_for_an_end(void **state)
{
    struct world w;

    begin(&w);
    starts_job(&w, JOB(1));
    user_submits(&w, APP, REQUIRES_JOB PLAIN, LAUNCHED);
    user_submits(&w, "wants.service", "[Unit]\nWants=" MIGRATE "\n" PLAIN, LAUNCHED);
    assert_false(is_started(&w, APP) || is_started(&w, "wants.service"));
    ends(&w, MIGRATE, FAILED);
    assert_false(is_started(&w, APP));
    assert_true(is_started(&w, "wants.service"));
    runs_job(&w, JOB(2), SUCCEEDED);
    assert_true(is_started(&w, APP));
    world_done(&w);
}

static void a_wanted_job_may_come_after_the_unit(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, MIGRATE, JOB(1) "Needs=app\n", LAUNCHED);
    user_submits(&w, APP, "[Unit]\nWants=" MIGRATE "\n" PLAIN ANNOUNCES, LAUNCHED);
    assert_true(is_started(&w, APP));
    world_done(&w);
}

static void a_unit_stays_where_its_job_has_run(void **state)
{
    struct world w;

    begin(&w);
    starts_job(&w, JOB(1) "MachineID=cccccccc\n");
    user_submits(&w, APP, REQUIRES_JOB PLAIN WITH_JOB, LAUNCHED);
    ends(&w, MIGRATE, SUCCEEDED);
    assert_true(is_assigned(&w, "c", APP));
    comes_up(&w, APP);
    user_submits(&w, "late.service", PLAIN WITH_JOB, LAUNCHED);
    assert_true(is_assigned(&w, "c", "late.service"));
    starts_job(&w, JOB(2));
    assert_string_equal(placed_on(&w, MIGRATE), "c");
    ends(&w, MIGRATE, SUCCEEDED);
    user_destroys(&w, MIGRATE);
    assert_true(is_assigned(&w, "c", APP));
    world_done(&w);
}

static void a_job_runs_beside_the_unit_that_waits_for_it(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, ON_B NEEDS_JOB, LAUNCHED);
    user_submits(&w, MIGRATE, JOB(1) "MachineOf=" APP "\n", LAUNCHED);
    assert_true(is_assigned(&w, "b", MIGRATE));
    ends(&w, MIGRATE, SUCCEEDED);
    assert_true(is_assigned(&w, "b", APP));
    world_done(&w);
}

static void a_service_runs_beside_the_unit_that_waits_for_it(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, ON_B NEEDS_DB, LAUNCHED);
    user_submits(&w, "side.service", PLAIN "[X-Fleet]\nMachineOf=" APP "\n", LAUNCHED);
    user_submits(&w, "db.service", PLAIN NEEDS_JOB "Announce=5432\nMachineOf=" APP "\n", LAUNCHED);
    user_submits(&w, MIGRATE, JOB(1) "MachineOf=" APP "\n", LAUNCHED);
    assert_true(is_assigned(&w, "b", MIGRATE));
    ends(&w, MIGRATE, SUCCEEDED);
    assert_true(is_assigned(&w, "b", "db.service"));
    assert_false(is_started(&w, APP) || is_started(&w, "side.service"));
    comes_up(&w, "db.service");
    assert_true(is_started(&w, APP) && is_started(&w, "side.service"));
    world_done(&w);
}

static void the_middle_of_a_chain_may_come_last(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, APP, ON_B "[X-Fleet]\nNeeds=middle\n", LAUNCHED);
    user_submits(&w, "db.service", PLAIN "[X-Fleet]\nAnnounce=5432\nMachineOf=" APP "\n", LAUNCHED);
    user_submits(&w, "pool.service", ON_B NEEDS_DB "Announce=6432\n", LAUNCHED);
    assert_false(is_assigned(&w, "b", "db.service"));
    user_submits(&w, "middle.service", PLAIN "[X-Fleet]\nAnnounce=81\nNeeds=pool\n", LAUNCHED);
    assert_true(is_assigned(&w, "b", "db.service"));
    world_done(&w);
}

/* ---- deferred revisions ---- */

static void defers(struct world *w, const char *text)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = APP;
    change.has_text = change.defers = true;
    change.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

static void a_deferred_revision_waits_for_its_job(void **state)
{
    static const struct {
        const char *before, *after;
        bool is_started; /* By a user, during the wait. */
        enum rollout_state state;
        enum unit_state desired;
    } rows[] = {
        {PLAIN, PLAIN NEEDS_JOB NEEDS_DB, false, ROLLOUT_DONE, UNIT_STATE_LOADED},
        {PLAIN, PLAIN REQUIRES_JOB, false, ROLLOUT_DONE, UNIT_STATE_LOADED},
        {PLAIN, PLAIN NEEDS_JOB "Global=yes\n", false, ROLLOUT_DONE, UNIT_STATE_LOADED},
        {PLAIN, PLAIN NEEDS_JOB, true, ROLLOUT_RUNNING, UNIT_STATE_LAUNCHED},
        {PLAIN "Type=oneshot\n", PLAIN "Type=oneshot\n" NEEDS_JOB, true, ROLLOUT_DONE, UNIT_STATE_LOADED},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct world w;

        begin(&w);
        user_submits(&w, APP, rows[i].before, FLEET__DESIRED_STATE__DESIRED_LOADED);
        runs_job(&w, JOB(1), FAILED);
        defers(&w, rows[i].after);
        if (rows[i].is_started) {
            user_starts(&w, APP);
            comes_up(&w, APP);
        }
        gets_new_leader(&w);
        advance(&w, WATCH_MS);
        assert_int_equal(revision_of(&w, APP)->state, ROLLOUT_PAUSED);
        assert_false(is_updated(&w, APP));
        runs_job(&w, JOB(2), SUCCEEDED);
        advance(&w, 1000);
        assert_true(is_updated(&w, APP));
        assert_int_equal(revision_of(&w, APP)->state, rows[i].state);
        assert_int_equal(registry_unit(w.registry, APP)->desired, rows[i].desired);
        world_done(&w);
    }
}

static void a_start_beside_a_deferred_revision_needs_one_success(void **state)
{
    for (unsigned has_succeeded = 0; has_succeeded < 2; has_succeeded++) {
        struct world w;

        begin(&w);
        user_submits(&w, APP, PLAIN NEEDS_JOB, FLEET__DESIRED_STATE__DESIRED_LOADED);
        runs_job(&w, JOB(1), has_succeeded ? SUCCEEDED : FAILED);
        runs_job(&w, JOB(2), FAILED);
        defers(&w, PLAIN "Nice=1\n" NEEDS_JOB);
        user_starts(&w, APP);
        assert_int_equal(strstr(reason_of(&w, APP), "migrate") == NULL, has_succeeded);
        world_done(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_unit_starts_after_its_job),
        cmocka_unit_test(a_deferred_revision_waits_for_its_job),
        cmocka_unit_test(the_success_of_an_older_revision_does_not_count),
        cmocka_unit_test(a_chain_leads_to_the_failed_unit),
        cmocka_unit_test(a_service_that_keeps_restarting_has_failed),
        cmocka_unit_test(a_success_outlives_the_job),
        cmocka_unit_test(a_success_that_no_unit_needs_is_forgotten),
        cmocka_unit_test(a_loaded_unit_does_not_start_with_its_variables),
        cmocka_unit_test(a_machine_that_reports_no_file_is_sent_one),
        cmocka_unit_test(a_loaded_unit_gets_a_credential_while_its_start_waits),
        cmocka_unit_test(a_new_session_keeps_a_loaded_unit_whose_start_waits),
        cmocka_unit_test(a_new_session_keeps_a_unit_whose_start_is_only_noted),
        cmocka_unit_test(the_time_limit_ends_with_the_last_need),
        cmocka_unit_test(a_reboot_waits_for_a_service_only_for_a_while),
        cmocka_unit_test(a_reboot_does_not_wait_for_the_next_job),
        cmocka_unit_test(a_rollout_waits_for_an_added_service),
        cmocka_unit_test(a_rollout_waits_for_the_update_of_its_service),
        cmocka_unit_test(a_rollout_continues_after_a_fixed_job),
        cmocka_unit_test(a_snapshot_has_what_a_leader_needs),
        cmocka_unit_test(only_the_job_releases_a_rollout),
        cmocka_unit_test(a_rollback_does_not_wait),
        cmocka_unit_test(a_rollout_without_its_service_pauses_and_continues),
        cmocka_unit_test(an_instance_without_its_service_is_not_starting),
        cmocka_unit_test(an_election_continues_no_rollout),
        cmocka_unit_test(a_pause_for_needs_ends_with_its_cause),
        cmocka_unit_test(a_rollout_waits_for_the_preparation_of_its_job),
        cmocka_unit_test(a_global_rollout_waits),
        cmocka_unit_test(a_global_revision_that_never_ran_keeps_waiting),
        cmocka_unit_test(co_located_units_wait_together),
        cmocka_unit_test(requires_waits_for_a_success_and_wants_for_an_end),
        cmocka_unit_test(a_wanted_job_may_come_after_the_unit),
        cmocka_unit_test(a_unit_stays_where_its_job_has_run),
        cmocka_unit_test(a_job_runs_beside_the_unit_that_waits_for_it),
        cmocka_unit_test(a_service_runs_beside_the_unit_that_waits_for_it),
        cmocka_unit_test(the_middle_of_a_chain_may_come_last),
        cmocka_unit_test(a_start_beside_a_deferred_revision_needs_one_success),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
