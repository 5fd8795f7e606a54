/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler drives rollouts: it watches the instances, survives changes of the leader, and ends each one.
 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/rollouts/agenda.h"
#include "fleetd/scheduler/rollouts/deadline.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

static void one_after_the_other(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    for (size_t done = 1; done <= 3; done++) {
        assert_int_equal(count_updated(&w), done);
        all_report(&w, "activating");
        all_report(&w, "active");
        advance(&w, 4000);
        assert_int_equal(count_updated(&w), done); /* It must run for five seconds first. */
        advance(&w, 1000);
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

static void a_failure_pauses(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(newest(&w)->reason, "web@1.service: "));
    assert_int_equal(newest(&w)->failed.count, 1);
    assert_string_equal(newest(&w)->failed.items[0], "web@1.service");
    assert_int_equal(count_updated(&w), 1);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    assert_int_equal(newest(&w)->failed.count, 0);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING); /* The failed one is tried again. */
    all_report(&w, "active");
    advance(&w, 5000);
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

static void an_update_does_not_tell_the_failure_that_it_replaces(void **state)
{
    struct scheduler_progress progress;
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    item_of(machine_of(&w, "a"), "web@1.service")->error = "no such program";
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    assert_true(scheduler_rollout_progress(w.scheduler, WEB, &progress));
    assert_string_equal(progress.waits_for, "web@1.service: waiting for host-a to replace the failed copy");
    advance(&w, 5000); /* An error that lasts may keep the machine from carrying out the update. */
    assert_true(scheduler_rollout_progress(w.scheduler, WEB, &progress));
    assert_string_equal(progress.waits_for, "web@1.service: retrying on host-a: no such program");
    world_done(&w);
}

/* A machine reports a wait without a deadline both as the progress and as the error. */
static void a_preparation_that_waits_is_no_earlier_failure(void **state)
{
    struct scheduler_progress progress;
    struct item *item;
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    item = item_of(machine_of(&w, "a"), "web@1.service");
    item->preparing = item->error = "credential db is missing";
    send_report(&w, machine_of(&w, "a"), item, false);
    assert_true(scheduler_rollout_progress(w.scheduler, WEB, &progress));
    assert_string_equal(progress.waits_for, "web@1.service: preparing: credential db is missing");
    world_done(&w);
}

static void a_global_update_does_not_tell_the_failure_that_it_replaces(void **state)
{
    struct scheduler_progress progress;
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "g.service", GLOBAL);
    has_no_room(&w, "a", "g.service");
    user_applies(&w, "g.service", "[Unit]\nDescription=second\n" GLOBAL);
    assert_true(scheduler_rollout_progress(w.scheduler, "g.service", &progress));
    assert_string_equal(progress.waits_for, "host-a: waiting for host-a to replace the failed copy");
    world_done(&w);
}

static void a_failure_goes_back(void **state)
{
    struct world w;

    three_replicas(&w, FIRST "UpdateOnFailure=rollback\n");
    user_applies(&w, WEB, SECOND "UpdateOnFailure=rollback\n");
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    assert_int_equal(newest(&w)->number, 3);
    assert_true(newest(&w)->back);
    assert_true(strlist_has(&registry_revision(registry_unit(w.registry, WEB), 2)->failed, "web@1.service"));
    all_report(&w, "active");
    advance(&w, 5000);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(count_updated(&w), 3);
    world_done(&w);
}

static void a_new_leader_goes_on(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_report(&w, "active");
    advance(&w, 3000);
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    advance(&w, 500);
    assert_int_equal(count_updated(&w), 1); /* "c" has not called: nobody knows how its instance is. */
    opens_session(&w, "c");
    advance(&w, 4000);
    assert_int_equal(count_updated(&w), 1); /* The watch has begun anew. */
    advance(&w, 1500);
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

/* A program that never says that it is ready, in a unit without a timeout. */
static void every_rollout_ends(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    all_report(&w, "activating");
    advance(&w, ROLLOUT_STALL_MS);
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    advance(&w, ROLLOUT_STALL_START_MS);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(newest(&w)->reason, "no progress for "));
    world_done(&w);
}

static void a_lost_machine_counts(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    session_ends(&w, "c");
    user_applies(&w, WEB, SECOND);
    assert_int_equal(count_updated(&w), 0); /* One is away already. */
    advance(&w, 2 * TTL_MS);                /* "c" is lost, and its replica goes elsewhere. */
    all_report(&w, "active");
    assert_int_equal(count_updated(&w), 1);
    world_done(&w);
}

static void start_first_moves(void **state)
{
    struct world w;
    const struct registry_unit *unit;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, WEB, PLAIN "[X-Fleet]\nReplicas=1\nUpdateWatchSec=5\nUpdateOrder=start-first\n");
    all_report(&w, "active");
    advance(&w, 5000);
    assert_string_equal(placed_on(&w, "web@1.service"), "a");
    user_applies(&w, WEB, OTHER "[X-Fleet]\nReplicas=1\nUpdateWatchSec=5\nUpdateOrder=start-first\n");
    unit = registry_unit(w.registry, "web@1.service");
    assert_string_equal(placed_on(&w, "web@1.service"), "b");
    assert_true(registry_in_handover(unit));
    assert_true(is_assigned(&w, "a", "web@1.service")); /* It runs the old content until "b" is ready. */
    reports(&w, "b", "web@1.service", "active");
    advance(&w, 4000);
    assert_true(is_assigned(&w, "a", "web@1.service")); /* It must show that it runs on. */
    advance(&w, 1000);
    assert_false(is_assigned(&w, "a", "web@1.service"));
    lets_go(&w, "a", "web@1.service");
    advance(&w, 1000);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

/* The leader and a replica were on the same host. The next leader does not know that the replica had run. */
static void a_lost_leader_is_no_failure_of_the_content(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, WEB, PLAIN REPLICAS "Conflicts=web@*\n");
    all_report(&w, "active");
    advance(&w, 5000);
    user_applies(&w, WEB, OTHER REPLICAS "Conflicts=web@*\nUpdateParallel=3\n");
    all_report(&w, "active");
    loses_power(&w, "c");
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    all_report(&w, "active");
    advance(&w, 3 * TTL_MS);
    assert_int_not_equal(newest(&w)->state, ROLLOUT_PAUSED);
    opens_session(&w, "c");
    advance(&w, 1000);
    all_report(&w, "active");
    advance(&w, 6000);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

/* systemd calls it active as soon as its process runs. */
static void start_first_survives_a_start_that_fails_late(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, WEB, PLAIN "[X-Fleet]\nReplicas=1\nUpdateWatchSec=5\nUpdateOrder=start-first\n");
    all_report(&w, "active");
    advance(&w, 5000);
    user_applies(&w, WEB, OTHER "[X-Fleet]\nReplicas=1\nUpdateWatchSec=5\nUpdateOrder=start-first\n");
    reports(&w, "b", "web@1.service", "active");
    advance(&w, 4000);
    fails(&w, "b", "web@1.service", "failed");
    advance(&w, 6000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_true(is_assigned(&w, "a", "web@1.service"));
    assert_non_null(strstr(reason_of(&w, "web@1.service"), "failed on host-b ("));
    assert_non_null(strstr(reason_of(&w, "web@1.service"), "the old copy still runs on host-a"));
    world_done(&w);
}

/* The new content has failed on "b", and "a" runs the old one. What comes next has no UpdateOrder=. */
static void what_runs_on_is_kept(void **state)
{
    static const char order[] = "UpdateOrder=start-first\n", options[] = "[X-Fleet]\nUpdateWatchSec=5\n";
    _cleanup_(freep) char *first = xasprintf("%s%s", PLAIN, options),
                          *second = xasprintf("%s%s%s", OTHER, options, order),
                          *mended = xasprintf("%s%sLabels=a=b\n", OTHER, options);
    const char *const next[] = {NULL, first, mended};

    for (size_t i = 0; i < ARRAY_SIZE(next); i++) {
        struct world w;

        three_machines(&w);
        raise_level(&w);
        user_applies(&w, "db.service", first);
        all_report(&w, "active");
        advance(&w, 5000);
        user_applies(&w, "db.service", second);
        reports(&w, "b", "db.service", "active");
        fails(&w, "b", "db.service", "failed");
        advance(&w, 6000);
        assert_true(is_assigned(&w, "a", "db.service"));
        if (next[i] != NULL)
            user_applies(&w, "db.service", next[i]);
        else
            user_changes_rollout(&w, "db.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
        assert_true(is_assigned(&w, "a", "db.service"));
        all_report(&w, "active");
        advance(&w, 10000);
        all_report(&w, "active");
        advance(&w, 10000);
        assert_int_equal(registry_newest_revision(registry_unit(w.registry, "db.service"))->state,
                         ROLLOUT_DONE);
        assert_string_not_equal(placed_on(&w, "db.service"), "");
        world_done(&w);
    }
}

/* Another unit is where "db" is. */
static void start_first_stops_no_follower(void **state)
{
    static const char options[] = "[X-Fleet]\nUpdateWatchSec=5\nUpdateOrder=start-first\n";
    _cleanup_(freep) char *first = xasprintf("%s%s", PLAIN, options),
                          *second = xasprintf("%s%s", OTHER, options);
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "db.service", first);
    user_applies(&w, "side.service", PLAIN "[X-Fleet]\nMachineOf=db.service\n");
    all_report(&w, "active");
    advance(&w, 15000);
    user_applies(&w, "db.service", second);
    assert_string_equal(placed_on(&w, "db.service"), "a");
    assert_true(is_assigned(&w, "a", "db.service") && is_assigned(&w, "a", "side.service"));
    all_report(&w, "active");
    advance(&w, 5000);
    assert_int_equal(registry_newest_revision(registry_unit(w.registry, "db.service"))->state, ROLLOUT_DONE);
    world_done(&w);
}

/* "a" is drained, and "b" is about to take over the old content when the new one goes to "c". */
static void start_first_keeps_one_old_copy_during_a_drain(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, WEB, PLAIN "[X-Fleet]\nReplicas=1\nUpdateWatchSec=5\nUpdateOrder=start-first\n");
    all_report(&w, "active");
    advance(&w, 5000);
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "web@1.service"), "b");
    assert_true(is_assigned(&w, "a", "web@1.service") && is_assigned(&w, "b", "web@1.service"));
    user_applies(&w, WEB, OTHER "[X-Fleet]\nReplicas=1\nUpdateWatchSec=5\nUpdateOrder=start-first\n");
    assert_string_equal(placed_on(&w, "web@1.service"), "c");
    assert_true(is_assigned(&w, "a", "web@1.service"));
    assert_false(is_assigned(&w, "b", "web@1.service"));
    reports(&w, "c", "web@1.service", "active"); /* It need not wait for "b". */
    advance(&w, 5000);
    assert_false(is_assigned(&w, "a", "web@1.service"));
    world_done(&w);
}

/* How many machines were told to have the newest content of the global unit. */
static unsigned count_told(struct world *w)
{
    const uint64_t generation = registry_unit(w->registry, "agent.service")->generation;
    unsigned count = 0;

    for (const char *name = "abc"; *name != '\0'; name++)
        count += item_of(machine_of(w, (char[]){*name, '\0'}), "agent.service")->wanted >= generation;
    return count;
}

static const struct registry_revision *newest_agent(const struct world *w)
{
    return registry_newest_revision(registry_unit(w->registry, "agent.service"));
}

#define AGENT "[X-Fleet]\nGlobal=true\nUpdateWatchSec=5\n"

static void a_global_unit_rolls_over_machines(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "agent.service", PLAIN AGENT);
    assert_int_equal(count_told(&w), 3); /* A new unit starts everywhere. */
    all_report(&w, "active");
    advance(&w, 5000);
    assert_int_equal(newest_agent(&w)->state, ROLLOUT_DONE);
    user_applies(&w, "agent.service", OTHER AGENT);
    for (unsigned told = 1; told <= 3; told++) {
        assert_int_equal(count_told(&w), told);
        all_report(&w, "activating");
        all_report(&w, "active");
        advance(&w, 4000);
        assert_int_equal(count_told(&w), told);
        if (told == 2) { /* A new leader knows which machines it has reached. */
            leads(&w);
            for (const char *name = "abc"; *name != '\0'; name++)
                opens_session(&w, (char[]){*name, '\0'});
            assert_int_equal(count_told(&w), told);
            advance(&w, 4000);
        }
        advance(&w, 1000);
    }
    assert_int_equal(newest_agent(&w)->state, ROLLOUT_DONE);
    assert_true(newest_agent(&w)->healthy);
    world_done(&w);
}

/* A rolling restart, or else a repeated "start". */
static void user_asks_agent(struct world *w, bool restarts)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)"agent.service";
    change.restart = change.roll = restarts;
    change.again = !restarts;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

/* The machine carries its assignment out. Returns whether that restarts the unit. */
static bool agent_restarts_on(struct world *w, const char *name)
{
    struct item *item = item_of(machine_of(w, name), "agent.service");
    const uint64_t asked = item->asked;
    struct scheduler_part part;

    scheduler_part(w->scheduler, machine_of(w, name)->id, registry_unit(w->registry, "agent.service"), &part);
    item->asked = part.generation;
    item->launched = true;
    reports(w, name, "agent.service", "active");
    return asked < part.restart;
}

static void agent_runs_everywhere(struct world *w)
{
    three_machines(w);
    raise_level(w);
    w->hashes = true;
    user_applies(w, "agent.service", PLAIN AGENT);
    for (const char *name = "abc"; *name != '\0'; name++)
        agent_restarts_on(w, (char[]){*name, '\0'});
    advance(w, 5000);
}

static void restart_reaches_a(struct world *w)
{
    agent_runs_everywhere(w);
    user_asks_agent(w, true);
    for (const char *name = "abc"; *name != '\0'; name++)
        assert_int_equal(agent_restarts_on(w, (char[]){*name, '\0'}), *name == 'a');
}

static void a_start_does_not_count_as_a_global_restart(void **state)
{
    struct world w;

    restart_reaches_a(&w);
    user_asks_agent(&w, false);
    assert_false(agent_restarts_on(&w, "c"));
    falls_silent(&w, "c");
    for (unsigned i = 0; i < 5; i++) {
        agent_restarts_on(&w, "a");
        agent_restarts_on(&w, "b");
        advance(&w, TTL_MS);
    }
    assert_int_equal(newest_agent(&w)->state, ROLLOUT_DONE);
    opens_session(&w, "c");
    assert_true(agent_restarts_on(&w, "c"));
    world_done(&w);
}

static void a_replaced_global_restart_stays_held_back(void **state)
{
    struct world w;

    restart_reaches_a(&w);
    user_applies(&w, "agent.service", OTHER AGENT);
    assert_false(agent_restarts_on(&w, "c"));
    user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    assert_false(agent_restarts_on(&w, "c"));
    user_restarts(&w, "agent.service"); /* All at once. */
    assert_true(agent_restarts_on(&w, "c"));
    world_done(&w);
}

static void a_held_back_copy_restarts_once(void **state)
{
    enum { START, RESUME, ROLLBACK, APPLY, RESTART, COUNT };

    for (int i = 0; i < 2 * COUNT; i++) {
        const int next = i / 2;
        const bool is_late = i % 2; /* The machine hears of the restart only after the next command. */
        struct world w;

        agent_runs_everywhere(&w);
        user_applies(&w, "agent.service", OTHER AGENT);
        user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
        user_restarts(&w, "agent.service");
        assert_true(is_late || agent_restarts_on(&w, "c"));
        switch (next) {
        case START: user_asks_agent(&w, false); break;
        case RESUME:
            user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
            break;
        case ROLLBACK:
            user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
            break;
        case APPLY: user_applies(&w, "agent.service", OTHER "Nice=1\n" AGENT); break;
        default: user_restarts(&w, "agent.service");
        }
        assert_int_equal(agent_restarts_on(&w, "c"), is_late || next == RESTART);
        world_done(&w);
    }
}

static void an_updated_copy_makes_up_for_a_missed_restart(void **state)
{
    struct world w;

    agent_runs_everywhere(&w);
    user_applies(&w, "agent.service", OTHER AGENT);
    user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    user_asks_agent(&w, false);
    assert_false(agent_restarts_on(&w, "a")); /* It has the version just before the restart. */
    user_restarts(&w, "agent.service");
    user_applies(&w, "agent.service", OTHER "Nice=1\n" AGENT);
    assert_true(agent_restarts_on(&w, "a"));
    user_asks_agent(&w, false);
    assert_false(agent_restarts_on(&w, "a"));
    world_done(&w);
}

static void a_lost_home_pauses_no_rollout_that_waits_for_its_needs(void **state)
{
    struct world w;

    three_replicas(&w, FIRST "Sticky=yes\n");
    loses_power(&w, "a");
    advance(&w, 2 * TTL_MS);
    user_applies(&w, WEB, SECOND "Sticky=yes\nReserveMemory=9G\nNeeds=db\n");
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    assert_int_equal(count_updated(&w), 0);
    world_done(&w);
}

static void a_lost_home_gets_no_unchecked_reservation(void **state)
{
    struct world w;

    three_replicas(&w, FIRST "Sticky=yes\n");
    loses_power(&w, "a");
    advance(&w, 2 * TTL_MS);
    user_applies(&w, WEB, SECOND "Sticky=yes\nReserveMemory=9G\nUpdateParallel=3\n");
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(newest(&w)->reason, "its home, host-a, is lost"));
    assert_int_equal(count_updated(&w), 0);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    reports(&w, "b", "web@2.service", "active");
    reports(&w, "c", "web@3.service", "active");
    advance(&w, TTL_MS);
    assert_true(newest(&w)->unfinished);
    assert_int_equal(count_updated(&w), 2);
    opens_session(&w, "a");
    advance(&w, TTL_MS);
    assert_int_equal(count_updated(&w), 3);
    world_done(&w);
}

static void a_global_unit_fails_on_one_machine_only(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "agent.service", PLAIN AGENT);
    all_report(&w, "active");
    advance(&w, 5000);
    user_applies(&w, "agent.service", OTHER AGENT);
    all_report(&w, "failed");
    advance(&w, 2000);
    assert_int_equal(newest_agent(&w)->state, ROLLOUT_PAUSED);
    assert_true(strlist_has(&newest_agent(&w)->failed, machine_of(&w, "a")->id));
    assert_int_equal(count_told(&w), 1);
    user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME);
    assert_int_equal(newest_agent(&w)->state, ROLLOUT_RUNNING);
    all_report(&w, "active");
    advance(&w, 5000);
    assert_int_equal(count_told(&w), 2);
    world_done(&w);
}

static void a_rollback_makes_a_unit_global_again(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "agent.service", PLAIN AGENT);
    all_report(&w, "active");
    advance(&w, 5000);
    user_applies(&w, "agent.service", OTHER "[X-Fleet]\nUpdateWatchSec=5\n");
    all_report(&w, "active");
    advance(&w, 5000);
    for (const char *name = "abc"; *name != '\0'; name++)
        if (!is_assigned(&w, (char[]){*name, '\0'}, "agent.service"))
            lets_go(&w, (char[]){*name, '\0'}, "agent.service");
    assert_string_not_equal(registry_unit(w.registry, "agent.service")->target, "");
    user_changes_rollout(&w, "agent.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    assert_string_equal(registry_unit(w.registry, "agent.service")->target, "");
    for (unsigned i = 0; i < 3; i++) {
        all_report(&w, "active");
        advance(&w, 5000);
    }
    assert_int_equal(count_told(&w), 3);
    assert_int_equal(newest_agent(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

#define LOG      "log@.service"
#define WITH_WEB "[X-Fleet]\nReplicas=2\nUpdateWatchSec=5\nMachineOf=web@%i.service\n"
#define TWO      "[X-Fleet]\nReplicas=2\nUpdateWatchSec=5\n"

static bool is_new(const struct world *w, const char *unit, const char *template)
{
    return registry_unit(w->registry, unit)->content ==
           registry_newest_revision(registry_unit(w->registry, template))->content;
}

static void tied_units(struct world *w)
{
    three_machines(w);
    raise_level(w);
    user_applies(w, WEB, PLAIN TWO);
    user_applies(w, LOG, PLAIN WITH_WEB);
    all_report(w, "active");
    all_report(w, "active");
    advance(w, 6000);
    user_applies_both(w, WEB, OTHER TWO, LOG, OTHER WITH_WEB);
}

static void units_on_one_machine_are_updated_together(void **state)
{
    struct world w;

    tied_units(&w);
    assert_true(is_new(&w, "web@1.service", WEB) && is_new(&w, "log@1.service", LOG));
    assert_false(is_new(&w, "web@2.service", WEB) || is_new(&w, "log@2.service", LOG));
    reports(&w, "a", "web@1.service", "active");
    advance(&w, 6000);
    assert_false(is_new(&w, "web@2.service", WEB) || is_new(&w, "log@2.service", LOG));
    reports(&w, "a", "log@1.service", "active"); /* The pair is complete. */
    advance(&w, 6000);
    assert_true(is_new(&w, "web@2.service", WEB) && is_new(&w, "log@2.service", LOG));
    all_report(&w, "active");
    advance(&w, 6000);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    assert_int_equal(registry_newest_revision(registry_unit(w.registry, LOG))->state, ROLLOUT_DONE);
    world_done(&w);
}

static void a_failure_that_is_passed_over_does_not_hurry_the_other_unit(void **state)
{
    for (int fails = 0; fails <= 1; fails++) {
        struct world w;

        tied_units(&w);
        user_applies_both(&w, WEB, OTHER TWO "UpdateOnFailure=continue\n", LOG,
                          OTHER WITH_WEB "UpdateOnFailure=pause\n");
        start_fails(&w, "a", "web@1.service");
        advance(&w, 6000);
        assert_false(is_new(&w, "log@2.service", LOG));
        if (fails)
            start_fails(&w, "a", "log@1.service");
        else
            reports(&w, "a", "log@1.service", "active");
        advance(&w, 6000);
        assert_int_equal(is_new(&w, "log@2.service", LOG), !fails);
        assert_int_equal(newest(&w)->state, fails ? ROLLOUT_PAUSED : ROLLOUT_RUNNING);
        world_done(&w);
    }
}

static void replicas_that_end_a_tie_keep_their_own_budget(void **state)
{
    struct world w;

    tied_units(&w);
    user_applies_both(&w, WEB, OTHER TWO "UpdateParallel=2\n", LOG, OTHER TWO);
    advance(&w, 1000);
    assert_true(is_new(&w, "web@1.service", WEB) && is_new(&w, "web@2.service", WEB));
    assert_int_equal(is_new(&w, "log@1.service", LOG) + is_new(&w, "log@2.service", LOG), 1);
    world_done(&w);
}

static void a_failure_stops_both(void **state)
{
    struct world w;

    tied_units(&w);
    reports(&w, "a", "web@1.service", "active");
    start_fails(&w, "a", "log@1.service");
    advance(&w, 6000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_int_equal(registry_newest_revision(registry_unit(w.registry, LOG))->state, ROLLOUT_PAUSED);
    assert_false(is_new(&w, "web@2.service", WEB) || is_new(&w, "log@2.service", LOG));
    world_done(&w);
}

/* systemd starts web@1 anew. */
static void starts_again(struct world *w, uint64_t run)
{
    item_of(machine_of(w, "a"), "web@1.service")->run = run;
    reports(w, "a", "web@1.service", "active");
}

/* The start that belongs to the update is no further one. */
static void the_third_further_start_fails(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    starts_again(&w, 1);
    user_applies(&w, WEB, SECOND);
    for (uint64_t run = 2; run <= 4; run++) {
        starts_again(&w, run);
        assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    }
    starts_again(&w, 5);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(newest(&w)->reason, "it was started 4 times since its update"));
    world_done(&w);
}

static void a_global_unit_is_watched(void **state)
{
    struct world w;
    const struct registry_unit *unit;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "g.service", GLOBAL "UpdateWatchSec=5\n");
    unit = registry_unit(w.registry, "g.service");
    all_report(&w, "active");
    advance(&w, 4000);
    assert_int_equal(registry_newest_revision(unit)->state, ROLLOUT_RUNNING);
    advance(&w, 1000);
    assert_int_equal(registry_newest_revision(unit)->state, ROLLOUT_DONE);
    world_done(&w);
}

/* What never ran is no content to go back to. */
static void a_stopped_unit_proves_nothing(void **state)
{
    struct world w;
    const struct registry_unit *unit;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "db.service", PLAIN);
    unit = registry_unit(w.registry, "db.service");
    user_loads(&w, "db.service");
    all_report(&w, "inactive");
    advance(&w, 20000);
    assert_int_equal(registry_newest_revision(unit)->state, ROLLOUT_DONE);
    assert_false(registry_newest_revision(unit)->healthy);
    world_done(&w);
}

/* The new content fits nowhere, so the old one runs on, and does so when it is wanted again. */
static void a_rollback_stops_nothing_that_runs(void **state)
{
    static const char options[] = "[X-Fleet]\nUpdateOrder=start-first\nUpdateOnFailure=rollback\n";
    _cleanup_(freep) char *first = xasprintf("%s%s", PLAIN, options),
                          *second = xasprintf("%s%sMachineMetadata=role=none\n", OTHER, options);
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "db.service", first);
    all_report(&w, "active");
    advance(&w, 10000);
    user_applies(&w, "db.service", second);
    assert_true(registry_newest_revision(registry_unit(w.registry, "db.service"))->back);
    assert_true(is_assigned(&w, "a", "db.service"));
    all_report(&w, "active");
    advance(&w, 10000);
    assert_int_equal(registry_newest_revision(registry_unit(w.registry, "db.service"))->state, ROLLOUT_DONE);
    world_done(&w);
}

/* One instance never gets ready. That another one comes and goes is no progress. */
static void a_flapping_instance_delays_no_end(void **state)
{
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    reports(&w, "a", "web@1.service", "active");
    advance(&w, 5000);
    assert_int_equal(count_updated(&w), 2);
    reports(&w, "b", "web@2.service", "activating");
    for (unsigned i = 0; i < 9; i++) {
        reports(&w, "a", "web@1.service", "activating");
        reports(&w, "a", "web@1.service", "active");
        advance(&w, ROLLOUT_STALL_MS);
    }
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

/* An older content is no remedy for a restart that fails. */
static void a_restart_goes_back_to_nothing(void **state)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    three_replicas(&w, FIRST "UpdateOnFailure=rollback\n");
    user_applies(&w, WEB, SECOND "UpdateOnFailure=rollback\nUpdateParallel=3\n");
    all_report(&w, "active");
    advance(&w, 5000);
    assert_true(newest(&w)->healthy);
    change.name = (char *)WEB;
    change.restart = change.roll = true;
    change.file_replicas = 4;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(&w, &command);
    start_fails(&w, "a", "web@1.service");
    advance(&w, 2000);
    assert_int_equal(newest(&w)->number, 3);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

/* The first template takes all replicas that one command may create. */
static void apply_in_two_commands(struct world *w, const char *text)
{
    three_machines(w);
    raise_level(w);
    w->refuse_replicas = true;
    user_applies_both(w, "large@.service", PLAIN "[X-Fleet]\nReplicas=1000\nMachineOf=web@%i.service\n", WEB,
                      text);
    advance(w, 2000);
    assert_null(registry_unit(w->registry, "web@1.service"));
    assert_int_equal(newest(w)->state, ROLLOUT_RUNNING);
    assert_int_equal(registry_rollout(registry_unit(w->registry, "large@.service"))->state, ROLLOUT_RUNNING);
    w->refuse_replicas = false;
}

static void a_new_leader_completes_a_large_request(void **state)
{
    struct world w;

    apply_in_two_commands(&w, FIRST);
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, 1000);
    assert_string_not_equal(placed_on(&w, "web@3.service"), "");
    assert_string_equal(placed_on(&w, "large@3.service"), placed_on(&w, "web@3.service"));
    world_done(&w);
}

static void a_later_replica_without_a_machine_fails_the_rollout(void **state)
{
    struct world w;

    apply_in_two_commands(&w, FIRST "MachineMetadata=role=none\n");
    advance(&w, 2000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static void a_lost_machine_does_not_wait_for_a_large_request(void **state)
{
    struct world w;

    running_on_a(&w);
    raise_level(&w);
    w.refuse_replicas = true;
    user_applies_both(&w, "large@.service", PLAIN "[X-Fleet]\nReplicas=1000\n", WEB, FIRST);
    loses_power(&w, "a");
    advance(&w, TTL_MS + BEAT_MS);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_string_equal(placed_on(&w, "large@1.service"), "");
    world_done(&w);
}

static void the_pause_after_a_review_grows_with_the_rollout(void **state)
{
    _cleanup_(name_set_done) struct name_set due = {0};
    struct rollout_view *view;
    struct world w;

    three_replicas(&w, FIRST);
    user_applies(&w, WEB, SECOND);
    view = agenda_find_view(w.scheduler, WEB);
    view->count = 10000;
    agenda_add(w.scheduler, view, w.now_ms);
    agenda_take_due(w.scheduler, &due);
    agenda_add(w.scheduler, view, w.now_ms);
    assert_in_range(agenda_deadline_ms(w.scheduler) - w.now_ms, 80, 100);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_after_the_other),
        cmocka_unit_test(a_failure_pauses),
        cmocka_unit_test(an_update_does_not_tell_the_failure_that_it_replaces),
        cmocka_unit_test(a_global_update_does_not_tell_the_failure_that_it_replaces),
        cmocka_unit_test(a_preparation_that_waits_is_no_earlier_failure),
        cmocka_unit_test(a_failure_goes_back),
        cmocka_unit_test(a_new_leader_goes_on),
        cmocka_unit_test(every_rollout_ends),
        cmocka_unit_test(a_lost_machine_counts),
        cmocka_unit_test(a_lost_leader_is_no_failure_of_the_content),
        cmocka_unit_test(start_first_moves),
        cmocka_unit_test(start_first_survives_a_start_that_fails_late),
        cmocka_unit_test(start_first_keeps_one_old_copy_during_a_drain),
        cmocka_unit_test(what_runs_on_is_kept),
        cmocka_unit_test(start_first_stops_no_follower),
        cmocka_unit_test(the_third_further_start_fails),
        cmocka_unit_test(a_global_unit_is_watched),
        cmocka_unit_test(a_global_unit_rolls_over_machines),
        cmocka_unit_test(a_start_does_not_count_as_a_global_restart),
        cmocka_unit_test(a_replaced_global_restart_stays_held_back),
        cmocka_unit_test(a_held_back_copy_restarts_once),
        cmocka_unit_test(an_updated_copy_makes_up_for_a_missed_restart),
        cmocka_unit_test(a_lost_home_gets_no_unchecked_reservation),
        cmocka_unit_test(a_lost_home_pauses_no_rollout_that_waits_for_its_needs),
        cmocka_unit_test(a_global_unit_fails_on_one_machine_only),
        cmocka_unit_test(a_rollback_makes_a_unit_global_again),
        cmocka_unit_test(units_on_one_machine_are_updated_together),
        cmocka_unit_test(a_failure_stops_both),
        cmocka_unit_test(replicas_that_end_a_tie_keep_their_own_budget),
        cmocka_unit_test(a_failure_that_is_passed_over_does_not_hurry_the_other_unit),
        cmocka_unit_test(a_stopped_unit_proves_nothing),
        cmocka_unit_test(a_rollback_stops_nothing_that_runs),
        cmocka_unit_test(a_flapping_instance_delays_no_end),
        cmocka_unit_test(a_restart_goes_back_to_nothing),
        cmocka_unit_test(a_new_leader_completes_a_large_request),
        cmocka_unit_test(a_lost_machine_does_not_wait_for_a_large_request),
        cmocka_unit_test(a_later_replica_without_a_machine_fails_the_rollout),
        cmocka_unit_test(the_pause_after_a_review_grows_with_the_rollout),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
