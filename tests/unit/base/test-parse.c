/* SPDX-License-Identifier: Apache-2.0 */
/* Decimal numbers. */
#include <config.h>

#include <errno.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/parse.h"

static void test_whole_texts(void **state)
{
    static const struct {
        const char *text;
        uint64_t min, max;
        int status;
        uint64_t number;
    } cases[] = {
        {NULL, 0, 9, -EINVAL, 77},
        {"", 0, 9, -EINVAL, 77},
        {"-1", 0, UINT64_MAX, -EINVAL, 77},
        {"+1", 0, 9, -EINVAL, 77},
        {" 1", 0, 9, -EINVAL, 77},
        {"1\n", 0, 9, -EINVAL, 77},
        {"0x1", 0, 9, -EINVAL, 77},
        {"10x", 0, 9, -EINVAL, 77},
        {"0", 1, 9, -ERANGE, 77},
        {"10", 1, 9, -ERANGE, 77},
        {"18446744073709551616", 0, UINT64_MAX, -ERANGE, 77},
        {"184467440737095516150", 0, UINT64_MAX, -ERANGE, 77},
        {"1", 1, 9, 0, 1},
        {"9", 1, 9, 0, 9},
        {"0000000000000000000000010", 0, 10, 0, 10},
        {"18446744073709551615", 0, UINT64_MAX, 0, UINT64_MAX},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint64_t number = 77;

        assert_int_equal(parse_uint64(cases[i].text, cases[i].min, cases[i].max, &number), cases[i].status);
        assert_int_equal(number, cases[i].number);
    }
}

static void test_unsigned_does_not_wrap(void **state)
{
    unsigned number = 0;

    assert_int_equal(parse_unsigned("4294967295", 0, UINT_MAX, &number), 0);
    assert_int_equal(parse_unsigned("4294967297", 0, UINT_MAX, &number), -ERANGE);
    assert_int_equal(number, UINT_MAX);
}

static void test_a_prefix_advances_only_on_success(void **state)
{
    const char *text = "80-90";
    uint64_t number = 0;

    assert_int_equal(parse_uint64_prefix(&text, 0, 79, &number), -ERANGE);
    assert_int_equal(parse_uint64_prefix(&text, 0, 80, &number), 0);
    assert_int_equal(parse_uint64_prefix(&text, 0, 99, &number), -EINVAL);
    assert_string_equal(text, "-90");
    assert_int_equal(number, 80);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_whole_texts),
        cmocka_unit_test(test_unsigned_does_not_wrap),
        cmocka_unit_test(test_a_prefix_advances_only_on_success),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
