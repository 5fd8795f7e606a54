/* SPDX-License-Identifier: Apache-2.0 */
/* Which expected requests travel, and when a response that was read ahead may be used. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/client/api.h"
#include "fleetctl/client/expected.h"
#include "protocol/bundle.h"

struct world {
    struct expected expected;
    uint64_t now_ms;
    struct strbuf sent; /* The names in each round trip, with a blank after it. */
};

/* A name is one character. A capital letter is a POST. */
static struct expected_request request_of(const char *name)
{
    return (struct expected_request){name[0] >= 'A' && name[0] <= 'Z' ? "POST" : "GET", name, ""};
}

static unsigned status_of(const char *name)
{
    return streq(name, "4") ? 404 : streq(name, "5") ? 503 : 200;
}

/* The host responds with the request's name, and stops as a real one does. "9" fills a response. */
static void send_bundle(struct world *world, const json_t *requests)
{
    _cleanup_(json_decrefp) json_t *responses = json_array();
    bool has_stopped = false;

    JSON_FOREACH (request, requests) {
        const char *name = ctl_api_text(request, "path") + strlen("/fleet/v1/");

        strbuf_add(&world->sent, name);
        if (!has_stopped)
            json_array_append_new(responses,
                                  json_pack("{s:i, s:s}", "status", status_of(name), "body", name));
        has_stopped |= streq(name, "5") || streq(name, "9");
    }
    expected_receive(&world->expected, responses, world->now_ms);
}

static void call(struct world *world, const char *name, bool peeks, bool only_gets)
{
    const struct expected_request request = request_of(name);
    _cleanup_(strbuf_done) struct strbuf body = {0};
    _cleanup_(json_decrefp) json_t *requests = NULL;
    const unsigned status = expected_take(&world->expected, &request, peeks, world->now_ms, &body);

    if (status != 0) {
        assert_int_equal(status, status_of(name));
        assert_string_equal(body.text, name);
        return;
    }
    requests = expected_bundle(&world->expected, &request, only_gets, world->now_ms);
    if (requests != NULL)
        send_bundle(world, requests);
    else
        strbuf_add(&world->sent, name);
    strbuf_add(&world->sent, " ");
    expected_settle(&world->expected, &request, peeks, status_of(name), name, world->now_ms);
}

/* "+ab" expects a and b, and "*a" a lasting one. "ab" calls them, "?a" peeks, and "^a" tries a route. */
static void take_step(struct world *world, const char *step)
{
    const int sign = strchr("+*?^", step[0]) != NULL ? step[0] : ' ';

    if (streq(step, "poll"))
        expected_outdate(&world->expected);
    else if (streq(step, "change"))
        expected_drop(&world->expected);
    else if (streq(step, "stranger"))
        expected_distrust(&world->expected);
    else if (streq(step, "later"))
        world->now_ms += EXPECTED_FRESH_MS;
    else
        for (const char *c = step + (sign != ' '); *c != '\0'; c++) {
            const char name[] = {*c, '\0'};
            const struct expected_request request = request_of(name);

            if (sign == '+' || sign == '*')
                expected_add(&world->expected, &request, sign == '*');
            else
                call(world, name, sign == '?', sign == '^');
        }
}

static void test_round_trips(void **state)
{
    static const char *const rows[][2] = {
        {"ab", "a b "},
        {"+abc abc", "abc "},
        {"+ab xab", "xab "},
        {"+aab +b ba", "ba "},
        {"+a4 xa4", "xa4 "},
        /* A response serves one call, unless it lasts. */
        {"+ab abab", "ab a b "},
        {"+ab ?ab ab a", "ab a "},
        {"*a aa change poll later a", "a "},
        {"*4 x44", "x4 4 "},
        /* None outlives a change, a wait or its time. */
        {"+abc a change bc", "abc b c "},
        {"+ab change xab", "x a b "},
        {"+abc a poll xbc", "abc x bc "},
        {"+abc a later bc", "abc bc "},
        {"+abcde a poll b poll c poll de", "abcde bcde cde d e "},
        /* A host that may belong to another cluster gets no bodies, and is not believed. */
        {"+aB ^x aB", "xa B "},
        {"*a +b ^x stranger ^y ab", "xab yab "},
        /* After trouble, each request meets it by itself. After a limit, the rest travels again. */
        {"+ab 5ab", "5ab a b "},
        {"+a5b xa5b", "xa5b 5 b "},
        {"+a9bc xa9bc", "xa9bc bc "},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist steps = {0};
        struct world world = {.now_ms = 1};

        strlist_add_split(&steps, rows[i][0], ' ');
        for (size_t j = 0; j < steps.count; j++)
            take_step(&world, steps.items[j]);
        if (!streq(world.sent.text ?: "", rows[i][1]))
            fail_msg("\"%s\" sends \"%s\", not \"%s\"", rows[i][0], world.sent.text, rows[i][1]);
        expected_done(&world.expected);
        strbuf_done(&world.sent);
    }
}

static void test_another_body_is_another_request(void **state)
{
    _cleanup_(expected_done) struct expected expected = {0};

    expected_add(&expected, &(struct expected_request){"PUT", "a", "1"}, false);
    assert_true(expected_has(&expected, &(struct expected_request){"PUT", "a", "1"}));
    assert_false(expected_has(&expected, &(struct expected_request){"PUT", "a", "2"}));
    assert_false(expected_has(&expected, &(struct expected_request){"POST", "a", "1"}));
}

static void test_a_bundle_keeps_the_limits(void **state)
{
    _cleanup_(expected_done) struct expected expected = {0};
    _cleanup_(freep) char *path = xasprintf("%*s", (int)BUNDLE_PATH_MAX, ""),
                          *body = xasprintf("%*s", (int)EXPECTED_BYTES_MAX - 1, "");
    _cleanup_(json_decrefp) json_t *requests = NULL;

    expected_add(&expected, &(struct expected_request){"GET", path, ""}, false);
    assert_int_equal(expected.count, 0);
    for (unsigned i = 0; i < 2 * BUNDLE_REQUESTS_MAX; i++) {
        _cleanup_(freep) char *name = xasprintf("%u", i);

        expected_add(&expected, &(struct expected_request){"GET", name, ""}, false);
    }
    assert_null(expected_bundle(&expected, &(struct expected_request){"GET", path, ""}, false, 1));
    assert_null(expected_bundle(&expected, &(struct expected_request){"POST", "x", body}, false, 1));
    requests = expected_bundle(&expected, &(struct expected_request){"GET", "x", ""}, false, 1);
    assert_int_equal(json_array_size(requests), BUNDLE_REQUESTS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_round_trips),
                                       cmocka_unit_test(test_another_body_is_another_request),
                                       cmocka_unit_test(test_a_bundle_keeps_the_limits)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
