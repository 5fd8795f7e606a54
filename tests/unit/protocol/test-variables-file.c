/* SPDX-License-Identifier: Apache-2.0 */
/* The private file with the values of an env_file. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/variables_file.h"

#define HEADER "# Only root and operators can read this file. 00ff\n"

/* Revisions keep these bytes, and hosts decode them by their line numbers. */
static void test_the_format_is_stored(void **state)
{
    static const char text[] =
        HEADER "A=b=c \n#file\n#+LmVudg==\nEMPTY=\n#value B\n#+YQpi\n#outline C\n#+Kioq\n";
    _cleanup_(variables_file_done) struct variables_file file = {0};
    _cleanup_(freep) char *again = NULL;

    assert_true(variables_file_parse(text, &file));
    assert_string_equal(file.salt, "00ff");
    assert_string_equal(variables_file_get(&file, VARIABLES_VALUE, "A"), "b=c ");
    assert_string_equal(variables_file_get(&file, VARIABLES_FILE, ""), ".env");
    assert_string_equal(variables_file_get(&file, VARIABLES_VALUE, "EMPTY"), "");
    assert_string_equal(variables_file_get(&file, VARIABLES_VALUE, "B"), "a\nb");
    assert_string_equal(variables_file_get(&file, VARIABLES_OUTLINE, "C"), "***");
    assert_null(variables_file_get(&file, VARIABLES_VALUE, "C"));
    assert_int_equal(file.entries[0].first_line, 0);
    assert_int_equal(file.entries[3].first_line, 7);
    assert_int_equal(file.entries[3].last_line, 7);
    again = variables_file_encode(&file);
    assert_string_equal(again, text);
}

static void test_other_texts_are_refused(void **state)
{
    static const char *const texts[] = {"",
                                        "A=b\n",
                                        HEADER "A\n",
                                        HEADER "#other A\n",
                                        HEADER "#value\n",
                                        HEADER "#file A\n",
                                        HEADER "#+YQ==\n",
                                        HEADER "#value A\n#+?\n"};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct variables_file file = {0};

        assert_false(variables_file_parse(texts[i], &file));
        assert_null(file.salt);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_format_is_stored),
        cmocka_unit_test(test_other_texts_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
