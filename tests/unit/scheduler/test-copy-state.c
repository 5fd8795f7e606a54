/* SPDX-License-Identifier: Apache-2.0 */
/* The truth table of copy_state.h, for all combinations of systemd's words. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/reboots/instances.h"
#include "fleetd/scheduler/rollouts/instance_watch.h"
#include "tests/unit/support/scheduler-world.h"
#include "units/quadlet/quadlet.h"

static const struct row {
    const char *active;
    enum copy_phase phase;
    bool serves, is_up, may_run;
    enum unit_outcome after_done, after_failure; /* Of a launched unit, by the result of its start job. */
} rows[] = {
    {"inactive", PHASE_STOPPED, false, false, false, OUTCOME_FINISHED, OUTCOME_FAILED},
    {"activating", PHASE_STARTING, false, true, true, OUTCOME_WAITING, OUTCOME_FAILED},
    {"active", PHASE_SERVING, true, true, true, OUTCOME_ACTIVE, OUTCOME_ACTIVE},
    {"reloading", PHASE_SERVING, true, true, true, OUTCOME_ACTIVE, OUTCOME_ACTIVE},
    {"refreshing", PHASE_SERVING, true, true, true, OUTCOME_ACTIVE, OUTCOME_ACTIVE},
    {"deactivating", PHASE_STOPPING, false, false, true, OUTCOME_WAITING, OUTCOME_FAILED},
    {"failed", PHASE_FAILED, false, false, false, OUTCOME_FAILED, OUTCOME_FAILED},
    {"maintenance", PHASE_UNKNOWN, false, false, true, OUTCOME_WAITING, OUTCOME_FAILED},
    {"", PHASE_UNKNOWN, false, false, true, OUTCOME_WAITING, OUTCOME_FAILED},
};

static struct registry_unit service(enum unit_state desired)
{
    static struct requirements none;

    return (struct registry_unit){
        .name = (char *)"x.service", .requirements = &none, .desired = desired, .generation = 5};
}

static void check_case(const struct row *row, const char *sub, const char *result, bool is_launched)
{
    const struct registry_unit launched = service(UNIT_STATE_LAUNCHED), loaded = service(UNIT_STATE_LOADED);
    const bool is_done = streq(result, "done"), has_failed = is_launched && streq(row->active, "failed");
    _cleanup_(report_done) struct scheduler_report report = {0};
    Fleet__UnitReport message = FLEET__UNIT_REPORT__INIT;

    message.active_state = (char *)row->active;
    message.sub_state = (char *)sub;
    message.result = (char *)result;
    message.launched = is_launched;
    report_set(&report, &message);

    assert_int_equal(copy_phase(&report), row->phase);
    assert_int_equal(copy_serves(&report), row->serves);
    assert_int_equal(copy_is_up(&report), row->is_up);
    assert_int_equal(copy_may_run(&report), row->may_run);
    assert_int_equal(copy_is_down(&report), !row->may_run);
    assert_int_equal(copy_is_launched(&report), is_launched);
    assert_int_equal(copy_is_steady(&report), streq(row->active, "active") && !streq(sub, "exited"));
    assert_int_equal(copy_awaits_restart(&report), str_has_prefix(sub, "auto-restart"));
    assert_int_equal(copy_has_failed(&report), has_failed);
    assert_int_equal(copy_is_failing(&report), has_failed || (is_launched && streq(sub, "auto-restart")));
    assert_int_equal(copy_outcome(&report, &loaded), is_done ? OUTCOME_LOADED : OUTCOME_FAILED);
    assert_int_equal(copy_outcome(&report, &launched), is_done                  ? row->after_done
                                                       : streq(result, "error") ? OUTCOME_FAILED
                                                                                : row->after_failure);
    assert_int_equal(copy_has_ended(&report, &launched), is_done && streq(row->active, "inactive"));
    assert_false(copy_changes_phase(&report, &message));
    assert_false(copy_has_crashed(&report, &message));
}

static void test_all_states(void **state)
{
    static const char *const subs[] = {"",
                                       "running",
                                       "exited",
                                       "failed",
                                       "auto-restart",
                                       "auto-restart-queued",
                                       "failed-before-auto-restart"};
    static const char *const results[] = {"", "done", "failed", "timeout", "canceled", "error", "dependency"};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        for (size_t j = 0; j < ARRAY_SIZE(subs); j++)
            for (size_t k = 0; k < ARRAY_SIZE(results); k++) {
                check_case(&rows[i], subs[j], results[k], false);
                check_case(&rows[i], subs[j], results[k], true);
            }
}

static void test_no_report(void **state)
{
    const struct registry_unit unit = service(UNIT_STATE_LAUNCHED);

    assert_int_equal(copy_phase(NULL), PHASE_UNREPORTED);
    assert_int_equal(copy_result(NULL), JOB_RESULT_NONE);
    assert_int_equal(copy_outcome(NULL, &unit), OUTCOME_WAITING);
    assert_false(copy_serves(NULL) || copy_is_up(NULL) || copy_may_run(NULL) || copy_is_down(NULL));
    assert_false(copy_is_launched(NULL) || copy_is_steady(NULL) || copy_has_run(NULL) ||
                 copy_is_masked(NULL));
    assert_false(copy_awaits_restart(NULL) || copy_has_failed(NULL) || copy_is_failing(NULL));
    assert_false(copy_has_reached(NULL, 0) || copy_is_at(NULL, 0) || copy_is_behind(NULL, 1));
    assert_false(copy_was_started_for(NULL, 0) || copy_defers(NULL, 0) || copy_has_ended(NULL, &unit));
    assert_false(copy_lacks_restart(NULL, &unit) || copy_is_current(NULL, &unit, 0));
}

static void test_generations(void **state)
{
    struct scheduler_report report = {.parsed_active = ACTIVE_STATE_ACTIVE,
                                      .parsed_result = JOB_RESULT_DONE,
                                      .generation = 5,
                                      .asked = 4,
                                      .details = &(struct report_details){.deferred = 6}};
    struct registry_unit unit = service(UNIT_STATE_LAUNCHED);

    for (uint64_t generation = 3; generation <= 7; generation++) {
        assert_int_equal(copy_has_reached(&report, generation), generation <= 5);
        assert_int_equal(copy_is_at(&report, generation), generation == 5);
        assert_int_equal(copy_is_behind(&report, generation), generation > 5);
        assert_int_equal(copy_was_started_for(&report, generation), generation <= 4);
        assert_int_equal(copy_defers(&report, generation), generation <= 6);
        assert_int_equal(copy_is_current(&report, &unit, generation), generation <= 5);
        assert_int_equal(copy_outcome_for(&report, &unit, generation),
                         generation <= 5 ? OUTCOME_ACTIVE : OUTCOME_WAITING);
    }
    unit.restart = 5;
    assert_false(copy_is_current(&report, &unit, 5));
    report.parsed_result = JOB_RESULT_ERROR; /* The machine has tried the restart. */
    assert_true(copy_is_current(&report, &unit, 5));
}

/* Also fails for a new field of the message that the leader does not keep. */
static void test_each_field_changes_a_report(void **state)
{
    /* These say which stored report to replace or remove. The last one explains a change of 'run', and
     * becomes an event. */
    static const char *const not_kept[] = {"name", "gone", "after_share", "restarted_outside"};
    const Fleet__UnitReport empty = FLEET__UNIT_REPORT__INIT;

    for (size_t i = 0; i < fleet__unit_report__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &fleet__unit_report__descriptor.fields[i];
        _cleanup_(report_done) struct scheduler_report report = {0};
        Fleet__UnitReport message = empty;
        char *value = (char *)&message + field->offset;
        const char *text = "x";

        if (field->type == PROTOBUF_C_TYPE_MESSAGE || STR_INDEX(not_kept, field->name) >= 0)
            continue;
        if (field->type == PROTOBUF_C_TYPE_STRING)
            memcpy(value, &text, sizeof text);
        else
            *value = 1;
        report_set(&report, &empty);
        if (report_equals(&report, &message))
            fail_msg("a change of %s is ignored", field->name);
        report_set(&report, &message);
        assert_true(report_equals(&report, &message));
        assert_false(report_equals(&report, &empty));
    }
}

/* For reboots, for rollouts that start first, and for the budget of moves. */
static void test_a_reloading_copy_serves_for_all(void **state)
{
    const struct registry_unit *unit;
    const struct host *host;
    struct world w;
    uint64_t due_ms;

    running_on_a(&w);
    reports(&w, "a", "x.service", "reloading");
    unit = registry_unit(w.registry, "x.service");
    host = host_find(w.scheduler->hosts, unit->target);
    assert_true(reboot_spares(w.scheduler, host, unit, HORIZON_DRAINING));
    assert_true(instance_runs(w.scheduler, unit));
    assert_int_equal(scheduler_unit_fate(w.scheduler, host, unit, unit->generation, &due_ms), FATE_GOOD);
    world_done(&w);
}

static void test_late_and_finished_containers(void **state)
{
    static const struct {
        const char *active, *sub, *result;
        unsigned restarts;
        bool is_late, has_finished;
    } cases[] = {
        {"activating", "start", "timeout", 0, true, false},
        {"activating", "start-post", "timeout", 0, true, false},
        {"activating", "start", "done", 0, false, false},
        {"activating", "start", "failed", 1, false, false},
        {"activating", "auto-restart", "timeout", 0, false, false}, /* An older host has killed it. */
        {"activating", "start", "timeout", 1, false, false},
        {"failed", "failed", "timeout", 0, false, false},
        {"active", "running", "timeout", 0, false, false},
        {"active", "exited", "done", 0, false, true},
        {"inactive", "dead", "done", 0, false, false},
    };
    struct requirements rules = {.quadlet = &(struct quadlet){0}};
    const struct registry_unit plain = service(UNIT_STATE_LAUNCHED), container = {.requirements = &rules};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(report_done) struct scheduler_report report = {0};
        Fleet__UnitReport message = FLEET__UNIT_REPORT__INIT;

        message.active_state = (char *)cases[i].active;
        message.sub_state = (char *)cases[i].sub;
        message.result = (char *)cases[i].result;
        message.restarts = cases[i].restarts;
        report_set(&report, &message);
        assert_int_equal(copy_is_late(&report, &container), cases[i].is_late);
        assert_int_equal(copy_has_finished(&report, &container), cases[i].has_finished);
        assert_false(copy_is_late(&report, &plain) || copy_has_finished(&report, &plain));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_states),
        cmocka_unit_test(test_no_report),
        cmocka_unit_test(test_late_and_finished_containers),
        cmocka_unit_test(test_generations),
        cmocka_unit_test(test_each_field_changes_a_report),
        cmocka_unit_test(test_a_reloading_copy_serves_for_all),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
