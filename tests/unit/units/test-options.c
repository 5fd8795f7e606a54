/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the table of [X-Fleet] options: what holds for every row, also for future ones. */
#include <config.h>

#include <assert.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/options.h"

static struct requirements *read_option(const char *name, const char *value)
{
    _cleanup_(freep) char *text = xasprintf("[X-Fleet]\n%s=%s\n", name, value);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return requirements_new(file, NULL);
}

static void test_each_option_is_in_the_manual(void **state)
{
    _cleanup_(freep) char *manual = NULL;
    FILE *file = fopen(SOURCE_DIR "/man/fleet.unit.5", "re");
    size_t size = 0;

    assert(file != NULL);
    if (getdelim(&manual, &size, '\0', file) <= 0)
        abort();
    fclose(file);
    for (char *from = manual, *to = manual; (*to = *from) != '\0'; from++)
        to += *from != '\\'; /* The manual writes a hyphen as "\-". */
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++) {
        const struct xfleet_row *row = xfleet_row((enum xfleet_option)i);
        const char *const names[] = {row->name, row->old_name};

        for (size_t j = 0; j < ARRAY_SIZE(names) && names[j] != NULL; j++) {
            _cleanup_(freep) char *entry = xasprintf("%s=", names[j]);
            enum xfleet_option found;

            assert_true(xfleet_find(names[j], &found));
            assert_int_equal(found, i);
            if (strstr(manual, entry) == NULL)
                fail_msg("fleet.unit(5) lacks %s", entry);
        }
    }
}

/* The first fleet ignored invalid values. Options with a newer syntax refuse them, and name themselves. */
static void test_an_invalid_value_names_its_option(void **state)
{
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++) {
        const struct xfleet_row *row = xfleet_row((enum xfleet_option)i);
        _cleanup_(requirements_freep) struct requirements *r = read_option(row->name, "=?");
        _cleanup_(freep) char *begin = xasprintf("%s=\"=?\": expected ", row->name);
        struct err err = {0};

        assert_int_equal(r->era, row->era);
        if (row->syntax >= XFLEET_LINE || r->error_count > 0) {
            assert_true(requirements_check(r, &err) < 0);
            if (!str_has_prefix(err.text, begin))
                fail_msg("%s: %s", row->name, err.text);
        }
    }
}

/* Jobs with the same key wait for the same machines, so a difference in such an option must change it. */
static void test_restricting_options_change_the_queue_key(void **state)
{
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++) {
        const struct xfleet_row *row = xfleet_row((enum xfleet_option)i);
        _cleanup_(requirements_freep) struct requirements *a = read_option(row->name, "a=1"),
                                                          *b = read_option(row->name, "a=2");

        assert_true(row->restricts || row->is_stricter == NULL);
        if (row->restricts)
            assert_string_not_equal(a->restrictions, b->restrictions);
        else
            assert_null(a->restrictions);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_option_is_in_the_manual),
        cmocka_unit_test(test_an_invalid_value_names_its_option),
        cmocka_unit_test(test_restricting_options_change_the_queue_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
