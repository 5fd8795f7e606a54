/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/http/json.h"

/* Returns the error, or the values. */
static struct err read_members(const char *body)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    const char *text = "unread";
    const json_t *array = NULL;
    bool flag = true;
    uint64_t count = 0;
    const struct http_json_member members[] = {
        {"text", .text = &text},
        {"array", .array = &array},
        {"flag", .flag = &flag},
        {"count", .count = &count, .otherwise = 7},
    };
    struct err result = {0};

    assert_int_equal(http_json_parse_object(body, strlen(body), &json, NULL), 0);
    if (http_json_read(json, members, ARRAY_SIZE(members), &result) != -EINVAL)
        snprintf(result.text, sizeof result.text, "'%s' %zu %d %u", text, json_array_size(array), flag,
                 (unsigned)count);
    return result;
}

static void test_members_are_read_in_the_order_of_the_table(void **state)
{
    static const struct {
        const char *body, *expected;
    } cases[] = {
        {"{\"count\":-1, \"flag\":1, \"array\":1, \"text\":1}", "\"text\" must be a string"},
        {"{\"count\":-1, \"flag\":1, \"array\":1}", "\"array\" must be an array"},
        {"{\"count\":-1, \"flag\":1}", "\"flag\" must be true or false"},
        {"{\"count\":-1}", "\"count\" must be a whole number from 0 to 9007199254740992"},
        {"{\"count\":null, \"unknown\":1}", "'' 0 0 7"},
        {"{\"count\":0, \"flag\":true, \"array\":[1, 2], \"TEXT\":\"a\"}", "'a' 2 1 0"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct err result = read_members(cases[i].body);

        assert_string_equal(result.text, cases[i].expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_members_are_read_in_the_order_of_the_table),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
