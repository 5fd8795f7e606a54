/* SPDX-License-Identifier: Apache-2.0 */
/* Which units ExpireSec= and RemoveAfterSec= destroy, and when. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/expiry.h"

#define ID_A     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define HOUR     (3600 * UINT64_C(1000))
#define START    (500000 * HOUR) /* The wall clock when the monotonic one is 0. */
#define LAUNCHED FLEET__DESIRED_STATE__DESIRED_LAUNCHED

struct world {
    struct registry *registry;
    struct expiry *expiry;
    uint64_t now_ms;
    uint64_t ahead_ms; /* The wall clock is wrong by so much. */
};

static uint64_t wall(const struct world *w)
{
    return START + w->now_ms + w->ahead_ms;
}

static void apply(struct world *w, Fleet__Command *command)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    struct registry_changes changes;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = wall(w);
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    assert_int_equal(registry_apply(w->registry, bytes, size)->status, 0);
    registry_changes_take(w->registry, &changes);
    expiry_changed(w->expiry, &changes);
    registry_changes_done(&changes);
}

static int setup(void **state)
{
    struct world *w = NEW0(struct world);
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    w->registry = registry_new();
    w->expiry = expiry_new(w->registry);
    expiry_begin(w->expiry, wall(w), w->now_ms);
    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    apply(w, &command);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;

    expiry_free(w->expiry);
    registry_free(w->registry);
    free(w);
    return 0;
}

static void change(struct world *w, Fleet__UnitChange *item)
{
    Fleet__UnitChange *list[] = {item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    apply(w, &command);
}

/* 'replicas': of a template. */
static void start(struct world *w, const char *name, const char *options, unsigned replicas)
{
    _cleanup_(freep) char *text = xasprintf("[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes\n%s", options);
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT;

    item.name = (char *)name;
    item.has_text = true;
    item.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    item.desired = LAUNCHED;
    item.file_replicas = replicas > 0 ? replicas + 1 : 0;
    change(w, &item);
}

static void again(struct world *w, const char *name)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT;

    item.name = (char *)name;
    item.desired = LAUNCHED;
    item.again = true;
    change(w, &item);
}

static void finish(struct world *w, const char *name)
{
    const struct registry_unit *unit = registry_unit(w->registry, name);
    Fleet__Run run = FLEET__RUN__INIT, *list[] = {&run};
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    run.unit = (char *)name;
    run.machine_id = (char *)ID_A;
    run.invocation = (ProtobufCBinaryData){.len = INVOCATION_SIZE, .data = (uint8_t *)"0123456789abcdef"};
    run.result = FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED;
    run.hash = (char *)unit->content->hash;
    run.generation = unit->generation;
    run.final = true;
    body.runs = list;
    body.n_runs = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &body;
    apply(w, &command);
}

/* Asserts which units go now, as "name: reason; name: reason; ". */
static void assert_goes(struct world *w, const char *units)
{
    struct strbuf said = {0};
    size_t count;
    struct expired_unit *due = expiry_due(w->expiry, wall(w), w->now_ms, 10, &count);

    strbuf_add(&said, "");
    for (size_t i = 0; i < count; i++)
        strbuf_addf(&said, "%s: %s; ", due[i].name, due[i].reason);
    assert_string_equal(said.text, units);
    expired_units_free(due, count);
    strbuf_done(&said);
}

static void test_expire(void **state)
{
    struct world *w = *state;

    start(w, "a.service", "ExpireSec=1h\n", 0);
    start(w, "b.service", "", 0);
    w->now_ms = HOUR - 1;
    assert_goes(w, "");
    again(w, "a.service"); /* The first start counts. */
    w->now_ms = HOUR;
    assert_goes(w, "a.service: ExpireSec=1h has elapsed since its first start; ");
}

static void test_remove_after(void **state)
{
    struct world *w = *state;

    start(w, "a.service", "RemoveAfterSec=10min\n", 0);
    start(w, "b.service", "RemoveAfterSec=0\n", 0);
    w->now_ms = HOUR;
    assert_goes(w, "");
    finish(w, "a.service");
    assert_goes(w, "");
    w->now_ms += 600 * 1000;
    again(w, "a.service"); /* It runs once more. */
    assert_goes(w, "");
    finish(w, "a.service");
    w->now_ms += 600 * 1000;
    assert_goes(w, "a.service: RemoveAfterSec=10min has elapsed since its run ended (succeeded); ");
    finish(w, "b.service");
    start(w, "a.service", "RemoveAfterSec=20min\n", 0);
    assert_goes(w, "b.service: RemoveAfterSec=0 has elapsed since its run ended (succeeded); ");
}

/* A replica that went alone would come back, and run again. */
static void test_replicas(void **state)
{
    struct world *w = *state;

    start(w, "a@.service", "RemoveAfterSec=1h\nReplicas=2\n", 2);
    assert_non_null(registry_unit(w->registry, "a@2.service"));
    finish(w, "a@1.service");
    w->now_ms = 2 * HOUR;
    assert_goes(w, "");
    finish(w, "a@2.service");
    assert_goes(w, "");
    w->now_ms = 3 * HOUR;
    assert_goes(w, "a@.service: RemoveAfterSec=1h has elapsed since its run ended (succeeded); ");
}

static void test_many(void **state)
{
    struct world *w = *state;
    size_t count, all = 0;

    for (unsigned i = 0; i < 100; i++) {
        _cleanup_(freep) char *name = xasprintf("a%u.service", i),
                              *options = xasprintf("ExpireSec=%umin\n", (i * 37) % 100 + 1);

        start(w, name, options, 0);
    }
    for (unsigned minute = 1; minute <= 100; minute++) {
        struct expired_unit *due;

        w->now_ms = minute * 60 * UINT64_C(1000);
        due = expiry_due(w->expiry, wall(w), w->now_ms, 10, &count);
        assert_int_equal(count, 1);
        all += count;
        Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT;
        item.name = due[0].name;
        item.destroy = true;
        item.if_generation = due[0].generation;
        change(w, &item);
        expired_units_free(due, count);
    }
    assert_int_equal(all, 100);
}

static void test_a_clock_that_jumps(void **state)
{
    struct world *w = *state;

    start(w, "a.service", "ExpireSec=30d\n", 0);
    w->ahead_ms = 10000 * HOUR;
    assert_goes(w, "");
    w->now_ms = HOUR / 2;
    assert_goes(w, "");
    w->ahead_ms = 0; /* Somebody has set it right. */
    assert_goes(w, "");
    w->ahead_ms = 10000 * HOUR;
    w->now_ms = HOUR;
    assert_goes(w, "");
    w->now_ms = 2 * HOUR; /* It is still so: the other time was wrong. */
    assert_goes(w, "a.service: ExpireSec=30d has elapsed since its first start; ");
}

static void test_a_new_leader_with_a_wrong_clock(void **state)
{
    struct world *w = *state;

    start(w, "a.service", "ExpireSec=30d\n", 0);
    w->ahead_ms = 10000 * HOUR;
    expiry_begin(w->expiry, wall(w), w->now_ms);
    assert_goes(w, "");
    w->now_ms = HOUR + 1;
    assert_goes(w, "a.service: ExpireSec=30d has elapsed since its first start; ");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_expire), TEST(test_remove_after),       TEST(test_replicas),
        TEST(test_many),   TEST(test_a_clock_that_jumps), TEST(test_a_new_leader_with_a_wrong_clock),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
