/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the host's side of leases: when a unit may be started, and why it was stopped. The agent has one
 * unit "x", no loop, and no systemd. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/ports/surge.h"
#include "fleetd/agent/prepare/phase.h"
#include "fleetd/agent/reconcile.h"

#define LEASE_MS 60000u
#define HASH     "0123456789012345678901234567890123456789"

struct world {
    struct agent agent;
    struct local_unit *unit;
    char file[64];
    uint64_t sequence;
};

static int set_up(void **state)
{
    struct world *w = NEW0(struct world);

    snprintf(w->file, sizeof w->file, "/tmp/test-agent-lease-%d", getpid());
    w->agent.closing = true; /* It has no loop. */
    w->agent.records.fd = -1;
    w->agent.batch = 5;
    agent_lease_init(&w->agent, w->file);
    w->unit = agent_unit_new(&w->agent, "x.service");
    w->unit->desired = AGENT_DESIRED_LAUNCHED;
    w->unit->stop_ms = 1000;
    w->unit->generation = w->unit->record.generation = w->unit->record.asked = 1;
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *stops_file = xasprintf("%s.stops", w->file);

    unlink(stops_file);
    agent_unit_free(&w->agent, w->unit);
    strbuf_done(&w->agent.records.pending);
    agent_lease_done(&w->agent);
    unlink(w->file);
    free(w);
    return 0;
}

static void is_named(struct world *w)
{
    w->unit->named_batch = ++w->agent.batch;
}

static uint64_t beats(struct world *w)
{
    agent_lease_sent(&w->agent, ++w->sequence);
    return w->sequence;
}

static void is_granted(struct world *w, uint64_t sequence)
{
    agent_lease_granted(&w->agent, sequence, LEASE_MS);
}

/* Moves the time forward. */
static void lease_ends(struct world *w)
{
    struct err err;

    lease_page_close(w->agent.lease.page);
    unlink(w->file);
    assert_int_equal(lease_page_open(w->file, true, &w->agent.lease.page, &err), 0);
}

static void state_is(struct world *w, const char *active)
{
    agent_unit_set_states(&w->agent, w->unit, NULL, active, NULL);
    agent_lease_update_unit(&w->agent, w->unit);
}

static bool may_start(struct world *w)
{
    agent_lease_update_unit(&w->agent, w->unit);
    return !w->unit->lease.is_missing;
}

static void test_only_a_lease_asked_for_after_it_was_named_starts_it(void **state)
{
    struct world *w = *state;
    uint64_t early = beats(w), late;

    is_named(w);
    assert_false(may_start(w));
    is_granted(w, early);
    assert_false(may_start(w));
    late = beats(w);
    assert_false(may_start(w));
    is_granted(w, late);
    assert_true(may_start(w));
}

static void test_another_session_has_to_name_it_again(void **state)
{
    struct world *w = *state;

    is_named(w);
    is_granted(w, beats(w));
    assert_true(may_start(w));
    agent_lease_session_lost(&w->agent);
    agent_lease_session_opened(&w->agent, 0);
    assert_false(may_start(w));
    is_granted(w, beats(w)); /* The leader has not sent the unit yet. */
    assert_false(may_start(w));
    is_named(w);
    is_granted(w, beats(w));
    assert_true(may_start(w));
}

static void begin_prepare_phase(struct world *w, uv_loop_t *loop)
{
    assert_int_equal(uv_loop_init(loop), 0);
    w->agent.loop = loop;
    w->agent.open_parts = 2; /* It never finishes closing. */
    w->agent.podman.version = "";
    prepare_start(&w->agent);
}

static void end_prepare_phase(struct world *w)
{
    prepare_close(&w->agent);
    uv_run(w->agent.loop, UV_RUN_NOWAIT);
    assert_int_equal(uv_loop_close(w->agent.loop), 0);
}

/* What the agent does for the lease when an assignment becomes the desired state. */
static void apply(struct agent *agent, const Fleet__ShareUnit *assignment)
{
    agent_find(agent, assignment->name)->named_batch = agent->batch;
}

static Fleet__ShareUnit start_with_preparation(void)
{
    static const char text[] = "[Service]\nExecStart=/x\n[X-Fleet]\nHealthCheck=tcp://localhost:1\n";

    return (Fleet__ShareUnit){.base = PROTOBUF_C_MESSAGE_INIT(&fleet__share_unit__descriptor),
                              .environment = "",
                              .name = "x.service",
                              .hash = HASH,
                              .text = {strlen(text), (uint8_t *)text},
                              .desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED,
                              .generation = 2,
                              .stop_ms = 1000};
}

static void take_generation(struct agent *agent, const Fleet__ShareUnit *assignment)
{
    agent_find(agent, assignment->name)->generation = assignment->generation;
}

static void test_the_run_of_a_timer_is_no_start_to_continue(void **state)
{
    const Fleet__ShareUnit wanted = start_with_preparation();
    struct world *w = *state;
    uv_loop_t loop;

    begin_prepare_phase(w, &loop);
    w->unit->written = revision_get(&w->agent.revisions, NULL, "[Service]\n", strlen("[Service]\n"));
    w->unit->desired = AGENT_DESIRED_UNKNOWN;
    w->unit->generation = 0;
    w->unit->record.kept = true;
    prepare_accept(&w->agent, &wanted, 1, take_generation);
    assert_int_equal(w->unit->generation, 0);
    w->unit->record.launched = true;
    prepare_accept(&w->agent, &wanted, 1, take_generation);
    assert_int_equal(w->unit->generation, 1);
    end_prepare_phase(w);
}

static void test_the_end_of_a_preparation_does_not_name_it(void **state)
{
    const Fleet__ShareUnit wanted = start_with_preparation();
    struct world *w = *state;
    uv_loop_t loop;

    begin_prepare_phase(w, &loop);
    prepare_accept(&w->agent, &wanted, 1, apply);
    agent_lease_session_lost(&w->agent);
    agent_lease_session_opened(&w->agent, 0);
    assert_true(prepare_advance(&w->agent, apply));
    is_granted(w, beats(w)); /* The leader has not sent the unit in this session. */
    assert_false(may_start(w));
    w->agent.batch++;
    prepare_accept(&w->agent, &wanted, 1, apply);
    assert_true(prepare_advance(&w->agent, apply));
    is_granted(w, beats(w));
    assert_true(may_start(w));
    end_prepare_phase(w);
}

static bool surge_copy_serves(struct world *w)
{
    _cleanup_(unit_report_done) struct unit_report report = {.message = FLEET__UNIT_REPORT__INIT};

    surges_advance(&w->agent);
    surge_fill_report(w->unit, &report);
    return report.message.surge != NULL;
}

static void test_a_surge_copy_does_not_serve_for_a_unit_under_a_lease(void **state)
{
    struct world *w = *state;
    struct helper *left = NEW0(struct helper);
    uv_loop_t loop;

    *left = (struct helper){
        .name = xstrdup("fleetd-surge-x.service"), .text = xstrdup(""), .state = HELPER_LEFTOVER};
    strlist_add(&left->tokens, "surge:revision=" HASH);
    DL_APPEND(w->agent.helpers.all, left);
    revision_replace(&w->unit->written, revision_get(&w->agent.revisions, HASH, "", 0));
    w->unit->record.restart = true;
    w->unit->stop_ms = 0;
    begin_prepare_phase(w, &loop);
    assert_true(surge_copy_serves(w));
    w->unit->stop_ms = 1000;
    assert_false(surge_copy_serves(w));
    end_prepare_phase(w);
}

static void test_an_answer_of_an_older_session_grants_nothing(void **state)
{
    struct world *w = *state;
    uint64_t old = beats(w);

    agent_lease_session_lost(&w->agent);
    agent_lease_session_opened(&w->agent, 0);
    is_named(w);
    is_granted(w, old);
    assert_int_equal(lease_page_until_ms(w->agent.lease.page), 0);
}

static void test_a_lease_counts_from_when_the_heartbeat_was_sent(void **state)
{
    struct world *w = *state;
    uint64_t before = now_ms(), sequence = beats(w), until;

    w->agent.lease.sent[sequence % AGENT_HEARTBEATS].sent_ms = before - 1000;
    is_granted(w, sequence);
    until = lease_page_until_ms(w->agent.lease.page);
    assert_int_equal(until, before - 1000 + LEASE_MS);
    sequence = beats(w); /* The answer was late, or fleetd was frozen. */
    w->agent.lease.sent[sequence % AGENT_HEARTBEATS].sent_ms = before - LEASE_MS - 1;
    is_granted(w, sequence);
    assert_int_equal(lease_page_until_ms(w->agent.lease.page), until);
    sequence = beats(w); /* An earlier end changes nothing. */
    agent_lease_granted(&w->agent, sequence, LEASE_MS / 2);
    assert_int_equal(lease_page_until_ms(w->agent.lease.page), until);
}

static void test_an_answer_to_nothing(void **state)
{
    struct world *w = *state;

    is_granted(w, 4711);
    beats(w);
    is_granted(w, w->sequence + AGENT_HEARTBEATS);
    assert_int_equal(lease_page_until_ms(w->agent.lease.page), 0);
}

static void runs_under_a_lease(struct world *w)
{
    is_named(w);
    is_granted(w, beats(w));
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_ACTIVE);
    state_is(w, "active");
    assert_true(w->unit->record.kept);
    assert_false(w->unit->lease.has_ended);
}

static void test_stopped_by_the_end_of_the_lease_it_is_started_again(void **state)
{
    struct world *w = *state;
    struct agent_facts facts;

    runs_under_a_lease(w);
    lease_ends(w);
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_FAILED);
    state_is(w, "deactivating");
    assert_false(w->unit->lease.has_ended);
    state_is(w, "inactive");
    assert_true(w->unit->lease.has_ended && w->unit->lease.is_missing);
    assert_non_null(strstr(w->unit->error.text, "stopped: no contact to the leader"));
    facts = agent_facts(w->unit);
    assert_false(facts.asked || facts.done);
    is_granted(w, beats(w));
    assert_true(may_start(w));
    assert_true(w->unit->lease.has_ended);
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_ACTIVE);
    state_is(w, "active");
    assert_false(w->unit->lease.has_ended);
}

static void fleetd_restarts(struct world *w)
{
    lease_stops_save(&w->agent.lease.stops);
    agent_lease_done(&w->agent);
    w->agent.lease = (struct agent_lease){0};
    w->unit->lease = (struct unit_lease){0};
    agent_lease_init(&w->agent, w->file);
}

static void test_a_stop_is_listed_once_from_the_end_of_the_lease(void **state)
{
    struct world *w = *state;
    const struct lease_stops *stops = &w->agent.lease.stops;
    uint64_t began_wall_ms;

    runs_under_a_lease(w);
    lease_ends(w);
    lease_page_prolong(w->agent.lease.page, now_ms() - 3000);
    state_is(w, "active");
    assert_int_equal(stops->count, 0);
    state_is(w, "deactivating");
    assert_int_equal(stops->count, 1);
    began_wall_ms = stops->items[0].began_wall_ms;
    state_is(w, "inactive");
    fleetd_restarts(w);
    state_is(w, "inactive");
    lease_stops_forget(&w->agent.lease.stops, "x.service", began_wall_ms);
    assert_true(stops->count == 1 && stops->items[0].state == LEASE_STOP_LASTING);
    is_granted(w, beats(w));
    state_is(w, "activating");
    fleetd_restarts(w);
    assert_true(stops->count == 1 && stops->items[0].state == LEASE_STOP_RESUMED);
    assert_in_range(stops->items[0].duration_ms, 3000, LEASE_MS);
    lease_stops_forget(&w->agent.lease.stops, "x.service", began_wall_ms);
    fleetd_restarts(w);
    assert_int_equal(stops->count, 0);
}

/* fleetd was frozen, and the unit has failed over meanwhile. */
static void test_a_stop_is_listed_if_the_unit_has_left(void **state)
{
    struct world *w = *state;
    const struct lease_stops *stops = &w->agent.lease.stops;

    runs_under_a_lease(w);
    lease_ends(w);
    w->unit->desired = AGENT_DESIRED_ABSENT;
    state_is(w, "inactive");
    state_is(w, "inactive");
    assert_true(stops->count == 1 && stops->items[0].state == LEASE_STOP_LEFT);
}

static void test_other_stops_are_not_listed(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    state_is(w, "deactivating");
    state_is(w, "inactive");
    state_is(w, "active");
    w->unit->desired = AGENT_DESIRED_LOADED;
    state_is(w, "inactive");
    lease_ends(w);
    state_is(w, "inactive");
    assert_int_equal(w->agent.lease.stops.count, 0);
}

/* The new lease may arrive before systemd has reported which units the end of the old one has stopped. */
static void test_the_next_lease_comes_early(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    lease_ends(w);
    is_granted(w, beats(w));
    state_is(w, "inactive");
    assert_true(w->unit->lease.has_ended);
    assert_true(may_start(w));
}

static void test_stopped_by_an_operator_it_stays_so(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    state_is(w, "inactive");
    assert_false(w->unit->lease.has_ended || w->unit->record.kept);
    lease_ends(w);
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_FAILED);
    state_is(w, "inactive");
    assert_false(w->unit->lease.has_ended);
}

static void test_fleetd_was_away_while_the_lease_ended(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    lease_ends(w);
    agent_lease_done(&w->agent);
    w->agent.lease = (struct agent_lease){0};
    agent_lease_init(&w->agent, w->file);
    state_is(w, "inactive");
    assert_true(w->unit->lease.has_ended);
}

static void test_the_keeper_fails_while_the_lease_holds(void **state)
{
    struct world *w = *state;

    w->agent.closing = true;
    runs_under_a_lease(w);
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_FAILED);
    assert_int_equal(w->agent.lease.keeper, AGENT_KEEPER_FAILED);
}

/* Another unit was faster: the keeper is running again for it. */
static void test_a_slow_unit_after_the_keeper_has_failed(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    w->agent.lease.keeper = AGENT_KEEPER_ENDED;
    state_is(w, "deactivating");
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_ACTIVE);
    state_is(w, "inactive");
    assert_true(w->unit->lease.has_ended);
}

static void fleetd_is_started_again(struct world *w)
{
    agent_lease_done(&w->agent);
    w->agent.lease = (struct agent_lease){0};
    agent_lease_init(&w->agent, w->file);
}

/* The reason of the stop was missed: it follows from the keeper's present state. */
static void test_the_keeper_failed_while_fleetd_was_away(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    fleetd_is_started_again(w);
    agent_lease_init_keeper_state(&w->agent, ACTIVE_STATE_FAILED);
    assert_int_equal(w->agent.lease.keeper, AGENT_KEEPER_FAILED);
}

static void test_the_lease_ended_and_was_granted_before_fleetd_was_away(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    fleetd_is_started_again(w);
    agent_lease_init_keeper_state(&w->agent, ACTIVE_STATE_DEACTIVATING);
    state_is(w, "inactive");
    assert_true(w->unit->lease.has_ended);
}

static void test_stopped_by_an_operator_while_fleetd_was_away(void **state)
{
    struct world *w = *state;

    runs_under_a_lease(w);
    fleetd_is_started_again(w);
    agent_lease_init_keeper_state(&w->agent, ACTIVE_STATE_INACTIVE); /* No unit needs the keeper any more. */
    state_is(w, "inactive");
    assert_false(w->unit->lease.has_ended || w->unit->record.kept);
}

static void keep_report(const Fleet__UnitReport *report, void *data)
{
    *(Fleet__UnitReport *)data = *report;
}

static void test_what_is_not_known_is_not_said(void **state)
{
    struct world *w = *state;
    Fleet__UnitReport report;

    runs_under_a_lease(w);
    agent_report_unit(&w->agent, w->unit, false, keep_report, &report);
    assert_string_equal(report.active_state, "active");
    w->unit->state.known = false; /* The connection to systemd is lost. */
    agent_report_unit(&w->agent, w->unit, false, keep_report, &report);
    assert_string_equal(report.active_state, "");
}

static void test_stopped_by_the_end_of_the_lease_it_needs_none_any_more(void **state)
{
    struct world *w = *state;
    struct agent_facts facts;

    w->unit->record.launched = true;
    runs_under_a_lease(w);
    lease_ends(w);
    agent_lease_set_keeper_state(&w->agent, ACTIVE_STATE_FAILED);
    state_is(w, "inactive");
    assert_true(w->unit->lease.has_ended);
    w->unit->stop_ms = 0; /* From now on OnDisconnect=keep. */
    agent_lease_update_unit(&w->agent, w->unit);
    facts = agent_facts(w->unit);
    assert_false(facts.asked || facts.done || facts.no_lease);
}

static void test_who_needs_none(void **state)
{
    struct world *w = *state;

    assert_true(agent_wants_lease(&w->agent));
    w->unit->stop_ms = 0;
    assert_false(agent_wants_lease(&w->agent));
    assert_true(may_start(w));
    w->unit->desired =
        AGENT_DESIRED_UNKNOWN; /* The unit was on the host before: its drop-in shows that it needs a lease. */
    w->unit->dropin.stop_ms = 1000;
    assert_true(agent_wants_lease(&w->agent));
}

static void test_between_sessions_a_lease_is_only_extended(void **state)
{
    struct world *w = *state;

    is_granted(w, beats(w));
    agent_lease_session_lost(&w->agent);
    is_named(w);
    agent_lease_granted(&w->agent, beats(w), 3ull * LEASE_MS);
    assert_true(lease_page_until_ms(w->agent.lease.page) > now_ms() + LEASE_MS);
    assert_false(may_start(w));
    lease_ends(w);
    is_granted(w, beats(w));
    assert_int_equal(lease_page_until_ms(w->agent.lease.page), 0);
}

static enum agent_op next_op(const struct world *w)
{
    const struct agent_facts facts = agent_facts(w->unit);

    return agent_plan_unit(&facts);
}

/* As for a unit that is tied to one with FailoverMaxLossSec=. */
static void test_a_lease_comes_and_goes_without_a_new_file(void **state)
{
    struct world *w = *state;

    strcpy(w->unit->hash, HASH);
    revision_replace(&w->unit->written, revision_get(&w->agent.revisions, HASH, "", 0));
    w->unit->state.known = w->unit->link.exists = true;
    w->unit->state.active = ACTIVE_STATE_ACTIVE;
    w->unit->dropin.stop_ms = 1000;
    assert_int_not_equal(next_op(w), AGENT_OP_WRITE);
    w->unit->stop_ms = 0;
    assert_int_equal(next_op(w), AGENT_OP_WRITE);

    w->unit->desired = AGENT_DESIRED_LOADED;
    w->unit->dropin.stop_ms = 0;
    w->unit->stop_ms = 1000;
    w->unit->state.load = LOAD_STATE_LOADED;
    w->unit->update.spares_run = true;
    assert_int_equal(next_op(w), AGENT_OP_NONE); /* Its timer has begun a run. */
    w->unit->state.active = ACTIVE_STATE_INACTIVE;
    assert_int_equal(next_op(w), AGENT_OP_WRITE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_only_a_lease_asked_for_after_it_was_named_starts_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_another_session_has_to_name_it_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_end_of_a_preparation_does_not_name_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_run_of_a_timer_is_no_start_to_continue, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_surge_copy_does_not_serve_for_a_unit_under_a_lease, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_an_answer_of_an_older_session_grants_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_lease_counts_from_when_the_heartbeat_was_sent, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_an_answer_to_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_stopped_by_the_end_of_the_lease_it_is_started_again, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_stop_is_listed_once_from_the_end_of_the_lease, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_stop_is_listed_if_the_unit_has_left, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_other_stops_are_not_listed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_next_lease_comes_early, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_stopped_by_an_operator_it_stays_so, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_fleetd_was_away_while_the_lease_ended, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_keeper_fails_while_the_lease_holds, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_slow_unit_after_the_keeper_has_failed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_keeper_failed_while_fleetd_was_away, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_lease_ended_and_was_granted_before_fleetd_was_away, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_stopped_by_an_operator_while_fleetd_was_away, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_is_not_known_is_not_said, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_stopped_by_the_end_of_the_lease_it_needs_none_any_more, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_lease_comes_and_goes_without_a_new_file, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_who_needs_none, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_between_sessions_a_lease_is_only_extended, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
