/* SPDX-License-Identifier: Apache-2.0 */
/* The agent shares and parses revisions. It has a units directory, but no systemd: every call is lost. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/agent/state.h"

#define FIRST  "[Service]\nType=oneshot\nExecStart=/first\n"
#define SECOND "[Service]\nType=oneshot\nExecStart=/second\n"

static char *const names[] = {"revision@1.service", "revision@2.service", "revision@3.service"};

struct bus *bus_new(uv_loop_t *loop, enum bus_kind kind, const struct bus_callbacks *callbacks, void *data)
{
    return NULL;
}

void bus_proved(struct bus *bus)
{
}

void bus_fail(struct bus *bus, const char *why)
{
}

void bus_close(struct bus *bus, void (*done)(void *data), void *data)
{
    done(data);
}

static void ignore_report(const Fleet__UnitReport *report, void *data)
{
}

/* Assigns all instances, and lets the agent write and report them. */
static void assign(struct agent *agent, const char *text, uint64_t generation)
{
    Fleet__ShareUnit wanted[ARRAY_SIZE(names)];
    char hash[UNIT_HASH_SIZE];

    unit_hash(text, strlen(text), hash);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        wanted[i] = (Fleet__ShareUnit){.base = PROTOBUF_C_MESSAGE_INIT(&fleet__share_unit__descriptor),
                                       .environment = "",
                                       .name = names[i],
                                       .hash = hash,
                                       .text = {strlen(text), (uint8_t *)text},
                                       .desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED,
                                       .generation = generation};
    assert_int_equal(agent_want(agent, wanted, ARRAY_SIZE(wanted), NULL, 0, true, NULL), 0);
    uv_run(agent->loop, UV_RUN_NOWAIT);
    assert_int_equal(HASH_COUNT(agent->revisions.by_text), 1);
    assert_string_equal(agent->revisions.by_text->text, text);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_ptr_equal(agent_find(agent, names[i])->written, agent->revisions.by_text);
}

static void test_instances_share_one_parse_until_the_agent_is_idle(void **state)
{
    static const struct agent_callbacks callbacks = {.on_report = ignore_report};
    char top[] = "/tmp/test-revision-XXXXXX";
    _cleanup_(freep) char *state_file = xasprintf("%s/state", mkdtemp(top));
    const struct agent_config config = {.units_directory = top, .state_file = state_file, .user_bus = true};
    struct agent *agent;
    uv_loop_t loop;

    unsetenv("XDG_RUNTIME_DIR"); /* So the agent has no directory for links. */
    uv_loop_init(&loop);
    assert_int_equal(agent_new(&loop, &config, &callbacks, NULL, &agent, NULL), 0);
    agent->attached = agent->linking = true; /* The units wait for their links. */
    assign(agent, FIRST, 1);
    assert_int_equal(agent->revisions.parse_count, 1);
    assign(agent, SECOND, 2);
    assign(agent, SECOND, 3);
    assert_int_equal(agent->revisions.parse_count, 2);

    while (agent->dirty != NULL)
        agent_unit_clear_dirty(agent, agent->dirty);
    agent_wake(agent);
    uv_run(&loop, UV_RUN_NOWAIT);
    agent_each(agent, ignore_report, NULL);
    assert_null(agent->revisions.block);
    assert_string_equal(unit_file_last(revision_file(agent->units->written), "Service", "ExecStart"),
                        "/second");

    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_int_equal(unlinkat(agent->directory_fd, names[i], 0), 0);
    agent_close(agent, NULL, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    assert_int_equal(unlink(state_file), 0);
    assert_int_equal(rmdir(top), 0);
}

static void test_an_invalid_text_is_parsed_once_too(void **state)
{
    struct revisions all = {0};
    struct revision *revision = revision_get(&all, NULL, "[X\n", 3);

    assert_null(revision_file(revision));
    assert_null(revision_file(revision));
    assert_int_equal(all.parse_count, 1);
    revision_release(revision);
    assert_null(all.by_text);
}

static void test_pinned_options_outlive_those_in_the_same_block(void **state)
{
    struct revisions all = {0};
    struct revision *revisions[20];

    for (int i = 0; i < (int)ARRAY_SIZE(revisions); i++) {
        _cleanup_(freep) char *text = xasprintf("[Unit]\nA=%0*d\nB=last\n", 1 + i * 10001, 7);

        revisions[i] = revision_get(&all, NULL, text, strlen(text));
        assert_int_equal(strlen(revision_file(revisions[i])->options[0].value), 1 + i * 10001);
    }
    for (size_t i = 0; i < ARRAY_SIZE(revisions); i++)
        assert_string_equal(unit_file_last(revision_file(revisions[i]), "Unit", "B"), "last");
    revision_pin(revisions[0]);
    revisions_trim(&all);
    assert_null(revisions[1]->file);
    assert_string_equal(unit_file_last(revision_file(revisions[0]), "Unit", "A"), "7");
    assert_int_equal(all.parse_count, ARRAY_SIZE(revisions));
    revision_unpin(revisions[0]);
    revisions_trim(&all);
    assert_null(revisions[0]->file);
    for (size_t i = 0; i < ARRAY_SIZE(revisions); i++)
        revision_release(revisions[i]);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_instances_share_one_parse_until_the_agent_is_idle),
        cmocka_unit_test(test_an_invalid_text_is_parsed_once_too),
        cmocka_unit_test(test_pinned_options_outlive_those_in_the_same_block),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
