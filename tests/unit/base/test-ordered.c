/* SPDX-License-Identifier: Apache-2.0 */
/* The sorted set, compared with an array of flags. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/ordered.h"

#define NUMBERS 3000u

static int compare(const void *key, union ordered_item item)
{
    return (int)*(const uint32_t *)key - (int)item.number;
}

static void check(const struct ordered *set, const bool *has)
{
    struct ordered_cursor all = ordered_begin(set);
    union ordered_item item;
    size_t rank = 0;

    for (uint32_t number = 0; number < NUMBERS; number++) {
        struct ordered_cursor at = ordered_seek(set, compare, &number);

        assert_int_equal(ordered_rank(at), rank);
        assert_int_equal(ordered_next(&at, &item) && item.number == number, has[number]);
        if (has[number])
            assert_true(ordered_next(&all, &item) && item.number == number);
        rank += has[number];
    }
    assert_false(ordered_next(&all, &item));
    assert_int_equal(set->count, rank);
}

static void test_grows_and_shrinks(void **state)
{
    static const unsigned adds_in_percent[] = {100, 50, 90, 10, 0, 0, 0, 0, 70};
    struct ordered set = {0};
    bool has[NUMBERS] = {0};
    uint64_t chance = 1;

    check(&set, has);
    for (size_t phase = 0; phase < sizeof adds_in_percent / sizeof *adds_in_percent; phase++) {
        for (unsigned i = 0; i < 3 * NUMBERS; i++) {
            const uint32_t number = (uint32_t)((chance = chance * 6364136223846793005u + 1) >> 33) % NUMBERS;
            const bool adds = (chance >> 20) % 100 < adds_in_percent[phase];
            const bool changed =
                adds ? ordered_add(&set, compare, &number, (union ordered_item){.number = number})
                     : ordered_remove(&set, compare, &number);

            assert_int_equal(changed, has[number] != adds);
            has[number] = adds;
        }
        check(&set, has);
    }
    ordered_done(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_grows_and_shrinks)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
