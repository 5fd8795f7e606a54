/* SPDX-License-Identifier: Apache-2.0 */
/* A restart needs two calls to systemd: one reads the present run, one restarts. Tests changes between
 * them. The agent has one unit "x", no loop, and no systemd. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/plan.h"
#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/prepare/tokens.h"
#include "fleetd/agent/reconcile.h"
#include "fleetd/agent/systemd/bus.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "fleetd/agent/systemd/jobs.h"
#include "fleetd/agent/systemd/link.h"
#include "fleetd/agent/systemd/unload.h"

struct world {
    struct agent agent;
    struct local_unit *unit;
};

/* There is no bus: every request is lost. */
void bus_fail(struct bus *bus, const char *why)
{
}

/* The unit runs an older content. That of generation 2 is written and loaded. */
static int set_up(void **state)
{
    struct world *w = NEW0(struct world);

    w->agent.closing = true; /* It has no loop. */
    w->agent.records.fd = -1;
    w->unit = agent_unit_new(&w->agent, "x.service");
    w->unit->desired = AGENT_DESIRED_LAUNCHED;
    w->unit->generation = 2;
    w->unit->state.known = w->unit->link.exists = true;
    w->unit->link.stale = AGENT_STALE_NO;
    agent_unit_set_states(&w->agent, w->unit, "loaded", NULL, NULL);
    agent_unit_set_states(&w->agent, w->unit, NULL, "active", NULL);
    strcpy(w->unit->hash, "second");
    revision_replace(&w->unit->written, revision_get(&w->agent.revisions, "second", "", 0));
    strcpy(w->unit->record.hash, "second");
    w->unit->record.generation = w->unit->record.asked = 1;
    w->unit->record.restart = true;
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    agent_unit_free(&w->agent, w->unit);
    strbuf_done(&w->agent.records.pending);
    free(w);
    return 0;
}

static void test_nothing_has_changed(void **state)
{
    struct world *w = *state;

    assert_true(agent_unit_restarts_now(w->unit));
}

static void test_it_has_ended_by_itself(void **state)
{
    struct world *w = *state;

    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    assert_true(agent_unit_restarts_now(w->unit));
}

static void test_other_content_has_come(void **state)
{
    struct world *w = *state;

    w->unit->generation = 3;
    strcpy(w->unit->hash, "third");
    assert_false(agent_unit_restarts_now(w->unit)); /* The file still has the second content. */
    revision_replace(&w->unit->written, revision_get(&w->agent.revisions, "third", "", 0));
    w->unit->link.stale = AGENT_STALE_YES;
    assert_false(agent_unit_restarts_now(w->unit)); /* systemd has it loaded. */
    w->unit->link.stale = AGENT_STALE_NO;
    assert_true(agent_unit_restarts_now(w->unit)); /* systemd's content is outdated. */
}

static void test_the_same_content_for_another_generation(void **state)
{
    struct world *w = *state;

    w->unit->generation = 3;
    assert_true(agent_unit_restarts_now(w->unit));
}

static void test_it_is_not_wanted_any_more(void **state)
{
    struct world *w = *state;

    w->unit->desired = AGENT_DESIRED_ABSENT;
    assert_false(agent_unit_restarts_now(w->unit));
    w->unit->desired = AGENT_DESIRED_LOADED;
    assert_false(agent_unit_restarts_now(w->unit));
}

static void test_its_lease_has_ended(void **state)
{
    struct world *w = *state;

    w->unit->lease.is_missing = true;
    assert_false(agent_unit_restarts_now(w->unit));
}

static void test_it_is_outdated_no_more(void **state)
{
    struct world *w = *state;

    w->unit->record.restart = false;
    assert_false(agent_unit_restarts_now(w->unit));
}

/* The unit was not wanted here for a while: it was stopped, but not removed yet. */
static void test_what_we_have_stopped_is_started_again(void **state)
{
    struct world *w = *state;
    struct agent_facts facts;

    w->unit->generation = w->unit->record.generation = w->unit->record.asked = 2;
    w->unit->record.restart = false;
    strcpy(w->unit->record.result, "done");
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    w->unit->record.launched = true; /* An operator has stopped it. */
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_NONE);
    w->unit->record.launched = false; /* The agent has stopped it. */
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_START);
}

static enum agent_op next(const struct world *w)
{
    struct agent_facts facts;

    facts = agent_facts(w->unit);
    return agent_plan_unit(&facts);
}

/* systemd starts the unit for the first time, and fleetd is stopped before it has the answer. The next fleetd
 * finds the unit running. */
static void test_a_restart_is_requested_during_the_first_start(void **state)
{
    struct world *w = *state;

    w->unit->record.generation = w->unit->record.asked = 0;
    w->unit->record.restart = false;
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    assert_int_equal(next(w), AGENT_OP_START);
    systemd_start_unit(&w->agent, w->unit);
    w->unit->work.busy = false;
    assert_int_equal(next(w), AGENT_OP_START); /* If the request was lost, too. */
    agent_unit_set_states(&w->agent, w->unit, NULL, "active", NULL);
    w->unit->restart = 1;
    assert_int_equal(next(w), AGENT_OP_SETTLE); /* The unit was started after that restart was requested. */
    w->unit->generation = w->unit->restart = 3;
    assert_int_equal(next(w), AGENT_OP_RESTART);
}

/* The agent has stopped the unit for its second content, and systemd has unloaded it. */
static void test_what_is_halfway_is_started_also_without_a_leader(void **state)
{
    struct world *w = *state;

    w->unit->record.halfway = true;
    w->unit->record.restarting = 2;
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    assert_int_equal(next(w), AGENT_OP_START);
    w->unit->desired = AGENT_DESIRED_UNKNOWN; /* A new fleetd. */
    w->unit->generation = 0;
    w->unit->hash[0] = '\0';
    assert_int_equal(next(w), AGENT_OP_START);
    w->unit->record.halfway = false;
    assert_int_equal(next(w), AGENT_OP_NONE);
}

static void test_what_is_halfway_is_not_started_if_it_is_not_wanted(void **state)
{
    struct world *w = *state;

    w->unit->record.halfway = true;
    w->unit->record.restarting = 2;
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    agent_unit_leave_stopped(&w->agent, w->unit);
    w->unit->desired = AGENT_DESIRED_UNKNOWN;
    assert_int_equal(next(w), AGENT_OP_NONE);
    w->unit->desired = AGENT_DESIRED_LAUNCHED; /* Wanted after all. */
    assert_int_equal(next(w), AGENT_OP_START);
    assert_int_equal(w->unit->record.restarting, 0); /* The stop was no restart. */
}

/* The unit was stopped for its new content, and systemd was reloaded for that. Then fleetd ends, and has
 * systemd start the unit. */
static void test_what_fleetd_starts_at_its_end_is_not_restarted(void **state)
{
    struct world *w = *state;

    w->agent.attached = true;
    w->unit->record.halfway = true;
    strcpy(w->unit->job.ending_invocation, "old");
    systemd_start_halfway(&w->agent);
    assert_false(w->unit->record.start_sent); /* The unit is active, but the agent did not start it. */
    assert_string_equal(w->unit->record.invocation, "");
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);

    w->unit->link.stale = AGENT_STALE_UNKNOWN; /* Before the reload, the older content may start. */
    strcpy(w->unit->record.invocation, "old");
    systemd_start_halfway(&w->agent);
    assert_false(w->unit->record.start_sent);
    assert_string_equal(w->unit->record.invocation, "");

    w->unit->link.stale = AGENT_STALE_YES; /* systemd does not confirm the reload. */
    w->agent.reload_asked = w->unit->work.busy = true;
    systemd_start_halfway(&w->agent);
    assert_false(w->unit->record.start_sent);

    w->unit->link.stale = AGENT_STALE_NO;
    systemd_start_halfway(&w->agent);
    assert_true(w->unit->record.start_sent);
}

/* The session needs the states of all units: a unit with a retry pause of a minute must not delay it. */
static void test_a_pause_does_not_hide_its_state(void **state)
{
    struct world *w = *state;
    struct agent_facts facts;

    w->unit->work.retry_at_ms = 1;
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_NONE);
    agent_check_all(&w->agent); /* Like after a reload. */
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_CHECK);
    w->unit->state.outdated = false; /* systemd was asked, and has not answered: this is repeated later. */
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_NONE);
}

/* The first link has failed, which is the result of the generation. The second one has succeeded. */
static void test_a_loaded_unit_recovers_from_an_error(void **state)
{
    struct world *w = *state;
    struct agent_facts facts;

    w->unit->desired = AGENT_DESIRED_LOADED;
    w->unit->record.generation = w->unit->generation;
    strcpy(w->unit->record.result, "error");
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_SETTLE);
    agent_unit_set_states(&w->agent, w->unit, "bad-setting", NULL,
                          NULL); /* Another attempt would fail again. */
    facts = agent_facts(w->unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_NONE);
}

static void test_a_service_is_removed_after_its_timer_has_stopped(void **state)
{
    struct world *w = *state;
    struct local_unit *timer = agent_unit_new(&w->agent, "x.timer");

    timer->desired = w->unit->desired = AGENT_DESIRED_ABSENT;
    timer->state.known = true;
    timer->timer.starts = xstrdup("x.service");
    DL_APPEND2(w->agent.timers, timer, timer.prev, timer.next);
    revision_replace(&timer->written, revision_get(&w->agent.revisions, "first", "", 0));
    agent_unit_set_states(&w->agent, timer, NULL, "active", NULL);
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    systemd_remove_units(&w->agent, &w->unit, 1);
    assert_false(w->agent.removing);
    agent_unit_set_states(&w->agent, timer, NULL, "inactive", NULL);
    systemd_remove_units(&w->agent, &w->unit, 1);
    assert_true(w->agent.removing);
    agent_unit_free(&w->agent, timer);
}

static void note_gone(const Fleet__UnitReport *report, void *data)
{
    *(bool *)data = report->gone;
}

/* As in the full report that opens a session, which waits for nothing. */
static bool is_reported_as_gone(struct world *w)
{
    bool is_gone = false;

    agent_report_unit(&w->agent, w->unit, false, note_gone, &is_gone);
    return is_gone;
}

/* The leader takes the report of a placeholder for the end of the service, and lets another machine run it.
 */
static void test_a_replaced_service_is_gone_when_no_run_can_begin(void **state)
{
    static const struct {
        const char *active;
        enum agent_stale stale;
        bool may_run, is_known, is_busy, is_gone;
    } rows[] = {
        {"inactive", AGENT_STALE_NO, true, true, false, true},
        {"failed", AGENT_STALE_NO, true, true, false, true},
        {"inactive", AGENT_STALE_YES, true, true, false, false},
        {"inactive", AGENT_STALE_UNKNOWN, true, true, false, false},
        {"inactive", AGENT_STALE_NO, true, true, true, false},
        {"inactive", AGENT_STALE_NO, true, false, false, false},
        {"activating", AGENT_STALE_NO, true, true, false, false},
        {"deactivating", AGENT_STALE_NO, true, true, false, false},
        /* What has gone, or was never here, does not come back because systemd does not answer. */
        {"inactive", AGENT_STALE_UNKNOWN, false, false, true, true},
    };
    struct world *w = *state;

    assert_true(placeholder_review(w->unit));
    assert_false(is_reported_as_gone(w));
    snprintf(w->unit->hash, sizeof w->unit->hash, "%s", placeholder_assignment("x.service").hash);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        agent_unit_set_states(&w->agent, w->unit, NULL, rows[i].active, NULL);
        w->unit->may_run = rows[i].may_run;
        w->unit->state.known = rows[i].is_known;
        w->unit->link.stale = rows[i].stale;
        w->unit->work.busy = rows[i].is_busy;
        assert_int_equal(placeholder_review(w->unit), rows[i].is_gone);
        assert_int_equal(is_reported_as_gone(w), rows[i].is_gone);
    }
}

/* A timer has started the earlier file just before the reload, and then fleetd was killed. */
static void test_a_run_keeps_the_files_of_an_earlier_revision(void **state)
{
    struct world *w = *state;

    w->unit->record.restart = false;
    strlist_add(&w->unit->retired.tokens, "files:first");
    agent_unit_prepared(&w->agent, w->unit);
    strlist_done(&w->unit->retired.tokens); /* The next fleetd has only the record. */
    w->unit->retired.is_unknown = true;
    agent_unit_set_states(&w->agent, w->unit, NULL, "activating", NULL);
    prepare_review_tokens(&w->agent, w->unit);
    assert_false(w->agent.prepare.collect_due);
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    prepare_review_tokens(&w->agent, w->unit);
    assert_true(w->agent.prepare.collect_due);
    assert_false(w->unit->record.earlier_run);
}

/* The last fleetd was killed after it had recorded the start, and before the note of the run was written. */
static void test_a_failed_run_that_nobody_has_told_is_told(void **state)
{
    struct world *w = *state;
    struct local_unit *unit = w->unit;
    struct agent_facts facts;

    unit->is_job = unit->record.launched = true;
    unit->record.restart = false;
    unit->record.generation = unit->record.asked = unit->generation;
    unit->watch = NEW0(struct run_watch);
    strcpy(unit->record.result, "failed");
    agent_unit_set_states(&w->agent, unit, NULL, "failed", NULL);
    facts = agent_facts(unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_SETTLE);
    unit->job.type = AGENT_JOB_STOP; /* Its end is yet to tell how the run ended. */
    facts = agent_facts(unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_NONE);
    unit->job.type = AGENT_JOB_NONE;
    unit->watch->has_ended = true;
    facts = agent_facts(unit);
    assert_int_equal(agent_plan_unit(&facts), AGENT_OP_NONE);
}

static void test_only_the_error_of_a_later_failure_ends_with_it(void **state)
{
    struct world *w = *state;

    agent_unit_set_error(&w->agent, w->unit, "any text");
    w->unit->error.kind = AGENT_ERROR_AFTER_START;
    agent_unit_check_recovery(&w->agent, w->unit);
    assert_null(w->unit->error.text);

    agent_unit_set_error(&w->agent, w->unit, "any text");
    w->unit->error.kind = AGENT_ERROR_AFTER_START;
    agent_unit_set_error(&w->agent, w->unit, "another error");
    agent_unit_check_recovery(&w->agent, w->unit);
    assert_string_equal(w->unit->error.text, "another error");
}

/* While a search is pending, failure_reason_ask() begins no other one. */
static void test_a_new_error_does_not_wait_for_the_reason_of_the_last_one(void **state)
{
    struct world *w = *state;

    w->agent.why_works = true; /* So no thread starts. */
    agent_unit_set_error(&w->agent, w->unit, "first error");
    failure_reason_ask(&w->agent, w->unit, 0);
    agent_unit_set_error(&w->agent, w->unit, "first error");
    assert_true(w->unit->error.is_pending);
    agent_unit_set_error(&w->agent, w->unit, "second error");
    assert_false(w->unit->error.is_pending);
    failure_reason_drop(&w->agent);
}

static void test_only_a_wait_without_an_end_is_reported_as_an_error(void **state)
{
    Fleet__ShareUnit assignment = {.generation = 2};
    struct preparation p = {.assignment = &assignment, .progress = "waiting", .unlimited = true};
    const struct local_unit unit = {.pending = &p};
    Fleet__UnitReport endless = FLEET__UNIT_REPORT__INIT, timed = FLEET__UNIT_REPORT__INIT;

    prepare_fill_report(&unit, &endless);
    assert_string_equal(endless.error, "waiting");
    p.wake_ms = 10000; /* The watch of a surge copy ends by itself. */
    prepare_fill_report(&unit, &timed);
    assert_string_equal(timed.preparing, "waiting");
    assert_string_equal(timed.error, "");
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_only_the_error_of_a_later_failure_ends_with_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_new_error_does_not_wait_for_the_reason_of_the_last_one, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_nothing_has_changed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_it_has_ended_by_itself, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_other_content_has_come, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_same_content_for_another_generation, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_it_is_not_wanted_any_more, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_its_lease_has_ended, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_it_is_outdated_no_more, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_we_have_stopped_is_started_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_restart_is_requested_during_the_first_start, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_what_is_halfway_is_started_also_without_a_leader, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_what_is_halfway_is_not_started_if_it_is_not_wanted, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_what_fleetd_starts_at_its_end_is_not_restarted, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_pause_does_not_hide_its_state, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_run_keeps_the_files_of_an_earlier_revision, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_service_is_removed_after_its_timer_has_stopped, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_replaced_service_is_gone_when_no_run_can_begin, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_loaded_unit_recovers_from_an_error, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_failed_run_that_nobody_has_told_is_told, set_up, tear_down),
        cmocka_unit_test(test_only_a_wait_without_an_end_is_reported_as_an_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
